#!/usr/bin/env bash
# Applies, changes and destroys the AWS examples against moto on loopback. Needs micromamba and
# python3 with venv. Most of the time goes to the provider's fixed waits.
#
#   run.sh [aws-minimal | aws-existing-network]    runs one example instead of both
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-3000}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/toolchains.sh"
source "$lane_dir/../support/tools.sh"

venv=$CACHE/venv
install_moto() {
  install_venv "$venv" --no-compile 'moto[ec2,s3,ssm]==5.2.7' flask==3.1.3 flask-cors==6.1.0 awscli==1.46.3
}
if ! { terraform_tools aws http && install_moto; }; then
  skip 'terraform apply' 'terraform or moto cannot be installed'
  lane_end
fi
PATH=$venv/bin:$root/bin:$PATH

# Each command loads the provider's schema several times. Fewer garbage collections save CPU.
export GOGC=400
terraform_copy
cp "$lane_dir/override.tf" "$WORK/terraform/aws"
examples=$WORK/terraform/examples
terraform_inputs "$examples/aws-minimal" events
terraform_inputs "$examples/aws-existing-network" shop
if [ $# = 0 ]; then set -- aws-minimal aws-existing-network; fi
export PYTHONPYCACHEPREFIX=$CACHE/bytecode
check_program 'terraform apply' python -u "$lane_dir/scenarios.py" "$examples" "$@"
lane_end
