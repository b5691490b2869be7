#!/usr/bin/env bash
# Grows a broker that release 0.1.0 wrote into a cluster of three, under load. A full run is
# `--mebibytes 1024`. Needs the git history in addition to what ../cluster/isolate.sh lists.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
export LANE_RELEASE=7e9ea9d
git cat-file -e "$LANE_RELEASE" 2>/dev/null || skip_lane "needs commit $LANE_RELEASE"
isolated test/lanes/cluster-growth/growth.ts "$@"
