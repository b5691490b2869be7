// Tables through failovers, handovers, lost disks, compaction and failing indexes.
import { expect, test } from 'vitest'
import { OperatingError } from '../../../../src/base/errors.ts'
import { ABSENT } from '../../../../src/services/tables/ports/tables.ts'
import type { Machine } from '../../../simulator/machine.ts'
import { bytes, withTable, type SimTable } from './support.ts'

const REPLICAS = [[1, 2, 3]]
const keysOn = (table: SimTable, id: number): Promise<number> | undefined =>
  table
    .replica(id)
    ?.applier.read(async (index) => (await index.status()).keys)
    .catch(() => -1)

/** Makes the statements of a machine's indexes fail while `fault.kind` is set. */
function faulty(machine: Machine): { kind: 'retry' | 'corrupt' | null } {
  const fault: ReturnType<typeof faulty> = { kind: null }
  const open = machine.indexes.open.bind(machine.indexes)
  machine.indexes.open = (name) =>
    new Proxy(open(name), {
      get(sql, method): unknown {
        const { kind } = fault
        if (kind === null || method === 'close') return Reflect.get(sql, method)
        if (kind === 'corrupt') fault.kind = null
        throw new OperatingError(kind, 'The disk fails')
      },
    })
  return fault
}

test('a handover causes no error, and a kill a short pause', () =>
  withTable({ replicas: REPLICAS }, async (table, c) => {
    const state = { isDone: false, count: 0 }
    const clients = [2, 2, 3, 3].map(async (via) => {
      while (!state.isDone) {
        await table.write([{ kind: 'increment', key: bytes('n') }], via)
        const least = ++state.count
        expect(Number(await table.get('n', { via }))).toBeGreaterThanOrEqual(least)
        await c.sleep(c.prng.float() * 60)
      }
    })
    await c.sleep(200)
    await c.machine(1).stop()
    await c.machine(1).start()
    await c.until(() => table.replica(1)?.applier.progress === 1)
    await c
      .machine(2)
      .broker.member.controller.electLeaders('preferred', [{ topic: 'table', index: 0 }])
    await c.until(async () => (await table.leader()) === 1)
    await c.sleep(200)
    state.isDone = true
    await Promise.all(clients)
    expect(await table.get('n')).toBe(String(state.count))
    expect(c.logged('rebuilding')).toEqual([])

    c.machine(1).kill()
    const killedMs = c.nowMs
    await c.sleep(5)
    await Promise.all([table.put('a', '1', { via: 2 }), table.get('n', { via: 3 })])
    expect(c.nowMs - killedMs).toBeLessThan(500)
  }))

test('a replaced leader serves no stale read and fails no condition', () =>
  withTable({ replicas: REPLICAS }, async (table, c) => {
    await table.put('key', 'old')
    await table.get('key', { via: 1 })
    c.isolate([1])
    // Only the old leader has this write, so it must not fail a condition there.
    const unsure = table.put('new', 'x', { via: 1 }).catch((error: unknown) => error)
    const create = table.put('new', 'y', { via: 1, ifRevision: ABSENT }).catch(() => 'failed')
    await c.until(
      () =>
        table.replica(2)?.replica.view.isOpen === true ||
        table.replica(3)?.replica.view.isOpen === true,
    )
    const revision = (await table.put('key', 'fresh', { via: 2 })) ?? 0
    await expect(table.get('key', { via: 1 })).rejects.toThrow()
    await expect(table.put('key', 'z', { via: 1, ifRevision: revision })).rejects.toThrow()
    expect(await table.get('key', { via: 1, consistency: 'any' })).toBe('old')
    expect(await unsure).toMatchObject({ kind: 'fenced' })
    expect(await create).toBe('failed')
    c.heal()
    await c.sleep(3000)
    expect([await table.get('key', { via: 1 }), await table.get('new')]).toEqual(['fresh', null])
  }))

test('a condition sees a write that has timed out and commits later', () =>
  withTable({ replicas: REPLICAS }, async (table, c) => {
    await table.put('other', 'x')
    for (const id of [2, 3]) c.machine(id).disk.stall()
    await expect(table.put('key', 'late', { via: 1 })).rejects.toMatchObject({ kind: 'fenced' })
    const create = table.put('key', 'second', { via: 1, ifRevision: ABSENT })
    await c.sleep(50)
    for (const id of [2, 3]) c.machine(id).disk.wake()
    expect(await create).toBeNull()
    expect(await table.get('key')).toBe('late')
  }))

