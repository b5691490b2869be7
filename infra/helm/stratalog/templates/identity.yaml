apiVersion: v1
kind: ServiceAccount
metadata: {{- include "stratalog.metadata" (list . "" "broker") | nindent 2 }}
  annotations: {{ toJson .Values.brokers.serviceAccountAnnotations }}
{{- if .Values.gateway.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "stratalog.metadata" (list . "-gateway" "gateway") | nindent 2 }}
  annotations: {{ toJson .Values.gateway.serviceAccountAnnotations }}
{{- end }}
{{- if .Values.brokers.zones.enabled }}
{{- $name := printf "stratalog:%s:%s" .Release.Namespace .Release.Name }}
---
# Lets the init container read the zone of its node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
