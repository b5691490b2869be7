#!/usr/bin/env bash
# Runs transactions on three brokers through kills, pauses, network partitions and damaged files.
# Without arguments it starts rounds for 15 seconds. A full run is `--transactions 20000 --seed S`.
# `--seconds` and `--heal-seconds` work as in ../cluster-damage/run.sh, which has the same needs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
if [ $# = 0 ]; then set -- --seconds 15 --heal-seconds 60; fi
isolated test/lanes/cluster-transactions/transactions.ts "$@"
