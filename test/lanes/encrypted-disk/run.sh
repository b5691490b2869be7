#!/usr/bin/env bash
# Repeats the durability tests on encrypted data directories: crash images and clusters in virtual
# time, then kill -9 of a broker on each runtime. `--short` omits the slowest tests.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
export STRATALOG_TEST_ENCRYPTED=1
files=(test/log/{compaction/crash,truncation/model,quarantine,restart-scenarios,stop-file}.test.ts)
seeds=20 kills=3 images=600
if [ "${1:-}" = --short ]; then
  files=(test/log/stop-file.test.ts) seeds=6 kills=1 images=200
  export LANE_GATES=no
fi
vitest run "${files[@]}"
STRATALOG_CRASH_IMAGES=$images vitest run test/log/crash-images.test.ts -t 'every legal crash state'
bash test/lanes/simulator/run.sh seeds "$seeds"
# A broker would take this variable for an unknown setting.
unset STRATALOG_TEST_ENCRYPTED
key=$(head -c 32 /dev/urandom | base64)
for runtime in node deno bun; do
  STRATALOG_ENCRYPTION_KEY=$key STRATALOG_RUNTIME=$runtime bash test/lanes/kill/run.sh --rounds "$kills"
done
