#!/usr/bin/env bash
# Installs the operator on the control plane of ../helm, where it runs from its image with its own
# rights. It creates a cluster, applies topics and users, and rolls for a new certificate, while
# librdkafka writes and the operator is killed at random moments. objects.ts runs before that.
#
# `--full` starts from the operator and the brokers of the last release. It adds their upgrades,
# growth, shrinking, a node's drain, a lost volume, a second operator, a backup of the namespace,
# the deletion of the resource, the adoption of a Helm release and a restore from the bucket.
# `--topics N` also measures the operator with that many resources.
#
# LANE_STRIMZI may name a clone of Strimzi, to use its definitions and apply its examples.
# LANE_OLDER may name the archive to start from. LANE_SKIP is a pattern of scenes to leave out.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/helm/prepare.sh"
source "$root/test/lanes/operator-build/install.sh"
node infra/operator/build.ts "$WORK/context"
release=72061b47
if [[ " $* " = *' --full '* ]]; then
  LANE_OLDER=${LANE_OLDER:-$(older_release "$release" 0.4.0)} || skip_lane 'cannot build the last release'
  export LANE_OLDER
  mkdir "$WORK/released" && git archive "$release" | tar -x -C "$WORK/released"
  for folder in . infra/operator; do ln -s "$root/$folder/node_modules" "$WORK/released/$folder"; done
  node "$WORK/released/infra/operator/build.ts" "$WORK/released/context"
fi
export NODE_EXTRA_CA_CERTS=$WORK/api.crt
[[ objects =~ ${LANE_SKIP:-^$} ]] || check_isolated objects.ts --stock
[[ life =~ ${LANE_SKIP:-^$} ]] || check_isolated life.ts --stock "$@"
lane_end
