# docs/deploy/operator.md shows how to install and use the operator.

# Required. The image that you built from infra/operator/Dockerfile.
image: ''
imagePullSecrets: []

# The namespaces to serve. The operator gets rights only in these. Empty means all.
namespaces: []

# v1 or v1beta2 also serves Strimzi's KafkaTopic and KafkaUser, whose definitions must exist.
strimzi: ''

# One instance leads, and the others stand by.
replicas: 2
clusterDomain: cluster.local
resources:
  requests: { cpu: 50m, memory: 192Mi }
  limits: { memory: 512Mi }
# Adds to the fields of the "restricted" policy. Any ids work. Set it to null on OpenShift.
podSecurityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
nodeSelector: {}
tolerations: []
