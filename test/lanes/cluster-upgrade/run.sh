#!/usr/bin/env bash
# Upgrades a cluster of the last release under load. `run.sh 21eaa3a3 3` starts from that commit and
# feature level instead. Needs the git history in addition to what ../cluster/isolate.sh lists.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
export LANE_RELEASE=${1:-72061b47} LANE_RELEASE_LEVEL=${2:-4}
git cat-file -e "$LANE_RELEASE" 2>/dev/null || skip_lane "needs commit $LANE_RELEASE"
isolated test/lanes/cluster-upgrade/upgrade.ts
