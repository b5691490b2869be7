// Reads a partition with committed, aborted and open transactions through every route and every
// kind of gateway. The batches and markers go straight to the leader, so their order is exact.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { crc32c } from '../../../src/base/crc32c.ts'
import * as header from '../../../src/record/header.ts'
import type { Partition } from '../../../src/replication/partition.ts'
import { batchOf, batchesIn } from '../../broker/fixture.ts'
import { readAll } from '../../record/support.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { watched } from '../bucket/watched.ts'
import { ORDERS, HttpFixture, collect, post, valuesOf, type Http } from './fixture.ts'

const PARTITION = `${ORDERS}/partitions/0`
const RECORDS = `${PARTITION}/records`
const EXPORT = '/v1/archive/orders?partitions=0'
const DIRTY = 'isolation=read_uncommitted'
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

function leaderOf(cluster: SimCluster, name: string): Partition {
  const topic = must(cluster.running[0]?.broker.member.image().topicByName(name), 'A topic')
  const { broker } = cluster.machine(must(topic.partitions.get(0), 'A partition').leader)
  return must(broker.partitions.byId(topic.id)?.leaders[0], 'A leader')
}

/**
 * Appends one offset per step. `1:a` is a record of producer 1's transaction, `1:commit` and
 * `1:abort` are its markers, and `a` is a plain record. A record's timestamp is its offset.
 */
async function write(cluster: SimCluster, steps: string, topic = 'orders'): Promise<void> {
  await cluster.sleep(200)
  const leader = leaderOf(cluster, topic)
  for (const step of steps.split(' ')) {
    const [value = '', id] = step.split(':').reverse()
    const producer = { producerId: Number(id), producerEpoch: 0 }
    const fields = id === undefined ? {} : { ...producer, transactional: true }
    const { code } =
      value === 'commit' || value === 'abort'
        ? leader.appendMarker({ ...producer, commit: value === 'commit', coordinatorEpoch: 0 }, 1)
        : leader.appendOwn(batchOf([value], { ...fields, timestampMs: timeOf(cluster, leader) }))
    expect(code).toBe(0)
  }
  await cluster.sleep(200)
}

/** Later than any marker, and ascending. */
const timeOf = (cluster: SimCluster, { offsets }: Partition): number =>
  cluster.clock.wallMs() + 1_000 + offsets.logEnd

/** Producer 1 aborts and then commits. Producer 3 stays open at offset 10. */
const MIXED = 'a 1:x 2:b 1:y 1:abort 1:c 2:commit 1:commit 2:z 2:abort 3:open d'
const COMMITTED = ['a', 'b', 'c']
const ALL = ['a', 'x', 'b', 'y', 'c', 'z', 'open', 'd']

const text = async (http: Http, path: string): Promise<string> => (await http(path)).text()
const json = async (http: Http, path: string): Promise<unknown> => (await http(path)).json()
const values = async (http: Http, path: string): Promise<string[]> =>
  valuesOf(await text(http, path))

/** Decodes raw batches like a reader that knows nothing of transactions. */
async function batchValues(http: Http, path: string): Promise<string[]> {
  const batches = batchesIn(new Uint8Array(await (await http(path)).arrayBuffer()))
  return batches.flatMap(({ bytes }) => {
    expect(header.crc(bytes, 0)).toBe(crc32c(bytes.subarray(header.CRC_EXCLUDED_BYTES)))
    return readAll(bytes).map(({ value }) => new TextDecoder().decode(value ?? undefined))
  })
}

async function expectCommitted(http: Http, atEnd: object = {}): Promise<void> {
  expect(await json(http, RECORDS)).toMatchObject({ nextOffset: 10, end: 10, ...atEnd })
  const { headers } = await http(`${RECORDS}?format=batch&offset=9`)
  expect(headers.has('stratalog-archive-end')).toBe('isArchiveEnd' in atEnd)
  expect(await json(http, PARTITION)).toMatchObject({ start: 0, end: 10 })
  for (const path of [RECORDS, `${RECORDS}?format=ndjson&envelope=true`, EXPORT]) {
    expect(await values(http, path)).toEqual(COMMITTED)
  }
  expect(await text(http, `${RECORDS}?format=ndjson`)).toBe('a\nb\nc\n')
  expect(await text(http, `${RECORDS}?format=raw&offset=3`)).toBe('c')
  expect(await batchValues(http, `${EXPORT}&format=kafka`)).toEqual(COMMITTED)
  expect(await json(http, `${PARTITION}/offset?time=9000000000000`)).toEqual({
    offset: 10,
    ...atEnd,
  })
  // One batch per read, from inside each transaction.
  const seen: string[] = []
  for (let at = 0; at < 10; at++) {
    const path = `${RECORDS}?format=batch&maxBytes=1&offset=${at}`
    expect((await http(path)).headers.get('stratalog-next-offset')).toBe(String(at + 1))
    seen.push(...(await batchValues(http, path)))
  }
  expect(seen).toEqual(COMMITTED)
}

