#!/usr/bin/env bash
# Kills, pauses, partitions and restarts brokers under load. Without arguments it runs a few rounds
# on three and on five brokers. A full run is `--brokers 3 --rounds 250 --seed S`, and the same with
# five. Runs are isolated and mostly wait, so several seeds can run at once. `--seconds N` starts
# no round after that time, and `--rate N` sets the records a second for each partition.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/isolate.sh"
if [ $# = 0 ]; then
  isolated test/lanes/cluster/faults.ts --brokers 3
  set -- --brokers 5 --seed 2
fi
isolated test/lanes/cluster/faults.ts "$@"
