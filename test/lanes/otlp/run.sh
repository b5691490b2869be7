#!/usr/bin/env bash
# Tests the OTLP endpoint with OpenTelemetry's own code. The exporters for JavaScript and Python send
# logs, traces and metrics to a gateway, and the Collector's Kafka receiver must read them back
# equal. Needs Go and python3 with venv, and their registries and npm's on the first run.
# shellcheck source=/dev/null disable=SC2154
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/toolchains.sh"
export PATH="$root/node_modules/.bin:$PATH"

install_exporters() { install_venv "$CACHE/venv" opentelemetry-{sdk,exporter-otlp-proto-http}==1.46.2; }

install() {
  npm install --silent --ignore-scripts --no-audit --no-fund --prefix "$CACHE" \
    @opentelemetry/{api@1.10.0,{resources,sdk-logs,sdk-metrics,sdk-trace}@3.2.0} \
    @opentelemetry/exporter-{logs,metrics,trace}-otlp-{http,proto}@0.303.0 &&
    touch "$CACHE/done-2"
}
if ! { { [ -f "$CACHE/done-2" ] || install; } && install_exporters &&
  go -C "$lane_dir/collector" mod download; } >"$WORK/install.out" 2>&1; then
  tail -n 3 "$WORK/install.out"
  skip otlp "cannot install OpenTelemetry's packages"
  lane_end
fi
CHECK_SECONDS=900 check 'the receiver builds' \
  nice go -C "$lane_dir/collector" build -mod=readonly -o "$CACHE/collector" .

# The limit is low, so that the gateway must split the senders' large requests.
lane_start --set message.max.bytes=100000 --set num.partitions=2
url=http://$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
for topic in otlp_{logs,spans,metrics}; do
  curl -fsS -o /dev/null -X PUT -d '{}' "$url/v1/topics/$topic"
done
echo 'endpoints: { otel: { kind: otlp } }' >"$WORK/endpoints.yaml"
: >"$WORK/broker2.out"
"$root/bin/stratalog" gateway --http 127.0.0.1:0 --brokers "$url" --endpoints "$WORK/endpoints.yaml" \
  >"$WORK/broker2.out" 2>>"$WORK/broker.err" &
broker_pids[2]=$!
await_broker 2

# The repository has other versions of these packages, which a script inside it would find first.
cp "$lane_dir/send.cjs" "$CACHE"
javascript="node '$CACHE/send.cjs'"
python="'$CACHE/venv/bin/python' -B '$lane_dir'"
gzip=OTEL_EXPORTER_OTLP_COMPRESSION=gzip
CHECK_SECONDS=400 check_program receiver "$CACHE/collector" "$BOOTSTRAP" \
  "http://$(sed -n 's/^ready http=//p' "$WORK/broker2.out")/v1/in/otel" \
  "JavaScript, JSON=$javascript http" "JavaScript, JSON in gzip=$gzip $javascript http" \
  "JavaScript, Protobuf=$javascript proto" \
  "Python=$python/send.py" "Python in gzip=$gzip $python/send.py" \
  "every field, JSON=$python/fields.py json" "every field, Protobuf=$python/fields.py protobuf"
lane_end
