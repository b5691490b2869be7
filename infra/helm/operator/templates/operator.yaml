{{- $labels := dict "app.kubernetes.io/name" "stratalog-operator" "app.kubernetes.io/instance" .Release.Name }}
{{- if not (has .Values.strimzi (list "" "v1" "v1beta2")) }}
  {{- fail "Set strimzi to the version that its definitions serve: v1 or v1beta2." }}
{{- end }}
{{- $settings := merge (dict "name" .Release.Name "namespace" .Release.Namespace) (pick .Values "namespaces" "strimzi" "clusterDomain") -}}
apiVersion: apps/v1
kind: Deployment
metadata: { name: {{ quote .Release.Name }}, namespace: {{ quote .Release.Namespace }} }
spec:
  replicas: {{ .Values.replicas }}
  selector: { matchLabels: {{ toJson $labels }} }
  template:
    metadata: { labels: {{ toJson $labels }} }
    spec:
      serviceAccountName: {{ quote .Release.Name }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- $restricted := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
      securityContext: {{ .Values.podSecurityContext | default dict | mergeOverwrite $restricted | toJson }}
      containers:
        - name: operator
          image: {{ required "Set image to the image that you built from infra/operator/Dockerfile." .Values.image | quote }}
          # The operator mostly waits, so V8 should save memory instead of time.
          command: [node, --max-semi-space-size=2, --heap-growing-percent=30, --single-threaded-gc, --max-opt=2, --liftoff-only, /opt/stratalog/operator/main.mjs]
          args: [$(POD_NAME), {{ toJson $settings | quote }}]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: MALLOC_ARENA_MAX, value: '1' }
            - { name: MALLOC_MMAP_THRESHOLD_, value: '65536' }
          ports:
            - { name: probe, containerPort: 8080 }
          # Another instance takes over from a leader that is not ready.
          readinessProbe:
            httpGet: { port: probe, path: /readyz }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { port: probe, path: /healthz }
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: api, mountPath: /run/api, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # New keys pass through it.
        - { name: tmp, emptyDir: { medium: Memory } }
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
