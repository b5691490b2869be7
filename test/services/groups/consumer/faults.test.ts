// Tests consumer and streams groups under faults: changes that cannot be stored, a log that ends
// inside a change, and commits that arrive late.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import type { ConsumerGroup } from '../../../../src/services/groups/core/consumer/group.ts'
import type {
  Heartbeat as Join,
  HeartbeatReply,
} from '../../../../src/services/groups/core/consumer/group.ts'
import { PatternSearches } from '../../../../src/services/groups/core/consumer/patterns.ts'
import { StreamsGroup } from '../../../../src/services/groups/core/streams/group.ts'
import type { Heartbeat } from '../../../../src/services/groups/core/streams/request.ts'
import { Broker } from '../fakes.ts'
import { Thread } from '../streams/thread.ts'
import { topologyOf } from '../streams/topologies.ts'
import { Classic, Modern, Fixture } from './fixture.ts'

const DAY_MS = 86_400_000
/** A string of 11,000 invalid bytes, as the broker decodes it. It no longer fits its field. */
const SWOLLEN = '\uFFFD'.repeat(11_000)

/** Each record is a batch, so that the log can end after any of them. */
async function start(): Promise<Fixture> {
  const world = new Fixture({ batchBytesMax: 1, offsetsRetentionMs: DAY_MS })
  world.modern.types.streams = { restore: (host, at) => new StreamsGroup(host, 100, at) }
  world.modern.values = { ...world.modern.values, streamsInitialDelayMs: 0 }
  world.modern.setTopic('a', 2)
  await world.reload()
  return world
}

/** Sends the join of member `m` to a group of either type, or a changed request. */
function send(
  world: Fixture,
  type: string,
  changes: Partial<Heartbeat & Pick<Join, 'subscribedTopicNames'>> = {},
) {
  const join = { memberId: 'm', rebalanceTimeoutMs: 1000, subscribedTopicNames: ['a'] }
  const request = new Thread('m', {}, topologyOf({ sourceTopics: ['a'] })).request(changes)
  return world.finish<Pick<HeartbeatReply, 'errorCode' | 'memberEpoch'>>(
    type === 'consumer'
      ? world.send({ ...join, ...changes })
      : world.coordinator.change(
          { type: 'streams', groupId: 'g', mode: 'join' },
          (group: StreamsGroup, at) => group.heartbeat(request, at),
        ),
  )
}

/** Returns a group whose member `m` has been idle for twice the retention since its commit. */
async function idle(type: string): Promise<Fixture> {
  const world = await start()
  const { memberEpoch = 0 } = await send(world, type)
  expect(await world.commit('m', memberEpoch, 'a:0')).toBe(0)
  world.clock.nowMs += 2 * DAY_MS
  return world
}

function keepsOffset(world: Fixture): boolean {
  for (const partition of world.coordinator.runtime.states()) partition.expire()
  return world.state().join().includes('"offset":7')
}

const TYPES = ['consumer', 'streams']

test.each(TYPES)('a crash inside the last leave of a %s group expires no offset', async (type) => {
  for (let lost = 1; lost <= 6; lost++) {
    const world = await idle(type)
    const batches = world.log.batches.get(0) ?? []
    const before = batches.length
    await send(world, type, { memberEpoch: -1 })
    batches.length = Math.max(before, batches.length - lost)
    await world.reload()
    expect(keepsOffset(world), `${lost} records were lost`).toBe(true)
  }
})

test.each(TYPES)('an unfinished classic join keeps the retention of a %s group', async (type) => {
  const world = await idle(type)
  await send(world, type, { memberEpoch: -1 })
  expect(await world.finish(new Classic(world, ['a']).step())).toBe(ErrorCode.MEMBER_ID_REQUIRED)
  expect([world.group?.type, keepsOffset(world)]).toEqual(['classic', true])
  await world.reload()
  expect(keepsOffset(world)).toBe(true)
  world.clock.nowMs += DAY_MS
  expect(keepsOffset(world)).toBe(false)
})

test('no offset expires while the topics of a pattern are unknown', async () => {
  const world = await idle('consumer')
  await send(world, 'consumer', { memberEpoch: -1 })
  await world.finish(world.send({ memberId: 'm', subscribedTopicRegex: 'a.*' }))
  expect([world.group?.state, keepsOffset(world)]).toEqual(['Stable', true])
})

test.each([
  { clientId: SWOLLEN },
  { subscribedTopicNames: [SWOLLEN] },
  { memberId: 'm', clientId: SWOLLEN },
])('a string that cannot be stored changes nothing (%#)', async (fields) => {
  const world = await start()
  await send(world, 'consumer')
  const [state, description] = [world.state(), await world.describe()]
  const { errorCode } = await send(world, 'consumer', { memberId: 'other', ...fields })
  expect(errorCode).toBe(ErrorCode.UNKNOWN_SERVER_ERROR)
  expect([await world.describe(), world.state()]).toEqual([description, state])
})

