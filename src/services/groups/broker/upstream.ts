// Reads and commits group offsets for the in-process gateway. It calls the group's coordinator, on
// any broker, as a non-member, like Kafka's admin tools. Calls wait while the coordinator loads.
// A queue group's start offsets can be read like committed ones. A commit to it is refused, because
// it would drop records that are in flight.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { ClusterLog } from '../../../broker/cluster-log/cluster-log.ts'
import {
  unknownPartition,
  unknownTopic,
  type Target,
} from '../../../broker/cluster-log/partition-lookup.ts'
import type { TopicCreator } from '../../../broker/metadata/topic-creator.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { OFFSETS_TOPIC, isHiddenTopic } from '../../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Peers } from '../../../peer/peers.ts'
import type { Clock } from '../../../ports/clock.ts'
import { withDefaultDeadline } from '../../../ports/upstream.ts'
import type { Call, GroupOffset, GroupPosition } from '../../../ports/upstream.ts'
import type { QueueStateService } from '../../queues/broker/state/service.ts'
import type { GroupCoordinator } from '../core/coordinator.ts'
import { commitOffsets, fetchOffsets } from '../core/offset-service.ts'
import type { CommitItem, FetchTopic } from '../core/offset-service.ts'
import { COMMIT_OFFSETS, GROUP_OFFSETS } from './peer-methods.ts'

/** Concurrency and total time of the lookups of end offsets for one group. */
const END_LOOKUPS_MAX = 64
const END_LOOKUP_MS = 2_000

/** Dependencies of Groups. */
export interface GroupsDeps {
  readonly log: ClusterLog
  readonly groups: GroupCoordinator
  readonly queueStates: { service(): Promise<QueueStateService> }
  readonly creator: Pick<TopicCreator, 'createOne'>
  readonly peers: Pick<Peers, 'handle'>
  readonly clock: Clock
  image(): ClusterImage
}

/** Error messages, worded for a caller outside the group. */
const MESSAGES: Readonly<Record<number, string>> = {
  [ErrorCode.UNKNOWN_MEMBER_ID]:
    'The group has active members: stop them first, or use another group',
  [ErrorCode.INVALID_GROUP_ID]: 'The name of the group is too long',
  [ErrorCode.OFFSET_METADATA_TOO_LARGE]:
    'The metadata of an offset is too long: see the setting offset.metadata.max.bytes',
  [ErrorCode.NOT_COORDINATOR]: 'The group is moving to another broker: try again',
}

const SHARE_GROUP = 'A share group commits no offsets: settle its records, or reset the group'

/** Builds the error for a coordinator's code. Only a queue group is not found by a commit. */
export const groupError = (code: number): KafkaError =>
  code === ErrorCode.GROUP_ID_NOT_FOUND
    ? new KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, SHARE_GROUP)
    : new KafkaError(
        code,
        MESSAGES[code] ?? `The group is unavailable: try again (${errorName(code)})`,
      )

const allPartitions = ({ name, id, partitions }: TopicImage): FetchTopic => {
  return { topic: name, topicId: id, partitions: [...partitions.keys()] }
}

/** The offsets of all groups of the cluster. */
export class Groups {
  readonly #deps: GroupsDeps

  constructor(deps: GroupsDeps) {
    this.#deps = deps
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    const { peers, log } = this.#deps
    peers.handle(GROUP_OFFSETS, async ({ group, topic }, _, signal) => ({
      offsets: await log.fresh.confirm(() => this.#offsetsHere(group, topic, signal)),
    }))
    peers.handle(COMMIT_OFFSETS, async ({ group, offsets }, _, signal) => {
      await log.fresh.confirm(() => this.#commitHere(group, offsets, signal))
      return {}
    })
  }

  /** Implements `Upstream.groupOffsets`. */
  async positions(group: string, topic: string | null, call: Call): Promise<GroupPosition[]> {
    const { log, clock, image } = this.#deps
    const query = withDefaultDeadline(call, clock.monotonicMs())
    if (topic !== null) {
      if (image().topicByName(topic) === undefined) await log.fresh.catchUp()
      log.waits.check(call.signal)
      this.#topic(topic)
    }
    const target = this.#coordinating(group) ?? (await this.#find(group))
    // A read must not create the offsets topic.
    if (target === null) return []
    const { offsets } = await log.atLeader(target, GROUP_OFFSETS, { group, topic }, 'query', query)
    const deadlineMs = Math.min(query.deadlineMs, clock.monotonicMs() + END_LOOKUP_MS)
    const ends = new Map<GroupOffset, number>()
    await forEachConcurrent(offsets, END_LOOKUPS_MAX, async (entry) => {
      try {
        ends.set(entry, (await log.bounds(entry, { ...call, deadlineMs })).end)
      } catch (error) {
        if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      }
    })
    return offsets.map((entry) => ({ ...entry, end: ends.get(entry) ?? null }))
  }

  /** Implements `Upstream.commitOffsets`. */
  async commit(group: string, offsets: readonly GroupOffset[], call: Call): Promise<void> {
    const { log } = this.#deps
    if (offsets.length === 0) return
    const target = await this.coordinatorOf(group)
    await log.atLeader(target, COMMIT_OFFSETS, { group, offsets }, 'idempotent write', call)
  }

  /** Returns the partition whose leader coordinates the group, or null if there is none yet. */
  #coordinating(group: string): Target | null {
    const { groups, image } = this.#deps
    const topic = image().topicByName(OFFSETS_TOPIC)
    return topic ? { topicId: topic.id, partition: groups.runtime.partitionFor(group) } : null
  }

  async #find(group: string): Promise<Target | null> {
    await this.#deps.log.fresh.catchUp()
    return this.#coordinating(group)
  }

