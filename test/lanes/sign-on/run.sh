#!/usr/bin/env bash
# Signs in to the console of a broker, a gateway and a Worker at oidc-provider. It uses Debian's
# Chromium, installed with apt-get if needed and permitted. SHOTS=FOLDER saves screenshots.
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-900}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/apt.sh"
source "$lane_dir/../support/vitest.sh"

apt_tool chromium || { skip chromium 'cannot be installed'; lane_end; }
chromium --version 2>/dev/null
CHROMIUM=$(command -v chromium)
export CHROMIUM TESTS_CONFIG=test/lanes/sign-on/vitest.config.ts
check_tests "test/lanes/sign-on/"
lane_end
