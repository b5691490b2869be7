# The remaining options. The lane only validates the objects that they render.
imagePullSecrets: [{ name: registry }]
mirrors: ['cold=gs://cold/log']
external:
  enabled: true
  host: kafka-{id}.example.com
  tlsSecret: outside
  annotations: { external-dns.alpha.kubernetes.io/hostname: 'kafka-{id}.example.com' }
  sourceRanges: [192.0.2.0/24]
networkPolicy:
  enabled: true
  monitoring: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
brokers:
  <<: &pod
    tlsSecret: tls
    serviceAccountAnnotations: { azure.workload.identity/client-id: example }
    podLabels: { azure.workload.identity/use: 'true' }
    podAnnotations: { team: streams }
    env: [{ name: TZ, value: UTC }]
    volumes: [{ name: auth, secret: { secretName: auth } }]
    volumeMounts: [{ name: auth, mountPath: /etc/auth }]
    nodeSelector: { pool: streams }
    tolerations: [{ key: streams, operator: Exists }]
    priorityClassName: high
  zones: { enabled: false }
  onePerNode: false
  storage: { className: ssd }
gateway:
  <<: *pod
  args: [--auth=/etc/auth/auth.yaml]
  service: { type: LoadBalancer, sourceRanges: [192.0.2.0/24] }
monitoring: { secret: prometheus, labels: { release: prometheus }, dashboards: true }
