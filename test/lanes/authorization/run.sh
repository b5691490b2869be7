#!/usr/bin/env bash
# Runs the authorization tests at full size: every API version as every principal, 100,000 random
# rule sets against the reference, and 100 controller failovers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
export ACL_MATRIX=full ACL_RULE_SETS=${ACL_RULE_SETS:-100000} ACL_FAILOVERS=${ACL_FAILOVERS:-100}
exec vitest run "$@" test/security/acl test/broker/authorization
