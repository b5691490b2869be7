// Scans, queries, watches and the comparison of indexes on a simulated cluster.
import { expect, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { buildBatch } from '../../../../src/record/builder.ts'
import type {
  Filter,
  Page,
  Paging,
  WatchStep,
} from '../../../../src/services/tables/ports/tables.ts'
import { Api } from '../../../broker/requests.ts'
import { CLEAN, MANUAL, scrubAll } from '../../../broker/scrub/support.ts'
import { TOOLS } from '../../../simulator/records.ts'
import { Producer } from '../../transactions/producer.ts'
import { SimTable, bytes, put, text, valueOf, withTable } from './support.ts'

const ALL = { from: null, to: null }
const FIRST: Paging = { limit: 100, cursor: null, isDescending: false }
const INDEXED = { 'table.indexes': 'n:$' }
const PURGING = { 'delete.retention.ms': '0', 'min.cleanable.dirty.ratio': '0' }
const CLEANING = { ...MANUAL, 'log.cleaner.backoff.ms': '100' }
const atLeast = (term: number): Filter => ({ op: 'gte', index: 'n', term })
const keysOf = ({ entries }: Page | WatchStep): string[] => entries.map(({ key }) => text(key))
const remove = (table: SimTable, key: string) => table.write([{ kind: 'delete', key: bytes(key) }])
const fill = (table: SimTable, count: number) =>
  Promise.all(Array.from({ length: count }, (_, n) => table.put(`k${1000 + n}`, String(-n))))

async function pages(read: (paging: Paging) => Promise<Page>, more: Partial<Paging>) {
  const found: string[][] = []
  let cursor: string | null = null
  do {
    const page: Page = await read({ ...FIRST, ...more, cursor })
    found.push(keysOf(page))
    cursor = page.cursor
  } while (cursor !== null)
  return found
}

test('pages continue on any broker, and omit deleted and expired keys', () =>
  withTable({ partitions: 5, configs: INDEXED }, async (table, cluster) => {
    await fill(table, 12)
    await remove(table, 'k1003')
    await table.put('k1004', '-4', { ttlMs: 300 })
    await cluster.sleep(301)
    let turn = 0
    const next = () => table.at(1 + (turn++ % 3))
    for (const consistency of ['any', 'linearizable'] as const) {
      const call = { ...table.call, consistency }
      const range = { from: bytes('k1001'), to: bytes('k1008') }
      const scanned = await pages((paging) => next().scan(call, range, paging), { limit: 2 })
      expect(scanned).toEqual([['k1001', 'k1002'], ['k1005', 'k1006'], ['k1007']])
      const query = { filter: atLeast(-5), orderBy: 'n' }
      const found = await pages((paging) => next().query(call, query, paging), { limit: 3 })
      expect(found).toEqual([['k1005', 'k1002', 'k1001'], ['k1000']])
      expect([await next().count(call, atLeast(-5)), await next().count(call, null)]).toEqual([
        4, 10,
      ])
    }
    const { cursor } = await next().scan(table.call, ALL, { ...FIRST, limit: 1 })
    const reversed = next().scan(table.call, ALL, { limit: 1, cursor, isDescending: true })
    await expect(reversed).rejects.toThrow(/another range/)
    await expect(next().query(table.call, { filter: null, orderBy: 'm' }, FIRST)).rejects.toThrow(
      /no index "m"/,
    )
  }))

test('an open transaction delays only the linearizable reads that it could change', () =>
  withTable({ configs: INDEXED }, async (table, cluster) => {
    const [port, { call }] = [table.at(), table]
    await table.put('a', '1')
    const producer = new Producer(cluster, 'writer', 2)
    await producer.init()
    await producer.send(table.topic, '2')
    const watch = port.watch(call, ALL, null)[Symbol.asyncIterator]()
    expect((await watch.next()).value).toMatchObject({
      entries: [{ key: bytes('a') }],
      isCurrent: false,
    })
    expect(keysOf(await port.scan(call, { from: null, to: bytes('k') }, FIRST))).toEqual(['a'])
    expect(await port.count({ ...call, consistency: 'any' }, atLeast(0))).toBe(1)
    await expect(port.scan(call, ALL, FIRST)).rejects.toThrow(/open transaction/)
    const counting = port.count(call, atLeast(0))
    await producer.end(true)
    expect(await counting).toBe(2)
    expect((await watch.next()).value).toMatchObject({
      entries: [{ key: bytes('k') }],
      isCurrent: true,
    })
  }))

test('a locked key that has expired delays neither other expiries nor other pages', () =>
  withTable({ cluster: { brokers: 1 } }, async (table, cluster) => {
    const [port, { call }] = [table.at(), table]
    await table.put('a', '1')
    for (const key of 'km') await table.put(key, '1', { ttlMs: 2000 })
    const producer = new Producer(cluster, 'writer', 2)
    await producer.init()
    await producer.send(table.topic, '2')
    await cluster.sleep(4000)
    expect(await port.describe(call)).toMatchObject({ keys: 2 })
    expect(keysOf(await port.scan(call, { from: null, to: bytes('k') }, FIRST))).toEqual(['a'])
    // Without its tombstone, a longer time to live could still bring the key back.
    const unlocked = await port.scan({ ...call, consistency: 'any' }, ALL, FIRST)
    expect(keysOf(unlocked)).toEqual(['a', 'k'])
    const scanning = port.scan(call, ALL, FIRST)
    await cluster.sleep(500)
    await producer.end(false)
    expect(keysOf(await scanning)).toEqual(['a'])
    cluster.machine(1).clock.jumpWall(-60_000)
    expect(await table.get('k')).toBeNull()
  }))

test('a watch that resumes on other brokers, beside writes and a failover, misses nothing', () =>
  withTable({ partitions: 3 }, async (table, cluster) => {
    await fill(table, 1100)
    const range = { from: bytes('k1010'), to: null }
    const [seen, revisions] = [new Map<string, string>(), new Map<string, number>()]
    let cursor: string | null = null
    const step = async (turn: number): Promise<boolean> => {
      const { id } = must(cluster.running[turn % cluster.running.length], 'A broker runs')
      for await (const one of table.at(id).watch(table.call, range, cursor)) {
        for (const entry of one.entries) {
          const [key, value] = [text(entry.key), valueOf(entry)]
          expect(entry.revision).toBeGreaterThan(revisions.get(key) ?? -1)
          revisions.set(key, entry.revision)
          if (value === null) seen.delete(key)
          else seen.set(key, value)
        }
        cursor = one.cursor
        return one.isCurrent
      }
      return false
    }
    for (let turn = 0; turn < 8; turn++) {
      if (turn === 4) cluster.machine(await table.leader(0)).kill()
      for (const key of ['k1000', 'k1011', 'k2090', 'k2090']) {
        await cluster.client.retry(() => table.put(key, `turn ${turn}`))
      }
      await cluster.client.retry(() => remove(table, `k${1020 + turn}`))
      const isCurrent = await step(turn)
      if (turn < 2) expect(isCurrent).toBe(false)
    }
    await table.put('k1012', 'brief', { ttlMs: 100 })
    await cluster.sleep(2000)
    const expected = (
      await pages((paging) => table.at().scan(table.call, range, paging), { limit: 1000 })
    ).flat()
    const isDone = () =>
      seen.size === expected.length &&
      seen.get('k2090') === 'turn 7' &&
      seen.get('k1011') === 'turn 7'
    for (let turn = 0; !isDone(); turn++) await step(turn)
    expect([...seen.keys()].sort()).toEqual(expected)
    expect(expected).not.toContain('k1012')
  }))

test('watchers share their reads, and one that does not read causes none', () =>
  withTable({ replicas: [[1, 2, 3]] }, async (table, cluster) => {
    const { log } = cluster.machine(1).broker
    const read = log.read.bind(log)
    let reads = 0
    log.read = (...values) => (reads++, read(...values))
    const watches = Array.from({ length: 50 }, () =>
      table.at(2).watch(table.call, ALL, null)[Symbol.asyncIterator](),
    )
    const pull = () =>
      Promise.all(watches.map(async (one) => keysOf((await one.next()).value as WatchStep)))
    await pull()
    await pull()
    const pulling = pull()
    await table.put('a', '1')
    expect(new Set((await pulling).map(String))).toEqual(new Set(['a']))
    for (let n = 0; n < 20; n++) await table.put('b', '1')
    expect(reads).toBe(2)
  }))

test('a watch fails clearly after a purge, and after its table is deleted', () =>
  withTable({ configs: PURGING, cluster: { settings: CLEANING } }, async (table, cluster) => {
    const open = (cursor: string | null) =>
      table.at().watch(table.call, ALL, cursor)[Symbol.asyncIterator]()
    await table.put('a', '1')
    const { cursor } = (await open(null).next()).value as WatchStep
    await remove(table, 'a')
    const { log } = must(table.replica(await table.leader()), 'The replica is open').replica
    await cluster.until(async () => {
      await table.put('b', 'x'.repeat(500))
      await cluster.sleep(100)
      return log.purgeOffset.value > 1
    })
    await expect(open(cursor).next()).rejects.toThrow(/may have missed deletions/)
    const live = open(null)
    while (!((await live.next()).value as WatchStep).isCurrent);
    const failing = expect(live.next()).rejects.toThrow(/has been deleted/)
    await cluster.client.call(1, Api.deleteTopics, 5, { topicNames: ['table'], timeoutMs: 5000 })
    await failing
    await SimTable.create(cluster)
    await expect(open(cursor).next()).rejects.toThrow(/deleted table/)
  }))

test('a watch fails after a declared loss, because it may hold lost values', () =>
  withTable({ configs: { 'ack.after': 'memory', 'flush.ms': '60000' } }, async (table, cluster) => {
    const open = (cursor: string | null) =>
      table.at().watch(table.call, ALL, cursor)[Symbol.asyncIterator]()
    await table.put('lost', 'x')
    const { cursor } = (await open(null).next()).value as WatchStep
    await cluster.sleep(3000)
    for (const machine of cluster.machines) machine.kill()
    await cluster.startAll()
    await cluster.client.produce(table.topic, ['later'])
    expect(await table.get('lost')).toBeNull()
    const resumed = open(cursor)
    await expect(resumed.next().then(() => resumed.next())).rejects.toThrow(/lost records/)
    const fresh = open(null)
    expect(keysOf((await fresh.next()).value as WatchStep)).toEqual(['later'])
    expect((await fresh.next()).value).toMatchObject({ isCurrent: true })
  }))

test('healthy indexes agree under writes, expiries and uneven compaction', () => {
  const settings = (id: number) => ({ ...CLEANING, 'log.cleaner.enable': String(id !== 2) })
  const configs = { ...INDEXED, ...PURGING }
  return withTable({ configs, cluster: { settings } }, async (table, cluster) => {
    await fill(table, 600)
    const state = { isWriting: true }
    const writing = (async () => {
      for (let n = 0; state.isWriting; n++) {
        const [key, other] = [`k${1000 + ((n * 37) % 600)}`, `k${1000 + ((n * 37 + 1) % 600)}`]
        await table.write([
          put(key, String(n), n % 3 ? {} : { ttlMs: 20 }),
          { kind: 'delete', key: bytes(other) },
        ])
      }
    })()
    for (let round = 0; round < 4; round++) expect(await scrubAll(cluster)).toEqual(CLEAN)
    state.isWriting = false
    await writing
    await cluster.sleep(1000)
    must(table.replica(3), 'The replica is open').applier.rebuild('for the test')
    expect(await scrubAll(cluster)).toEqual(CLEAN)
  })
})

test.each([
  ['a follower', [1, 2, 3], 3, [3]],
  ['the leader', [1, 2, 3], 1, [1]],
  ['one of two', [1, 2], 2, [1, 2]],
])('an index with a valid but wrong row is rebuilt on %s', (_, copyset, via, rebuilt) =>
  withTable({ replicas: [copyset], cluster: { settings: MANUAL } }, async (table, cluster) => {
    await fill(table, 3)
    await cluster.sleep(1000)
    const { applier } = must(table.replica(via), 'The replica is open')
    const record = { key: bytes('k1000'), value: bytes('wrong'), timestampMs: 0 }
    const batches = buildBatch([record], { baseOffset: 3 }, TOOLS)
    await applier.read((index) => index.apply({ batches, from: 3, to: { offset: 4, epoch: 0 } }))
    await table.put('k1000', 'right')
    await cluster.sleep(1000)
    expect(await table.get('k1000', { via, consistency: 'any' })).toBe('wrong')
    const { findings } = await scrubAll(cluster)
    expect(findings.map(({ broker }) => broker).sort()).toEqual(rebuilt)
    expect(await table.get('k1000', { via, consistency: 'any' })).toBe('right')
    expect(await scrubAll(cluster)).toEqual(CLEAN)
  }),
)

test('a query fails while a key has too many terms for its index', () =>
  withTable({ cluster: { brokers: 1 }, configs: INDEXED }, async (table) => {
    const count = () => table.at().count(table.call, atLeast(0))
    await table.put('huge', JSON.stringify([...Array(10_001).keys()]))
    await expect(count()).rejects.toThrow('"huge" has more than 10000 terms for the index n')
    await table.put('huge', '[1, 2]')
    expect(await count()).toBe(1)
  }))
