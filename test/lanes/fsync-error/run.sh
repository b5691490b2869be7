#!/usr/bin/env bash
# Checks that a failed fsync stops the broker: `--rounds N`. Exits with 77 without strace.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
if ! command -v strace >/dev/null; then
  echo 'skip  fsync-error: strace is missing'
  exit 77
fi
exec node test/lanes/fsync-error/fsync-error.ts "$@"
