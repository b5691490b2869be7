#!/usr/bin/env bash
# DuckDB, pyiceberg and Spark must read the same rows as a read_committed consumer, after kills, two
# schema changes and a backfill, with all brokers dead. They also run the examples of
# docs/guides/iceberg.md, and follow the history of a table in an S3 store. A full run is
# `--rows 5000000 --kills 30`. It needs Java, Maven, Go, micromamba, their registries and PyPI on the
# first run, and what ../cluster/run.sh needs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../cluster/isolate.sh"
has_java_tools || skip_lane 'cannot use Java or Maven'
export LANE_ENGINES=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/iceberg
# DuckDB stays at 2.0.0 to match its extensions, which are a third party's packages of its files.
# Spark stays at 4.1, the newest for which Iceberg has a runtime.
install_venv "$LANE_ENGINES/venv" 'pyiceberg[pyarrow,pandas]==0.12.0' pyspark==4.1.4 \
  duckdb==2.0.0 duckdb-extension-{iceberg,avro,httpfs}==2.0.0 || skip_lane 'cannot install the engines'
for jar in iceberg-{spark-runtime-4.1_2.13,aws-bundle}; do
  [ -f "$LANE_ENGINES/jars/$jar-1.12.0.jar" ] ||
    mvn -q -B -f test/lanes/support/pom.xml validate dependency:copy -DoutputDirectory="$LANE_ENGINES/jars" \
      -Dartifact="org.apache.iceberg:$jar:1.12.0" || skip_lane "cannot install $jar"
done
CACHE=$LANE_ENGINES
source test/lanes/support/tools.sh
# Spark 4.1 gets its own Java, because its Hadoop does not start on Java 25.
conda_tool openjdk=21.0.10 || skip_lane 'cannot install Java for Spark'
export JAVA_HOME=$TOOL_PREFIX/lib/jvm
source test/lanes/support/stores.sh
mkdir -p "$STORES/bin" && install_go versitygw "$VERSITYGW" || skip_lane 'cannot build versitygw'
isolated test/lanes/iceberg/history.ts
isolated test/lanes/iceberg/iceberg.ts "$@"
