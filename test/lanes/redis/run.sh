#!/usr/bin/env bash
# Tests gateways with Debian's redis-server: shared blocks, quotas, TLS, a full or hung Redis, and
# all runtimes. Installs Redis if needed.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/vitest.sh"
source "$root/test/lanes/support/apt.sh"

check 'Redis is installed' bash -euc 'apt_tool redis-server; apt_tool redis-cli redis-tools'
for each in redis gateways; do
  check_tests "test/lanes/redis/$each.test.ts"
done
lane_end
