// Tests the relocation of groups that are stored in the wrong partition, after an upgrade or a
// change of the partition count.
import { describe, expect, test } from 'vitest'
import { crc32c } from '../../../src/base/crc32c.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { packBatch } from '../../../src/coordinator/batches.ts'
import { partitionFor } from '../../../src/coordinator/hash.ts'
import type { StoredGroup } from '../../../src/services/groups/core/classic/types.ts'
import { encodeRecord } from '../../../src/services/groups/core/records.ts'
import type { GroupRecord } from '../../../src/services/groups/core/records.ts'
import { Broker, LIMITS, MemoryLog } from './fakes.ts'

const PARTITIONS = 5
const NOW = 1_700_000_000_000

const offsetRecord = (
  groupId: string,
  offset: number | null,
  options: { readonly commitMs?: number; readonly partition?: number } = {},
): GroupRecord => {
  const { commitMs = NOW, partition = 0 } = options
  const rest = { leaderEpoch: 1, metadata: 'm', commitMs, expireMs: -1, topicId: null }
  const committed = offset === null ? null : { offset, ...rest }
  return { kind: 'offset', groupId, topic: 'orders', partition, committed }
}

const groupRecord = (groupId: string, generation: number, atMs = NOW): GroupRecord => {
  const member = { memberId: `${groupId}-${String(generation)}`, instanceId: null, clientId: 'c' }
  const timeouts = { rebalanceTimeoutMs: 60_000, sessionTimeoutMs: 60_000 }
  const bytes = { subscription: new Uint8Array(3), assignment: new Uint8Array(4) }
  const group: StoredGroup = {
    groupId,
    protocolType: 'connect',
    generation,
    protocol: 'p',
    leader: member.memberId,
    stateTimestampMs: atMs,
    members: [{ ...member, clientHost: '/h', ...timeouts, ...bytes }],
  }
  return { kind: 'group', groupId, group }
}

const same = (_codec: unknown, bytes: Uint8Array): Uint8Array => bytes
const tools = {
  crypto: { crc32c },
  compression: { compress: same, decompress: same, decompressProduced: same },
}

async function put(log: MemoryLog, partition: number, ...records: GroupRecord[]): Promise<void> {
  const { batch } = packBatch(records.map(encodeRecord), 0, 1 << 20, NOW, tools)
  await log.append(partition, batch)
}

/** The log as it was after its first `count` appends: the process was killed then. */
async function killedAfter(log: MemoryLog, count: number): Promise<MemoryLog> {
  const cut = new MemoryLog()
  for (const [partition, batch] of log.history.slice(0, count)) await cut.append(partition, batch)
  return cut
}

const home = (groupId: string): number => partitionFor(groupId, PARTITIONS)
const away = (groupId: string, by = 1): number => (home(groupId) + by) % PARTITIONS

const lead = (log: MemoryLog): Promise<Broker> =>
  new Broker({ partitions: PARTITIONS }, { log }).lead()

/** Every group as `id generation offset,offset`, wherever it is served. */
const served = (broker: Broker): string[] =>
  broker.coordinator.runtime
    .states()
    .flatMap(({ index, shard }) =>
      Array.from(shard.entries(), ({ groupId, group, offsets }) => {
        expect([groupId, index]).toEqual([groupId, home(groupId)])
        const found = Array.from(
          new Map(offsets.topics()).get('orders') ?? [],
          ([, at]) => at.offset,
        )
        return `${groupId} ${String(group.type === 'classic' && group.generation)} ${found.join()}`
      }),
    )
    .sort()

