#!/usr/bin/env bash
# Tests master keys against moto's AWS KMS on loopback. Needs python3 with venv, and PyPI on the
# first run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"

venv=$CACHE/venv
if [ ! -f "$venv/done" ]; then
  if ! { python3 -m venv "$venv" && "$venv/bin/pip" install --quiet --no-compile \
    moto==5.2.7 flask==3.1.3 flask-cors==6.0.5; }; then
    skip 'AWS KMS' 'moto cannot be installed'
    lane_end
  fi
  touch "$venv/done"
fi
export AWS_ACCESS_KEY_ID=tests AWS_SECRET_ACCESS_KEY=tests AWS_EC2_METADATA_DISABLED=true
check_program 'AWS KMS' "$venv/bin/python" "$lane_dir/aws.py" "$root/bin/stratalog" "$WORK"
lane_end
