#!/usr/bin/env bash
# Tests master keys against moto's AWS KMS on loopback. Needs python3 with venv, and PyPI on the
# first run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/toolchains.sh"

venv=$CACHE/venv
install_venv "$venv" --no-compile moto==5.2.7 flask==3.1.3 flask-cors==6.1.0 ||
  { skip 'AWS KMS' 'moto cannot be installed'; lane_end; }
export AWS_ACCESS_KEY_ID=tests AWS_SECRET_ACCESS_KEY=tests AWS_EC2_METADATA_DISABLED=true
check_program 'AWS KMS' "$venv/bin/python" "$lane_dir/aws.py" "$root/bin/stratalog" "$WORK"
lane_end
