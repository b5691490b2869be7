# The resources of the second region.
apiVersion: stratalog.io/v1
kind: Link
metadata: { name: dr }
spec:
  from: [127.0.0.1:9092, 127.0.0.1:9093, 127.0.0.1:9094]
  schemas: true
  deletions: true
  tls: { ca: { env: LANE_EAST_CA } }
  login: { user: link, password: { env: LANE_PASSWORD } }
