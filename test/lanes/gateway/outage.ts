// Kills and restarts the only broker while clients use a gateway. Every accepted record must be
// stored once, in producer order, at the position in its receipt. Archived records must stay
// readable throughout. Arguments: `STORE ROUNDS`.
import { ok } from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { forEachConcurrent } from '../../../src/flow/for-each.ts'
import { startStoreServer, type StoreServerName } from '../../stores/server.ts'
import { freePort } from '../../support/ports.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { eventually } from '../../support/wait.ts'
import { BrokerProcess } from '../support/durability.ts'

const [store = 'fake-s3', roundsText = '3'] = process.argv.slice(2)
const ROUNDS = Number(roundsText)
const PRODUCERS = 6
const ARCHIVED = 1_000
const WAIT_MS = 120_000
/**
 * Delay between a producer's records, so that the store keeps up. These two emulators scan all
 * objects on every put and delete, so they slow down over time.
 */
const PAUSE_MS = ['azurite', 'fake-gcs-server'].includes(store) ? 300 : 40
const CONCURRENT_POLLS = 8

const server = await startStoreServer(store as StoreServerName)
const directory = newFolder('outage')
const httpPort = await freePort()
const broker = new BrokerProcess(join(directory, 'data'), await freePort(), [], {
  flags: [
    ...['--http', `127.0.0.1:${String(httpPort)}`, '--store', server.url],
    ...['--set', 'intake.check.interval.ms=200', '--set', 'tier.check.interval.ms=100'],
    ...['--set', 'tier.snapshot.interval.ms=100'],
  ],
  environment: server.environment,
})
await broker.start()

const args = ['--store', server.url, '--brokers', `http://127.0.0.1:${String(httpPort)}`]
const gateway = spawn(LAUNCHER, ['gateway', ...args, '--http', '127.0.0.1:0'], {
  stdio: ['ignore', 'pipe', 'inherit'],
  env: { ...process.env, ...server.environment },
})
const [ready] = (await once(gateway.stdout, 'data')) as [Uint8Array]
const url = `http://${/http=(\S+)/.exec(String(ready))?.[1] ?? ''}/v1`

const results: boolean[] = []
function report(what: string, passed: boolean, detail: string): void {
  results.push(passed)
  console.log(`${passed ? 'ok  ' : 'FAIL'} ${what} on ${store}: ${detail}`)
}

const waitFor = (what: string, condition: () => Promise<boolean>): Promise<void> =>
  eventually(async () => ok(await condition(), `${what} has not happened in time`), {
    limitMs: WAIT_MS,
    everyMs: 50,
  })

let isOver = false
const receipts: string[] = []
const sent = new Map<string, number>()
const responses = { appended: 0, taken: 0, again: 0 }

/** Sends numbered records in order, retrying each until it is accepted. */
async function produce(name: string): Promise<void> {
  for (let seq = 0; !isOver; seq++) {
    for (;;) {
      const headers = { 'producer-id': name, 'producer-epoch': '0', 'producer-seq': String(seq) }
      const init = { method: 'POST', headers, body: `${name} ${String(seq)}` }
      const response = await fetch(`${url}/topics/live/records?partition=0`, init).catch(() => null)
      if (response?.status === 202) {
        receipts.push(((await response.json()) as { receipt: string }).receipt)
        responses.taken++
        break
      }
      await response?.arrayBuffer()
      if (response?.status === 200) {
        responses.appended++
        break
      }
      responses.again++
      await pause(50)
    }
    sent.set(name, seq + 1)
    await pause(PAUSE_MS)
  }
}

const reads = { good: 0, bad: 0 }
async function readArchive(): Promise<void> {
  while (!isOver) {
    const offset = Math.floor(Math.random() * ARCHIVED)
    const query = `offset=${String(offset)}&limit=1&format=ndjson`
    const path = `${url}/topics/old/partitions/0/records?${query}`
    const text = await fetch(path).then(
      (response) => response.text(),
      () => '',
    )
    if (text === `old ${String(offset)}\n`) reads.good++
    else reads.bad++
    await pause(20)
  }
}

