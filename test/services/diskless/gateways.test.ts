// Diskless topics over HTTP: bytes between zones, the promises of a read, and life without brokers.
import { expect, onTestFinished, test, vi } from 'vitest'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { collect, HttpFixture, valuesOf, type Http } from '../../edge/cluster/fixture.ts'
import { JSON_BODY, jsonOf } from '../../edge/support.ts'
import { SimConnection } from '../../sim/connection.ts'
import {
  PROMPT,
  configure,
  packsOf,
  withFixture,
  zoneOf,
  type Fixture,
  type FixtureOptions,
} from './support.ts'

const CLICKS = '/v1/topics/clicks'
const LARGE = 'x'.repeat(200_000)

const withGateways = (
  options: FixtureOptions,
  scenario: (stage: HttpFixture, site: Fixture) => Promise<void>,
) =>
  withFixture({ hasHttp: true, ...options }, async (site) => {
    const stage = new HttpFixture(site.cluster)
    await scenario(stage, site)
    expect(stage.failures).toEqual([])
  })

const post = (http: Http, path: string, body: unknown): Promise<Response> =>
  http(path, { method: 'POST', headers: JSON_BODY, body: JSON.stringify(body) })
const write = async (http: Http, value: string): Promise<number> =>
  (await post(http, `${CLICKS}/records`, { value })).status
const read = async (http: Http, from: number, query = ''): Promise<string[]> =>
  valuesOf(await (await http(`${CLICKS}/partitions/0/records?offset=${from}${query}`)).text())

const TOOLS = { crypto: createCrypto(), compression: createCompression() }
function batchOf({ cluster }: Fixture, text: string, options = {}): Uint8Array {
  const value = new TextEncoder().encode(text)
  return buildBatch(
    [{ key: null, value, headers: [], timestampMs: cluster.clock.wallMs() }],
    options,
    TOOLS,
  )
}

/** Counts the bytes that brokers send to other zones from now on. */
function countCrossing({ cluster }: Fixture): { bytes: number } {
  const count = { bytes: 0 }
  const zones = new Map(cluster.machines.map(({ host, id }) => [host, zoneOf(id)]))
  const send = Reflect.get(SimConnection.prototype, 'write')
  const spy = vi.spyOn(SimConnection.prototype, 'write')
  spy.mockImplementation(function (this: SimConnection, parts, written) {
    if (zones.get(this.host) !== zones.get(this.peerHost))
      for (const part of parts) count.bytes += part.length
    send.call(this, parts, written)
  })
  onTestFinished(() => spy.mockRestore())
  return count
}

test.each([
  ['the gateway of a follower', (stage: HttpFixture) => stage.builtIn(2)],
  ['the gateway of its neighbour', (stage: HttpFixture) => stage.builtIn(5)],
  ['a standalone gateway', (stage: HttpFixture) => stage.standalone({ zone: zoneOf(2) })],
])('%s reads its own writes, and keeps the bytes in its zone', (_, open) =>
  withGateways({ brokers: 5, configs: PROMPT }, async (stage, site) => {
    const http = open(stage)
    await site.cluster.sleep(6000)
    await write(http, 'first')
    const crossing = countCrossing(site)
    stage.requests.length = 0
    for (let at = 1; at <= 5; at++) {
      const polled = read(http, at, '&waitMs=20000')
      await write(http, LARGE)
      expect(await read(http, at - 1)).toHaveLength(2)
      expect(await polled).toEqual([LARGE])
    }
    expect(crossing.bytes).toBeGreaterThan(0)
    expect(crossing.bytes).toBeLessThan(0.02 * 5 * LARGE.length)
    await site.cluster.until(() => packsOf(site).length === 0)
    crossing.bytes = 0
    expect(await read(http, 5)).toEqual([LARGE])
    expect(crossing.bytes).toBeLessThan(0.02 * LARGE.length)
    expect(stage.requests.filter((url) => /b[134]:.*records/.test(url))).toEqual([])
    expect((await http(`${CLICKS}/partitions/0/records?offset=9`)).status).toBe(416)
  }),
)

