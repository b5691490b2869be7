#!/usr/bin/env bash
# Repeatedly kills the broker behind a gateway. The default is three rounds on one store.
# Full run: `ROUNDS=50 OUTAGE_STORES="azurite versitygw fake-gcs-server"`.
set -euo pipefail
ROUNDS=${ROUNDS:-3}
OUTAGE_STORES=${OUTAGE_STORES:-fake-s3}
CHECK_SECONDS=${CHECK_SECONDS:-$((120 + ROUNDS * 30))}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
cd "$root"
if [[ $OUTAGE_STORES =~ versitygw|fake-gcs-server|rgw ]]; then install_stores; fi
for store in $OUTAGE_STORES; do
  check_program "outages on $store" node test/lanes/gateway/outage.ts "$store" "$ROUNDS"
done
lane_end
