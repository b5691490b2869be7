#!/usr/bin/env bash
# PostgreSQL's rows pass through Debezium on Kafka Connect, as Avro and as plain JSON, while their
# table is altered. Counts, sums, minima and maxima of the Iceberg table and of `stratalog query`
# must equal PostgreSQL's. It needs JDK 25, mvn, Python, Debian's postgresql, and Maven Central and
# PyPI on the first run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"
source "$lane_dir/../support/apt.sh"

install_readers() { install_venv "$CACHE/venv" 'pyiceberg[pyarrow]==0.12.0' duckdb==2.0.1; }
apt_tool pg_ctlcluster postgresql && install_jars debezium "$CACHE/lib" && install_readers ||
  { skip debezium 'cannot install the tools'; lane_end; }
javac -J-XX:TieredStopAtLevel=1 -proc:none -nowarn -d "$WORK/classes" -cp "$CACHE/lib/*" "$lane_dir"/*.java

lane_start --store "file://$WORK/bucket" --set tier.snapshot.interval.ms=500
http=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
CHECK_SECONDS=${LANE_SECONDS:-400} check_program debezium "$CACHE/venv/bin/python" -B -u "$lane_dir/compare.py" \
  "$root/bin/stratalog" "$BOOTSTRAP" "http://$http" "$WORK" "$WORK/classes:$CACHE/lib/*"
lane_end