test.each(['lags', 'hangs'])('the leader serves a read while the follower %s', (fault) =>
  withGateways({ brokers: 5 }, async (stage, { cluster }) => {
    const http = stage.builtIn(5)
    await write(http, 'a')
    expect(await read(http, 0)).toEqual(['a'])
    cluster.network.cut(fault === 'lags' ? 'b1' : 'b5', 'b2')
    await write(http, 'b')
    expect(await read(http, 0)).toEqual(['a', 'b'])
  }),
)

test('a follower hides open and aborted transactions', () =>
  withGateways({}, async (stage, site) => {
    const http = stage.builtIn(2)
    const tail = collect(await http(`${CLICKS}/tail?from=start`))
    await jsonOf(await post(http, '/v1/transactions', { records: { clicks: [{ value: 'a' }] } }))
    const client = await site.cluster.machine(1).broker.transactions.client()
    const session = await client.init('app', 60_000)
    const batch = batchOf(site, 'no', { ...session, baseSequence: 0, transactional: true })
    await client.append(session, { topic: 'clicks', partition: 0 }, batch)
    await write(http, 'b')
    expect(await read(http, 0)).toEqual(['a'])
    expect(await read(http, 0, '&isolation=read_uncommitted')).toEqual(['a', 'no', 'b'])
    await client.end(session, false)
    expect(await read(http, 0)).toEqual(['a', 'b'])
    await site.cluster.until(() => valuesOf(tail.text).join() === 'a,b')
    const leader = site.cluster.machine(1).broker.partitions.byId(site.topic.topicId)?.replicas[0]
    expect(leader?.view.traffic.fetchedBytes.value).toBe(0)
  }))

test('a transaction uploads the batches of a partition together, and keeps their order', () =>
  withGateways({}, async (stage, site) => {
    const values = Array.from({ length: 100 }, (_, at) => String(at))
    const batches = values.map((value) => ({
      topic: 'clicks',
      partition: 0,
      batch: batchOf(site, value),
    }))
    const transaction = { key: 'k', digest: 'd', batches, group: '', offsets: [] }
    await site.cluster.machine(2).broker.transactor.transact(transaction)
    expect(packsOf(site)).toHaveLength(1)
    expect(await read(stage.builtIn(3), 0)).toEqual(values)
  }))

test('a gateway with a zone uses the leader of an ordinary topic', () =>
  withGateways({}, async (stage, site) => {
    await configure(site, 'storage.mode', 'disk')
    const http = stage.standalone({ zone: zoneOf(2) })
    await site.cluster.sleep(1000)
    for (const value of ['a', 'b']) await write(http, value)
    expect(stage.requests.findLast((url) => url.includes('records'))).toContain('b1:')
  }))

test('concurrent requests for one partition share their packs', () =>
  withGateways({ configs: { 'max.message.bytes': '1000' } }, async (stage, site) => {
    const http = stage.standalone()
    const values = Array.from({ length: 32 }, (_, at) => String(at).padStart(800, '0'))
    await Promise.all(values.map((value) => write(http, value)))
    expect(packsOf(site).length).toBeLessThan(8)
    expect((await read(http, 0)).sort()).toEqual(values)
  }))

test('without brokers a gateway reads the archive, and its writes arrive later', () =>
  withGateways({ configs: PROMPT }, async (stage, site) => {
    const { cluster } = site
    await write(stage.builtIn(2), 'a')
    await cluster.until(() => packsOf(site).length === 0)
    await Promise.all(cluster.running.map((machine) => machine.stop()))
    const http = stage.standalone({ store: stage.store(), zone: zoneOf(2) })
    expect(await read(http, 0)).toEqual(['a'])
    expect(await write(http, 'b')).toBe(202)
    await cluster.startAll()
    await cluster.sleep(30_000)
    expect(await write(http, 'c')).toBe(200)
    expect(await read(http, 0)).toEqual(['a', 'b', 'c'])
  }))
