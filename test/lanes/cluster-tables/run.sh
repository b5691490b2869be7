#!/usr/bin/env bash
# Checks with Porcupine that a table is linearizable under outages and damaged files. Without
# arguments it runs two outages. A full run is `--seconds 300 --seed S`. `--consistency any` must
# fail. It needs Go, the module proxy on the first run, and what ../cluster/run.sh needs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
command -v go >/dev/null || skip_lane 'go is missing'
export LANE_CHECKER=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/cluster-tables/check
go -C test/lanes/cluster-tables build -mod=readonly -buildvcs=false -o "$LANE_CHECKER" .
if [ $# = 0 ]; then set -- --rounds 2; fi
isolated test/lanes/cluster-tables/tables.ts "$@"
