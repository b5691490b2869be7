#!/usr/bin/env bash
# Tests the tail page in Debian's Chromium, installed with apt-get if needed and permitted.
# SHOTS=FOLDER saves screenshots.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/apt.sh"

apt_tool chromium || { skip chromium 'cannot be installed'; lane_end; }
chromium --version 2>/dev/null
lane_start
HTTP=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
CHROMIUM=$(command -v chromium)
export HTTP WORK CHROMIUM
PATH=$root/node_modules/.bin:$PATH check_program 'the page' node "$lane_dir/lane.ts"
lane_end
