// Tests offset commits in transactions on one coordinator: visibility, order, deletion, rewrites
// and relocation. `replayed` checks that a successor would load the same state from the log.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import {
  commitInTransaction,
  commitOffsets,
  deleteOffsets,
  fetchOffsets,
} from '../../../src/services/groups/core/offset-service.ts'
import type {
  CommitRequest,
  CommitTransaction,
} from '../../../src/services/groups/core/offset-service.ts'
import { protocols } from './classic/fixture.ts'
import { Broker, LIMITS, MemoryLog } from './fakes.ts'

const E = ErrorCode
const UNSTABLE = 'unstable'

type Options = Partial<CommitRequest & CommitTransaction> & { readonly partition?: number }

const requestOf = (offset: number, { partition = 0, ...options }: Options): CommitRequest => ({
  groupId: 'g',
  member: { memberId: '', instanceId: null },
  generation: -1,
  retentionMs: -1,
  unknownGroupCode: E.ILLEGAL_GENERATION,
  items: [{ topic: 'orders', partition, topicId: null, offset, leaderEpoch: 1, metadata: null }],
  ...options,
})

/** A coordinator of group `g`. Each call runs until it has its response. */
class Fixture {
  readonly broker: Broker
  readonly clock: Broker['clock']
  readonly coordinator: Broker['coordinator']
  readonly log: MemoryLog

  constructor(...options: ConstructorParameters<typeof Broker>) {
    this.broker = new Broker(...options)
    this.clock = this.broker.clock
    this.coordinator = this.broker.coordinator
    this.log = this.broker.log
  }

  async lead(): Promise<this> {
    await this.broker.lead()
    return this
  }

  async run<T>(work: Promise<T> | T): Promise<T> {
    await this.clock.settle()
    return work
  }

  async plain(offset: number, options: Options = {}): Promise<number | undefined> {
    return (await this.run(commitOffsets(this.coordinator, requestOf(offset, options))))[0]
  }

  async stage(producerId: number, offset: number, options: Options = {}): Promise<unknown> {
    const verify = () => Promise.resolve(() => 0)
    const transaction = { producerId, producerEpoch: 0, verify, ...options }
    const request = requestOf(offset, options)
    return (await this.run(commitInTransaction(this.coordinator, request, transaction)))[0]
  }

  end(producerId: number, commit: boolean): Promise<number> {
    const marker = { producerId, producerEpoch: 0, coordinatorEpoch: 0, commit }
    return this.run(this.coordinator.completeTransaction(0, marker, 1))
  }

  async fetch(requireStable = true, partition = 0): Promise<unknown> {
    const topics = [{ topic: 'orders', topicId: null, partitions: [partition] }]
    const reply = await this.run(fetchOffsets(this.coordinator, 'g', topics, requireStable))
    const found = reply.topics[0]?.partitions[0]
    if (found === undefined) return { code: reply.code }
    return found.code === E.UNSTABLE_OFFSET_COMMIT ? UNSTABLE : found.offset
  }

  /** A successor on a copy of the log. */
  async replayed(): Promise<Fixture> {
    const log = new MemoryLog()
    for (const [partition, batches] of this.log.batches) {
      for (const { bytes } of batches) await log.append(partition, bytes)
    }
    return new Fixture({ partitions: this.broker.partitions }, { log }).lead()
  }
}

const start = (limits: ConstructorParameters<typeof Broker>[0] = {}): Promise<Fixture> =>
  new Fixture({ partitions: 1, ...limits }).lead()

