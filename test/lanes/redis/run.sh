#!/usr/bin/env bash
# Tests gateways with Debian's redis-server: shared blocks, quotas, TLS, a full or hung Redis, and
# all runtimes. Installs Redis if needed.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/vitest.sh"

install_redis() {
  if command -v redis-server && command -v redis-cli; then return; fi
  as_root=
  if [ "$(id -u)" != 0 ]; then as_root='sudo -n'; fi
  export DEBIAN_FRONTEND=noninteractive
  $as_root apt-get update
  $as_root apt-get install --yes --no-install-recommends redis-server
}

export -f install_redis
check 'Redis is installed' bash -euc install_redis
for each in redis gateways; do
  check_tests "test/lanes/redis/$each.test.ts"
done
lane_end
