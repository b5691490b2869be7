#!/usr/bin/env bash
# Runs the product as a company would, with every feature on and a fault every few minutes. It ends
# with the loss of a region, a failover and a restore. A full run is `--minutes 120 --out DIR`, which
# also judges whether resources level off, and leaves their plots in DIR. `--faults REGEX` chooses
# among the faults of faults.ts. It needs Go on the first run, and what ../cluster/run.sh needs.
# The load takes most of two fast cores. If the samples show no idle time, waits may time out.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
source test/lanes/support/stores.sh
mkdir -p "$STORES/bin" && install_go versitygw "$VERSITYGW" || skip_lane 'cannot build versitygw'
isolated test/lanes/endurance/endurance.ts "$@"