describe('an offset in a transaction', () => {
  test.each([
    [true, 9],
    [false, 5],
  ])('is unstable until its marker: commit %s [T15] [O6]', async (commit, expected) => {
    const first = await start()
    await first.plain(5)
    expect(await first.stage(1, 9)).toBe(0)
    for (const bed of [await first.replayed(), first]) {
      expect([await bed.fetch(false), await bed.fetch(), await bed.fetch(true, 1)]).toEqual([
        5,
        UNSTABLE,
        -1,
      ])
      expect(bed.broker.state()).toHaveLength(1)
      expect(await bed.end(2, commit)).toBe(0)
      expect(await bed.fetch()).toBe(UNSTABLE)
      expect(await bed.end(1, commit)).toBe(0)
      expect([await bed.fetch(), await (await bed.replayed()).fetch()]).toEqual([
        expected,
        expected,
      ])
    }
  })

  test('loses to a later record, whichever marker comes first [O9]', async () => {
    const bed = await start()
    await bed.stage(1, 10)
    await bed.plain(11)
    expect(await bed.fetch()).toBe(UNSTABLE)
    await bed.end(1, true)
    expect(await bed.fetch()).toBe(11)
    await bed.stage(1, 20)
    await bed.stage(2, 21)
    await bed.end(2, true)
    await bed.end(1, true)
    expect([await bed.fetch(), await (await bed.replayed()).fetch()]).toEqual([21, 21])
  })

  test('needs a current member, or none [T15]', async () => {
    const bed = await start()
    const joining = bed.coordinator.join('g', {
      memberId: '',
      instanceId: 'i',
      clientId: 'c',
      clientHost: '/h',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 10_000,
      protocolType: 'consumer',
      protocols: protocols('range'),
      memberIdRequired: false,
      canSkipAssignment: true,
    })
    await bed.clock.pass(1)
    const { memberId, generation } = await joining
    const as = (id: string, instanceId: string | null, at = generation): Promise<unknown> =>
      bed.stage(1, 1, { member: { memberId: id, instanceId }, generation: at })
    expect(await as('other', null)).toBe(E.UNKNOWN_MEMBER_ID)
    expect(await as('other', 'i')).toBe(E.FENCED_INSTANCE_ID)
    expect(await as(memberId, 'i', generation + 1)).toBe(E.ILLEGAL_GENERATION)
    expect(await bed.stage(1, 1, { groupId: 'none', generation })).toBe(E.ILLEGAL_GENERATION)
    expect(await bed.stage(1, 1, { groupId: '' })).toBe(E.INVALID_GROUP_ID)
    expect(await bed.fetch()).toBe(-1)
    // The group is still rebalancing.
    expect([await as(memberId, 'i'), await as('', null, -1)]).toEqual([0, 0])
    await bed.end(1, true)
    expect(await bed.fetch()).toBe(1)
  })

  test('is not settled by the marker of the previous transaction', async () => {
    const bed = await start()
    await bed.stage(1, 10)
    bed.log.holds = true
    const ended = bed.end(1, true)
    const staged = bed.stage(1, 20)
    await bed.clock.settle()
    bed.log.release()
    await bed.clock.settle()
    expect([await ended, await staged]).toEqual([0, 0])
    for (const one of [bed, await bed.replayed()]) {
      expect([await one.fetch(false), await one.fetch()]).toEqual([10, UNSTABLE])
    }
  })

  test('is refused if its verification is revoked during an earlier write', async () => {
    const bed = await start()
    bed.log.holds = true
    const first = bed.stage(1, 10)
    let verdict: number = E.NONE
    const second = bed.stage(1, 20, { verify: () => Promise.resolve(() => verdict) })
    await bed.clock.settle()
    verdict = E.INVALID_TXN_STATE
    bed.log.release()
    expect([await first, await second]).toEqual([0, E.INVALID_TXN_STATE])
    await bed.end(1, true)
    expect(await bed.fetch()).toBe(10)
  })

  test('is refused beyond the limit, until a transaction ends', async () => {
    const bed = await start({ pendingOffsetsMax: 2 })
    expect([await bed.stage(1, 1), await bed.stage(2, 1)]).toEqual([0, 0])
    expect(await bed.stage(3, 1)).toBe(E.COORDINATOR_NOT_AVAILABLE)
    await bed.end(1, false)
    expect(await bed.stage(3, 1)).toBe(0)
    await bed.end(2, false)
    await bed.end(3, false)
    expect(bed.coordinator.groupCount).toBe(0)
  })

  test('shares one round of appends with other producers', async () => {
    const bed = await start()
    bed.log.holds = true
    const staged = [1, 2, 3].map((producerId) => bed.stage(producerId, 1))
    await bed.clock.settle()
    expect(bed.log.appends).toBe(3)
    bed.log.release()
    expect(await Promise.all(staged)).toEqual([0, 0, 0])
  })

  test('keeps its group and the committed offset from expiring [O8]', async () => {
    const bed = await start({ offsetsRetentionMs: 1 })
    await bed.plain(5)
    await bed.stage(1, 9)
    await bed.stage(1, 9, { groupId: 'only-pending' })
    await bed.clock.pass(LIMITS.expiryIntervalMs)
    for (const partition of bed.coordinator.runtime.states()) partition.expire()
    expect([bed.coordinator.groupCount, await bed.fetch(false)]).toEqual([2, 5])
    await bed.end(1, true)
    expect(bed.broker.state()).toHaveLength(2)
  })

  test.each<[string, (bed: Fixture) => unknown]>([
    ['group', (bed) => bed.coordinator.delete('g')],
    ['offset', (bed) => deleteOffsets(bed.coordinator, 'g', [{ topic: 'orders', partition: 0 }])],
    ['topic', (bed) => bed.coordinator.topicsDeleted(new Set(['orders']))],
  ])('does not return after the deletion of its %s', async (_, remove) => {
    const first = await start()
    await first.stage(1, 9)
    await first.run(remove(first))
    for (const bed of [await first.replayed(), first]) {
      expect(await bed.fetch()).toBe(-1)
      await bed.end(1, true)
      expect(await bed.fetch()).toBe(-1)
    }
  })

  test('is refused if its topic was deleted during the verification', async () => {
    const bed = await start()
    const staged = bed.stage(1, 9)
    bed.broker.deletedTopics.add('orders')
    expect([await staged, await bed.fetch()]).toEqual([E.UNKNOWN_TOPIC_OR_PARTITION, -1])
  })

  test('moves with its group after the marker, and the group waits until then', async () => {
    const bed = await start()
    await bed.plain(5)
    await bed.clock.pass(1)
    await bed.stage(1, 9)
    const grown = await new Fixture({ partitions: 2 }, { log: bed.log }).lead()
    expect(grown.coordinator.runtime.partitionFor('g')).toBe(1)
    expect(await grown.fetch()).toEqual({ code: E.COORDINATOR_LOAD_IN_PROGRESS })
    expect(await grown.end(1, true)).toBe(0)
    expect([await grown.fetch(), await (await grown.replayed()).fetch()]).toEqual([9, 9])
  })
})

