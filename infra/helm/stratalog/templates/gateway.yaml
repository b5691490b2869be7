{{- if .Values.gateway.enabled }}
{{- $own := .Values.gateway }}
{{- $metadata := include "stratalog.metadata" (list . "-gateway" "gateway") }}
{{- $labels := include "stratalog.labels" (list . "gateway") }}
{{- $tlsSecret := $own.tlsSecret | default .Values.brokers.tlsSecret }}
{{- $brokers := list }}
{{- range list 1 2 3 }}
  {{- $brokers = append $brokers (printf "https://%s-%d.%s:9392" $.Release.Name . (include "stratalog.domain" $)) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata: {{- $metadata | nindent 2 }}
  annotations: {{ toJson $own.service.annotations }}
spec:
  type: {{ $own.service.type }}
  {{- if eq $own.service.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson $own.service.sourceRanges }}
  # Keeps the client's address for ACLs and the audit log.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: https, port: 443, targetPort: https }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  replicas: {{ $own.count }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $labels) $own.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/script: {{ .Files.Get "scripts/gateway.sh" | sha256sum }}
        {{- include "stratalog.more" $own.podAnnotations | nindent 8 }}
    spec:
      {{- include "stratalog.pod" (list . $own) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-gateway
      containers:
        - name: gateway
          {{- include "stratalog.container" . | nindent 10 }}
          command: [sh, /etc/scripts/gateway.sh]
          args:
            - --http=0.0.0.0:8443
            - --metrics=0.0.0.0:9492
            - --brokers={{ join "," $brokers }}
            - {{ print "--store=" .Values.store | quote }}
            {{- include "stratalog.mirrors" . | nindent 12 }}
            - --user=gateway
            - --password-file=/etc/stratalog/password
            - --tls-ca=/etc/stratalog/ca.crt
            - --https-cert=/etc/stratalog/tls.crt
            {{- if $tlsSecret }}
            - --https-key=/etc/stratalog/tls.key
            {{- end }}
            {{- include "stratalog.more" $own.args | nindent 12 }}
          env: {{ toJson $own.env }}
          envFrom: {{ toJson $own.envFrom }}
          ports:
            - { name: https, containerPort: 8443 }
            - { name: metrics, containerPort: 9492 }
          livenessProbe:
            httpGet: { port: metrics, path: /healthz }
            timeoutSeconds: 10
            failureThreshold: 6
          # A gateway serves from the bucket without brokers, so the probe does not involve them.
          readinessProbe:
            httpGet: { port: metrics, path: /healthz }
            periodSeconds: 5
            timeoutSeconds: 5
          # Requests keep arriving until every node has removed the endpoint.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources: {{ toJson $own.resources }}
          volumeMounts:
            - { name: secret, mountPath: /etc/stratalog, readOnly: true }
            - { name: scripts, mountPath: /etc/scripts, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- include "stratalog.more" $own.volumeMounts | nindent 12 }}
      volumes:
        - { name: scripts, configMap: { name: {{ .Release.Name }}-scripts } }
        - { name: tmp, emptyDir: {} }
        # A gateway does not get the cluster key, so it cannot join the cluster.
        - name: secret
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ quote .Values.secret }}
                  items: [{ key: gateway.password, path: password }]
              - secret:
                  name: {{ quote .Values.secret }}
                  optional: true
                  items: [{ key: encryption.key, path: encryption.key }]
              - secret:
                  name: {{ include "stratalog.caSecret" . }}
                  items: [{ key: ca.crt, path: ca.crt }]
              - secret:
                  {{- if $tlsSecret }}
                  name: {{ quote $tlsSecret }}
                  items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
                  {{- else }}
                  name: {{ quote .Values.secret }}
                  items: [{ key: broker.pem, path: tls.crt }]
                  {{- end }}
        {{- include "stratalog.more" $own.volumes | nindent 8 }}
{{- end }}
