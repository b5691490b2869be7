# The release that the lane runs.
image: stratalog:local
store: s3://bucket?endpoint=http://192.0.2.10:7070&region=us-east-1&pathStyle=true
secret: stratalog
admin: { secret: stratalog-admin }
brokers:
  envFrom: &keys [{ secretRef: { name: bucket } }]
  settings: { cache.bytes: 67108864 }
gateway: { enabled: true, count: 1, envFrom: *keys }
