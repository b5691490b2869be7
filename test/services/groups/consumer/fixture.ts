// A coordinator on fake ports with one consumer group, and model clients of both protocols. The
// clients register the partitions that they process, which throws if one has two owners.
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { range } from '../../../../src/services/groups/core/assignors/range.ts'
import { uniform } from '../../../../src/services/groups/core/assignors/uniform.ts'
import type { JoinReply } from '../../../../src/services/groups/core/classic/types.ts'
import { consumerType } from '../../../../src/services/groups/core/consumer/group.ts'
import type {
  ConsumerDescription,
  ConsumerGroup,
  Heartbeat,
  HeartbeatReply,
} from '../../../../src/services/groups/core/consumer/group.ts'
import type { ConsumerOptions } from '../../../../src/services/groups/core/consumer/membership.ts'
import { commitOffsets } from '../../../../src/services/groups/core/offset-service.ts'
import type { GroupLimits } from '../../../../src/services/groups/core/options.ts'
import { decodeVersioned, encodeTagged } from '../../../../src/services/groups/core/records.ts'
import {
  consumerProtocolAssignment as assignmentSchema,
  consumerProtocolSubscription as subscriptionSchema,
} from '../../../../src/wire/messages/internal/consumer-protocol.ts'
import { Broker, FakeModern, ManualClock, MemoryLog } from '../fakes.ts'

/** Partitions are written as `topic:index`. */
export type Place = string

const byTopic = (places: Iterable<Place>): { topic: string; partitions: number[] }[] =>
  Array.from(
    Map.groupBy(places, (place) => place.split(':')[0] ?? ''),
    ([topic, own]) => ({ topic, partitions: own.map((place) => Number(place.split(':')[1])) }),
  )

const placesOf = (topics: readonly { topic: string; partitions: readonly number[] }[]): Place[] =>
  topics.flatMap(({ topic, partitions }) => partitions.map((index) => `${topic}:${index}`))

export class Fixture {
  readonly clock = new ManualClock()
  readonly log = new MemoryLog()
  readonly modern = new FakeModern()
  readonly #broker: Broker
  readonly owners = new Map<Place, Client>()
  readonly options: ConsumerOptions
  /** Decides whether the next response is lost. */
  loses = (): boolean => false

  get telemetry(): Broker['telemetry'] {
    return this.#broker.telemetry
  }

  constructor(limits: Partial<GroupLimits> = {}, options: Partial<ConsumerOptions> = {}) {
    this.#broker = new Broker({ partitions: 1, ...limits }, this)
    this.options = {
      assignors: new Map(Object.entries({ uniform, range })),
      membersMax: 2000,
      classicMembersMax: 2000,
      allowsUpgrade: true,
      allowsDowngrade: true,
      patternRefreshMs: 600_000,
      assignments: { value: 0 },
      expiredMembers: { value: 0 },
      ...options,
    }
    this.modern.types.consumer = consumerType(this.options)
    this.modern.values = { ...this.modern.values, consumerAssignmentIntervalMs: 0 }
  }

  get coordinator() {
    return this.#broker.coordinator
  }

  state(): string[] {
    return this.#broker.state()
  }

  get group() {
    return [...this.coordinator.entries()].find(({ groupId }) => groupId === 'g')?.group
  }

  /** Runs the coordinator until `work` is done. */
  async finish<T>(work: Promise<T> | T): Promise<T> {
    await this.clock.settle()
    return work
  }

  /** Drops the coordinator's memory and its unwritten records, and loads the log. */
  async reload(): Promise<void> {
    this.coordinator.runtime.resign(0)
    this.log.release()
    await this.#broker.lead()
  }

  send(fields: Partial<Heartbeat>): Promise<HeartbeatReply> {
    const request = { ...NO_CHANGE, ...fields }
    const mode = request.memberEpoch === 0 ? 'join' : 'write'
    return this.coordinator.change(
      { type: 'consumer', groupId: 'g', mode },
      (group: ConsumerGroup, at) => group.heartbeat(request, at),
    )
  }

  describe(): Promise<ConsumerDescription> {
    const request = { type: 'consumer', groupId: 'g', mode: 'read' } as const
    const found = this.coordinator.change(request, (group: ConsumerGroup) => group.describe())
    return this.finish(found as Promise<ConsumerDescription>)
  }

