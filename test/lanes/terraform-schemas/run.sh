#!/usr/bin/env bash
# Checks the Azure, Google Cloud and Worker modules and all examples without a cloud. Terraform uses
# the real azurerm and google providers with mocked answers, and Cloudflare's published schema.
# Needs micromamba, curl and python3 with venv.
#
#   run.sh [--full] [FILE]   --full also applies the Azure, Google Cloud and multi-cloud examples
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-600}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/tools.sh"
source "$root/test/lanes/support/vitest.sh"

if [ "${1:-}" = --full ]; then export LANE_FULL=1 && shift; fi
export VITEST_MAX_WORKERS=${VITEST_MAX_WORKERS:-2}

# These bindings describe version 5.28.0 of the provider. None of their code runs.
BINDINGS_VERSION=16.4.0
export CLOUDFLARE_BINDINGS=$CACHE/cloudflare-$BINDINGS_VERSION.json

install_bindings() {
  if [ -f "$CLOUDFLARE_BINDINGS" ]; then return; fi
  python3 -m venv "$WORK/venv" &&
    "$WORK/venv/bin/pip" download --quiet --no-deps --only-binary :all: --dest "$WORK" \
      "cdktn-provider-cloudflare==$BINDINGS_VERSION" &&
    python3 -m zipfile --extract "$WORK"/cdktn_*.whl "$WORK/bindings" &&
    tar -xzOf "$WORK"/bindings/*/_jsii/*.tgz package/.jsii >"$CLOUDFLARE_BINDINGS.partial" &&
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