describe('groups in the wrong partition', () => {
  test.each<[string, GroupRecord[], GroupRecord[], string[]]>([
    ['move', [], [groupRecord('a', 3), offsetRecord('a', 7)], ['a 3 7']],
    [
      'lose to a later commit',
      [offsetRecord('a', 8, { commitMs: NOW + 1 })],
      [offsetRecord('a', 7)],
      ['a 0 8'],
    ],
    [
      'win with a later commit',
      [offsetRecord('a', 8)],
      [offsetRecord('a', 7, { commitMs: NOW + 1 })],
      ['a 0 7'],
    ],
    [
      'keep what is there from the same moment',
      [offsetRecord('a', 8)],
      [offsetRecord('a', 7)],
      ['a 0 8'],
    ],
    [
      'are joined partition by partition',
      [offsetRecord('a', 8), offsetRecord('a', 1, { partition: 1 })],
      [offsetRecord('a', 7), offsetRecord('a', 2, { partition: 2 })],
      ['a 0 8,1,2'],
    ],
    ['lose to a later generation', [groupRecord('a', 5, NOW + 1)], [groupRecord('a', 9)], ['a 5 ']],
    [
      'win with a later generation',
      [groupRecord('a', 5)],
      [groupRecord('a', 9, NOW + 1)],
      ['a 9 '],
    ],
    [
      'leave alone what they have only deleted',
      [offsetRecord('a', 8)],
      [offsetRecord('a', 7), offsetRecord('a', null)],
      ['a 0 8'],
    ],
  ])('%s', async (_, right, wrong, expected) => {
    const log = new MemoryLog()
    if (right.length > 0) await put(log, home('a'), ...right)
    await put(log, away('a'), ...wrong)
    expect(served(await lead(log))).toEqual(expected)
    const records = log.history.length
    const again = await lead(log)
    expect(served(again)).toEqual(expected)
    expect(log.history.length).toBe(records)
    expect(again.telemetry.eventNames).not.toContain('group.relocated')
  })

  test('survive a crash at any point of the move', async () => {
    const log = new MemoryLog()
    const names = Array.from({ length: 12 }, (_, i) => `group ${String(i)}`)
    for (const [i, name] of names.entries()) {
      await put(log, away(name, 1 + (i % 2)), groupRecord(name, 2), offsetRecord(name, 10 + i))
      // An older commit in yet another partition.
      await put(log, away(name, 3), offsetRecord(name, 1, { commitMs: NOW - 5 }))
    }
    const before = log.history.length
    const expected = served(await lead(log))
    expect(expected).toEqual(names.map((name, i) => `${name} 2 ${String(10 + i)}`).sort())
    expect(log.history.length).toBeGreaterThan(before + 2)
    for (let count = before; count <= log.history.length; count++) {
      const cut = await killedAfter(log, count)
      expect(served(await lead(cut))).toEqual(expected)
      expect(served(await lead(cut))).toEqual(expected)
    }
  })

  test('are not served before they have moved', async () => {
    const log = new MemoryLog()
    await put(log, away('a'), offsetRecord('a', 7))
    log.holds = true
    const broker = await lead(log)
    expect(broker.coordinator.runtime.locate('a')).toBe(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    expect(broker.coordinator.list()).toBeTypeOf('number')
    log.release()
    await broker.clock.settle()
    expect(served(broker)).toEqual(['a 0 7'])
    expect(broker.coordinator.list()).toBeInstanceOf(Array)
  })

  test('stay in the log while another broker leads their partition', async () => {
    const log = new MemoryLog()
    await put(log, away('a'), groupRecord('a', 3), offsetRecord('a', 7))
    const broker = new Broker({ partitions: PARTITIONS, rewriteRecordsMin: 10 }, { log })
    broker.coordinator.runtime.lead(away('a'))
    await broker.clock.settle()
    expect(broker.telemetry.eventNames).toContain('group.misplaced')
    expect(broker.coordinator.list()).toEqual([])
    // The log is rewritten and its old records are trimmed.
    const [partition] = broker.coordinator.runtime.states()
    for (let i = 0; i < 30; i++) {
      partition?.write([offsetRecord('b', i)])
      await broker.clock.settle()
    }
    expect(broker.telemetry.eventNames).toContain('group.log.trimmed')
    broker.coordinator.runtime.lead(home('a'))
    await broker.clock.settle()
    expect(broker.coordinator.describe('a')).toMatchObject({ generation: 3, state: 'Stable' })
    expect(served(await lead(log)).filter((text) => text.startsWith('a'))).toEqual(['a 3 7'])
  })

  test('move later from an unreadable partition, which does not block the others', async () => {
    const log = new MemoryLog()
    await put(log, away('a'), offsetRecord('a', 7, { commitMs: NOW + 9 }))
    await put(log, home('a'), offsetRecord('a', 1), offsetRecord('a', 2, { partition: 1 }))
    const whole = log.batches.get(away('a')) ?? []
    log.batches.set(away('a'), [{ offset: 0, bytes: new Uint8Array(100) }])
    const broker = await lead(log)
    await broker.clock.pass(LIMITS.reloadDelayMs * 5)
    expect(broker.coordinator.runtime.locate('a')).toBe(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    await broker.clock.pass(LIMITS.reloadDelayMs * 5)
    expect(served(broker)).toEqual(['a 0 1,2'])
    log.batches.set(away('a'), whole)
    await broker.clock.pass(LIMITS.reloadDelayMs)
    expect(served(broker)).toEqual(['a 0 7,2'])
  })

  test('move when the topic gets more partitions', async () => {
    const log = new MemoryLog()
    const few = await new Broker({ partitions: 2 }, { log }).lead()
    const names = Array.from({ length: 9 }, (_, i) => `group ${String(i)}`)
    for (const name of names) await put(log, partitionFor(name, 2), offsetRecord(name, 4))
    few.coordinator.runtime.resize(PARTITIONS)
    for (let index = 0; index < PARTITIONS; index++) few.coordinator.runtime.lead(index)
    await few.clock.settle()
    expect(served(few)).toEqual(names.map((name) => `${name} 0 4`))
  })
})
