#!/usr/bin/env bash
# Checks the workflows of GitHub Actions with actionlint. Planted typos prove that the check can
# fail. Needs micromamba on the first run.
# shellcheck source=/dev/null disable=SC2154,SC2317
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/tools.sh"
conda_tool actionlint=1.7.12 || { skip actionlint 'cannot be installed'; lane_end; }
cd "$root/.github/workflows"

# Otherwise the verdict would depend on the linters that a machine happens to have.
lint() { actionlint -shellcheck= -pyflakes= "$@"; }

# `finds TEXT TYPO` expects the check to fail and to name the typo.
finds() {
  ! sed "s/$1/$2/" ci.yml | lint -oneline - >"$WORK/errors" && grep "$2" "$WORK/errors"
}

export WORK
export -f lint finds
step() { check "$1" bash -euc '"$@"' step "${@:2}"; }
step 'the workflows are valid' lint
step 'a misspelled key is found' finds timeout-minutes timeout-minuets
step "a misspelled input of an action is found" finds fetch-depth fetch-dept
step 'a misspelled expression is found' finds github.event.before githb
lane_end
