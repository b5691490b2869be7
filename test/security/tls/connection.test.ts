// Tests the limits of connections that have not authenticated, on a simulated broker.
import { expect, test } from 'vitest'
import { KiB, MiB } from '../../../src/base/units.ts'
import { sleep } from '../../../src/flow/backoff.ts'
import { RejectionLog } from '../../../src/security/tls/rejection-log.ts'
import { FrameAssembler } from '../../../src/wire/frame.ts'
import { frameOf, rawFrame } from '../../broker/hostile/client.ts'
import { Api } from '../../broker/requests.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { as, logIn, secured } from '../sasl/support.ts'

/** Sends all frames in one write, then waits. */
async function send(cluster: SimCluster, frames: readonly Uint8Array[], waitMs = 500) {
  const state = { responses: 0, isClosed: false }
  const assembler = new FrameAssembler(MiB)
  const connection = await cluster.network
    .host('client')
    .connect({ host: 'b1', port: 9092 }, () => ({
      onBytes: (view) => assembler.push(view, () => void state.responses++),
      onDrain: () => undefined,
      onClose: () => void (state.isClosed = true),
    }))
  connection.write([Buffer.concat(frames)])
  await sleep(cluster.clock, waitMs)
  return { state, connection }
}

const login = (password: string): Uint8Array[] => [
  frameOf(Api.saslHandshake.request, 1, { mechanism: 'PLAIN' }),
  frameOf(Api.saslAuthenticate.request, 1, { authBytes: Buffer.from(`\0admin\0${password}`) }),
]
const create = (name: string): Uint8Array =>
  frameOf(Api.createTopics.request, 5, {
    topics: [{ name, numPartitions: 1, replicationFactor: 1 }],
    timeoutMs: 1000,
  })
/** A valid request with padding beyond the unauthenticated limit. */
const LARGE = rawFrame(
  Buffer.concat([frameOf(Api.apiVersions.request, 0, {}).subarray(4), new Uint8Array(600 * KiB)]),
)
const OPEN = { 'allow.everyone.if.no.acl.found': 'true', 'connections.max.reauth.ms': '5000' }

test(
  'a pipelined request runs only after a successful authentication',
  secured({ settings: OPEN }, async (cluster) => {
    const good = login('admin-secret')
    for (const before of [[], login('wrong'), good.toSpliced(1)]) {
      expect((await send(cluster, [...before, create('early')])).state.isClosed).toBe(true)
      const { connection } = await send(cluster, [...before, create('abandoned')], 0)
      connection.end()
    }
    const again = await send(cluster, [...good, ...login('wrong'), create('reauthenticated')])
    expect(again.state).toEqual({ responses: 4, isClosed: true })
    const { state, connection } = await send(cluster, [...good, create('good'), LARGE], 6000)
    expect(state).toEqual({ responses: 4, isClosed: false })
    connection.write([create('expired')])
    await sleep(cluster.clock, 500)
    expect(state).toEqual({ responses: 4, isClosed: true })
    const { topics } = await (
      await logIn(cluster, as('admin'))
    ).call(Api.metadata, { topics: null })
    expect(topics.map(({ name }) => name)).toEqual(['good'])
  }),
)

test(
  'only unauthenticated connections have a small frame limit and a deadline',
  secured({}, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    expect((await send(cluster, [LARGE])).state).toEqual({ responses: 0, isClosed: true })
    const { state, connection } = await send(cluster, [], 9000)
    connection.write([frameOf(Api.apiVersions.request, 0, {})])
    await sleep(cluster.clock, 2500)
    expect(state).toEqual({ responses: 1, isClosed: true })
    expect(await admin.isServed()).toBe(true)
  }),
)

test(
  'unauthenticated connections cannot take the frame memory of the others',
  secured({ settings: { 'queued.max.request.bytes': String(MiB) } }, async (cluster) => {
    const partial = rawFrame(new Uint8Array(300 * KiB), 500 * KiB)
    for (let i = 0; i < 20; i++) await send(cluster, [partial], 20)
    expect((await send(cluster, [...login('admin-secret'), LARGE])).state.responses).toBe(3)
  }),
)

test(
  'at max.connections, the oldest unauthenticated connection makes room',
  secured({ settings: { 'max.connections': '3' } }, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const idle = [await send(cluster, []), await send(cluster, [])]
    await logIn(cluster, as('alice'))
    expect(idle.map(({ state }) => state.isClosed)).toEqual([true, false])
    await logIn(cluster, as('bob'))
    expect((await send(cluster, [])).state.isClosed).toBe(true)
    expect(await admin.isServed()).toBe(true)
  }),
)

test('RejectionLog counts every rejection and logs each cause once a minute', () => {
  let [lines, nowMs] = [0, 0]
  const telemetry = new SimTelemetry(() => void lines++)
  const log = new RejectionLog(telemetry, { monotonicMs: () => nowMs })
  for (; nowMs < 90_000; nowMs += 1000) log.rejected({ listener: 'A', host: `h${nowMs}` }, 'why')
  expect(lines).toBe(2)
  expect(telemetry.metric('stratalog_handshakes_failed_total', { listener: 'A' })).toBe(90)
})