describe('a rewrite', () => {
  test.each([true, false])('trims only after an open transaction: commit %s', async (commit) => {
    const bed = await start({ rewriteRecordsMin: 10 })
    await bed.plain(5)
    await bed.stage(1, 9)
    await bed.stage(1, 9, { partition: 2 })
    for (let i = 0; i < 30; i++) await bed.plain(i, { partition: 1 })
    expect(bed.log.records(0)).toBeGreaterThan(32)
    const successor = await bed.replayed()
    for (const one of [bed, successor]) await one.end(1, commit)
    expect(bed.broker.telemetry.eventNames).toContain('group.log.trimmed')
    for (const one of [successor, await bed.replayed()]) {
      const found = [await one.fetch(), await one.fetch(true, 2)]
      expect(found).toEqual(commit ? [9, 9] : [5, -1])
    }
  })

  test('and a failover change the outcome of no transaction [O9]', async () => {
    const step = fc.record({
      kind: fc.constantFrom('plain', 'stage', 'stage', 'commit', 'abort', 'delete'),
      producerId: fc.nat(2),
      partition: fc.nat(2),
    })
    let trims = 0
    const property = fc.property(
      fc.array(step, { minLength: 20, maxLength: 60 }),
      async (steps) => {
        const bed = await start({ rewriteRecordsMin: 2 })
        // Offsets rise, so the latest record that took effect has the highest offset.
        const expected = [-1, -1, -1]
        let open: { producerId: number; partition: number; offset: number }[] = []
        const settle = (producerId: number, commit: boolean): void => {
          for (const { partition, offset } of open.filter((one) => one.producerId === producerId)) {
            if (commit) expected[partition] = Math.max(expected[partition] ?? -1, offset)
          }
          open = open.filter((one) => one.producerId !== producerId)
        }
        for (const [offset, { kind, producerId, partition }] of steps.entries()) {
          if (kind === 'stage') {
            await bed.stage(producerId, offset, { partition })
            open.push({ producerId, partition, offset })
          } else if (kind === 'plain') {
            await bed.plain(offset, { partition })
            expected[partition] = offset
          } else if (kind === 'delete') {
            await bed.run(deleteOffsets(bed.coordinator, 'g', [{ topic: 'orders', partition }]))
            expected[partition] = -1
            open = open.filter((one) => one.partition !== partition)
          } else {
            await bed.end(producerId, kind === 'commit')
            settle(producerId, kind === 'commit')
          }
        }
        for (const producerId of [0, 1, 2]) settle(producerId, true)
        for (const one of [await bed.replayed(), bed]) {
          for (const producerId of [0, 1, 2]) await one.end(producerId, true)
          expect(await Promise.all([0, 1, 2].map((at) => one.fetch(true, at)))).toEqual(expected)
        }
        const { eventNames } = bed.broker.telemetry
        trims += eventNames.filter((event) => event === 'group.log.trimmed').length
      },
    )
    await fc.assert(property, { numRuns: 100 })
    expect(trims).toBeGreaterThan(50)
  })
})