async function all(topic: string): Promise<string[]> {
  const values: string[] = []
  for (let offset = 0; ;) {
    const query = `offset=${String(offset)}&format=ndjson`
    const path = `${url}/topics/${topic}/partitions/0/records?${query}`
    const response = await fetch(path)
    if (!response.ok) throw new Error(await response.text())
    values.push(...(await response.text()).split('\n').slice(0, -1))
    offset = Number(response.headers.get('stratalog-next-offset'))
    if (offset >= Number(response.headers.get('stratalog-end-offset'))) return values
  }
}

try {
  const settings = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  for (const topic of ['old', 'live']) {
    const body = JSON.stringify({ partitions: 1, settings })
    await fetch(`${url}/topics/${topic}`, { method: 'PUT', body })
  }
  const old = Array.from({ length: ARCHIVED }, (_, i) => `old ${String(i)}`).join('\n')
  const headers = { 'content-type': 'application/x-ndjson' }
  await fetch(`${url}/topics/old/records`, { method: 'POST', headers, body: old })
  // Before the first kill, wait until the bucket has both topics and all of `old`.
  const archive = spawn(LAUNCHER, ['gateway', '--store', server.url, '--http', '127.0.0.1:0'], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...server.environment },
  })
  const [alone] = (await once(archive.stdout, 'data')) as [Uint8Array]
  const cold = `http://${/http=(\S+)/.exec(String(alone))?.[1] ?? ''}/v1/topics`
  await waitFor('archiving', async () => {
    const { end } = (await (await fetch(`${cold}/old/partitions/0`)).json()) as { end?: number }
    return end === ARCHIVED && (await fetch(`${cold}/live`)).ok
  })
  archive.kill()

  const names = Array.from({ length: PRODUCERS }, (_, i) => `p${String(i)}`)
  const working = [...names.map(produce), readArchive(), readArchive()]
  await waitFor('an append', () => Promise.resolve(responses.appended > 0))
  for (let round = 0; round < ROUNDS; round++) {
    await pause(1_500 + Math.random() * 1_500)
    await broker.stop('SIGKILL')
    await pause(300 + Math.random() * 1_200)
    await broker.start()
    const seconds = (performance.now() / 1000).toFixed(0)
    console.log(`round ${String(round + 1)} after ${seconds} s: ${JSON.stringify(responses)}`)
  }
  await pause(500)
  isOver = true
  await Promise.all(working)
  let pending = 0
  await forEachConcurrent(receipts, CONCURRENT_POLLS, async (receipt) => {
    await waitFor('the drain', async () => {
      const response = await fetch(`${url}/receipts/${receipt}`)
      return ((await response.json()) as { state: string }).state === 'committed'
    }).catch(() => pending++)
  })
  const values = await all('live')
  const wrong = names.filter((name) => {
    const own = values.filter((value) => value.startsWith(`${name} `))
    const count = sent.get(name) ?? 0
    return own.length !== count || own.some((value, i) => value !== `${name} ${String(i)}`)
  })
  const { appended, taken, again } = responses
  const total = `${String(values.length)} records, ${String(ROUNDS)} kills`
  report('every record is there once and in order', wrong.length === 0, `${total} ${wrong.join()}`)
  report(
    'both the broker and the intake accepted records',
    appended > 0 && taken > 0,
    JSON.stringify({ appended, taken, again }),
  )
  report('every receipt resolves', pending === 0, `${String(receipts.length)} receipts`)
  report('the archive stays readable', reads.bad === 0, JSON.stringify(reads))
} finally {
  gateway.kill()
  await broker.stop('SIGTERM')
  await server.stop()
  removeFolder(directory)
}
process.exitCode = results.every(Boolean) ? 0 : 1
