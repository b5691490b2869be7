#!/usr/bin/env bash
# Damages a random file of one of three brokers in each round, under load. Without arguments it
# starts rounds for 45 seconds. A full run is `--rounds 100 --seed S` with three seeds, each alone on
# two cores. `--seconds` and `--rate` work as in ../cluster/run.sh, which has the same needs.
# `--heal-seconds` (30) limits each recovery, from the start of the last process to a clean scrub.
# The short form allows 60, because a start alone takes 10 seconds beside other lanes.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
if [ $# = 0 ]; then set -- --seconds 45 --heal-seconds 60; fi
isolated test/lanes/cluster-damage/damage.ts "$@"
