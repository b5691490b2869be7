#!/usr/bin/env bash
# Moves from Apache Kafka 4.4.0 to three brokers with a link over TLS and SASL. Move.java compares
# both clusters with Kafka's own client, and moves a consumer, a queue and a Kafka Streams application.
# Needs JDK 25, mvn, Maven Central and openssl.
set -euo pipefail
LANE_BROKERS=${LANE_BROKERS:-3} CHECK_SECONDS=900
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"
export PATH="$root/node_modules/.bin:$PATH"

install_streams_jars
javac -J-XX:TieredStopAtLevel=1 -d "$WORK" -cp "$STREAMS_JARS/*" "$lane_dir/Move.java"
openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=kafka -addext subjectAltName=IP:127.0.0.1 \
  -keyout "$WORK/key.pem" -out "$WORK/ca.pem" 2>/dev/null
cat "$WORK/key.pem" "$WORK/ca.pem" >"$WORK/kafka.pem"
lane_start
check_program move node "$lane_dir/move.ts" "$WORK" "$WORK:$STREAMS_JARS/*" "$BOOTSTRAP"
lane_end
