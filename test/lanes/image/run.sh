#!/usr/bin/env bash
# Builds infra/docker/Dockerfile with buildah on a Debian root, without a registry. It then runs the
# services of compose.yaml from that image, and replaces each broker under load from librdkafka.
# Grafana does not run. prepare.sh lists the requirements.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$(dirname "${BASH_SOURCE[0]}")/prepare.sh"
for tool in docker-compose=5.5.1 prometheus=2.34.0; do
  conda_tool "$tool" || skip_lane "cannot install $tool"
done
check_isolated compose.ts
lane_end
