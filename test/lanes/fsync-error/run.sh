#!/usr/bin/env bash
# Checks that a failed fsync stops the broker: `--rounds N`. Installs strace.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
source test/lanes/support/apt.sh
if ! apt_tool strace; then
  echo 'skip  fsync-error: cannot install strace'
  exit 77
fi
exec node --disable-warning=TimeoutNegativeWarning test/lanes/fsync-error/fsync-error.ts "$@"
