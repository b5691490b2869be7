# shellcheck shell=bash
# Steps and assertions for plans.sh and story.sh.
set -uo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# `step NAME COMMAND...` ends the script on failure, because each step builds on the last.
step() {
  local start=$SECONDS code
  (
    set -eE
    trap 'echo "line $LINENO: $BASH_COMMAND" >&2' ERR
    "${@:2}"
  ) >"$WORK/step.out" 2>&1
  code=$?
  if [ "$code" = 0 ]; then
    echo "ok    $1 ($((SECONDS - start)) s)"
  else
    echo "FAIL  $1"
    tail -n 30 "$WORK/step.out"
    exit 1
  fi
}

# `prints PATTERN COMMAND...` ignores line breaks, because Terraform wraps its messages.
prints() {
  local output
  output=$("${@:2}" 2>&1) && [[ $(tr -s '\n ' ' ' <<<"$output") =~ $1 ]] && return
  echo "$output"
  return 1
}

fails() { ! "$@"; }

eventually() {
  local deadline=$((SECONDS + 240))
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 0.5
  done
}

# `variable NAME VALUE` holds for all later commands.
variable() { echo "$1 = $2" >"$1.auto.tfvars"; }
# The modules tell plans apart by their time in seconds. Without a cloud, an apply can be faster.
apply() { sleep 1 && terraform apply -no-color -auto-approve "$@" >/dev/null && sleep 1; }
secure_init() { stratalog secure init --broker=broker-{1,2,3}.lane.internal "$@" >/dev/null; }

# Makes the current folder a root module for the release $1. Further flags go to `secure init`.
configure() {
  cp "$here/main.tf" ../terraform/common/contract/*.tf .
  secure_init --dir secure "${@:2}"
  variable name '"lane"'
  variable region '"here"'
  variable release "\"$1\""
  variable secure_dir '"secure"'
  variable client_cidrs '["10.77.0.0/24"]'
  variable topics '{ orders = { partitions = 3, config = { "remote.storage.enable" = true, "tier.upload.max.lag.ms" = 5000 } } }'
  terraform init -no-color
}
