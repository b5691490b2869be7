#!/usr/bin/env bash
# Upgrades two linked clusters of the last release, with a link in each state. Needs the git history
# in addition to what ../cluster/isolate.sh lists.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
export LANE_RELEASE=72061b47
git cat-file -e "$LANE_RELEASE" 2>/dev/null || skip_lane "needs commit $LANE_RELEASE"
isolated test/lanes/regions-upgrade/upgrade.ts
