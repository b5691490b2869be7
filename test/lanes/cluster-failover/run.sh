#!/usr/bin/env bash
# Measures the write gap that librdkafka sees when a leader fails. A full run is `--samples 100` on an
# idle machine. `--case NAME` selects cases, and `--client KEY=VALUE` overrides a librdkafka setting.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
isolated test/lanes/cluster-failover/failover.ts "$@"
