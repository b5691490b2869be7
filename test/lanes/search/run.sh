#!/usr/bin/env bash
# Searches the replication core exhaustively, plants bugs in it, and takes random walks through
# larger bounds. `--walks N` sets the walks per scenario, and `--seed N` the first seed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
exec node test/lanes/search/search.ts "$@"
