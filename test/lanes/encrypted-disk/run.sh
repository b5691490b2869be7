#!/usr/bin/env bash
# Repeats the durability tests on encrypted data directories: crash images and clusters in virtual
# time, then kill -9 of a broker on each runtime: `run.sh [SEEDS] [KILLS]`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
export STRATALOG_TEST_ENCRYPTED=1
vitest run test/log/{compaction/crash,truncation/model,quarantine,restart-scenarios,stop-file}.test.ts
vitest run test/log/crash-images.test.ts -t 'every legal crash state'
bash test/lanes/simulator/run.sh seeds "${1:-20}"
key=$(head -c 32 /dev/urandom | base64)
for runtime in node deno bun; do
  STRATALOG_ENCRYPTION_KEY=$key STRATALOG_RUNTIME=$runtime bash test/lanes/kill/run.sh --rounds "${2:-3}"
done
