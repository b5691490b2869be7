#!/usr/bin/env bash
# Installs the committed tree into an empty project as the README says, imports it and starts its
# binary. Needs the npm registry.
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-300}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
export PATH="$root/node_modules/.bin:$PATH"

# A clone of its own, so that no dist is left in the tree.
git clone --quiet --no-hardlinks "$root" "$WORK/clone"
ln -s "$(cd "$root/node_modules" && pwd -P)" "$WORK/clone/node_modules"
app=$WORK/app
mkdir "$app"
echo '{ "name": "app", "version": "1.0.0", "private": true, "type": "module" }' >"$app/package.json"

# Prints the README's block with this info string.
readme_block() { awk -v fence='```'"$1" '/^```/ { on = $0 == fence; next } on' "$WORK/clone/README.md"; }

install_it() {
  cd "$WORK/clone"
  readme_block 'sh install' >"$WORK/install.sh"
  npm_config_loglevel=error npm_config_audit=false npm_config_fund=false sh -eu "$WORK/install.sh"
  [ -d "$app/node_modules/stratalog/dist" ]
}

check_contents() {
  tar -tzf "$app"/stratalog-*.tgz | sed 's,^package/,,' >"$WORK/list"
  ! grep -vE '^(bin/stratalog|dist/.+\.(js|d\.ts)|(src|edge|adapters)/.+\.ts|(docs|adapters)/.+\.md|docs/console\.png|docs/reference/endurance\.svg|docs/reference/resources\.schema\.json|edge/page/bundle\.js|edge/entry/wrangler\.toml|deno\.json|package\.json|README\.md|LICENSE|CHANGELOG\.md|CONTRIBUTING\.md|SECURITY\.md)$' "$WORK/list"
}

embed() {
  cat >"$app/use.mjs" <<'JS'
import { startBroker } from 'stratalog'
const broker = await startBroker({ memory: true })
if (!(broker.kafka.port > 0)) throw new Error('no port')
const page = await fetch(`http://127.0.0.1:${broker.http.port}`, { headers: { accept: 'text/html' } })
if (!(await page.text()).includes('preact')) throw new Error('no console')
await broker.close()
JS
  cd "$app" && node use.mjs && [ ! -e data ]
}

# Runs the README's example of the client, which has its own entry point.
use_client() {
  cd "$app"
  {
    echo "import { startBroker } from 'stratalog'"
    echo 'const broker = await startBroker({ memory: true })'
    readme_block 'js run' | sed "s/:8080'/:' + broker.http.port/"
    echo 'await broker.close()'
  } >client.mjs
  node client.mjs >"$WORK/client.out"
  grep -Fx '{ total: 12 }' "$WORK/client.out"
}

# Runs the guide's word count on each runtime in turn. Each continues from the state of the last.
use_processor() {
  cd "$app"
  awk '/^```/ { on = $0 == "```js count"; next } on' node_modules/stratalog/docs/guides/processors.md >count.txt
  cat >runtimes.mjs <<'JS'
import { deepEqual } from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { startBroker } from 'stratalog'
import { connect } from 'stratalog/client'
const broker = await startBroker({ memory: true })
const log = connect({ url: `http://127.0.0.1:${broker.http.port}` })
writeFileSync('count.mjs', readFileSync('count.txt', 'utf8').replace('8080', broker.http.port))
await log.createTopic('counts')
const counts = log.consume('counts', { from: 'start' })
for (const [at, [runtime, ...flags]] of [['node'], ['deno', 'run', '-A'], ['bun']].entries()) {
  await log.produce('words', [{ value: 'tea' }])
  const child = spawn(runtime, [...flags, 'count.mjs'], { stdio: 'inherit' })
  const { value } = await counts.next()
  child.kill('SIGTERM')
  deepEqual([runtime, value.json(), await once(child, 'exit')], [runtime, at + 1, [0, null]])
}
await counts.return()
await broker.close()
JS
  TMPDIR=$WORK node runtimes.mjs
}

# The README's links lead somewhere, and its wrangler.toml names a Worker that bundles.
documents_and_worker() {
  cd "$app/node_modules/stratalog"
  grep -oE '\]\([^)#]+' README.md | cut -c3- | grep -v '^https:' | xargs ls
  local main
  main=$(sed -n 's/^main = "\(.*\)"/\1/p' edge/entry/wrangler.toml)
  "$root/node_modules/.bin/rolldown" "edge/entry/$main" --platform browser \
    --external cloudflare:workers --dir "$WORK/worker"
}

# Its types resolve for a strict TypeScript project.
typed() {
  cat >"$app/use.mts" <<'TS'
import { startBroker } from 'stratalog'
import type { RunningBroker } from 'stratalog'
import { connect } from 'stratalog/client'
import type { Log } from 'stratalog/client'
import { processor, type Stream } from 'stratalog/process'
export const totals: Stream<number> = processor({ name: 'a' }).from('b').count('c')
const log: Log = connect({ url: 'http://127.0.0.1' })
const broker: RunningBroker = await startBroker({ memory: true })
const port: number = broker.kafka.port
await broker.close()
export { log, port }
TS
  cd "$app" && "$root/node_modules/.bin/tsc" --noEmit --strict --skipLibCheck \
    --module nodenext --target es2024 use.mts
}

# Started by npx's own link; SIGTERM goes to the broker itself and gives exit code 0.
serve() {
  cd "$app"
  node_modules/.bin/stratalog start --kafka 127.0.0.1:0 --http 127.0.0.1:0 >"$WORK/out" 2>"$WORK/err" &
  local pid=$! code=0 bootstrap=
  for _ in $(seq 300); do
    bootstrap=$(sed -n 's/^ready kafka=\([^ ]*\).*/\1/p' "$WORK/out")
    if [ -n "$bootstrap" ] || ! kill -0 "$pid"; then break; fi
    sleep 0.1
  done
  export STRATALOG_BOOTSTRAP=$bootstrap
  npx --no -- stratalog topic create orders || code=1
  printf 'first\nsecond\n' | npx --no -- stratalog produce orders || code=1
  [ "$(npx --no -- stratalog consume orders --until-end | sort | tr '\n' ' ')" = 'first second ' ] || code=1
  kill -TERM "$pid"
  wait "$pid" || code=1
  cat "$WORK/err"
  return "$code"
}

export root WORK app
export -f readme_block install_it check_contents embed use_client use_processor documents_and_worker typed serve
check "the README's commands pack and install it" bash -euc install_it
check 'the package contains only the expected files' bash -euc check_contents
check "import { startBroker } from 'stratalog'" bash -euc embed
check "import { connect } from 'stratalog/client'" bash -euc use_client
check "'stratalog/process' on Node, Deno and Bun" bash -euc use_processor
check 'its manuals and its Worker' bash -euc documents_and_worker
check 'its types' bash -euc typed
check 'stratalog start, produce, consume, SIGTERM' bash -euc serve
lane_end
