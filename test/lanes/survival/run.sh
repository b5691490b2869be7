#!/usr/bin/env bash
# Carries all services through the events that need real processes, and checks that the table catches
# former faults. `run.sh NAME...` runs only these. Needs the git history.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
cd "$root"
git cat-file -e 72061b47 2>/dev/null || skip_lane 'needs commit 72061b47'
# The key rotation restarts sixteen processes, one at a time.
CHECK_SECONDS=600

names='
  const { ON_PROCESSES } = await import("./test/survival/processes/events.ts")
  const { SURVIVAL_MUTANTS } = await import("./test/mutants/survival.ts")
  console.log(Object.keys({ ...ON_PROCESSES, ...SURVIVAL_MUTANTS }).join(" "))'
for name in ${*:-$(node_modules/.bin/node --input-type=module -e "$names")}; do
  check_program "$name" node_modules/.bin/node test/survival/run.ts "$name"
done
lane_end
