#!/usr/bin/env bash
# Tests tiered storage on each kind of store. The `story` part produces, archives, kills, replays,
# verifies and restores. The `failures` part injects store failures. STORY_MIB sets the data size
# (default 96, full run 5120). STORY_STORES and PARTS select stores and parts.
set -euo pipefail
export STORY_MIB=${STORY_MIB:-96}
PARTS=${PARTS:-story failures}
# Estimated duration: a fixed cost plus one second per 3 MiB.
story_s=$((60 + STORY_MIB / 3))
failures_s=200
CHECK_SECONDS=${CHECK_SECONDS:-$((2 * (story_s > failures_s ? story_s : failures_s)))}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"

run_script() {
  cd "$root"
  # KafkaJS sets timers in the past after a broker outage.
  node --disable-warning=TimeoutNegativeWarning "test/lanes/tier-clouds/$1.ts" "${@:2}"
}

part() { # PART STORE
  if [[ " $PARTS " = *" $1 "* ]]; then check_program "$1 on $2" bash -euc "run_script $1 $2"; fi
}

export root
export -f run_script
install_stores
check 'faketime is installed' bash -euc install_faketime
for store in ${STORY_STORES:-azurite versitygw fake-gcs-server rgw}; do
  part story "$store"
  # A second server with the same protocol adds no coverage.
  if [ "$store" != rgw ]; then part failures "$store"; fi
done
lane_end
