{{- $own := .Values.brokers }}
{{- $metadata := include "stratalog.metadata" (list . "" "broker") }}
{{- $labels := include "stratalog.labels" (list . "broker") }}
{{- $domain := include "stratalog.domain" . }}
{{- $host := printf "$(POD_NAME).%s" $domain }}
{{- $ca := ternary "/etc/stratalog/ca.crt" "/etc/tls/ca.crt" (empty $own.tlsSecret) }}
{{- $external := .Values.external | default dict }}
{{- $founders := list }}
{{- range list 1 2 3 }}
  {{- $founders = append $founders (printf "%d@%s-%d.%s:9192" . $.Release.Name . $domain) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata: {{- $metadata | nindent 2 }}
spec:
  clusterIP: None
  # A broker must be reachable while it catches up and while it waits to stop.
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: sasl, port: 9092 }
    - { name: internal, port: 9192 }
    - { name: mtls, port: 9292 }
    - { name: https, port: 9392 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- $metadata | nindent 2 }}
  annotations:
    stratalog/storage: {{ toJson $own.storage | quote }}
    stratalog/checksum: {{ include "stratalog.checksum" . | quote }}
spec:
  replicas: {{ $own.count }}
  serviceName: {{ .Release.Name }}
  # The ordinal is the node id.
  ordinals: { start: 1 }
  # No broker becomes ready alone, so an ordered start would never finish.
  podManagementPolicy: Parallel
  # rollout.yaml replaces the pods. A rolling update could stop two brokers.
  updateStrategy: { type: OnDelete }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ $own.storage.size }} } }
        {{- with $own.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  template:
    metadata:
      labels: {{- merge (fromYaml $labels) $own.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/script: {{ .Files.Get "scripts/broker.sh" | sha256sum }}
        {{- include "stratalog.more" $own.podAnnotations | nindent 8 }}
    spec:
      {{- include "stratalog.pod" (list . $own) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}
      terminationGracePeriodSeconds: {{ add $own.stopWaitSeconds 60 }}
      {{- if $own.onePerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- $labels | nindent 18 }}
      {{- end }}
      {{- if $own.zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: {{ $own.zones.label }}
          maxSkew: 1
          minDomains: {{ $own.zones.min }}
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      initContainers:
        - name: zone
          {{- include "stratalog.container" . | nindent 10 }}
          command: [node, /etc/scripts/zone.mjs, $(NODE_NAME), {{ $own.zones.label }}]
          env:
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: NODE_EXTRA_CA_CERTS, value: /run/api/ca.crt }
          resources: {{ toJson $own.resources }}
          volumeMounts:
            - { name: scripts, mountPath: /etc/scripts, readOnly: true }
            - { name: api, mountPath: /run/api, readOnly: true }
            - { name: zone, mountPath: /run/zone }
      {{- end }}
      containers:
        - name: broker
          {{- include "stratalog.container" . | nindent 10 }}
          command: [sh, /etc/scripts/broker.sh]
          args:
            - --config=/etc/stratalog/stratalog.yaml
            {{- include "stratalog.mirrors" . | nindent 12 }}
            {{- if .Values.restore }}
            - --set=cluster.restore={{ int .Values.restore }}
            {{- end }}
            {{- if $external.enabled }}
            - --set=listener.security.protocol.map=SASL_SSL:SASL_SSL,SSL:SSL,EXTERNAL:{{ $external.protocol }}
            {{- if eq $external.protocol "SSL" }}
            - --set=listener.name.external.ssl.client.auth=required
            {{- end }}
            {{- if $external.tlsSecret }}
            - --set=listener.name.external.ssl.keystore.location=/etc/external/tls.crt
            - --set=listener.name.external.ssl.key.location=/etc/external/tls.key
            {{- end }}
            {{- end }}
            {{- range $name, $value := $own.settings }}
            {{- /* Without toJson, Helm prints large numbers with an exponent. */}}
            - {{ printf "--set=%s=%s" $name (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          # The variables override the settings file of `secure init`.
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: FOUNDERS, value: {{ join "," $founders | quote }} }
            - name: STRATALOG_NODE_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: STRATALOG_HOST_LABEL, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: STRATALOG_DATA_DIR, value: /var/lib/stratalog/data }
            - { name: STRATALOG_STORE_URL, value: {{ quote .Values.store }} }
            - { name: STRATALOG_LISTENERS, value: 'SASL_SSL://0.0.0.0:9092,SSL://0.0.0.0:9292' }
            - { name: STRATALOG_ADVERTISED_LISTENERS, value: 'SASL_SSL://{{ $host }}:9092,SSL://{{ $host }}:9292' }
            - { name: STRATALOG_INTERNAL_LISTEN, value: '0.0.0.0:9192' }
            - { name: STRATALOG_INTERNAL_ADVERTISED, value: '{{ $host }}:9192' }
            - { name: STRATALOG_HTTP_LISTEN, value: '0.0.0.0:9392' }
            - { name: STRATALOG_HTTP_ADVERTISED, value: '{{ $host }}:9392' }
            {{- if $external.enabled }}
            - { name: EXTERNAL_HOST, value: {{ quote $external.host }} }
            - { name: EXTERNAL_PORT, value: '{{ int $external.port }}' }
            - { name: EXTERNAL_PORT_STEP, value: '{{ eq $external.type "NodePort" | ternary 1 0 }}' }
            {{- end }}
            {{- if .Values.gateway.enabled }}
            - { name: STRATALOG_HTTP_TRUSTED_GATEWAYS, value: 'User:gateway' }
            {{- end }}
            {{- if $own.tlsSecret }}
            - { name: STRATALOG_SSL_KEYSTORE_LOCATION, value: /etc/tls/tls.crt }
            - { name: STRATALOG_SSL_KEY_LOCATION, value: /etc/tls/tls.key }
            - { name: STRATALOG_INTERNAL_TLS_CERT_FILE, value: /etc/tls/tls.crt }
            - { name: STRATALOG_INTERNAL_TLS_KEY_FILE, value: /etc/tls/tls.key }
            - { name: STRATALOG_INTERNAL_TLS_CA_FILE, value: {{ $ca }} }
            {{- end }}
            {{- include "stratalog.more" $own.env | nindent 12 }}
          envFrom: {{ toJson $own.envFrom }}
          ports:
            - { name: sasl, containerPort: 9092 }
            - { name: internal, containerPort: 9192 }
            - { name: mtls, containerPort: 9292 }
            - { name: https, containerPort: 9392 }
            {{- if $external.enabled }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          # /healthz also passes during recovery and while the broker waits for its peers.
          startupProbe:
            httpGet: { scheme: HTTPS, port: https, path: /healthz }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /healthz }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /syncz }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [node, /etc/scripts/await-stop.mjs, '{{ int $own.stopWaitSeconds }}', {{ $ca }}]
          resources: {{ toJson $own.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/stratalog }
            - { name: secret, mountPath: /etc/stratalog, readOnly: true }
            - { name: scripts, mountPath: /etc/scripts, readOnly: true }
            - { name: zone, mountPath: /run/zone, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if $own.tlsSecret }}
            - { name: tls, mountPath: /etc/tls, readOnly: true }
            {{- end }}
            {{- if and $external.enabled $external.tlsSecret }}
            - { name: external-tls, mountPath: /etc/external, readOnly: true }
            {{- end }}
            {{- include "stratalog.more" $own.volumeMounts | nindent 12 }}
      volumes:
        - { name: secret, secret: { secretName: {{ quote .Values.secret }}, defaultMode: 0440 } }
        - { name: scripts, configMap: { name: {{ .Release.Name }}-scripts } }
        - { name: zone, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        {{- with $own.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
        {{- if and $external.enabled $external.tlsSecret }}
        - { name: external-tls, secret: { secretName: {{ quote $external.tlsSecret }}, defaultMode: 0440 } }
        {{- end }}
        {{- if $own.zones.enabled }}
        {{- include "stratalog.apiVolume" . | nindent 8 }}
        {{- end }}
        {{- include "stratalog.more" $own.volumes | nindent 8 }}
