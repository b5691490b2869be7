#!/usr/bin/env bash
# Replaces the machines of running brokers one at a time. Each keeps its disk, and gets the current
# image and machine type. Run it in the root module's folder, with STRATALOG_PROFILE set.
#
#   STOP_COMMAND   shuts down the machine of broker $1 first, if its deletion would not
#   TERRAFORM      names another program, such as tofu
#   WAIT_SECONDS   limits each wait
set -euo pipefail
terraform=${TERRAFORM:-terraform}

fail() {
  echo "$1" >&2
  exit 1
}

await() {
  local output deadline=$((SECONDS + ${WAIT_SECONDS:-1800}))
  echo "Waiting for: stratalog cluster $*"
  until output=$(stratalog cluster "$@" 2>&1); do
    [ "$SECONDS" -lt "$deadline" ] || fail "$output"
    sleep 2
  done
}

[ "$#" -ge 2 ] || fail 'Usage: replace-machines.sh RESOURCE ID..., such as module.stratalog.aws_instance.broker 1 2 3'
resource=$1
shift
for id in "$@"; do
  "$terraform" state show "${resource}[\"$id\"]" >/dev/null ||
    fail "The state has no ${resource}[\"$id\"]. See terraform state list."
done
# The applies below are not reviewed, so they must contain nothing but the replacement.
"$terraform" plan -input=false -detailed-exitcode >/dev/null || fail 'Other changes are pending. Run terraform apply first.'
stratalog cluster status >/dev/null || fail 'The cluster must be reachable and healthy. See stratalog cluster status.'

await lock 0
trap 'echo "Updates stay paused until this script succeeds, or you run: stratalog cluster unlock 0" >&2' EXIT
for id in "$@"; do
  await maintenance-check "$id"
  bash -c "${STOP_COMMAND:-}" stop "$id"
  "$terraform" apply -input=false -auto-approve -replace="${resource}[\"$id\"]"
  await status
done
await unlock 0
trap - EXIT
