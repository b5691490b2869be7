#!/usr/bin/env bash
# Simulates tiered storage under faults in virtual time: `run.sh [RUNS] [SEED]`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
exec node test/lanes/tier-chaos/run.ts "$@"