  /** Commits offset 7, and returns the error code. */
  async commit(memberId: string, generation: number, place: Place, isBeforeEpochs = false) {
    const [topic = '', index] = place.split(':')
    const item = { topic, topicId: null, offset: 7, leaderEpoch: -1, metadata: '' }
    const codes = commitOffsets(this.coordinator, {
      groupId: 'g',
      member: { memberId, instanceId: null },
      generation,
      retentionMs: -1,
      unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
      isBeforeEpochs,
      items: [{ ...item, partition: Number(index) }],
    })
    return (await this.finish(codes))[0]
  }
}

const NO_CHANGE: Heartbeat = {
  groupId: 'g',
  memberId: '',
  memberEpoch: 0,
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: -1,
  subscribedTopicNames: null,
  subscribedTopicRegex: null,
  serverAssignor: null,
  topicPartitions: null,
  clientId: 'client',
  clientHost: '/host',
}

/** The partitions that a client processes. */
export class Holder {
  readonly places = new Set<Place>()
  readonly #world: Fixture
  readonly #client: Client

  constructor(world: Fixture, client: Client) {
    this.#world = world
    this.#client = client
  }

  take(places: readonly Place[]): void {
    for (const place of places) {
      const owner = this.#world.owners.get(place) ?? this.#client
      if (owner !== this.#client) throw new Error(`${owner.id} and ${this.#client.id} own ${place}`)
      this.#world.owners.set(place, owner)
      this.places.add(place)
    }
  }

  /** Gives up all other partitions. Returns whether there were any. */
  keep(places: readonly Place[]): boolean {
    const kept = new Set(places)
    const revoked = [...this.places].filter((place) => !kept.has(place))
    for (const place of revoked) this.#world.owners.delete(place)
    for (const place of revoked) this.places.delete(place)
    return revoked.length > 0
  }
}

export type Client = Modern | Classic

/** A client of the consumer protocol. It gives up partitions only in `revoke`. */
export class Modern {
  readonly held: Holder
  epoch = 0
  isBusy = false
  isDead = false
  /** Whether the next heartbeat has all fields. */
  isFull = true
  assigned: Place[] = []
  #hasRevoked = false
  readonly #world: Fixture
  readonly id: string
  topics: string[]
  readonly instanceId: string | null

  constructor(world: Fixture, id: string, topics: string[], instanceId: string | null = null) {
    this.#world = world
    this.id = id
    this.topics = topics
    this.instanceId = instanceId
    this.held = new Holder(world, this)
  }

  async step(): Promise<HeartbeatReply> {
    const { topics } = this.#world.modern
    const topicPartitions = byTopic(this.held.places).map(({ topic, partitions }) => {
      return { topicId: topics.byName(topic)?.topicId ?? '', partitions }
    })
    const request = {
      ...this.#identity,
      memberEpoch: this.epoch,
      ...(this.#hasRevoked && { topicPartitions }),
      ...(this.isFull && {
        topicPartitions,
        rebalanceTimeoutMs: 300_000,
        subscribedTopicNames: this.topics,
      }),
    }
    this.isBusy = true
    this.isFull = this.#hasRevoked = false
    const reply = await this.#world.send(request)
    this.isBusy = false
    const code = this.#world.loses() ? ErrorCode.REQUEST_TIMED_OUT : (reply.errorCode ?? 0)
    if (this.isDead) return reply
    this.isFull ||= code !== ErrorCode.NONE
    if (code === ErrorCode.NONE) this.#accept(reply)
    else if (FENCING.includes(code)) {
      this.held.keep((this.assigned = []))
      this.epoch = 0
    }
    return reply
  }

  revoke(): void {
    this.#hasRevoked = this.held.keep(this.assigned) || this.#hasRevoked
  }

  subscribe(topics: string[]): void {
    this.topics = topics
    this.isFull = true
  }

  leave(): Promise<HeartbeatReply> {
    this.held.keep([])
    this.isDead = true
    return this.#world.send({ ...this.#identity, memberEpoch: this.instanceId === null ? -1 : -2 })
  }

  get #identity() {
    return { memberId: this.id, instanceId: this.instanceId }
  }

