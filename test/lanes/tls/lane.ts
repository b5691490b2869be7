// Runs each crowd of unauthenticated connections against a new broker. The authentication deadline
// is raised, so that the figures do not depend on the broker closing slow connections. Latency is
// compared with an undisturbed twin, request by request, so that noise on the machine affects both
// alike.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as tls from 'node:tls'
import { KiB, MiB } from '../../../src/base/units.ts'
import { freePorts } from '../../support/ports.ts'
import { residentMib } from '../../bench/process.ts'
import { startProcess } from '../../support/broker-process.ts'
import { HostileClient, frameOf, produce } from '../../broker/hostile/client.ts'
import { Api } from '../../broker/requests.ts'
import { build } from '../../record/support.ts'
import { USERS_FILE } from '../../security/sasl/support.ts'
import { Folder, HOST, exchange, issue } from '../../security/tls/support.ts'
import type { Crowd } from './crowd.ts'

const BATCH = build([{ timestampMs: 1, key: null, value: new Uint8Array(100) }])
const VERSIONS = frameOf(Api.apiVersions.request, 0, {})
const P99_RATIO_MAX = 2
const HANDSHAKES_MIB_MAX = 100
const CROWDS: Readonly<Record<string, Crowd>> = {
  'announce 100 MiB': { count: 5000, announced: 100 * MiB },
  'send a byte every 10 s': { count: 10_000, announced: 500 * KiB, byteEveryMs: 10_000 },
  'send half of the largest frame': { count: 2000, announced: 512 * KiB, sent: 256 * KiB },
  'stop in the TLS handshake': { count: 2000, tls: 'half' },
  'stop after the TLS handshake': { count: 5000, tls: 'whole', announced: 512 * KiB },
}

const folder = new Folder()
const ca = await issue('ca', null)
const own = await issue('broker', ca)
const stops: (() => unknown)[] = []
const totals = { passed: 0, failed: 0 }

function report(what: string, isOk: boolean): void {
  totals[isOk ? 'passed' : 'failed']++
  process.stdout.write(`${isOk ? 'ok  ' : 'FAIL'} ${what}\n`)
}

async function logIn(port: number): Promise<HostileClient> {
  const client = await HostileClient.connect(port)
  const { saslHandshake: hello, saslAuthenticate: proof } = Api
  await client.ask(hello.request, hello.response, 1, { mechanism: 'PLAIN' })
  const authBytes = Buffer.from('\0admin\0admin-secret')
  assert.equal((await client.ask(proof.request, proof.response, 1, { authBytes }))?.errorCode, 0)
  return client
}

async function start() {
  const [plain = 0, secure = 0] = await freePorts(2)
  const flags = [
    `listeners=SASL_PLAINTEXT://${HOST}:${plain},SASL_SSL://${HOST}:${secure}`,
    `ssl.keystore.location=${folder.write('own.pem', own.key + own.cert)}`,
    `sasl.initial.credentials.file=${folder.write('users', USERS_FILE)}`,
    'sasl.enabled.mechanisms=PLAIN',
    'max.connections=12000',
    'connection.authentication.timeout.ms=600000',
  ].flatMap((setting) => ['--set', setting])
  const broker = await startProcess(`${folder.path}/${stops.length}`, { flags })
  stops.push(() => broker.end('SIGKILL'))
  const client = await logIn(plain)
  const configs = [{ name: 'ack.after', value: 'write' }]
  await client.ask(Api.createTopics.request, Api.createTopics.response, 5, {
    topics: [{ name: 'lane', numPartitions: 1, replicationFactor: 1, configs }],
    timeoutMs: 10_000,
  })
  for (let i = 0; i < 5000; i++) await produce(client, 'lane', BATCH)
  return { ...broker, plain, secure, client }
}

/** Produces through the clients in turn, and returns the p99 of each in milliseconds. */
async function p99s(clients: readonly HostileClient[], durationMs: number): Promise<number[]> {
  const series = clients.map((client) => ({ client, times: new Array<number>() }))
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
    for (const { client, times } of series) {
      await sleep(1)
      const beganMs = performance.now()
      assert.equal(await produce(client, 'lane', BATCH), 0)
      times.push(performance.now() - beganMs)
    }
  }
  return series.map(({ times }) => times.sort((a, b) => b - a)[Math.floor(times.length / 100)] ?? 0)
}

async function measure(name: string, crowd: Crowd): Promise<void> {
  // An older twin would be faster, because more of its code is compiled.
  const [twin, broker] = [await start(), await start()]
  const resident = (): number => residentMib(broker.child.pid ?? 0) ?? NaN
  const before = resident()
  let peak = before
  const sampler = setInterval(() => (peak = Math.max(peak, resident())), 100).unref()
  const port = crowd.tls === undefined ? broker.plain : broker.secure
  const child = fork(`${import.meta.dirname}/crowd.ts`, [
    JSON.stringify({ ...crowd, port, ca: ca.cert }),
  ])
  stops.push(() => child.kill())
  await once(child, 'message', { signal: AbortSignal.timeout(120_000) })
  // New clients get in on both listeners.
  await logIn(broker.plain)
  const secure = tls.connect({ host: HOST, port: broker.secure, ca: ca.cert })
  assert.notEqual((await exchange(secure, VERSIONS, 4)).length, 0)
  const [loaded = 0, calm = 0] = await p99s([broker.client, twin.client], crowd.byteEveryMs ?? 5000)
  clearInterval(sampler)
  child.send('count')
  const open = String((await once(child, 'message'))[0])
  const what = `${crowd.count} ${name}`
  const limit =
    crowd.tls === 'half' ? HANDSHAKES_MIB_MAX : Math.floor(64 + (crowd.count * 16 * KiB) / MiB)
  const grown = Math.round(peak - before)
  report(`${what}: ${open} open, peak memory +${grown} MiB of ${limit}`, grown <= limit)
  const latency = `p99 ${loaded.toFixed(2)} ms, undisturbed ${calm.toFixed(2)} ms`
  report(`${what}: ${latency}`, loaded <= P99_RATIO_MAX * calm)
  report(`${what}: the broker stops`, (await broker.end('SIGTERM')) === 0)
  child.kill()
  await twin.end('SIGKILL')
}

try {
  const broker = await start()
  for (let i = 0; i < 20; i++) {
    await exchange(tls.connect({ host: HOST, port: broker.plain }), VERSIONS)
    const client = await HostileClient.connect(broker.secure)
    await exchange(client.socket, VERSIONS)
  }
  for (const [name, crowd] of Object.entries(CROWDS)) {
    if (name.includes(process.argv[2] ?? '')) await measure(name, crowd)
  }
  for (const line of ['began a TLS handshake', 'does not use TLS']) {
    report(`20 clients cause one line "${line}"`, broker.said().split(line).length === 2)
  }
} finally {
  for (const stop of stops) await stop()
  folder.remove()
}
process.stdout.write(`${totals.passed} passed, ${totals.failed} failed, 0 skipped\n`)
process.exitCode = totals.failed === 0 ? 0 : 1
