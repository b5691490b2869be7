// Directed tests of the replication core, for rules that are easy to get wrong.
import { expect, test } from 'vitest'
import { assign, receive } from '../../../src/replication/core/events.ts'
import { commonPrefix } from '../../../src/replication/core/history.ts'
import type { EpochStart } from '../../../src/replication/core/messages.ts'
import { countMembers } from '../../../src/replication/core/quorum.ts'
import { promiseOf } from '../../../src/replication/core/receiver.ts'
import { openEpoch, settle } from './model-controller.ts'
import { ModelReplica } from './model-replica.ts'

const epoch = 5
/** Builds a lineage from the start offset of each epoch. */
const lineageOf = (starts: Record<number, number>): EpochStart[] =>
  Object.entries(starts).map(([key, start]) => ({ epoch: Number(key), start }))

/** A replica in epoch 5, which replica 0 leads. Replica 3 is a learner. */
function replicaWith(self: number, starts: Record<number, number>, end: number): ModelReplica {
  const replica = new ModelReplica(self)
  replica.log.starts = lineageOf(starts)
  replica.log.records = Array.from({ length: end }, () => 1)
  replica.log.hold(replica.log)
  const scenario = { replicas: 4, copysets: [], limits: {} }
  assign(replica, { ...settle(scenario, openEpoch(scenario, null, 0, [0, 1, 2])), epoch })
  return replica
}

function startingLeader(): ModelReplica {
  const leader = replicaWith(0, { 3: 0 }, 10)
  receive(leader, 1, promiseOf(leader))
  leader.holdNext()
  return leader
}

function begin(follower: ModelReplica, starts: Record<number, number>, localStart = 0): void {
  const offsets = { end: 20, localStart, purgedTo: 0, cleanedTo: 0 }
  receive(follower, 0, { kind: 'begin', epoch, lineage: lineageOf(starts), ...offsets })
}

test('commonPrefix() matches lineages whose fronts were trimmed differently', () => {
  const follower = { lineage: lineageOf({ 1: 0, 2: 50 }), end: 100 }
  const leader = { lineage: lineageOf({ 2: 60 }), end: 120 }
  expect(commonPrefix(follower, leader)).toEqual({ lastEpoch: 2, end: 100 })
  expect(commonPrefix(leader, follower)).toEqual({ lastEpoch: 2, end: 100 })
})

test('an epoch opens when a member holds its start, not merely its start offset', () => {
  const leader = startingLeader()
  receive(leader, 1, { kind: 'ack', epoch, lastEpoch: 3, end: 10, logStart: 0 })
  receive(leader, 3, { kind: 'ack', epoch, lastEpoch: epoch, end: 10, logStart: 0 })
  expect(leader.state).toMatchObject({ lead: { stage: 'starting' }, highWatermark: 0 })
  receive(leader, 1, { kind: 'ack', epoch, lastEpoch: epoch, end: 10, logStart: 0 })
  expect(leader.state).toMatchObject({ lead: { stage: 'open' }, highWatermark: 10 })
})

test('a truncation keeps a shared epoch that has no records', () => {
  const follower = replicaWith(1, { 1: 0, 2: 10, 3: 10 }, 12)
  begin(follower, { 1: 0, 2: 10, 5: 10 })
  expect(follower.log.pending).toEqual({ kind: 'truncate', to: { lastEpoch: 2, end: 10 } })
})

test('a follower accepts old records from the new leader but not from the old one', () => {
  const follower = replicaWith(1, { 3: 0 }, 10)
  begin(follower, { 3: 0, 5: 20 })
  const records = { lastEpoch: 3, end: 10, to: 12, segmentBase: 0, parts: [Uint8Array.of(1, 1)] }
  const offsets = { highWatermark: 0, logStart: 0, localStart: 0 }
  receive(follower, 2, { kind: 'append', epoch: 3, ...records, ...offsets })
  expect(follower.sent.at(-1)).toEqual({ to: 2, message: { kind: 'fenced', epoch } })
  expect(follower.log.end).toBe(10)
  receive(follower, 0, { kind: 'append', epoch, ...records, ...offsets })
  expect(follower.log.end).toBe(12)
})

test.each([
  { hasSucceeded: true, highWatermark: 15 },
  { hasSucceeded: false, highWatermark: 0 },
])('only a completed reset keeps a log whole and raises its high watermark: %o', (row) => {
  const follower = replicaWith(1, { 3: 0 }, 10)
  begin(follower, { 5: 15 }, 15)
  const baseline = { logStart: 15, base: 15, purgedTo: 0, lineage: lineageOf({ 5: 15 }) }
  receive(follower, 0, { kind: 'reset', epoch, ...baseline, producers: new Uint8Array(15) })
  follower.resume(row.hasSucceeded)
  expect(promiseOf(follower).isWhole).toBe(row.hasSucceeded)
  expect(follower.state.highWatermark).toBe(row.highWatermark)
})

test('only members confirm the leadership, and only for the current epoch', () => {
  const leader = startingLeader()
  receive(leader, 1, { kind: 'confirmed', epoch, round: 1 })
  receive(leader, 2, { kind: 'confirmed', epoch: epoch - 1, round: 1 })
  receive(leader, 3, { kind: 'confirmed', epoch, round: 1 })
  expect(countMembers(leader, ({ confirmed }) => confirmed === 1)).toBe(2)
})
