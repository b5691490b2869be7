#!/usr/bin/env bash
# Simulates whole clusters under faults in virtual time, on LANE_WORKERS cores (default: all).
#   run.sh                                   1,100 seeds, then all mutants
#   run.sh seeds [COUNT] [FIRST] [PROFILE]
#   run.sh mutants [NAME...]
# LANE_GATES=no omits the comparison of runtimes and the deliberate bugs after the seeds.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
# Bun is several times slower if it reserves address space for each WebAssembly memory.
export BUN_JSC_useWasmFastMemory=0
exec node test/lanes/simulator/run.ts "$@"
