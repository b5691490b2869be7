# Shared lane helpers. They start temporary brokers on free ports, count results and clean up. Each
# run.sh sources this file and calls:
#
#   lane_start [start's flags]     sets BOOTSTRAP, WORK (scratch), CACHE (kept between runs)
#   check NAME COMMAND...          runs a check within CHECK_SECONDS; prints its output on failure
#   skip NAME REASON               records a skipped check
#   lane_end                       prints the totals last and exits: 0, 1, or 77 when nothing ran
#
# LANE_BROKERS sets the number of brokers. BOOTSTRAP is the address of broker 1.
lane_dir=$(cd "$(dirname "${BASH_SOURCE[1]}")" && pwd)
root=$(cd "$lane_dir/../../.." && pwd)
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/$(basename "$lane_dir")
mkdir -p "$CACHE"
WORK=$(mktemp -d "${TMPDIR:-/tmp}/stratalog-lane.XXXXXX")
CHECK_SECONDS=${CHECK_SECONDS:-120}
export LANE_BROKERS=${LANE_BROKERS:-1} DENO_NO_UPDATE_CHECK=1
passed=0 failed=0 skipped=0 broker_pids=()

lane_cleanup() {
  kill -9 "${broker_pids[@]}" 2>/dev/null || true
  wait "${broker_pids[@]:-0}" 2>/dev/null || true
  rm -rf "$WORK"
}
trap lane_cleanup EXIT
trap 'exit 1' INT TERM

lane_start() {
  local id peers=()
  if [ "$LANE_BROKERS" -gt 1 ]; then
    read -ra peers < <("$root/node_modules/node/bin/node" "$root/test/interop/peers.ts" "$LANE_BROKERS")
    peers+=(--store "file://$WORK/bucket")
  fi
  if [ -n "${LANE_STORAGE_MODE:-}" ]; then peers+=(--set "default.storage.mode=$LANE_STORAGE_MODE"); fi
  for id in $(seq "$LANE_BROKERS"); do
    : >"$WORK/broker$id.out" # it is read below, maybe before the shell has opened it for the broker
    "$root/bin/stratalog" start --node-id "$id" --data-dir "$WORK/data$id" --kafka 127.0.0.1:0 \
      --http 127.0.0.1:0 --set group.initial.rebalance.delay.ms=0 "${peers[@]}" \
      --set group.consumer.min.heartbeat.interval.ms=100 --set group.consumer.heartbeat.interval.ms=100 \
      --set group.consumer.assignment.interval.ms=0 "$@" \
      >"$WORK/broker$id.out" 2>>"$WORK/broker.err" &
    broker_pids[id]=$!
  done
  for id in "${!broker_pids[@]}"; do await_broker "$id"; done
  BOOTSTRAP=$(sed -n 's/^ready kafka=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
}

await_broker() {
  for _ in $(seq 600); do
    if ! kill -0 "${broker_pids[$1]}" 2>/dev/null; then break; fi
    if grep -q '^ready ' "$WORK/broker$1.out"; then return; fi
    sleep 0.1
  done
  echo "broker $1 did not start:" >&2
  cat "$WORK/broker$1.out" "$WORK/broker.err" >&2
  exit 1
}

check() {
  local name=$1 code=0
  shift
  timeout -k 5 "$CHECK_SECONDS" "$@" >"$WORK/check.out" 2>&1 </dev/null || code=$?
  if [ "$code" = 0 ]; then
    passed=$((passed + 1))
    echo "ok    $name"
  else
    failed=$((failed + 1))
    echo "FAIL  $name (exit $code)"
    tail -n 25 "$WORK/check.out" | sed 's/^/      /'
  fi
}

# Runs a program that prints `ok NAME`, `FAIL NAME` or `skip NAME` for each of its checks.
check_program() {
  local name=$1 code=0
  shift
  timeout -k 5 "$CHECK_SECONDS" "$@" >"$WORK/check.out" 2>&1 </dev/null || code=$?
  cat "$WORK/check.out"
  local good bad
  good=$(grep -c '^ok ' "$WORK/check.out" || true)
  bad=$(grep -c '^FAIL ' "$WORK/check.out" || true)
  passed=$((passed + good))
  failed=$((failed + bad))
  skipped=$((skipped + $(grep -c '^skip ' "$WORK/check.out" || true)))
  if [ "$bad" = 0 ] && { [ "$code" != 0 ] || [ "$good" = 0 ]; }; then
    failed=$((failed + 1))
    echo "FAIL  $name (exit $code)"
  fi
}

skip() {
  skipped=$((skipped + 1))
  echo "skip  $1: $2"
}

# SIGTERM must end a broker with 0 after it has flushed.
lane_stop() {
  local code=0 broker_pid=${broker_pids[$1]}
  kill "$broker_pid" 2>/dev/null || true
  (sleep 20 && kill -9 "$broker_pid" 2>/dev/null) &
  local guard=$!
  wait "$broker_pid" || code=$?
  kill "$guard" 2>/dev/null || true
  unset "broker_pids[$1]"
  if [ "$code" = 0 ]; then
    passed=$((passed + 1))
    echo "ok    broker $1 stops on SIGTERM"
  else
    failed=$((failed + 1))
    echo "FAIL  broker $1 stops on SIGTERM (exit $code)"
  fi
}

lane_end() {
  if [ -s "$WORK/broker.err" ] && grep -Eq '"level":"(error|fatal)"' "$WORK/broker.err"; then
    failed=$((failed + 1))
    echo 'FAIL  a broker logged errors:'
    grep -E '"level":"(error|fatal)"' "$WORK/broker.err" | head -n 5
  fi
  for id in "${!broker_pids[@]}"; do lane_stop "$id"; done
  echo "$passed passed, $failed failed, $skipped skipped"
  if [ "$failed" -gt 0 ]; then exit 1; fi
  if [ "$passed" = 0 ]; then exit 77; fi
  exit 0
}
