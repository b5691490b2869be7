#!/usr/bin/env bash
# Checks the file that imports the Kubernetes client, which the root's checks leave out, and bundles
# the operator. It needs only npm.
set -euo pipefail
CHECK_SECONDS=3000
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
cd "$root"
PATH=$root/node_modules/.bin:$PATH
source "$lane_dir/install.sh"
check types tsc -p infra/operator/entry
check lint oxlint infra/operator/entry
check bundle node infra/operator/build.ts "$WORK/context"
lane_end
