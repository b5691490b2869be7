// Tests consumer groups (KIP-848) on a coordinator with fake ports: single rules, a random model
// and a large group. MODEL_SEEDS sets the number of random runs.
import { describe, expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { Prng } from '../../../../src/base/prng.ts'
import type { ConsumerGroup } from '../../../../src/services/groups/core/consumer/group.ts'
import { PatternSearches } from '../../../../src/services/groups/core/consumer/patterns.ts'
import { fetchOffsets } from '../../../../src/services/groups/core/offset-service.ts'
import { decodeRecord } from '../../../../src/services/groups/core/records.ts'
import { Shard } from '../../../../src/services/groups/core/shard.ts'
import { LIMITS } from '../fakes.ts'
import { Classic, Modern, Fixture, type Client } from './fixture.ts'

const DAY_MS = 86_400_000

async function start(...args: ConstructorParameters<typeof Fixture>): Promise<Fixture> {
  const world = new Fixture(...args)
  world.modern.setTopic('a', 4)
  world.modern.setTopic('b', 2)
  await world.reload()
  return world
}

/** Lets each idle client give up partitions and send one request, several times. */
async function rounds(world: Fixture, clients: readonly Client[], count = 4): Promise<void> {
  for (let round = 0; round < count; round++) {
    const steps = clients.map((client) => {
      client.revoke()
      return client.isBusy || client.isDead ? null : client.step()
    })
    // A classic join may wait for a later round. Its failure then fails the run.
    await Promise.race([...steps.map(neverResolve), world.clock.pass(0)])
  }
}
const neverResolve = (step: Promise<unknown> | null): Promise<never> =>
  new Promise((_, reject) => void step?.catch(reject))

const shares = (clients: readonly Client[]): number[] => clients.map(({ held }) => held.places.size)

/** A group whose first member owns topic `a` and has been told to give up half of it. */
async function revoking(): Promise<{ world: Fixture; first: Modern; second: Modern }> {
  const world = await start()
  const [first, second] = [new Modern(world, 'm1', ['a']), new Modern(world, 'm2', ['a'])]
  for (const client of [first, second, first]) await world.finish(client.step())
  return { world, first, second }
}

describe('a member', () => {
  test('gets a partition only after its owner has released it [N3, N4]', async () => {
    const { world, first, second } = await revoking()
    expect([first.assigned.length, first.epoch, second.epoch]).toEqual([2, 2, 3])
    await world.finish(first.step())
    expect(await world.finish(second.step())).toMatchObject({ assignment: null })
    expect(world.group?.state).toBe('Reconciling')
    await rounds(world, [first, second], 1)
    expect([shares([first, second]), first.epoch, world.group?.state]).toEqual([
      [2, 2],
      3,
      'Stable',
    ])
    const appends = world.log.appends
    expect(await world.finish(first.step())).toMatchObject({ assignment: null })
    first.isFull = true
    expect((await world.finish(first.step())).assignment).not.toBeNull()
    expect(world.log.appends).toBe(appends)
  })

  test('is fenced by a wrong epoch, unless it repeats a request [N2]', async () => {
    const { world, first, second } = await revoking()
    await rounds(world, [first, second], 1)
    const topicId = world.modern.topics.byName('a')?.topicId ?? ''
    const code = async (memberEpoch: number, partitions: number[], memberId = 'm1') => {
      const topicPartitions = [{ topicId, partitions }]
      return (await world.finish(world.send({ memberId, memberEpoch, topicPartitions }))).errorCode
    }
    const kept = first.assigned.map((place) => Number(place.at(-1)))
    expect(await code(2, kept)).toBeUndefined()
    expect(await code(2, [0, 1, 2, 3])).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
    expect(await code(1, kept)).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
    expect(await code(4, kept)).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
    expect(await code(3, [], 'stranger')).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  })

  test('commits in any epoch since it got the partition [N7]', async () => {
    const { world, first, second } = await revoking()
    const moving = [...first.held.places].find((place) => !first.assigned.includes(place)) ?? ''
    const [kept = ''] = first.assigned
    expect(await world.commit('m1', 2, moving)).toBe(0)
    await rounds(world, [first, second], 1)
    expect(await world.commit('m1', 2, kept)).toBe(0)
    await world.reload()
    expect(await world.commit('m1', 2, kept)).toBe(0)
    expect(await world.commit('m1', 2, moving)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
    expect(await world.commit('m2', 2, moving)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
    expect(await world.commit('m1', 4, kept)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
    expect(await world.commit('m1', 3, kept, true)).toBe(ErrorCode.UNSUPPORTED_VERSION)
    expect(await world.commit('', -1, kept)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
    const fetch = async (memberId: string | null, memberEpoch: number) =>
      (await fetchOffsets(world.coordinator, 'g', null, false, { memberId, memberEpoch })).code
    expect([await fetch('m1', 3), await fetch(null, -1)]).toEqual([0, 0])
    expect(await fetch('m1', 2)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
    expect(await fetch('stranger', 3)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
    const inTransaction = (memberId: string, epoch: number) =>
      world.group?.checkCommit({ memberId, instanceId: null }, epoch, NO_TIME, true, { items: [] })
    expect([inTransaction('', -1), inTransaction('m1', 4)]).toEqual([
      0,
      ErrorCode.STALE_MEMBER_EPOCH,
    ])
  })

  test('keeps its epoch if it unsubscribes during a revocation', async () => {
    const { world, first, second } = await revoking()
    first.subscribe([])
    await world.finish(first.step())
    await world.finish(second.step())
    expect([first.assigned, first.epoch, second.assigned]).toEqual([[], 2, []])
    await rounds(world, [first, second], 1)
    expect(shares([first, second])).toEqual([0, 4])
  })

  test('is removed if it never revokes or falls silent, but not by a stall', async () => {
    const { world, first, second } = await revoking()
    world.clock.nowMs += 50_000
    await world.clock.pass(0)
    expect(world.group?.memberCount).toBe(2)
    for (let ms = 0; ms <= 300_000; ms += 10_000) {
      if (world.group?.memberCount === 2) await world.finish(first.step())
      else first.held.keep([])
      await world.finish(second.step())
      await world.clock.pass(10_000)
    }
    expect(shares([second])).toEqual([4])
    expect((await world.describe()).members.map(({ memberId }) => memberId)).toEqual(['m2'])
    await world.clock.pass(45_000)
    expect([world.group?.state, world.options.expiredMembers.value]).toEqual(['Empty', 2])
  })

  test('with an instance id returns to its partitions without a new epoch [N1, N6]', async () => {
    const world = await start({}, { membersMax: 2 })
    const [first, other] = [new Modern(world, 'm1', ['a'], 'i'), new Modern(world, 'm2', ['a'])]
    await rounds(world, [first, other])
    const next = new Modern(world, 'm3', ['a'], 'i')
    expect((await world.finish(next.step())).errorCode).toBe(ErrorCode.UNRELEASED_INSTANCE_ID)
    const extra = await world.finish(new Modern(world, 'm4', ['a']).step())
    expect(extra.errorCode).toBe(ErrorCode.GROUP_MAX_SIZE_REACHED)
    expect((await world.finish(first.leave())).memberEpoch).toBe(-2)
    await world.reload()
    await rounds(world, [other, next], 1)
    expect([next.assigned, next.epoch]).toEqual([first.assigned, first.epoch])
    expect((await world.finish(first.step())).errorCode).toBe(ErrorCode.FENCED_INSTANCE_ID)
    expect((await world.finish(other.leave())).memberEpoch).toBe(-1)
    await rounds(world, [next], 1)
    expect(shares([next])).toEqual([4])
  })
})

const NO_TIME = { monotonicMs: 0, wallMs: 0 }

describe('a group', () => {
  test('assigns new topics and partitions, at most once per interval [N8]', async () => {
    const world = await start()
    world.modern.values = { ...world.modern.values, consumerAssignmentIntervalMs: 1000 }
    const clients = ['m1', 'm2'].map((id) => new Modern(world, id, ['a', 'new']))
    await rounds(world, clients)
    expect([shares(clients), world.group?.state]).toEqual([[4, 0], 'Assigning'])
    world.modern.setTopic('a', 6)
    world.modern.setTopic('new', 2)
    await world.clock.pass(1000)
    await rounds(world, clients)
    expect(shares(clients)).toEqual([4, 4])
    await world.reload()
    world.modern.setTopic('a', 0)
    await world.clock.pass(1000)
    await rounds(world, clients, 1)
    expect(clients.flatMap(({ assigned }) => assigned).join()).not.toContain('a:')
  })

  test('keeps its offsets for the retention after its last member has left', async () => {
    const world = await start({ offsetsRetentionMs: DAY_MS })
    const client = new Modern(world, 'm', ['a'])
    await rounds(world, [client], 1)
    await world.commit('m', client.epoch, 'a:0')
    const expire = (days: number): void => {
      world.clock.nowMs += days * DAY_MS
      for (const partition of world.coordinator.runtime.states()) partition.expire()
    }
    expire(2)
    expect(await world.coordinator.delete('g')).toBe(ErrorCode.NON_EMPTY_GROUP)
    await world.finish(client.leave())
    await world.reload()
    expire(0.9)
    expect(world.state().join()).toContain('"offset":7')
    expire(0.2)
    await world.clock.settle()
    await world.reload()
    expect(world.state()).toEqual([])
  })

  test('survives the deletion of its offsets, and a snapshot drops only its members', async () => {
    const world = await start()
    const client = new Modern(world, 'm', ['a'])
    await rounds(world, [client], 1)
    await world.commit('m', client.epoch, 'b:0')
    world.coordinator.topicsDeleted(new Set(['b']))
    await world.commit('m', client.epoch, 'a:0')
    await world.reload()
    expect(world.group).toMatchObject({ type: 'consumer', memberCount: 1 })
    const shard = new Shard(LIMITS)
    for (const { key, value } of world.coordinator.runtime.states()[0]?.portableRecords() ?? []) {
      const record = decodeRecord(key, value)
      if (record !== null) shard.adopt(record)
    }
    const kinds = Array.from(shard.records(), (one) => ('type' in one ? one.type : one.kind))
    expect(kinds).toEqual([3, 6, 'offset'])
  })

  test.each([0, 1, 2, 3, 4, 5, 6])(
    'leaves no partition behind if a static join crashes at record %i',
    async (count) => {
      const world = await start({ batchBytesMax: 1 })
      const [first, other] = [new Modern(world, 'm1', ['a'], 'i'), new Modern(world, 'm2', ['a'])]
      await rounds(world, [first, other])
      await world.finish(first.leave())
      world.log.holds = true
      void new Modern(world, 'm3', ['a'], 'i').step()
      await world.clock.settle()
      for (let at = 0; at < count; at++) {
        world.log.releaseOnce()
        await world.clock.settle()
      }
      await world.reload()
      for (let step = 0; step < 3; step++) {
        await world.clock.pass(20_000)
        await rounds(world, [other], 1)
      }
      expect(shares([other])).toEqual([4])
      expect(world.state().join()).not.toMatch(/"m[13]"/)
    },
  )

  test('moves with its offsets when the offsets topic grows, and its members rejoin', async () => {
    const world = await start()
    const client = new Modern(world, 'm', ['a'])
    await rounds(world, [client], 1)
    await world.commit('m', client.epoch, 'a:0')
    const { runtime } = world.coordinator
    runtime.resize(2)
    runtime.lead(1)
    await world.clock.settle()
    expect(runtime.states().map(({ shard }) => shard.liveRecords)).toEqual([0, 4])
    await rounds(world, [client], 2)
    expect([client.epoch, shares([client])]).toEqual([3, [4]])
    expect(world.state().join()).toContain('"offset":7')
  })

  test('refuses a change with an oversized record, and keeps its state', async () => {
    const world = await start()
    world.log.bytesMax = 1000
    const [small, large] = [
      new Modern(world, 'm1', ['a']),
      new Modern(world, 'm2', ['x'.repeat(2000)]),
    ]
    expect((await world.finish(large.step())).errorCode).toBe(ErrorCode.UNKNOWN_SERVER_ERROR)
    expect(world.group).toBeUndefined()
    await rounds(world, [small, large])
    expect(await world.describe()).toMatchObject({ groupEpoch: 2, members: [{ memberId: 'm1' }] })
  })

  test('pauses while it matches a costly pattern, and stops once it is unused', async () => {
    const world = await start()
    for (let at = 0; at < 100; at++) world.modern.setTopic(`${'t'.repeat(240)}${at}`, 1)
    const pattern = '(.*){1000}x'
    const join = { memberId: 'm', subscribedTopicRegex: pattern, rebalanceTimeoutMs: 1000 }
    await world.finish(world.send(join))
    // Each look at the clock takes a millisecond, so the test counts the steps between pauses.
    world.clock.monotonicMs = () => ++world.clock.nowMs
    const group = world.group as ConsumerGroup
    new PatternSearches(world.coordinator).start({
      groupId: 'g',
      group,
      pattern,
      mayDescribe: () => true,
    })
    const before = process.cpuUsage()
    await world.clock.pass(100)
    expect(process.cpuUsage(before).user).toBeLessThan(500_000)
    const timers = world.clock.timers.size
    await world.finish(world.send({ memberId: 'm', memberEpoch: -1 }))
    await world.clock.pass(100)
    expect(world.clock.timers.size).toBe(timers - 1)
  })
})

describe('a conversion [N9]', () => {
  test('moves a live classic group there and back without a lost partition', async () => {
    const world = await start()
    const old = [new Classic(world, ['a', 'b']), new Classic(world, ['a', 'b'])]
    await rounds(world, old, 12)
    const modern = new Modern(world, 'm', ['a', 'b'])
    await world.finish(modern.step())
    expect([world.group?.type, shares([...old, modern])]).toEqual(['consumer', [3, 3, 0]])
    await world.reload()
    await rounds(world, [...old, modern], 8)
    expect(shares([...old, modern])).toEqual([2, 2, 2])
    expect((await world.describe()).members.map(({ memberType }) => memberType)).toEqual([0, 0, 1])
    const [{ id, epoch, held }] = old as [Classic]
    expect(await world.commit(id, epoch, [...held.places][0] ?? '', true)).toBe(0)
    expect(await world.commit(id, epoch + 1, 'a:0')).toBe(ErrorCode.ILLEGAL_GENERATION)
    await world.finish(modern.leave())
    expect([world.group?.type, shares(old)]).toEqual(['classic', [2, 2]])
    // The new coordinator has missed the rebalance that follows a downgrade.
    await world.reload()
    for (let step = 0; step < 8; step++) {
      await rounds(world, old, 2)
      await world.clock.pass(10_000)
    }
    expect(shares(old)).toEqual([3, 3])
  })

  test('respects the partitions that a member holds through an interrupted rebalance', async () => {
    const world = await start()
    const [first, second, third] = [0, 1, 2].map(() => new Classic(world, ['a'])) as [
      Classic,
      Classic,
      Classic,
    ]
    await rounds(world, [first])
    await rounds(world, [second], 2)
    await rounds(world, [first], 2)
    await rounds(world, [third], 2)
    expect([world.group?.state, shares([first])]).toEqual(['PreparingRebalance', [4]])
    const modern = new Modern(world, 'm', ['a'])
    await rounds(world, [modern], 1)
    expect(shares([modern])).toEqual([0])
    await rounds(world, [first, second, third, modern], 10)
    expect(shares([first, second, third, modern])).toEqual([1, 1, 1, 1])
  })

  test('takes a member that never synced', async () => {
    const world = await start()
    const [old, modern] = [new Classic(world, ['a']), new Modern(world, 'm', ['a'])]
    await rounds(world, [old], 2)
    expect(world.group?.state).toBe('CompletingRebalance')
    await rounds(world, [modern, old], 8)
    expect(shares([old, modern])).toEqual([2, 2])
  })

  test('forgets the pattern of a static member that returns as a classic one', async () => {
    const world = await start({}, { allowsDowngrade: false })
    const join = {
      memberId: 'm',
      instanceId: 'i',
      subscribedTopicRegex: 'b',
      rebalanceTimeoutMs: 1,
    }
    await world.finish(world.send(join))
    const group = world.group as ConsumerGroup
    new PatternSearches(world.coordinator).start({
      groupId: 'g',
      group,
      pattern: 'b',
      mayDescribe: () => true,
    })
    await world.clock.pass(1)
    expect([...(group.topics ?? [])]).toEqual(['b'])
    const old = new Classic(world, ['a'], 'i')
    await rounds(world, [old])
    expect([[...(group.topics ?? [])], shares([old]), world.group]).toEqual([['a'], [4], group])
    expect(world.state().join()).not.toContain('"type":16')
  })

  test.each([
    [{ allowsUpgrade: false }, null, 'migration.policy'],
    [{}, Uint8Array.of(1), 'user data'],
  ])('is refused with %j and the user data %j', async (options, userData, reason) => {
    const world = await start({}, options)
    const old = Object.assign(new Classic(world, ['a']), { userData })
    await rounds(world, [old])
    const reply = await world.finish(new Modern(world, 'm', ['a']).step())
    expect(reply.errorCode).toBe(ErrorCode.GROUP_ID_NOT_FOUND)
    expect(reply.errorMessage).toContain(reason)
    expect(await old.step()).toBe(0)
  })
})

/** Runs random clients and faults. Each record is a batch, so a crash can split a change. */
async function runModel(seed: number): Promise<void> {
  const random = new Prng(seed)
  const below = (count: number): number => random.below(count)
  const world = await start({ batchBytesMax: 1, rewriteRecordsMin: 40 })
  world.modern.values = { ...world.modern.values, consumerAssignmentIntervalMs: below(2) * 1000 }
  world.loses = () => below(12) === 0
  const topics = (): string[] => [['a'], ['b'], ['a', 'b'], ['a', 'b']][below(4)] ?? []
  let clients: Client[] = []
  const tick = async (): Promise<void> => {
    await rounds(world, clients, 2)
    await world.clock.pass(5000)
  }
  for (let step = 0; step < 150; step++) {
    const crashes = below(8) === 0
    world.log.holds = crashes
    const client = clients[below(clients.length)]
    const action = below(20)
    const name = ['i', 'j'][below(4)] ?? null
    const instanceId = clients.some((one) => one.instanceId === name) ? null : name
    if (action < 3 && clients.length < 5) {
      const isClassic = seed % 3 > 0 && below(2) === 0
      const id = `m${step}`
      clients.push(
        isClassic
          ? new Classic(world, topics(), instanceId)
          : new Modern(world, id, topics(), instanceId),
      )
    } else if (action === 3 && client) void client.leave()
    else if (action === 4 && client && below(2) === 0) {
      client.held.keep([])
      client.isDead = true
    } else if (action === 5 && client instanceof Modern) client.subscribe(topics())
    else if (action === 6)
      world.modern.setTopic('b', (world.modern.topics.byName('b')?.partitions ?? 0) + 1)
    else if (action < 9 && !crashes) await tick()
    else if (action < 12) client?.revoke()
    else if (client?.isBusy === false)
      await Promise.race([neverResolve(client.step()), world.clock.settle()])
    clients = clients.filter(({ isDead }) => !isDead)
    await world.clock.settle()
    for (let records = crashes ? below(6) : 0; records > 0; records--) {
      world.log.releaseOnce()
      await world.clock.settle()
    }
    if (crashes) await world.reload()
  }
  world.loses = () => false
  for (let step = 0; step < 30; step++) await tick()
  const wanted = [...new Set(clients.flatMap((client) => client.topics))].flatMap((topic) =>
    Array.from(
      { length: world.modern.topics.byName(topic)?.partitions ?? 0 },
      (_, at) => `${topic}:${at}`,
    ),
  )
  expect([...world.owners.keys()].sort()).toEqual(wanted.sort())
  expect(world.group?.memberCount ?? 0).toBe(clients.length)
  if (clients.length > 0) expect(world.group?.state).toBe('Stable')
  const state = world.state()
  await world.reload()
  expect(world.state()).toEqual(state)
}

const SEEDS = Number(process.env['MODEL_SEEDS'] ?? 40)

test(
  'no partition has two owners, and the group converges',
  { timeout: SEEDS * 1000 },
  async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      await runModel(seed).catch((cause: unknown) => {
        throw new Error(`Seed ${seed} failed`, { cause })
      })
    }
  },
)

test('a join to 1,000 members and 10,000 partitions moves 9, within 1 s of CPU', async () => {
  const world = await start()
  world.modern.values = { ...world.modern.values, consumerAssignmentIntervalMs: 1000 }
  const topics = Array.from({ length: 10 }, (_, at) => `t${at}`)
  for (const topic of topics) world.modern.setTopic(topic, 1000)
  const clients: Modern[] = []
  const cpuMs = async (joins: number): Promise<number> => {
    const before = process.cpuUsage()
    for (let count = 0; count < joins; count++) {
      const client = new Modern(world, `m${clients.length}`, topics)
      clients.push(client)
      void client.step()
      await world.clock.pass(10)
    }
    await world.clock.pass(1000)
    while (world.group?.state !== 'Stable') await rounds(world, clients, 1)
    const { user, system } = process.cpuUsage(before)
    return Math.round((user + system) / 1000)
  }
  const allMs = await cpuMs(1000)
  expect(world.options.assignments.value).toBeLessThan(15)
  const owners = new Map(world.owners)
  const oneMs = await cpuMs(1)
  const moved = [...world.owners].filter(([place, owner]) => owners.get(place) !== owner)
  expect([world.owners.size, moved.length]).toEqual([10_000, 9])
  console.info(`1,000 joins: ${allMs} ms of CPU. One more: ${oneMs} ms.`)
  expect(oneMs).toBeLessThan(1000)
})
