#!/usr/bin/env bash
# Tests that the rights in terraform/permissions are sufficient and necessary. Needs Go, micromamba
# and openssl. The arguments select parts, and --full selects all:
#
#   roles      brokers and gateways with a machine identity on three clouds (default)
#   contract   the store contract under the AWS policy (default)
#   story, failures   the scenarios of the lane tier-clouds under the AWS policy
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-600}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/tools.sh"
source "$root/test/lanes/support/vitest.sh"

parts=${*:-roles contract}
if [ "$parts" = --full ]; then parts='roles contract story failures'; fi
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

cd "$root"
for part in $parts; do
  if [ "$part" = failures ]; then check 'faketime is installed' bash -euc install_faketime; fi
  case $part in
    story | failures)
      check_program "$part" node --disable-warning=TimeoutNegativeWarning \
        "test/lanes/tier-clouds/$part.ts" versitygw-iam
      ;;
    *) check_tests "test/lanes/bucket-policy/$part.test.ts" ;;
  esac
done
lane_end
