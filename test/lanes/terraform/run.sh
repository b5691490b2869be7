#!/usr/bin/env bash
# Checks the format of all Terraform files, validates the AWS examples, and tests the AWS module
# with a mocked provider. It follows the README of the two regions on loopback.
# Needs micromamba. TERRAFORM_VERSION selects another Terraform.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/tools.sh"
source "$lane_dir/../support/vitest.sh"

check_tests test/lanes/terraform/two-regions.test.ts

if ! terraform_tools aws http; then
  skip terraform 'terraform cannot be installed'
  lane_end
fi
# Each command loads the provider's schema several times. Fewer garbage collections save CPU.
export GOGC=400

# Nothing can listen on port 0, so the request goes nowhere even if the proxy is not used.
mkdir "$WORK/unmocked"
echo 'data "http" "probe" { url = "https://0.0.0.0:0" }' >"$WORK/unmocked/main.tf"
check 'a provider without its mock gets the dead proxy' env -C "$WORK/unmocked" \
  sh -c 'terraform init && terraform plan -no-color 2>&1 | grep proxyconnect'

terraform_copy
cd "$WORK/terraform"
check 'all files are formatted' terraform fmt -check -diff -recursive
for example in examples/aws-*; do
  check "$example is valid" env -C "$example" sh -c 'terraform init && terraform validate -no-color'
done

cd aws
terraform_inputs . events 4
check 'the module passes its tests' sh -c 'terraform init && terraform test -no-color'

# expect_failures sees neither messages nor child modules. Each file in refusals/ is therefore a run
# that fails, and its "# refused:" lines quote the errors.
mkdir refusals
for file in "$lane_dir"/refusals/*; do
  { sed '/^run /,$d' tests/cluster.tftest.hcl && cat "$file"; } >"refusals/${file##*/}"
done
timeout -k 5 "$CHECK_SECONDS" terraform test -json -test-directory=refusals >"$WORK/refusals" || true
for file in refusals/*; do
  grep -F "\"@testfile\":\"$file\"" "$WORK/refusals" | grep '"severity":"error"' |
    grep -oP '"detail":"\K([^"\\]|\\.)*' >"$WORK/errors" || true
  while read -r sentence; do
    # shellcheck disable=SC2016
    check "refused: $sentence" sh -c 'cat "$2" && grep -qF "$1" "$2"' sh "$sentence" "$WORK/errors"
  done < <(sed -n 's/^ *# refused: //p' "$file")
done
lane_end
