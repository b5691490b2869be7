#!/usr/bin/env bash
# Upgrades processors of the last release in the middle of their work. Needs the git history in
# addition to what ../cluster/isolate.sh lists. Arguments select scenarios, such as `rolling`.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
export LANE_RELEASE=72061b47
git cat-file -e "$LANE_RELEASE" 2>/dev/null || skip_lane "needs commit $LANE_RELEASE"
isolated test/lanes/process-upgrade/upgrade.ts "$@"
