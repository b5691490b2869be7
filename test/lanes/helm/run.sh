#!/usr/bin/env bash
# Installs the chart with Helm on a real API server, scheduler and controller manager. A stand-in
# for the kubelet runs the pods from the built image, and librdkafka writes during an upgrade.
# `--full` adds a failed node, a lost volume, growth, shrinking, and a reinstall with another CA.
#
# LANE_CRDS may name a file with the Prometheus Operator's CRDs, to check the monitoring objects
# against them. ../image/prepare.sh lists the requirements.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$(dirname "${BASH_SOURCE[0]}")/../image/prepare.sh"
for tool in kubernetes-helm=4.2.0 kubernetes-{server,client}=1.34.3 etcd=3.4.16; do
  conda_tool "$tool" || skip_lane "cannot install $tool"
done
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:192.0.2.10 \
  -keyout "$WORK/api.key" -out "$WORK/api.crt" 2>/dev/null
export KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache NODE_EXTRA_CA_CERTS=$WORK/api.crt
check_isolated release.ts "$@"
lane_end
