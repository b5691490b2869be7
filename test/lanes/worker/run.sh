#!/usr/bin/env bash
# Runs the release's Worker in workerd, with the bindings that terraform/worker renders. Also validates
# terraform/examples/edge. Needs Go and micromamba.
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-400}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/tools.sh"
source "$root/test/lanes/support/vitest.sh"
source "$root/test/lanes/support/release.sh"

if ! terraform_tools aws http; then
  skip worker 'cannot install terraform'
  lane_end
fi
install_go_stores
terraform_copy
export_permissions
archive=$(lane_release)
cp "${archive%-linux-*}-worker.js" "$WORK/stratalog-0.0.0-worker.js"
example=$WORK/terraform/examples/edge
node "$lane_dir/stand-in.ts" "$WORK"/terraform/worker/*.tf "$example/main.tf"
check_tests test/lanes/worker/worker.test.ts

cp -r "$lane_dir/first-apply" "$WORK"
terraform -chdir="$WORK/first-apply" init >/dev/null
check 'the module applies together with its bucket' \
  terraform -chdir="$WORK/first-apply" apply -auto-approve -no-color

mkdir -p "$example/secure"
touch "$example"/secure/{ca.crt,gateway.password}
check 'the example initializes' terraform -chdir="$example" init
check 'the example is valid' terraform -chdir="$example" validate -no-color
lane_end
