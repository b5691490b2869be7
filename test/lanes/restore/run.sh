#!/usr/bin/env bash
# Loses all disks under a pipeline and restores from the bucket: one round quickly, `--rounds 20`
# in full. `--seed S` chooses the first round's settings.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH" KAFKAJS_NO_PARTITIONER_WARNING=1
exec node --disable-warning=TimeoutNegativeWarning test/lanes/restore/restore.ts "$@"