test('a pattern whose topics do not fit in a record is reported', async () => {
  const world = await start()
  world.log.bytesMax = 1000
  for (let i = 0; i < 10; i++) world.modern.setTopic(`a${i}`.padEnd(200, 'x'), 1)
  await world.finish(world.send({ memberId: 'm', subscribedTopicRegex: 'a.*' }))
  const search = { groupId: 'g', group: world.group as ConsumerGroup, pattern: 'a.*' }
  new PatternSearches(world.coordinator).start({ ...search, mayDescribe: () => true })
  await world.clock.pass(1000)
  expect(world.telemetry.eventNames).toContain('group.pattern-too-large')
})

test('a conversion that cannot be stored leaves the classic group', async () => {
  const world = await start()
  const old = new Classic(world, ['a'])
  while (old.next !== 'heartbeat') await Promise.all([old.step(), world.clock.pass(0)])
  const state = world.state()
  const { errorCode } = await send(world, 'consumer', { clientId: SWOLLEN })
  expect([errorCode, world.state()]).toEqual([ErrorCode.UNKNOWN_SERVER_ERROR, state])
  expect(await old.step()).toBe(0)
})

test.each(TYPES)('refused changes do not keep a dead member of a %s group', async (type) => {
  const world = await start()
  world.log.bytesMax = 1000
  await send(world, type)
  for (let ms = 0; ms < 50_000; ms += 10_000) {
    const { errorCode } = await send(world, type, { memberId: 'big', clientId: 'x'.repeat(2000) })
    expect(errorCode).toBe(ErrorCode.UNKNOWN_SERVER_ERROR)
    await world.clock.pass(10_000)
  }
  expect(world.group?.state).toBe('Empty')
})

test('a late commit of an unsubscribed partition does not pass its next owner', async () => {
  const world = await start()
  world.modern.values = { ...world.modern.values, consumerAssignmentIntervalMs: 1000 }
  const [first, second] = [new Modern(world, 'm1', ['a']), new Modern(world, 'm2', ['a'])]
  const round = async (...clients: Modern[]): Promise<void> => {
    for (const client of [...clients, ...clients]) {
      client.revoke()
      await world.finish(client.step())
    }
  }
  await round(first, second)
  await world.clock.pass(1000)
  await round(first, second)
  const [place = ''] = first.held.places
  const { epoch } = first
  first.subscribe([])
  await round(first)
  await world.clock.pass(1000)
  for (const client of [second, first, second]) {
    await round(client)
    if (!second.held.places.has(place)) continue
    expect(await world.commit('m1', epoch, place)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
  }
  expect(second.held.places.size).toBe(2)
})

test.each(TYPES)('a rejoin in its old epoch revives no commit in a %s group', async (type) => {
  const world = await start()
  const intervals = { consumerAssignmentIntervalMs: 1000, streamsAssignmentIntervalMs: 1000 }
  world.modern.values = { ...world.modern.values, ...intervals }
  const { memberEpoch = 0 } = await send(world, type)
  await send(world, type, { memberId: 'other' })
  await send(world, type, { memberEpoch: -1 })
  expect((await send(world, type)).memberEpoch).toBe(memberEpoch)
  await world.clock.pass(1000)
  await send(world, type, { memberId: 'other' })
  const codes = [
    await world.commit('m', memberEpoch, 'a:0'),
    await world.commit('m', memberEpoch, 'a:1'),
  ]
  // The other member has one partition by now. As in Kafka, anyone may commit a free one.
  expect(codes.sort()).toEqual([0, ErrorCode.STALE_MEMBER_EPOCH])
})

test('a classic member never gets a topic that it has just unsubscribed from', async () => {
  const world = await start()
  await send(world, 'consumer', { subscribedTopicNames: [] })
  const old = new Classic(world, ['a'])
  while (old.next !== 'heartbeat') await world.finish(old.step())
  world.modern.values = { ...world.modern.values, consumerAssignmentIntervalMs: 1000 }
  Object.assign(old, { topics: [], next: 'join' })
  for (let step = 0; step < 2; step++) expect(await world.finish(old.step())).toBe(0)
  expect(old.held.places.size).toBe(0)
})

test('a streams member joins with the same topology after a reload', async () => {
  const world = await start()
  await send(world, 'streams')
  await world.reload()
  expect((await send(world, 'streams', { memberId: 'other' })).errorCode).toBeUndefined()
})

test.each(TYPES)('a %s group moves to a new broker that crashes at any record', async (type) => {
  for (let appends = 0; appends < 12; appends++) {
    const world = await idle(type)
    const limits = { partitions: 2, batchBytesMax: 1, offsetsRetentionMs: DAY_MS }
    world.coordinator.close()
    world.log.holds = true
    const crashing = await new Broker(limits, world).lead()
    for (let done = 0; done < appends; done++) {
      world.log.releaseOnce()
      await world.clock.settle()
    }
    crashing.coordinator.close()
    world.log.release()
    const { coordinator } = await new Broker(limits, world).lead()
    for (const partition of coordinator.runtime.states()) partition.expire()
    const found = Array.from(coordinator.entries(), (one) => [one.group.type, one.offsets.size])
    expect([found, coordinator.runtime.states()[0]?.liveRecords]).toEqual([[[type, 1]], 0])
  }
})
