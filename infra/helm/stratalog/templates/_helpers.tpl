{{/* The name of the headless Service. Broker N is RELEASE-N below it. */}}
{{- define "stratalog.domain" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The Secret whose ca.crt verifies the brokers. */}}
{{- define "stratalog.caSecret" -}}
{{ .Values.brokers.tlsSecret | default .Values.secret | quote }}
{{- end }}

{{/* Takes the root and a component. Selectors use these labels, so they must never change. */}}
{{- define "stratalog.labels" -}}
app.kubernetes.io/name: stratalog
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root, a suffix for the name, and a component. */}}
{{- define "stratalog.metadata" -}}
name: {{ print (first .).Release.Name (index . 1) | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "stratalog.labels" . | nindent 2 }}
{{- end }}

{{/* The fields that all pods share. Takes the root and the component's values. */}}
{{- define "stratalog.pod" -}}
automountServiceAccountToken: false
# Service links would look like STRATALOG_* settings.
enableServiceLinks: false
securityContext: {{ toJson (first .).Values.podSecurityContext }}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $name, $value := pick (last .) "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $name }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "stratalog.container" -}}
image: {{ .Values.image | quote }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The credentials for Kubernetes' API. */}}
{{- define "stratalog.apiVolume" -}}
- name: api
  projected:
    sources:
      - serviceAccountToken: { path: token }
      - configMap: { name: kube-root-ca.crt }
{{- end }}

{{/* The flags for the secondary stores, which brokers and gateways share. */}}
{{- define "stratalog.mirrors" -}}
{{- range .Values.mirrors }}
- {{ print "--mirror=" . | quote }}
{{- end }}
{{- end }}

{{/* Pairs the rollout's pod with the StatefulSet of the same upgrade. */}}
{{- define "stratalog.checksum" -}}
{{ print .Chart.Version (toJson .Values) (.Files.Glob "scripts/*").AsConfig | sha256sum }}
{{- end }}

{{/* Continues a list or a map with the user's entries, if there are any. */}}
{{- define "stratalog.more" -}}
{{ with . }}{{ toYaml . }}{{ end }}
{{- end }}
