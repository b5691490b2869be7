#!/usr/bin/env bash
# Measures the rates of librdkafka (through kcat) and KafkaJS under a quota. Installs kcat.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/apt.sh"

apt_tool kcat || { skip kcat 'cannot be installed'; lane_end; }
lane_start --set quota.window.num=2
# KafkaJS sets a timer in the past whenever it is not throttled.
check_program 'rates' "$root/node_modules/node/bin/node" --disable-warning=TimeoutNegativeWarning \
  "$lane_dir/rates.ts" "$BOOTSTRAP"
lane_end