const GATEWAYS: Readonly<Record<string, (stage: HttpFixture) => Http>> = {
  'the leader': (stage) => stage.builtIn(1),
  'a broker that forwards': (stage) => stage.builtIn(2),
  'a gateway': (stage) => stage.standalone(),
  'a Worker': (stage) => stage.standalone({ isolated: true }),
}

describe.each(Object.entries(GATEWAYS))('%s', (_, open) => {
  test('serves committed records by default, and all of them on request', () =>
    HttpFixture.run(async (stage, cluster) => {
      const http = open(stage)
      await write(cluster, MIXED)
      await expectCommitted(http)
      expect(await values(http, `${RECORDS}?${DIRTY}`)).toEqual(ALL)
      expect(await values(http, `${EXPORT}&${DIRTY}`)).toEqual(ALL)
      expect(await json(http, `${PARTITION}?${DIRTY}`)).toMatchObject({ end: 12 })
      const late = `${PARTITION}/offset?time=${Math.floor(cluster.clock.wallMs()) + 60_000}`
      expect(await json(http, `${late}&${DIRTY}`)).toEqual({ offset: 12 })
      expect((await http(`${RECORDS}?isolation=dirty`)).status).toBe(400)

      // Offsets behind the open transaction are valid, and their readers wait.
      expect((await http(`${EXPORT}&fromOffset=11`)).status).toBe(200)
      expect((await http(`${EXPORT}&fromOffset=13`)).status).toBe(416)
      const poll = values(http, `${RECORDS}?offset=11&waitMs=20000`)
      const tail = `${ORDERS}/tail?partitions=0`
      const tails = await Promise.all(
        ['from=start', 'from=end', 'from=0:11', `from=start&${DIRTY}`].map(async (query) =>
          collect(await http(`${tail}&${query}`)),
        ),
      )
      const tailed = (): string[][] => tails.map((events) => valuesOf(events.text))
      await cluster.sleep(1_000)
      expect(tailed()).toEqual([COMMITTED, [], [], ALL])
      await write(cluster, '3:abort 1:e 1:commit')
      expect(await poll).toEqual(['d', 'e'])
      expect(tailed()).toEqual([
        [...COMMITTED, 'd', 'e'],
        ['d', 'e'],
        ['d', 'e'],
        [...ALL, 'e'],
      ])
    }))
})

test('a range is cacheable once its transactions have ended, and each level has its own tag', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(2)
    const tagOf = async (query = ''): Promise<string | null> =>
      (await http(`${RECORDS}?offset=0&to=12&${query}`)).headers.get('etag')
    await write(cluster, MIXED)
    const dirty = must(await tagOf(DIRTY), 'A tag')
    expect(await tagOf()).toBeNull()
    await write(cluster, '3:abort')
    expect([null, dirty]).not.toContain(await tagOf())
    const headers = { 'if-none-match': dirty }
    expect((await http(`${RECORDS}?offset=0&to=12`, { headers })).status).toBe(200)
  }))

test('a range that ends in a gap is read to its end, and holds no later batch', () =>
  HttpFixture.run(async (stage, cluster) => {
    await write(cluster, 'a 1:x 1:abort b')
    for (const http of [stage.builtIn(1), stage.standalone()]) {
      for (const [from, expected] of [['a'], [], []].entries()) {
        const range = `${RECORDS}?offset=${from}&to=3`
        expect(await json(http, range)).toMatchObject({ nextOffset: 3, end: 3 })
        expect(await values(http, range)).toEqual(expected)
        const batches = `${range}&format=batch`
        expect((await http(batches)).headers.get('stratalog-next-offset')).toBe('3')
        expect(await batchValues(http, batches)).toEqual(expected)
      }
    }
  }))

test('a reader crosses a long aborted run in bounded steps, which no cache keeps', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone({ isolated: true })
    await write(cluster, `${'1:x '.repeat(40)}1:abort a`)
    const pages = []
    for (let at = 0; at < 42;) {
      const response = await http(`${RECORDS}?offset=${at}&to=42&maxBytes=1`)
      at = Number(response.headers.get('stratalog-next-offset'))
      pages.push([at, valuesOf(await response.text()), response.headers.has('etag')])
    }
    expect(pages).toEqual([
      [16, [], false],
      [32, [], false],
      [42, ['a'], true],
    ])
  }))

test('a reused idempotency key is detected behind an open transaction', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone()
    await write(cluster, '1:open')
    expect((await post(http, 0, 'first', true)).status).toBe(200)
    const init = { method: 'POST', headers: { 'idempotency-key': 'first' }, body: 'other' }
    expect((await http(`${ORDERS}/records?partition=0`, init)).status).toBe(422)
  }))

