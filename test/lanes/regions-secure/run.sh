#!/usr/bin/env bash
# Follows the guide's drill on real processes with TLS and SASL. `run.sh 15 5` runs that many drills
# from Stratalog and from Apache Kafka. Needs JDK 25, mvn, Maven Central and openssl.
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-1800}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/vitest.sh"

export DRILLS=${1:-2} KAFKA_DRILLS=${2:-1}
check_tests test/lanes/regions-secure/drills.test.ts
lane_end
