# shellcheck shell=bash
# Brings the broker to the declared revision. A timer repeats the script, so any step may fail.
#
# A serving broker restarts only while it holds the cluster's lock and passes maintenance-check. If
# the new revision does not start, the broker returns to the old one and keeps the lock. The other
# brokers then stay as they are. A broker that is already down needs no lock, so that a correction
# can reach a cluster that is down.
STATE=/opt/stratalog/state
SCRATCH=/run/stratalog-update
START_SECONDS=900
export LC_ALL=C NODE_COMPILE_CACHE=/var/cache/stratalog-update

fail() {
  echo "$1" >&2
  exit 1
}

# `retry SECONDS COMMAND...` repeats a command until it succeeds.
retry() {
  local deadline=$((SECONDS + $1))
  until "${@:2}"; do
    [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 2
  done
}

recall() { cat "$STATE/$1" 2>/dev/null || true; }
remember() { echo "$2" >"$STATE/$1" && sync -f "$STATE"; }
cli() { /opt/stratalog/current/bin/stratalog "$@" --profile "$REVISIONS/profile.yaml" </dev/null; }

# Prints the HTTP status and curl's exit code. The request stays on loopback and has no credentials.
probe() {
  curl --silent --insecure --noproxy '*' --max-time 5 --output /dev/null --write-out '%{http_code}' \
    "https://127.0.0.1:$HTTPS_PORT/readyz" && echo ' 0' || echo " $?"
}

# Only a 503 or a refused connection proves that the broker is down. A timeout does not.
may_serve() { [[ ! $(probe) =~ ^(503 0|000 7)$ ]]; }

await_ready() {
  local deadline=$((SECONDS + START_SECONDS))
  until [ "$(probe)" = '200 0' ]; do
    systemctl is-active --quiet stratalog && [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 0.5
  done
}

# A new permission can take minutes to work, and the revision $1 would not start without it.
can_decrypt() {
  if [ -z "$KMS_KEY_FILE" ]; then return; fi
  systemd-run --quiet --wait --pipe --collect --property "EnvironmentFile=$REVISIONS/$1/environment" \
    "$RELEASE/bin/stratalog" key status --key-file "$REVISIONS/$1/$KMS_KEY_FILE" \
    --data-dir /var/lib/stratalog/data </dev/null >/dev/null
}

is_running() {
  [ /etc/stratalog -ef "$REVISIONS/$1" ] && [ /opt/stratalog/current -ef "$RELEASE" ] && systemctl is-active --quiet stratalog
}

# Replaces the running revision with $1.
roll() {
  local fallback
  fallback=$(recall started)
  if systemctl is-active --quiet stratalog && retry 30 may_serve; then
    [ "$(recall failed)" != "$1" ] ||
      fail "Revision $1 did not start. Apply a correction, or delete $STATE/failed to try it again."
    can_decrypt "$1" || fail "Revision $1 waits until the KMS decrypts its master keys."
    cli cluster lock "$BROKER_ID" || fail "Revision $1 waits for the lock."
    retry 10 cli cluster maintenance-check "$BROKER_ID" || fail "Revision $1 waits until this broker can stop safely."
  fi
  echo "Starting revision $1."
  # A restore can take longer than one run of this script, and a restart would set it back.
  is_running "$1" || start_revision "$1"
  if ! await_ready; then
    if [ -n "$fallback" ] && [ "$fallback" != "$1" ]; then
      remember failed "$1"
      start_revision "$fallback"
      await_ready || true
    fi
    fail "Revision $1 did not start. See journalctl -u stratalog."
  fi
  remember started "$1"
}

# `declare_topic NAME PARTITIONS [--config=KEY=VALUE...]` never removes anything.
declare_topic() {
  local existing changes=("${@:3}")
  existing=$(awk -v name="$1" '$1 == name "" { print $2 }' "$SCRATCH/topics")
  if [ -z "$existing" ]; then
    cli topic create "$1" --partitions "$2" --replicas 3 "${changes[@]}"
    return
  fi
  if [ "$existing" -lt "$2" ]; then changes+=(--partitions "$2"); fi
  if [ "${#changes[@]}" -gt 0 ]; then cli topic alter "$1" "${changes[@]}"; fi
}

declare_topics() {
  local fields refused=()
  if [ "$BROKER_ID" != 1 ] || [ -z "$TOPICS" ]; then return; fi
  cli topic list | tail -n +2 >"$SCRATCH/topics"
  while IFS=$'\t' read -ra fields; do
    declare_topic "${fields[@]}" || refused+=("${fields[0]}")
  done <<<"$TOPICS"
  [ "${#refused[@]}" = 0 ] || fail "Cannot declare the topics ${refused[*]}. Correct them if this repeats."
}

main() {
  local inputs revision
  [ "${RUNTIME_DIRECTORY:-}" = "$SCRATCH" ] || fail 'Run this script with: systemctl start stratalog-update'
  mkdir -p "$STATE" "$REVISIONS"
  mount_disk
  grow_file_system
  if [ "$HAS_CERTIFICATE" = true ]; then
    (fetch_certificate) || fail "Cannot read tls_secret_id. Check the secret and the machine's identity."
  fi >"$SCRATCH/public.pem"
  inputs=$(cat "$0" "$SCRATCH/public.pem" | sha256)
  if [ "$(recall finished)" = "$inputs" ]; then return; fi
  remember finished ''

  install_release
  write_revision "$SCRATCH/files"
  revision=$(<"$SCRATCH/revision")
  store_revision "$SCRATCH/files" "$revision"
  renew_certificates "$SCRATCH/files"
  if [ "$(recall started)" != "$revision" ] || [ ! /etc/stratalog -ef "$REVISIONS/$revision" ]; then
    roll "$revision"
  fi
  # A new cluster creates the script's user shortly after it is ready.
  retry 20 cli cluster unlock "$BROKER_ID"
  rm -f "$STATE/failed"
  remove_unused
  declare_topics
  remember finished "$inputs"
  echo "Broker $BROKER_ID runs revision $revision."
}

main
