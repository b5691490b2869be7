// Reads and writes by key on a simulated cluster: conditions, counters, history and expiry.
import { expect, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { OperatingError } from '../../../../src/base/errors.ts'
import { WRITES_MAX } from '../../../../src/services/tables/broker/writers/write-queue.ts'
import { ABSENT, PRESENT, type Change } from '../../../../src/services/tables/ports/tables.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { bytes, put, valueOf, withTable } from './support.ts'

const ALONE = { brokers: 1 }
const INVALID = { code: ErrorCode.INVALID_RECORD }
const increment = (key: string, by: string, more: Partial<Change> = {}): Change => {
  return { kind: 'increment', key: bytes(key), by, ...more }
}

test('each broker reads and writes each key, and shares its calls to others', () =>
  withTable({ partitions: 3 }, async (table, c) => {
    for (const via of [1, 2, 3]) {
      const key = `a/../\0${via}`
      const first = await table.put(key, 'one', { via, ifRevision: ABSENT })
      expect(await table.put(key, 'two', { via, ifRevision: ABSENT })).toBeNull()
      expect(await table.get(key, { via })).toBe('one')
      const minRevision = (await table.put(key, 'two', { via, ifRevision: first ?? 0 })) ?? 99
      for (const other of [1, 2, 3]) {
        expect(await table.get(key, { via: other, consistency: 'any', minRevision })).toBe('two')
      }
      await table.write([{ kind: 'delete', key: bytes(key) }], via)
      expect(await table.put(key, 'three', { ifRevision: PRESENT })).toBeNull()
    }
    await expect(table.get('a', { consistency: 'any', minRevision: 999 })).rejects.toThrow('999')

    const keys = Array.from({ length: 60 }, (_, i) => `key${i}`)
    const { peers } = c.machine(1).broker.member
    const call = peers.call.bind(peers)
    let calls = 0
    peers.call = (method, ...rest) => {
      calls += Number(method.request.name.includes('Table'))
      return call(method, ...rest)
    }
    await Promise.all(keys.map((key) => table.put(key, key)))
    expect(await Promise.all(keys.map((key) => table.get(key)))).toEqual(keys)
    expect(calls).toBe(4)
    const many = await table.at(2).get(
      table.call,
      ['none', ...keys].map((key) => ({ key: bytes(key) })),
    )
    expect(many.map(valueOf)).toEqual([null, ...keys])
    expect(await table.at(3).describe(table.call)).toMatchObject({
      keys: 60,
      progress: 1,
      replicas: 3,
    })
  }))

test('a batch is atomic, a counter is exact, and bad input changes nothing', () =>
  withTable({ cluster: ALONE, configs: { 'max.message.bytes': '2000' } }, async (table) => {
    const revision = await table.put('a', '1')
    expect(await table.write([put('b', '2'), put('a', '2', { ifRevision: ABSENT })])).toEqual({
      isApplied: false,
      results: [
        { revision: ABSENT, isFailed: false, value: null },
        { revision, isFailed: true, value: null },
      ],
    })
    const { results } = await table.write([
      increment('n', '9223372036854775806'),
      increment('a', '-3'),
    ])
    expect(results.map(({ value }) => value)).toEqual(['9223372036854775806', '-2'])
    await expect(table.write([put('b', '3'), increment('n', '2')])).rejects.toThrow('overflows')
    await table.put('text', '1.5')
    await expect(table.write([increment('text', '1')])).rejects.toThrow('no 64-bit integer')
    for (const changes of [
      [put('', 'x')],
      [put('k'.repeat(10_000), 'x')],
      [put('b', '1'), put('b', '2')],
      [put('b', '1', { ttlMs: -1 })],
      [put('b', '1', { ifRevision: 0.5 })],
      [increment('b', '9223372036854775808')],
    ]) {
      await expect(table.write(changes)).rejects.toMatchObject(INVALID)
    }
    expect(await table.get('b')).toBeNull()

    // A value that is too large fails alone, and a group may exceed the size of a batch.
    const sizes = [3000, 900, 900, 900, 3000, 900]
    const outcomes = await Promise.allSettled([
      table.put('a', 'x', { ifRevision: ABSENT }),
      ...sizes.map((size, at) => table.put(`large${at}`, 'x'.repeat(size))),
    ])
    expect(outcomes.map(({ status }) => status === 'fulfilled')).toEqual(
      [0, ...sizes].map((size) => size < 2000),
    )
    await expect(table.at().get({ table: 'other' }, [])).rejects.toThrow('no table of this name')
  }))

test('10,000 clients that swap one key have one winner, and a full queue refuses', () =>
  withTable({ cluster: ALONE }, async (table) => {
    const ifRevision = (await table.put('key', 'start')) ?? 0
    const swaps = Array.from({ length: 10_000 }, (_, i) =>
      table.put('key', String(i), { ifRevision }).then(
        (revision) => (revision === null ? 'lost' : 'won'),
        (error: unknown) => (error as { kind: string }).kind,
      ),
    )
    const counts = Object.groupBy(await Promise.all(swaps), (outcome) => outcome)
    expect(Object.entries(counts).map(([outcome, all]) => [outcome, all?.length])).toEqual([
      ['won', 1],
      ['lost', WRITES_MAX - 1],
      ['retry', 10_000 - WRITES_MAX],
    ])
    expect(await table.get('key')).toBe('0')
  }))

test('history and reads at a revision last as long as the setting', () =>
  withTable({ cluster: ALONE, configs: { 'table.history.ms': '20000' } }, async (table, c) => {
    await table.put('other', 'x')
    await table.put('key', 'one')
    await table.write([{ kind: 'delete', key: bytes('key') }])
    await table.put('key', 'two')
    const at = (atRevision: number): Promise<string | null> => table.get('key', { atRevision })
    expect(await Promise.all([0, 1, 2, 3].map(at))).toEqual([null, 'one', null, 'two'])
    const page = (cursor: string | null, isDescending: boolean) =>
      table.at().history(table.call, bytes('key'), { limit: 2, cursor, isDescending })
    for (const isDescending of [false, true]) {
      const first = await page(null, isDescending)
      const second = await page(first.cursor, isDescending)
      const values = [...first.entries, ...second.entries].map(valueOf)
      expect(isDescending ? values.toReversed() : values).toEqual(['one', null, 'two'])
      expect(second.cursor).toBeNull()
    }
    await c.sleep(90_000)
    // A longer history brings nothing back.
    await alter(c, 'table', { 'table.history.ms': '1000000' })
    await expect(at(1)).rejects.toThrow('older than the kept history')
    expect(await at(3)).toBe('two')
    expect(await table.get('other', { atRevision: 1 })).toBe('x')
  }))

test('an expired key stays away when the clock goes back or another broker leads', () =>
  withTable({ configs: { 'table.ttl.ms': '60000' } }, async (table, c) => {
    await table.put('read', 'x', { ttlMs: 5000 })
    const ifRevision = (await table.put('swapped', 'x', { ttlMs: 5000 })) ?? 0
    await table.write([increment('window', '1', { ttlMs: 10_000 })])
    await table.put('kept', 'x', { ttlMs: 0 })
    await table.put('default', 'x')
    await c.client.produce(table.topic, ['produced'])
    const leader = c.machine(await table.leader())
    leader.clock.jumpWall(6000)
    expect(await table.get('read')).toBeNull()
    expect(await table.put('swapped', 'y', { ifRevision })).toBeNull()
    leader.clock.jumpWall(-6000)
    leader.kill()
    expect([await table.get('read'), await table.get('swapped')]).toEqual([null, null])

    const { expiresMs } = (await table.entry('window')) ?? {}
    await table.write([increment('window', '1', { ttlMs: 10_000 })])
    expect(await table.entry('window')).toMatchObject({ expiresMs })
    // The sweeper deletes keys that no client reads.
    await c.sleep(62_000)
    expect(await table.at().describe(table.call)).toMatchObject({ keys: 1 })
    expect(await table.entry('kept')).toMatchObject({ expiresMs: null })
  }))

test('large values neither stop the expiry nor fail the other writes of a group', () =>
  withTable({ cluster: ALONE, configs: { 'max.message.bytes': '2000000' } }, async (table, c) => {
    const keys = Array.from({ length: 5 }, (_, n) => `key${n}`)
    for (const key of keys) await table.put(key, 'x'.repeat(1_100_000), { ttlMs: 5000 })
    // The real limit of a get is too large for a quick test.
    const { applier } = must(table.replica(1), 'The replica is open')
    const index = await applier.read((open) => Promise.resolve(open))
    const get = index.get.bind(index)
    index.get = (some) =>
      some.length > 4 ? Promise.reject(new OperatingError('refused', 'Too large')) : get(some)
    const creates = keys.map((key) => table.put(key, 'y', { ifRevision: ABSENT }))
    expect(await Promise.all(creates)).toEqual(keys.map(() => null))
    const batch = table.write(keys.map((key) => put(key, 'y', { ifRevision: ABSENT })))
    await expect(batch).rejects.toMatchObject({ code: ErrorCode.MESSAGE_TOO_LARGE })
    c.machine(1).clock.jumpWall(6000)
    expect(await table.at().count(table.call, null)).toBe(0)
  }))

test('a jump of the clock that expires keys is reported', () =>
  withTable({ cluster: { brokers: 1 } }, async (table, c) => {
    await table.put('lease', 'x', { ttlMs: 600_000 })
    await c.sleep(10_000)
    expect(c.logged('keys may expire early')).toEqual([])
    c.machine(1).clock.jumpWall(3_600_000)
    await c.sleep(3000)
    expect(await table.get('lease')).toBeNull()
    expect(c.logged('keys may expire early')).toMatchObject([{ fields: { jumpMs: 3_600_000 } }])
  }))
