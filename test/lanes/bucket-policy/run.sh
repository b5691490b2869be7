#!/usr/bin/env bash
# Tests that the rights in terraform/permissions are sufficient and necessary. Needs Go, micromamba
# and openssl. The arguments select parts, and --full selects all:
#
#   roles      brokers and gateways with a machine identity on three clouds (default)
#   contract   the store contract under the AWS policy (default)
#   lines      the same without each action in turn, which must fail
#   story      the crashes and the restore of the lane tier-clouds, under the AWS policy
#   failures   that lane's store failures, under the AWS policy
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-600}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/tools.sh"
source "$root/test/lanes/support/vitest.sh"

parts=${*:-roles contract}
if [ "$parts" = --full ]; then parts='roles contract lines story failures'; fi
if ! terraform_tools; then
  skip 'bucket policy' 'cannot install terraform'
  lane_end
fi
install_go_stores
terraform_copy
export_permissions
STORE_POLICY=$(node -p 'JSON.parse(process.argv[1]).aws.value.broker' "$PERMISSIONS")
# Azure's SDK sends tokens only over TLS.
openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=lane \
  -addext subjectAltName=IP:127.0.0.1 -keyout - >"$WORK/tls.pem" 2>/dev/null
export STORE_POLICY NODE_EXTRA_CA_CERTS=$WORK/tls.pem

# An unrelated action takes the place of the removed one, so that the document stays valid.
contract_fails_without() {
  ! STORE_POLICY=${STORE_POLICY/\"$1\"/\"s3:GetBucketCORS\"} vitest run --bail 1 -t openS3Store \
    --config test/lanes/support/vitest.config.ts bucket-policy/contract >"$WORK/line.out" 2>&1 &&
    grep "access denied.*$1" "$WORK/line.out"
}
export -f contract_fails_without
export WORK

cd "$root"
for part in $parts; do
  if [ "$part" = failures ]; then check 'faketime is installed' bash -euc install_faketime; fi
  case $part in
    lines)
      while read -r action; do
        check "the contract fails without $action" bash -c "contract_fails_without $action"
      done < <(grep -oE 's3:\w+' <<<"$STORE_POLICY")
      ;;
    story | failures)
      check_program "$part" node --disable-warning=TimeoutNegativeWarning \
        "test/lanes/tier-clouds/$part.ts" versitygw-iam
      ;;
    *) check_tests "test/lanes/bucket-policy/$part.test.ts" ;;
  esac
done
lane_end
