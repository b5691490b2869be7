#!/usr/bin/env bash
# Builds the cluster of docs/guides/security.md. Then tests Java, librdkafka, KafkaJS, franz-go and
# aiokafka with SCRAM and with mutual TLS, and Kafka's tools for ACLs, users, quotas and delegation
# tokens. Needs the tools of the java, go and librdkafka lanes. Java and librdkafka also fetch
# tokens from an issuer and log in with OAUTHBEARER.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"

install_kafka_jars
install_python_clients
cp "$lane_dir"/../go/go.{mod,sum} "$WORK"
timeout 600 go -C "$WORK" build github.com/twmb/franz-go/pkg/{kgo,sasl/scram}
flags=(--jars "$KAFKA_JARS" --python "$PYTHON_VENV/bin/python" --go)
CHECK_SECONDS=600 check_program 'secure clients' \
  "$root/node_modules/node/bin/node" "$lane_dir/lane.ts" --folder "$WORK" "${flags[@]}"
CHECK_SECONDS=300 check_program 'bearer tokens' \
  "$root/node_modules/node/bin/node" "$lane_dir/bearer.ts" --folder "$WORK" "${flags[@]}"
lane_end
