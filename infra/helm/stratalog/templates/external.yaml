{{- $own := .Values.external | default dict }}
{{- if $own.enabled }}
{{- range $index := until (int .Values.brokers.count) }}
{{- $id := toString (add1 $index) }}
---
# A Kafka client dials each broker, so each has a Service of its own.
apiVersion: v1
kind: Service
metadata: {{- include "stratalog.metadata" (list $ (printf "-%s-external" $id) "broker") | nindent 2 }}
  annotations: {{ toJson $own.annotations | replace "{id}" $id }}
spec:
  type: {{ $own.type }}
  {{- if eq $own.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson $own.sourceRanges }}
  # Keeps the client's address for ACLs and the audit log.
  externalTrafficPolicy: Local
  {{- end }}
  # A pod that is not ready may still lead partitions.
  publishNotReadyAddresses: true
  selector: {{- include "stratalog.labels" (list $ "broker") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $id }}
  ports:
    - name: external
      targetPort: external
      {{- if eq $own.type "NodePort" }}
      port: 9094
      nodePort: {{ add $own.port $index }}
      {{- else }}
      port: {{ int $own.port }}
      {{- end }}
{{- end }}
{{- end }}
