#!/usr/bin/env bash
# Puts one bug at a time into a copy of the source, and expects the property test to find it.
set -uo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
services=$WORK/src/services

mutant() {
  local name=$1 file=$services/$2.ts find=$3 replace=$4 text
  (cd "$root" && cp -r package.json bin src adapters edge "$WORK" && cp -r --parents test/lanes "$WORK")
  ln -sfn "$root/node_modules" "$WORK/node_modules"
  text=$(<"$file")
  if [[ $text != *"$find"* ]]; then echo "FAIL  $name: update the mutant" && failed=$((failed + 1)) && return; fi
  printf '%s\n' "${text/"$find"/"$replace"}" >"$file"
  CHECK_SECONDS=900 check "$name" bash -c "bash '$WORK/test/lanes/values/run.sh' ${*:5} | grep '^FAIL  --chains'"
}

mutant 'a second context claims an id' schemas/core/registry/resolve \
  'while (!fits(id, state.contexts.keys())) id++' '' --chains 300
mutant 'the default context gets every id' schemas/core/registry/resolve \
  "const [own = ''] = claims" "const own = ''; claims.length = 0" --chains 300
mutant 'a withdrawn version renames' iceberg/core/rows/history \
  'gone.map(([id]) => id)' '' --chains 50 --seed 12
mutant 'an unused version renames' iceberg/core/rows/history \
  'used.has(id) ||' 'true ||' --chains 750
lane_end
