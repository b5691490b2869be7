#!/usr/bin/env bash
# Runs transactions on three brokers through kills, pauses, network partitions and damaged files.
# Without arguments it starts rounds for 15 seconds. A full run is `--transactions 20000 --seed S`.
# `--real 20000` runs that many transactions of librdkafka and Java alone, through kills and pauses.
# `--diskless` makes all topics diskless but the compacted one, and gives most clients a zone.
# `--seconds` and `--heal-seconds` work as in ../cluster-damage/run.sh. It has the needs of that
# lane and of ../java/run.sh.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
CACHE=${venv%/*} WORK=${venv%/*}
source test/lanes/support/clients.sh
if install_kafka_jars; then export LANE_KAFKA_JARS=$KAFKA_JARS; else echo 'skip  the Java clients'; fi
if [ $# = 0 ]; then set -- --seconds 15 --heal-seconds 60; fi
isolated test/lanes/cluster-transactions/transactions.ts "$@"
