# The values that the released chart lacks. The lane's DNS resolves a Service to its pod.
mirrors: ['cold=s3://cold?endpoint=http://192.0.2.10:7070&region=us-east-1&pathStyle=true']
external:
  enabled: true
  host: stratalog-{id}-external.streams.svc.cluster.local
  tlsSecret: outside
  sourceRanges: [192.0.2.10/32]
networkPolicy: { enabled: true, clients: [{ ipBlock: { cidr: 192.0.2.10/32 } }] }
