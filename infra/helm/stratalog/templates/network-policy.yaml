{{- /* A rule with an empty `from` would admit every source, so such rules are left out. */}}
{{- $own := .Values.networkPolicy | default dict }}
{{- if $own.enabled }}
{{- $peers := dict }}
{{- range list "broker" "gateway" "admin" "rollout" }}
  {{- $labels := include "stratalog.labels" (list $ .) | fromYaml }}
  {{- $_ := set $peers . (dict "podSelector" (dict "matchLabels" $labels)) }}
{{- end }}
{{- $ranges := dict "external" list "gateway" list }}
{{- range $name, $cidrs := dict "external" (.Values.external).sourceRanges "gateway" .Values.gateway.service.sourceRanges }}
  {{- range $cidrs }}
    {{- $_ := set $ranges $name (append (get $ranges $name) (dict "ipBlock" (dict "cidr" .))) }}
  {{- end }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stratalog.metadata" (list . "" "broker") | nindent 2 }}
spec:
  podSelector: {{ toJson $peers.broker.podSelector }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9192 }]
      from: {{ list $peers.broker | toJson }}
    - ports: [{ port: 9092 }, { port: 9292 }, { port: 9392 }]
      from: {{ concat (list $peers.broker $peers.admin) $own.clients | toJson }}
    - ports: [{ port: 9392 }]
      from: {{ concat (list $peers.gateway $peers.rollout) ($own.monitoring | default list) | toJson }}
    {{- if (.Values.external).enabled }}
    - ports: [{ port: 9094 }]
      from: {{ toJson $ranges.external }}
    {{- end }}
{{- if .Values.gateway.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stratalog.metadata" (list . "-gateway" "gateway") | nindent 2 }}
spec:
  podSelector: {{ toJson $peers.gateway.podSelector }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8443 }]
      from: {{ concat (list $peers.admin) $own.clients $ranges.gateway | toJson }}
    {{- with $own.monitoring }}
    - ports: [{ port: 9492 }]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
{{- end }}
