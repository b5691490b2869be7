{{- /* The chart's folder `monitoring` is a symbolic link to infra/monitoring. */}}
{{- $own := .Values.monitoring }}
{{- $alerts := .Files.Get "monitoring/alerts.yaml" }}
{{- if and (or $own.enabled $own.dashboards) (not $alerts) }}
  {{- fail "The chart has no alerts or dashboards. Copy infra/monitoring into its folder." }}
{{- end }}
{{- if $own.enabled }}
{{- range $component, $suffix := dict "broker" "" "gateway" "-gateway" }}
{{- if or (eq $component "broker") $.Values.gateway.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "stratalog.metadata" (list $ $suffix $component) | nindent 2 }}
    {{- include "stratalog.more" $own.labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "stratalog.labels" (list $ $component) | nindent 6 }}
  podMetricsEndpoints:
    - interval: 15s
      # The alerts and the dashboards depend on these labels.
      relabelings:
        - { targetLabel: job, replacement: stratalog{{ $suffix }} }
        - { targetLabel: cluster_name, replacement: {{ $.Release.Namespace }}/{{ $.Release.Name }} }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- if eq $component "gateway" }}
      port: metrics
      {{- else }}
      port: https
      scheme: https
      tlsConfig:
        serverName: {{ include "stratalog.domain" $ }}
        ca: { secret: { name: {{ include "stratalog.caSecret" $ }}, key: ca.crt } }
      basicAuth:
        username: { name: {{ quote $own.secret }}, key: username }
        password: { name: {{ quote $own.secret }}, key: password }
      {{- end }}
{{- end }}
{{- end }}
{{- if $own.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "stratalog.metadata" (list . "" "monitoring") | nindent 2 }}
    {{- include "stratalog.more" $own.labels | nindent 4 }}
spec: {{- $alerts | nindent 2 }}
---
# The cluster cannot count a broker that has never started, so this rule compares with the chart.
{{- $cluster := printf "%s/%s" .Release.Namespace .Release.Name }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "stratalog.metadata" (list . "-count" "monitoring") | nindent 2 }}
    {{- include "stratalog.more" $own.labels | nindent 4 }}
spec:
  groups:
    - name: stratalog-count
      rules:
        - alert: StratalogBrokerMissing
          expr: |-
            (count(up{job="stratalog", cluster_name="{{ $cluster }}"}) or vector(0)) < {{ int .Values.brokers.count }}
            unless on () min(stratalog_health_problems{kind="broker-down", cluster_name="{{ $cluster }}"}) > 0
          for: 5m
          labels: { severity: critical, cluster_name: {{ quote $cluster }}, source: chart }
          annotations:
            summary: Prometheus finds {{ "{{ $value }}" }} of {{ int .Values.brokers.count }} brokers.
            runbook: docs/deploy/runbook.md#stratalogbrokermissing
{{- end }}
{{- end }}
{{- if $own.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "stratalog.metadata" (list . "-dashboards" "monitoring") | nindent 2 }}
    grafana_dashboard: '1'
data:
  {{- range $path, $_ := .Files.Glob "monitoring/dashboards/*.json" }}
  stratalog-{{ base $path }}: {{ $.Files.Get $path | fromJson | toJson | quote }}
  {{- end }}
{{- end }}
