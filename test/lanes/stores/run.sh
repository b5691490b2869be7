#!/usr/bin/env bash
# Runs the object store contract tests against Ceph's RADOS gateway, versitygw and fake-gcs-server,
# including the fetch adapters in workerd. Installs missing servers and fails if it cannot.
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-400}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/vitest.sh"

install_stores
for each in s3 gcs workers; do
  check_tests "test/lanes/stores/$each.test.ts"
done
lane_end
