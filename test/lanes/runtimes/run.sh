#!/usr/bin/env bash
# Runs brokers and gateways on Node, Deno and Bun: with all three clouds, and as a cluster with TLS
# and encryption. RUNTIMES selects some. Needs Go to build the emulator of Google Cloud Storage.
set -euo pipefail
RUNTIMES=${RUNTIMES:-node deno bun}
CHECK_SECONDS=${CHECK_SECONDS:-300}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
cd "$root"
mkdir -p "$STORES/bin"
export -f install_go
check 'fake-gcs-server is built' bash -euc "install_go fake-gcs-server $FAKE_GCS"
# shellcheck disable=SC2086
check_program 'the matrix' node test/lanes/runtimes/matrix.ts "$WORK" $RUNTIMES
lane_end
