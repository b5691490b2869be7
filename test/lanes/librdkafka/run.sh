#!/usr/bin/env bash
# Tests three independent Python clients: confluent-kafka (a current librdkafka), kafka-python
# and aiokafka. Needs python3 with venv, and PyPI on the first run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"

install_python_clients || { skip python 'cannot install the clients'; lane_end; }
lane_start
check_program 'confluent-kafka' "$PYTHON_VENV/bin/python" "$lane_dir/confluent.py" "$BOOTSTRAP"
check_program 'kafka-python' "$PYTHON_VENV/bin/python" "$lane_dir/kafka_python.py" "$BOOTSTRAP"
check_program 'aiokafka' "$PYTHON_VENV/bin/python" "$lane_dir/aio.py" "$BOOTSTRAP"
lane_end
