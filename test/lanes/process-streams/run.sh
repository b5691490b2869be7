#!/usr/bin/env bash
# Compares processors with Kafka Streams 4.4.0. Needs JDK 25, mvn and Maven Central.
#
#   run.sh [rules] [--cases N]               the same windows, joins, tables and late records
#   run.sh speed [--only NAME] [--scale X]   words and q5, or keys, scattered or windows
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"
export PATH="$root/node_modules/.bin:$PATH"

install_jars process-streams "$CACHE/jars" || {
  echo 'skip  cannot install Kafka Streams'
  exit 77
}
export CLASSPATH="$WORK:$CACHE/jars/*" WORK
javac -J-XX:TieredStopAtLevel=1 -d "$WORK" "$lane_dir"/*.java
program=rules
case ${1:-} in rules | speed) program=$1 && shift ;; esac
node "$lane_dir/$program.ts" "$@"
