// Tests the pure rules of share groups: the merge of states, their format and the assignor.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { hex } from '../../../../src/base/bytes.ts'
import { Reader } from '../../../../src/base/reader.ts'
import type { Assignment } from '../../../../src/services/groups/core/assignors/assignor.ts'
import { sharing } from '../../../../src/services/groups/core/queue/assignor.ts'
import {
  coordinatorKey,
  decodeState,
  encodeState,
} from '../../../../src/services/queues/core/state/records.ts'
import { NO_STATE } from '../../../../src/services/queues/core/state/shard.ts'
import { merged } from '../../../../src/services/queues/core/state/state.ts'
import type { QueueState, StateBatch } from '../../../../src/services/queues/ports/state.ts'
import { decode } from '../../../../src/wire/codec.ts'
import { shareSnapshotValue } from '../../../../src/wire/messages/internal/share-state.ts'

const batch = fc
  .tuple(fc.nat(30), fc.nat(8), fc.constantFrom(0, 2, 4), fc.nat(2))
  .map(([firstOffset, more, deliveryState, deliveryCount]): StateBatch => {
    return { firstOffset, lastOffset: firstOffset + more, deliveryState, deliveryCount }
  })
const change = fc
  .record({ startOffset: fc.integer({ min: -1, max: 12 }), stateBatches: fc.array(batch) })
  .map((fields): QueueState => ({ ...NO_STATE, ...fields }))

test('merged() keeps the furthest state of each offset in the fewest batches, in any order', async () => {
  await fc.assert(
    fc.property(fc.array(change, { minLength: 1 }), (changes) => {
      const startOffset = Math.max(...changes.map((one) => one.startOffset))
      const all = changes.flatMap((one) => one.stateBatches)
      all.sort((a, b) => b.deliveryState - a.deliveryState || b.deliveryCount - a.deliveryCount)
      const stateBatches: StateBatch[] = []
      for (let at = Math.max(0, startOffset); at < 40; at++) {
        const best = all.find((one) => one.firstOffset <= at && at <= one.lastOffset)
        if (best === undefined) continue
        const last = stateBatches.at(-1)
        const isSame =
          last?.deliveryState === best.deliveryState && last.deliveryCount === best.deliveryCount
        const joined = isSame && last.lastOffset === at - 1 ? stateBatches.pop() : undefined
        stateBatches.push({ ...best, firstOffset: joined?.firstOffset ?? at, lastOffset: at })
      }
      for (const order of [changes, [...changes.toReversed(), ...changes]]) {
        expect(order.reduce(merged, NO_STATE)).toEqual({
          ...NO_STATE,
          commonEnd: -1,
          startOffset,
          stateBatches,
        })
      }
    }),
  )
})

test("a state has the bytes of Kafka's ShareSnapshot, and its key has Kafka's text", () => {
  const key = { groupId: 'g', topicId: 'fbefbeff-ffff-0000-0000-000000000001', partition: 2 }
  const stateBatches = [{ firstOffset: 9, lastOffset: 10, deliveryState: 2, deliveryCount: 1 }]
  const epochs = { snapshotEpoch: 3, stateEpoch: 4, leaderEpoch: 5 }
  const times = { createTimestamp: 7, writeTimestamp: 8 }
  const state = { ...epochs, ...times, startOffset: 6, deliveryCompleteCount: 2, stateBatches }
  const record = encodeState({ key, state })
  const long = (value: number): string => value.toString(16).padStart(16, '0')
  expect(hex(record.key)).toBe(`0000000167${key.topicId.replaceAll('-', '')}00000002`)
  expect(hex(record.value ?? new Uint8Array())).toBe(
    `0000000000030000000400000005${long(6)}${long(7)}${long(8)}` +
      `02${long(9)}${long(10)}02000100` +
      '01000400000002',
  )
  expect(decodeState(record)).toMatchObject({ key, state })
  const job = { timeouts: 2, dueMs: 1e12, error: 'down' }
  const withJob = {
    ...state,
    commonEnd: 4,
    stateBatches: stateBatches.map((batch) => ({ ...batch, job })),
  }
  const extended = encodeState({ key, state: withJob })
  expect(decodeState(extended)).toEqual({ key, state: withJob })
  const asKafka = decode(
    shareSnapshotValue,
    0,
    new Reader(must(extended.value, 'A state').subarray(2)),
  )
  expect(asKafka).toEqual(state)
  expect(coordinatorKey(key)).toBe('g:----____AAAAAAAAAAAAAQ:2')
})

function assign(ids: readonly number[], partitions: number, before: Map<string, Assignment>) {
  const members = ids.map(String).map((memberId) => {
    const current = before.get(memberId) ?? new Map()
    return { memberId, instanceId: null, topicIds: new Set(['t', 'absent']), current }
  })
  return sharing(members, new Map([['t', partitions]]))
}

const spread = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts)

test('sharing() is balanced, and moves at most one sharing member for a join or a leave', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 6 }),
      fc.array(fc.nat(15), { maxLength: 40, size: 'max' }),
      (partitions, toggles) => {
        const ids = new Set([99])
        let before = assign([...ids], partitions, new Map())
        for (const id of toggles) {
          if (!ids.delete(id)) ids.add(id)
          const after = assign([...ids], partitions, before)
          const lists = Array.from(after.values(), (one) => one.get('t') ?? [])
          const sharers = Array.from(
            { length: partitions },
            (_, partition) => lists.filter((list) => list.includes(partition)).length,
          )
          expect(lists.flat()).toHaveLength(Math.max(partitions, ids.size))
          for (const counts of [sharers, lists.map(({ length }) => length)]) {
            expect(Math.min(...counts)).toBeGreaterThan(0)
            expect(spread(counts)).toBeLessThanOrEqual(1)
          }
          const moved = [...before].filter(([one, old]) => (after.get(one) ?? old) !== old)
          if (ids.size > partitions) expect(moved.length).toBeLessThanOrEqual(ids.has(id) ? 0 : 1)
          before = after
        }
      },
    ),
    { numRuns: 40 },
  )
})
