// Where consumer groups are, for a gateway: the coordinator's own path of OffsetCommit and
// OffsetFetch, asked as Kafka's tools ask it, by nobody who is a member. The topic that keeps
// offsets is made for the first commit, and whoever comes while a coordinator loads waits.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { INTERNAL_TOPICS } from '../../cluster/topic-name.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { commitOffsets, fetchOffsets } from '../../group/offset-service.ts'
import type { FetchTopic } from '../../group/offset-service.ts'
import type { Clock } from '../../ports/clock.ts'
import type { GroupOffset, GroupPosition, Place } from '../../ports/upstream.ts'
import type { Partitions } from '../partitions/partitions.ts'
import { OFFSETS_TOPIC } from '../metadata/topic-creator.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import { leaderOf, topicNamed, unknownPartition, unknownTopic } from './places.ts'
import { boundsOf } from './reads.ts'
import type { Waits } from './waits.ts'

/** Longest wait for a coordinator that loads its groups. */
const LOADING_MAX_MS = 5_000
/** How often it is looked at meanwhile. */
const LOOK_MS = 20

/** What positions of groups are made of. */
export interface GroupsDeps {
  readonly groups: GroupCoordinator
  readonly creator: Pick<TopicCreator, 'createOne'>
  readonly partitions: Partitions
  readonly clock: Clock
  readonly waits: Waits
  image(): ClusterImage
}

/** What a refusal means for whoever is no member. */
const SENTENCES: Readonly<Record<number, string>> = {
  [ErrorCode.UNKNOWN_MEMBER_ID]:
    'Members of the group are reading, and commit themselves: stop them first, or name another one',
  [ErrorCode.INVALID_GROUP_ID]: 'The name of the group is too long',
  [ErrorCode.OFFSET_METADATA_TOO_LARGE]:
    'The metadata of an offset is too long: see the setting offset.metadata.max.bytes',
  [ErrorCode.NOT_COORDINATOR]: 'Another broker keeps this group: ask that one',
}

const refusal = (code: number): KafkaError =>
  new KafkaError(
    code,
    SENTENCES[code] ?? `The group cannot be asked now: try again (${errorName(code)})`,
  )

const wholeOf = ({ name, id, partitions }: TopicImage): FetchTopic => {
  return { topic: name, topicId: id, partitions: [...partitions.keys()] }
}

/** Positions of the groups that this broker keeps. */
export class Groups {
  readonly #deps: GroupsDeps

  constructor(deps: GroupsDeps) {
    this.#deps = deps
  }

  /** See the port. */
  async offsets(
    group: string,
    topic: string | null,
    signal: AbortSignal | undefined,
  ): Promise<readonly GroupPosition[]> {
    const asked = topic === null ? null : [wholeOf(this.#topic(topic))]
    // Whoever only asks makes nothing.
    if (this.#deps.image().topicByName(OFFSETS_TOPIC) === undefined) return []
    await this.#coordinator(group, signal)
    const { code, topics } = await fetchOffsets(this.#deps.groups, group, asked, false)
    if (code !== ErrorCode.NONE) throw refusal(code)
    const positions: GroupPosition[] = []
    for (const { topic: name, partitions } of topics) {
      for (const { partition, offset, metadata } of partitions) {
        if (offset < 0 || INTERNAL_TOPICS.has(name)) continue
        const place = { topic: name, partition }
        positions.push({ ...place, offset, metadata, end: await this.#endOf(place) })
      }
    }
    return positions.sort((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    )
  }

  /** See the port. */
  async commit(
    groupId: string,
    offsets: readonly GroupOffset[],
    signal: AbortSignal | undefined,
  ): Promise<void> {
    if (offsets.length === 0) return
    const { creator, image } = this.#deps
    if (image().topicByName(OFFSETS_TOPIC) === undefined) await creator.createOne(OFFSETS_TOPIC)
    await this.#coordinator(groupId, signal)
    const codes = await commitOffsets(this.#deps.groups, {
      groupId,
      who: { memberId: '', instanceId: null },
      generation: -1,
      retentionMs: -1,
      unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
      items: offsets.map((one) => {
        const topic = this.#topic(one.topic)
        if (!topic.partitions.has(one.partition)) throw unknownPartition()
        return { ...one, topicId: topic.id, leaderEpoch: -1 }
      }),
    })
    const code = codes.find((one) => one !== ErrorCode.NONE)
    if (code !== undefined) throw refusal(code)
  }

  #topic(name: string): TopicImage {
    const topic = this.#deps.image().topicByName(name)
    if (topic === undefined || INTERNAL_TOPICS.has(name)) throw unknownTopic()
    return topic
  }

  /** Resolves once this broker can answer for the group. Throws its code when it does not. */
  async #coordinator(group: string, signal: AbortSignal | undefined): Promise<void> {
    const { groups, clock, waits } = this.#deps
    const deadlineMs = clock.monotonicMs() + LOADING_MAX_MS
    for (;;) {
      waits.check(signal)
      const found = groups.locate(group)
      if (typeof found !== 'number') return
      const nowMs = clock.monotonicMs()
      if (found !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS || nowMs >= deadlineMs) {
        throw refusal(found)
      }
      await waits.until(nowMs + LOOK_MS, signal, () => () => undefined)
    }
  }

  /** Null where another broker leads the partition, or the topic is gone. */
  async #endOf({ topic, partition }: Place): Promise<number | null> {
    const { partitions } = this.#deps
    try {
      const leader = await leaderOf(partitions, topicNamed(partitions, topic), partition)
      await leader.readable()
      return boundsOf(leader).end
    } catch (error) {
      if (error instanceof KafkaError) return null
      throw error
    }
  }
}
