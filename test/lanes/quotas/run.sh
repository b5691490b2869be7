#!/usr/bin/env bash
# Measures the rates of librdkafka (through kcat) and KafkaJS under a quota. Needs kcat.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"

if ! command -v kcat >/dev/null; then
  skip 'rates' 'kcat is missing'
  lane_end
fi
lane_start --set quota.window.num=2
check_program 'rates' "$root/node_modules/node/bin/node" "$lane_dir/rates.ts" "$BOOTSTRAP"
lane_end