test('the bucket alone serves committed records, and its plans list the aborted ones', () =>
  HttpFixture.run(async (stage, cluster) => {
    // Transactions of producers 1 and 2 end in a later segment than they begin in.
    const steps = MIXED.split(' ')
    await write(cluster, steps.slice(0, 4).join(' '))
    await cluster.sleep(5_000)
    await write(cluster, steps.slice(4).join(' '))
    await cluster.sleep(5_000)
    // The segment with the open transaction is archived, but the one with its marker is not.
    await write(cluster, '4:later')
    await cluster.sleep(5_000)
    await write(cluster, '3:abort')
    await cluster.sleep(10_000)
    for (const machine of cluster.machines) machine.kill()
    const sign = (key: string): Promise<string> => Promise.resolve(`https://bucket.test/${key}`)
    const store = { ...watched(stage.store()), sign }
    for (const options of [{}, { brokers: [] }, { isolated: true }]) {
      const http = stage.standalone({ store, ...options })
      await expectCommitted(http, { isArchiveEnd: true })
      expect(await values(http, `${RECORDS}?${DIRTY}`)).toEqual(ALL)
      const events = collect(await http(`${ORDERS}/tail?partitions=0&from=start`))
      await cluster.sleep(100)
      if (!('brokers' in options) && !('isolated' in options)) continue
      expect(valuesOf(events.text)).toEqual(COMMITTED)
    }
    const plan = async (more: object): Promise<unknown> => {
      const body = JSON.stringify({ topic: 'orders', partition: 0, ...more })
      return (await stage.standalone({ store })('/v1/plans', { method: 'POST', body })).json()
    }
    const first = { producerId: 1, firstOffset: 1, lastOffset: 4 }
    const second = { producerId: 2, firstOffset: 8, lastOffset: 9 }
    expect(await plan({})).toMatchObject({
      toOffset: 10,
      isCut: true,
      parts: [
        { toOffset: 4, aborted: [first] },
        { toOffset: 10, aborted: [first, second] },
      ],
    })
    const dirty = await plan({ isolation: 'read_uncommitted' })
    expect(dirty).toMatchObject({ toOffset: 12 })
    expect(JSON.stringify(dirty)).not.toContain('aborted')
  }, TIERED))

test('a durable stream shows committed messages, and its writers wait for a transaction', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(2)
    const stream = '/v1/stream/chat'
    const send = async (body: string, method = 'POST'): Promise<number> =>
      (await http(stream, { method, headers: { 'content-type': 'text/plain' }, body })).status
    expect(await send('a', 'PUT')).toBe(201)
    await write(cluster, '1:x 1:abort 1:b 1:commit 1:y', 'stream.chat')
    expect(await text(http, stream)).toBe('ab')
    expect(await send('refused')).toBe(503)
    const waiting = send('c')
    await cluster.sleep(1_000)
    await write(cluster, '1:abort', 'stream.chat')
    expect(await waiting).toBe(204)
    for (const reader of [http, stage.standalone()]) expect(await text(reader, stream)).toBe('abc')
  }))

test('ClusterLog.append() refuses another leader epoch, also when it forwards', () =>
  HttpFixture.run(async (_, cluster) => {
    const { leaderEpoch } = leaderOf(cluster, 'orders')
    const append = (id: number, epoch: number): Promise<unknown> =>
      cluster
        .machine(id)
        .broker.log.append({ topic: 'orders', partition: 0 }, batchOf(['a'], { timestampMs: 0 }), {
          leaderEpoch: epoch,
        })
    expect(await append(2, leaderEpoch)).toMatchObject({ baseOffset: 0 })
    await expect(append(2, leaderEpoch + 1)).rejects.toMatchObject({
      code: ErrorCode.UNKNOWN_LEADER_EPOCH,
    })
    cluster.machine(1).kill()
    await cluster.sleep(3_000)
    for (const id of [2, 3]) {
      await expect(append(id, leaderEpoch)).rejects.toMatchObject({
        code: ErrorCode.FENCED_LEADER_EPOCH,
      })
    }
  }))

test("a durable stream does not take the archive's end for its own", () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const send = (method: string, body: string): Promise<Response> =>
        stage.builtIn(1)('/v1/stream/chat', {
          method,
          headers: { 'content-type': 'text/plain' },
          body,
        })
      await send('PUT', 'old')
      await cluster.sleep(20_000)
      await send('POST', 'new')
      for (const machine of cluster.machines) machine.kill()
      const http = stage.standalone({ store: stage.store() })
      const response = await http('/v1/stream/chat')
      expect([response.status, await response.text()]).toEqual([
        503,
        expect.stringContaining('the archive ends'),
      ])
    },
    {},
    TIERED,
  ))
