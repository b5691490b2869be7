#!/usr/bin/env bash
# Tests storage classes, locks and versions against moto, versitygw, Azurite and fake-gcs-server.
# boto3 inspects the S3 buckets. Needs Go, python3 with venv, and their registries on the first run.
#
#   run.sh [contract | s3 | broker | attack]...    runs these files instead of all
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-600}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/toolchains.sh"
source "$root/test/lanes/support/vitest.sh"

venv=$CACHE/venv
install_venv "$venv" --no-compile 'moto[s3]==5.2.7' flask==3.1.3 flask-cors==6.1.0 ||
  { skip 'classes and locks' 'moto cannot be installed'; lane_end; }
export PATH=$venv/bin:$PATH AWS_EC2_METADATA_DISABLED=true

install_go_stores
if [ $# = 0 ]; then set -- contract s3 broker attack; fi
for each in "$@"; do
  check_tests "test/lanes/keeping/$each.test.ts"
done
lane_end