  /** Returns the partition whose leader coordinates the group. Creates the topic if necessary. */
  async coordinatorOf(group: string): Promise<Target> {
    return this.#coordinating(group) ?? this.#createTopic(group)
  }

  async #createTopic(group: string): Promise<Target> {
    const outcome = await this.#deps.creator.createOne(OFFSETS_TOPIC)
    const target = this.#coordinating(group) ?? (await this.#find(group))
    if (target !== null) return target
    const text = `Cannot create the topic for offsets: ${outcome?.message ?? 'try again later'}`
    throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
  }

  async #offsetsHere(
    group: string,
    topic: string | null,
    signal: AbortSignal | undefined,
  ): Promise<readonly GroupOffset[]> {
    const requested = topic === null ? null : [allPartitions(this.#topic(topic))]
    await this.awaitCoordinator(group, signal)
    const found = this.#deps.groups.locate(group)
    const isQueue = typeof found !== 'number' && found.shard.get(group)?.group.type === 'share'
    const positions = await (isQueue ? this.#starts(group) : this.#committed(group, requested))
    return positions
      .filter(
        (at) => at.offset >= 0 && !isHiddenTopic(at.topic) && at.topic === (topic ?? at.topic),
      )
      .sort((a, b) =>
        a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
      )
  }

  async #committed(group: string, requested: FetchTopic[] | null): Promise<GroupOffset[]> {
    const { code, topics } = await fetchOffsets(this.#deps.groups, group, requested, false)
    if (code !== ErrorCode.NONE) throw groupError(code)
    return topics.flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, offset, metadata }) => ({ topic, partition, offset, metadata })),
    )
  }

  async #starts(groupId: string): Promise<GroupOffset[]> {
    const { queueStates, image } = this.#deps
    const service = await queueStates.service()
    const ids = await service.groups.with(groupId, 'read', ({ stateTopics }) => [
      ...stateTopics.ids(),
    ])
    if ('errorCode' in ids) throw groupError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    const keys = ids.flatMap((topicId) => {
      const { name: topic = '', partitions } = image().topicById(topicId) ?? {}
      return Array.from(partitions?.keys() ?? [], (partition) => ({
        groupId,
        topicId,
        topic,
        partition,
      }))
    })
    const progress = await service.progress(keys)
    return keys.map(({ topic, partition }, at) => {
      return { topic, partition, offset: progress[at]?.startOffset ?? -1, metadata: '' }
    })
  }

  async #commitHere(
    groupId: string,
    offsets: readonly GroupOffset[],
    signal: AbortSignal | undefined,
  ): Promise<void> {
    await this.awaitCoordinator(groupId, signal)
    const codes = await commitOffsets(this.#deps.groups, {
      groupId,
      member: { memberId: '', instanceId: null },
      generation: -1,
      retentionMs: -1,
      unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
      items: this.itemsOf(offsets),
    })
    const code = codes.find((result) => result !== ErrorCode.NONE)
    if (code !== undefined) throw groupError(code)
  }

  /** Adds the topic ids to offsets. Throws if a partition does not exist. */
  itemsOf<T extends GroupOffset>(offsets: readonly T[]): (T & CommitItem)[] {
    return offsets.map((entry) => {
      const topic = this.#topic(entry.topic)
      if (!topic.partitions.has(entry.partition)) throw unknownPartition()
      return { ...entry, topicId: topic.id, leaderEpoch: -1 }
    })
  }

  #topic(name: string): TopicImage {
    const topic = this.#deps.image().topicByName(name)
    if (topic === undefined || isHiddenTopic(name)) throw unknownTopic()
    return topic
  }

  /** Waits until the group's coordinator is loaded here. Throws a KafkaError otherwise. */
  async awaitCoordinator(group: string, signal: AbortSignal | undefined): Promise<void> {
    const { runtime } = this.#deps.groups
    const isPending = (code: unknown): boolean => {
      this.#deps.log.waits.check(signal)
      return code === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    }
    await runtime.awaitLoad([runtime.partitionFor(group)], isPending)
    const found = runtime.locate(group)
    if (typeof found === 'number') throw groupError(found)
  }
}