  #accept({ memberEpoch = 0, assignment }: HeartbeatReply): void {
    this.epoch = memberEpoch
    if (!assignment) return
    this.assigned = placesOf(
      (assignment.topicPartitions ?? []).map(({ topicId = '', partitions = [] }) => {
        return { topic: this.#world.modern.topics.byId(topicId)?.topic ?? '', partitions }
      }),
    )
    this.held.take(this.assigned)
  }
}

const FENCING: readonly number[] = [
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.FENCED_MEMBER_EPOCH,
  ErrorCode.FENCED_INSTANCE_ID,
  ErrorCode.ILLEGAL_GENERATION,
  ErrorCode.GROUP_ID_NOT_FOUND,
]

/** A cooperative client of the classic protocol (KIP-429). A step sends one request. */
export class Classic {
  readonly held: Holder
  id = ''
  epoch = -1
  isBusy = false
  isDead = false
  next: 'join' | 'sync' | 'heartbeat' = 'join'
  /** The user data of the assignments that it computes as the leader. */
  userData: Uint8Array | null = null
  #joined: JoinReply | null = null
  #topicsVersion = 0
  readonly #world: Fixture
  topics: string[]
  readonly instanceId: string | null

  constructor(world: Fixture, topics: string[], instanceId: string | null = null) {
    this.#world = world
    this.topics = topics
    this.instanceId = instanceId
    this.held = new Holder(world, this)
  }

  /** Returns the error code. */
  async step(): Promise<number> {
    const { coordinator, modern } = this.#world
    // Only the leader watches the topics.
    const isLeader = this.next === 'heartbeat' && this.#joined?.leader === this.id
    if (isLeader && this.#topicsVersion !== modern.topics.version()) this.next = 'join'
    const { next, id: memberId, instanceId, epoch: generation } = this
    this.isBusy = true
    const reply = await (next === 'heartbeat'
      ? { code: coordinator.heartbeat('g', { memberId, instanceId }, generation) }
      : next === 'join'
        ? this.#join()
        : this.#sync())
    this.isBusy = false
    const code = this.#world.loses() ? ErrorCode.REQUEST_TIMED_OUT : reply.code
    if (this.isDead) return code
    if (FENCING.includes(code)) this.held.keep([])
    if (FENCING.includes(code) && code !== ErrorCode.ILLEGAL_GENERATION) this.id = ''
    if (code === ErrorCode.MEMBER_ID_REQUIRED && 'memberId' in reply) this.id = reply.memberId
    if (code !== ErrorCode.NONE) this.next = 'join'
    else if ('memberId' in reply) {
      this.#joined = reply
      this.id = reply.memberId
      this.epoch = reply.generation
      this.next = 'sync'
    } else if ('assignment' in reply) {
      const { assignment } = reply
      const places = placesOf(
        assignment.length ? decodeVersioned(assignmentSchema, assignment).assignedPartitions : [],
      )
      this.held.take(places)
      this.next = this.held.keep(places) ? 'join' : 'heartbeat'
    }
    return code
  }

  revoke(): void {
    // It gives up partitions when it learns its assignment.
  }

  async leave(): Promise<unknown> {
    this.held.keep([])
    this.isDead = true
    return this.#world.coordinator.leave('g', [{ memberId: this.id, instanceId: this.instanceId }])
  }

  #join() {
    const subscription = { topics: this.topics, ownedPartitions: byTopic(this.held.places) }
    const metadata = encodeTagged(1, subscriptionSchema, 1, subscription)
    return this.#world.coordinator.join('g', {
      ...NO_CHANGE,
      memberId: this.id,
      instanceId: this.instanceId,
      sessionTimeoutMs: 45_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: 'consumer',
      protocols: [{ name: 'cooperative', metadata }],
      memberIdRequired: true,
      canSkipAssignment: false,
    })
  }

  #sync() {
    const { topics } = this.#world.modern
    this.#topicsVersion = topics.version()
    const members = (this.#joined?.members ?? []).map(({ memberId, metadata }) => {
      const { topics, ownedPartitions } = decodeVersioned(subscriptionSchema, metadata)
      return { memberId, topics, owned: placesOf(ownedPartitions), places: [] as Place[] }
    })
    for (const topic of topics.names()) {
      const readers = members.filter((member) => member.topics.includes(topic))
      for (let index = 0; index < (topics.byName(topic)?.partitions ?? 0); index++) {
        const [place, reader] = [`${topic}:${index}`, readers[index % readers.length]]
        const isHeld = members.some((other) => other !== reader && other.owned.includes(place))
        if (!isHeld) reader?.places.push(place)
      }
    }
    const assignments = members.map(({ memberId, places }) => {
      const value = { assignedPartitions: byTopic(places), userData: this.userData }
      return [memberId, encodeTagged(1, assignmentSchema, 1, value)] as const
    })
    return this.#world.coordinator.sync('g', {
      memberId: this.id,
      instanceId: this.instanceId,
      generation: this.epoch,
      protocolType: null,
      protocol: null,
      assignments: new Map(assignments),
    })
  }
}
