#!/usr/bin/env bash
# Causes faults and expects `stratalog doctor` to name each. The arguments select parts: machine,
# secured, network, outage, or --all. The default is the first two. Installs strace and faketime.
# Needs the git history in addition to what ../cluster/isolate.sh lists.
set -euo pipefail
# shellcheck source=/dev/null
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
source test/lanes/support/apt.sh
export LANE_RELEASE=510a11f
for tool in strace faketime; do apt_tool "$tool" || skip_lane "cannot install $tool"; done
git cat-file -e "$LANE_RELEASE" 2>/dev/null || skip_lane "needs commit $LANE_RELEASE"
if [ $# = 0 ]; then set -- machine secured; fi
if [ "$1" = --all ]; then set -- machine secured network outage; fi

# Each part has its own namespaces and stops at its first failure.
for part; do isolated "test/lanes/doctor/$part.ts" || echo "FAIL  $part"; done | awk '
  /^ok / { passed++ }
  /^FAIL / { failed++ }
  !/^[{]/ { print; fflush() }
  END { printf "%d passed, %d failed, 0 skipped\n", passed, failed; exit (failed > 0) }'
