#!/usr/bin/env bash
# DuckDB, pyiceberg and Spark must read the same rows as a read_committed consumer, after kills, two
# schema changes and a backfill, with all brokers dead. They also run the examples of
# docs/guides/iceberg.md, and follow the history of a table in an S3 store. A full run is
# `--rows 5000000 --kills 30`. It needs Java, Maven, Go, PyPI and Maven Central on the first run, and
# what ../cluster/run.sh needs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
command -v java >/dev/null && command -v mvn >/dev/null || skip_lane 'java or mvn is missing'
export LANE_ENGINES=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/iceberg
if [ ! -f "$LANE_ENGINES/done-1" ]; then
  # The extensions are a third party's packages of DuckDB's files, and must match its version.
  python3 -m venv "$LANE_ENGINES/venv" &&
    "$LANE_ENGINES/venv/bin/pip" install --quiet 'pyiceberg[pyarrow,pandas]==0.12.0' pyspark==4.1.4 \
      duckdb==1.5.5 duckdb-extension-{iceberg,avro,httpfs}==1.5.5 &&
    mvn -q -B dependency:copy -DoutputDirectory="$LANE_ENGINES/jars" \
      -Dartifact=org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 ||
    skip_lane 'cannot install the engines'
  touch "$LANE_ENGINES/done-1"
fi
[ -f "$LANE_ENGINES/jars/iceberg-aws-bundle-1.12.0.jar" ] ||
  mvn -q -B dependency:copy -DoutputDirectory="$LANE_ENGINES/jars" \
    -Dartifact=org.apache.iceberg:iceberg-aws-bundle:1.12.0 || skip_lane 'cannot install the bundle'
root=$PWD
source test/lanes/support/stores.sh
mkdir -p "$STORES/bin" && install_go versitygw "$VERSITYGW" || skip_lane 'cannot build versitygw'
isolated test/lanes/iceberg/history.ts
isolated test/lanes/iceberg/iceberg.ts "$@"
