#!/usr/bin/env bash
# Tests the tail page in Debian's Chromium, installed with apt-get if needed and permitted.
# SHOTS=FOLDER saves screenshots.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"

if ! command -v chromium >/dev/null; then
  if ! { apt-get update -qq && apt-get install -y -qq --no-install-recommends chromium; } \
    >"$WORK/apt.out" 2>&1; then
    echo 'chromium is missing and cannot be installed'
    echo '0 passed, 0 failed, 1 skipped'
    exit 77
  fi
fi
chromium --version 2>/dev/null
lane_start
HTTP=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
CHROMIUM=$(command -v chromium)
export HTTP WORK CHROMIUM
PATH=$root/node_modules/.bin:$PATH check_program 'the page' node "$lane_dir/lane.ts"
lane_end
