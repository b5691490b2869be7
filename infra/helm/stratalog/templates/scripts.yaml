apiVersion: v1
kind: ConfigMap
metadata: {{- include "stratalog.metadata" (list . "-scripts" "scripts") | nindent 2 }}
data: {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
