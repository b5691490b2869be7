#!/usr/bin/env bash
# Tests the schema registry with other people's code: Confluent's Python serializers, protoc, and
# franz-go's client. Needs python3 with venv and Go, and their registries on the first run.
#
# If CONFLUENT_KAFKA_PYTHON names a clone of that project, its own registry tests run too. Its
# packages do not contain them.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/toolchains.sh"

python=$CACHE/venv/bin/python
install_venv "$CACHE/venv" 'confluent-kafka[avro,json,protobuf]==2.16.2' pytest==9.2.0 \
  pytest-asyncio==1.5.0 trivup==0.12.2 grpcio-tools==1.86.1 ||
  { skip python 'cannot install the clients'; lane_end; }

lane_start
url=http://$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker$LANE_BROKERS.out")
check_program serializers "$python" "$lane_dir/serializers.py" "$url"
check_program protoc "$python" "$lane_dir/descriptors.py" "$url"
if [ -n "${CONFLUENT_KAFKA_PYTHON:-}" ]; then
  # The tests of cp_7_0_1 would download Kafka.
  CHECK_SECONDS=900 check 'the tests of confluent-kafka-python' env -C "$CONFLUENT_KAFKA_PYTHON" \
    BROKERS="$BOOTSTRAP" SR_URL="$url" PYTHONPATH="$lane_dir" "$python" -B -m pytest -q \
    -p own_cluster --asyncio-mode=auto --tb=line -k 'not cp_7_0_1' tests/integration/schema_registry
  tail -n 1 "$WORK/check.out"
fi
CHECK_SECONDS=600 check_program franz-go go -C "$lane_dir" run -mod=readonly . "$url"
lane_end
