#!/usr/bin/env bash
# Cuts the power of three brokers at once: ten rounds, or `--rounds 100` for a full run. Needs loop
# devices and e2fsprogs in addition to what ../cluster/isolate.sh lists. `--seed`, `--seconds` and
# `--rate` work as in ../cluster/run.sh.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
{ [ -e /dev/loop-control ] && command -v mkfs.ext4 >/dev/null; } ||
  skip_lane 'needs loop devices and mkfs.ext4'
isolated test/lanes/cluster-powercut/powercut.ts "$@"
