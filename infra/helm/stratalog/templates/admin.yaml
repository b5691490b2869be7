{{- if .Values.admin.secret }}
{{- $labels := include "stratalog.labels" (list . "admin") -}}
# An idle pod in which the command line is logged in as the super user.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "stratalog.metadata" (list . "-admin" "admin") | nindent 2 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "stratalog.pod" (list . (pick .Values.brokers "nodeSelector" "tolerations")) | nindent 6 }}
      terminationGracePeriodSeconds: 1
      containers:
        - name: admin
          {{- include "stratalog.container" . | nindent 10 }}
          command: [sleep, infinity]
          workingDir: /tmp
          env:
            - { name: STRATALOG_PROFILE, value: /etc/stratalog/profile.yaml }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: secret, mountPath: /etc/stratalog, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: secret
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ quote .Values.admin.secret }}
                  items: [{ key: profile.yaml, path: profile.yaml }, { key: password, path: password }]
              - secret:
                  name: {{ include "stratalog.caSecret" . }}
                  items: [{ key: ca.crt, path: ca.crt }]
{{- end }}
