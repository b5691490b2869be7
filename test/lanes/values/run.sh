#!/usr/bin/env bash
# Generates schemas, chains of compatible changes, and values at the edges of their types. Iceberg
# tables in pyiceberg and DuckDB, `stratalog query` in each format, and HTTP must agree with fastavro,
# Google's protobuf and Python's json. The options are `--chains N` (300) and `--seed S` (1). A full
# run is `--chains 10000`. It needs PyPI on the first run, unless LANE_PYTHON has the packages.
set -uo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/toolchains.sh"
if [ -z "${LANE_PYTHON:-}" ]; then
  # DuckDB stays at 2.0.0 to match its extensions, which are a third party's packages of its files.
  install_venv "$CACHE/venv" 'pyiceberg[pyarrow]==0.12.0' duckdb==2.0.0 \
    duckdb-extension-{iceberg,avro}==2.0.0 fastavro==1.16.0 grpcio-tools==1.86.1 ||
    { skip values 'cannot install the readers'; lane_end; }
fi
mkdir "$WORK/second"
lane_start --store "file://$WORK/bucket" --mirror "second=file://$WORK/second" \
  --set log.cleaner.backoff.ms=500
http=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
CHECK_SECONDS=7200 check_program values "${LANE_PYTHON:-$CACHE/venv/bin/python}" -B \
  "$lane_dir/values.py" --kafka "$BOOTSTRAP" --http "$http" --work "$WORK" "$@"
lane_end
