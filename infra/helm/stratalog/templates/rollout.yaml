{{- $name := print .Release.Name "-rollout" }}
{{- $metadata := include "stratalog.metadata" (list . "-rollout" "rollout") }}
{{- $labels := include "stratalog.labels" (list . "rollout") }}
{{- $pods := list }}
{{- range until (int .Values.brokers.count) }}
  {{- $pods = append $pods (printf "%s-%d" $.Release.Name (add1 .)) }}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote .Release.Name }}], verbs: [get] }
  - { apiGroups: [''], resources: [pods], verbs: [list] }
  - { apiGroups: [''], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [delete] }
  - { apiGroups: [''], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }} }
---
# Replaces the brokers' pods one at a time. It runs their image, so a wrong tag stops no broker.
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  # Unlike Recreate, this does not wait for an old pod on a failed node.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }
  # The pod is ready only after the last broker. This value turns the deadline off.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "stratalog.pod" (list . .Values.brokers) | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 1
      containers:
        - name: rollout
          {{- include "stratalog.container" . | nindent 10 }}
          command: [node, /etc/scripts/rollout.ts]
          args: {{ list .Release.Namespace .Release.Name (include "stratalog.checksum" .) | toJson }}
          env:
            - { name: NODE_EXTRA_CA_CERTS, value: /run/api/ca.crt }
          ports:
            - { name: probe, containerPort: 8080 }
          readinessProbe:
            httpGet: { port: probe, path: / }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: 10m, memory: 128Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: scripts, mountPath: /etc/scripts, readOnly: true }
            - { name: api, mountPath: /run/api, readOnly: true }
      volumes:
        - { name: scripts, configMap: { name: {{ .Release.Name }}-scripts } }
        {{- include "stratalog.apiVolume" . | nindent 8 }}
