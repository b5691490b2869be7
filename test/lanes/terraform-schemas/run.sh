#!/usr/bin/env bash
# Checks the Azure, Google Cloud and Worker modules and all examples without a cloud. Terraform uses
# the real azurerm and google providers with mocked answers, and Cloudflare's published schema.
# Needs micromamba, curl and Python 3.
#
#   run.sh [--full] [FILE]   --full also applies the Azure, Google Cloud and multi-cloud examples
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-600}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/tools.sh"
source "$root/test/lanes/support/vitest.sh"

if [ "${1:-}" = --full ]; then export LANE_FULL=1 && shift; fi
export VITEST_MAX_WORKERS=${VITEST_MAX_WORKERS:-2}

# These bindings describe version 5.14.0 of the provider. None of their code runs.
BINDINGS_VERSION=13.9.1
export CLOUDFLARE_BINDINGS=$CACHE/cloudflare-$BINDINGS_VERSION.json

install_bindings() {
  if [ -f "$CLOUDFLARE_BINDINGS" ]; then return; fi
  (cd "$WORK" && npm pack --silent "@cdktf/provider-cloudflare@$BINDINGS_VERSION" >/dev/null) &&
    tar -xzOf "$WORK"/cdktf-*.tgz package/.jsii >"$CLOUDFLARE_BINDINGS.partial" &&
    mv "$CLOUDFLARE_BINDINGS.partial" "$CLOUDFLARE_BINDINGS"
}

if ! terraform_tools aws azurerm google http || ! install_bindings; then
  skip 'all checks' 'Terraform or a provider cannot be installed'
  lane_end
fi

terraform_copy
terraform_inputs "$WORK" events 4
cp "$WORK"/stratalog-0.0.0-linux-{x64,arm64}.tar.gz

check_tests "test/lanes/terraform-schemas/${1:-}"
lane_end
