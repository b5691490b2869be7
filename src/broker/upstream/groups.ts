// Reads and commits group offsets for the in-process gateway. It calls the coordinator as a
// non-member, like Kafka's admin tools. Calls wait while the coordinator is loading.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { commitOffsets, fetchOffsets } from '../../group/offset-service.ts'
import type { FetchTopic } from '../../group/offset-service.ts'
import type { GroupOffset } from '../../ports/upstream.ts'
import { unknownPartition, unknownTopic } from './partition-lookup.ts'
import type { Waits } from './waits.ts'

/** Dependencies of Groups. */
export interface GroupsDeps {
  readonly groups: GroupCoordinator
  readonly waits: Waits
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

const groupError = (code: number): KafkaError =>
  new KafkaError(code, MESSAGES[code] ?? `The group is unavailable: try again (${errorName(code)})`)

const allPartitions = ({ name, id, partitions }: TopicImage): FetchTopic => {
  return { topic: name, topicId: id, partitions: [...partitions.keys()] }
}

/** Offsets of the groups that this broker coordinates. */
export class Groups {
  readonly #deps: GroupsDeps

  constructor(deps: GroupsDeps) {
    this.#deps = deps
  }

  /** Implements `Upstream.groupOffsets`, without the end offsets. */
  async offsets(
    group: string,
    topic: string | null,
    signal: AbortSignal | undefined,
  ): Promise<readonly GroupOffset[]> {
    const requested = topic === null ? null : [allPartitions(this.#topic(topic))]
    await this.#awaitCoordinator(group, signal)
    const { code, topics } = await fetchOffsets(this.#deps.groups, group, requested, false)
    if (code !== ErrorCode.NONE) throw groupError(code)
    const positions: GroupOffset[] = []
    for (const { topic: name, partitions } of topics) {
      for (const { partition, offset, metadata } of partitions) {
        if (offset < 0 || isHiddenTopic(name)) continue
        positions.push({ topic: name, partition, offset, metadata })
      }
    }
    return positions.sort((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    )
  }

  /** Implements `Upstream.commitOffsets`. */
  async commit(
    groupId: string,
    offsets: readonly GroupOffset[],
    signal: AbortSignal | undefined,
  ): Promise<void> {
    await this.#awaitCoordinator(groupId, signal)
    const codes = await commitOffsets(this.#deps.groups, {
      groupId,
      member: { memberId: '', instanceId: null },
      generation: -1,
      retentionMs: -1,
      unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
      items: offsets.map((entry) => {
        const topic = this.#topic(entry.topic)
        if (!topic.partitions.has(entry.partition)) throw unknownPartition()
        return { ...entry, topicId: topic.id, leaderEpoch: -1 }
      }),
    })
    const code = codes.find((result) => result !== ErrorCode.NONE)
    if (code !== undefined) throw groupError(code)
  }

  #topic(name: string): TopicImage {
    const topic = this.#deps.image().topicByName(name)
    if (topic === undefined || isHiddenTopic(name)) throw unknownTopic()
    return topic
  }

  /** Waits until the group's coordinator is loaded here. Throws a KafkaError otherwise. */
  async #awaitCoordinator(group: string, signal: AbortSignal | undefined): Promise<void> {
    const {
      groups: { runtime },
      waits,
    } = this.#deps
    const isPending = (code: unknown): boolean => {
      waits.check(signal)
      return code === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    }
    await runtime.awaitLoad([runtime.partitionFor(group)], isPending)
    const found = runtime.locate(group)
    if (typeof found === 'number') throw groupError(found)
  }
}
