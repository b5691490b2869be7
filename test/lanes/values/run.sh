#!/usr/bin/env bash
# Generates schemas, chains of compatible changes, and values at the edges of their types. Iceberg
# tables in pyiceberg and DuckDB, `stratalog query` in each format, and HTTP must agree with fastavro,
# Google's protobuf and Python's json. The options are `--chains N` (300) and `--seed S` (1). A full
# run is `--chains 10000`. It needs PyPI on the first run, unless LANE_PYTHON has the packages.
set -uo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
if [ -z "${LANE_PYTHON:-}" ] && [ ! -f "$CACHE/done-1" ]; then
  # The extensions are a third party's packages of DuckDB's files, and must match its version.
  if ! { python3 -m venv "$CACHE/venv" &&
    "$CACHE/venv/bin/pip" install --quiet 'pyiceberg[pyarrow]==0.12.0' duckdb==1.5.5 \
      duckdb-extension-{iceberg,avro}==1.5.5 fastavro==1.14.0 grpcio-tools==1.86.0; }; then
    skip values 'cannot install the readers'
    lane_end
  fi
  touch "$CACHE/done-1"
fi
mkdir "$WORK/second"
lane_start --store "file://$WORK/bucket" --mirror "second=file://$WORK/second" \
  --set log.cleaner.backoff.ms=500
http=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
CHECK_SECONDS=7200 check_program values "${LANE_PYTHON:-$CACHE/venv/bin/python}" -B \
  "$lane_dir/values.py" --kafka "$BOOTSTRAP" --http "$http" --work "$WORK" "$@"
lane_end