test('an index that is ahead of a log that has lost records is built again', () =>
  withTable(
    { cluster: { brokers: 1 }, configs: { 'ack.after': 'memory', 'flush.ms': '60000' } },
    async (table, c) => {
      await table.put('lost', 'x')
      await c.sleep(3000)
      c.machine(1).kill()
      await c.machine(1).start()
      await c.client.produce(table.topic, ['first', 'second'])
      expect([await table.get('lost'), await table.get('first')]).toEqual([null, 'first'])
      expect(c.logged('the log has been replaced')).toHaveLength(1)
    },
  ))

const COMPACTING = {
  replicas: REPLICAS,
  configs: { 'delete.retention.ms': '100', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' },
  cluster: { settings: { 'log.cleaner.backoff.ms': '500' } },
}

test('an index that has missed a purged tombstone is built again, and files go with the table', () =>
  withTable(COMPACTING, async (table, c) => {
    await table.put('gone', 'x')
    await c.until(async () => (await keysOn(table, 3)) === 1)
    await c.machine(3).stop()
    await table.write([{ kind: 'delete', key: bytes('gone') }])
    await c.until(async () => {
      await table.put('kept', 'x')
      await c.sleep(300)
      return (table.replica(1)?.replica.log.purgeOffset.value ?? 0) > 1
    })
    await c.machine(3).start()
    await c.until(() => c.logged('the log has purged tombstones').length > 0)
    await c.until(async () => (await keysOn(table, 3)) === 1)
    expect(await table.get('gone', { via: 3, consistency: 'any' })).toBeNull()

    await c.machine(3).stop()
    await c.machine(1).broker.member.controller.deleteTopics([{ name: 'table', topicId: null }])
    await c.machine(3).start()
    await c.until(() => c.machines.every(({ indexes }) => indexes.list().length === 0))
  }))

test('a replica that has missed a compacted version does not return an older one for it', () => {
  const configs = { ...COMPACTING.configs, 'table.history.ms': '2000' }
  return withTable({ ...COMPACTING, configs }, async (table, c) => {
    await table.put('key', 'first')
    await c.until(async () => (await keysOn(table, 3)) === 1)
    await c.machine(3).stop()
    const atRevision = (await table.put('key', 'second')) ?? 0
    const minRevision = (await table.put('key', 'third')) ?? 0
    for (let i = 0; i < 5; i++) await Promise.all([table.put('other', 'x'), c.sleep(1000)])
    await c.machine(3).start()
    await c.until(async () => (await keysOn(table, 3)) === 2)
    const reading = table.get('key', { via: 3, consistency: 'any', atRevision, minRevision })
    await expect(reading).rejects.toThrow('older than the kept history')
  })
})

test('a failing index gives up the leadership, holds back a purge and is reported', () =>
  withTable(COMPACTING, async (table, c) => {
    await c.machine(1).stop()
    const fault = faulty(c.machine(1))
    await c.machine(1).start()
    await table.put('gone', 'x')
    await c.until(async () => (await keysOn(table, 1)) === 1)
    await c
      .machine(2)
      .broker.member.controller.electLeaders('preferred', [{ topic: 'table', index: 0 }])
    await c.until(async () => (await table.leader()) === 1)

    fault.kind = 'retry'
    await table.write([{ kind: 'delete', key: bytes('gone') }])
    expect(await table.get('gone', { via: 1, consistency: 'any', minRevision: 1 })).toBeNull()
    expect(await table.get('gone', { via: 2 })).toBeNull()
    expect(await table.leader()).not.toBe(1)
    for (let i = 0; i < 12; i++) await Promise.all([table.put('kept', 'x'), c.sleep(1000)])
    const purged = (id: number) => table.replica(id)?.replica.log.purgeOffset.value
    expect(purged(2)).toBeGreaterThan(1)
    expect(purged(1)).toBeLessThanOrEqual(1)
    const { problems } = await c.machine(2).broker.probes.verdict()
    expect(problems).toMatchObject([{ kind: 'stuck-index', broker: 1, count: 1 }])
    fault.kind = null
    await c.until(() => table.replica(1)?.applier.lag === 0)
    expect(c.logged('rebuilding')).toEqual([])

    fault.kind = 'corrupt'
    expect(await table.get('kept', { via: 1, consistency: 'any' })).toBe('x')
    await c.until(async () => c.logged('rebuilding').length > 0 && (await keysOn(table, 1)) === 1)
  }))
