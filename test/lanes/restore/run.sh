#!/usr/bin/env bash
# Loses all disks under a pipeline and restores from the bucket: one round quickly, `--rounds 20`
# in full. It then kills and repeats restores from a failing S3 server: two, or as many as the
# rounds. `interrupted` as the first word runs only those. `--seed S` chooses the first settings.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH" KAFKAJS_NO_PARTITIONER_WARNING=1
run() { node --disable-warning=TimeoutNegativeWarning "test/lanes/restore/$1.ts" "${@:2}"; }
if [[ ${1:-} == interrupted ]]; then shift; else run restore "$@"; fi
run interrupted "$@"
