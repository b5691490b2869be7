// Lists, describes and resets the groups that this broker coordinates, in one form for all types.
// Any other group gets NOT_COORDINATOR. The rights are those of the Kafka APIs for the same work. A
// topic that the principal may not describe is left out of a group.
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { attempt, demand, record, type Actor, type Change } from '../../../../broker/admin/actor.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import { replacedTopic, unknownPartition } from '../../../../broker/cluster-log/partition-lookup.ts'
import { isHiddenTopic } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { ConsumerGroup } from '../../core/consumer/group.ts'
import { fromClassic, fromConsumer, fromQueue, fromStreams } from '../../core/description.ts'
import type { Group, Member } from '../../core/description.ts'
import { commitOffsets, fetchOffsets } from '../../core/offset-service.ts'
import type { Position } from '../../core/progress.ts'
import type { QueueGroup } from '../../core/queue/group.ts'
import type { GroupEntry } from '../../core/shard.ts'
import type { StreamsGroup } from '../../core/streams/group.ts'
import type { GroupFilter, GroupSummary, NewOffset } from '../../ports/admin.ts'
import { hasPartition, topicLookup } from '../group-topics.ts'
import { LISTED_MAX, type Part } from './part.ts'

const { GROUP, TOPIC } = ResourceType

/** Once a response has this many positions, further groups are omitted. */
const POSITIONS_MAX = 50_000

/** The topics that a group reads or has positions in, and those positions. */
export interface Reading {
  readonly groupId: string
  readonly topics: readonly string[]
  readonly positions: readonly Position[]
}

const IN_USE =
  'The group has members, which would overwrite the change: stop its consumers, ' +
  'wait until the group is empty, and try again'

/** Throws the error of a coordinator's code, in words for an operator. */
export function check(code: number): void {
  if (code === ErrorCode.NONE) return
  if (code === ErrorCode.GROUP_ID_NOT_FOUND) throw new KafkaError(code, 'There is no such group')
  if (code === ErrorCode.NON_EMPTY_GROUP) throw new KafkaError(code, IN_USE)
  throw new KafkaError(code, `The group is unavailable: try again (${errorName(code)})`)
}

function describe({ groupId, group }: GroupEntry): Group {
  if (group.type === 'classic') return fromClassic({ ...group.describe(), groupId })
  if (group.type === 'consumer') return fromConsumer((group as ConsumerGroup).describe())
  if (group.type === 'share') return fromQueue((group as QueueGroup).describe())
  return fromStreams((group as StreamsGroup).describe())
}

/** The operations on groups of any type. */
export class AnyGroupAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Lists matching groups. Describe on the cluster shows all, unless the filter has a topic. */
  list({ topic = '', ...filter }: GroupFilter): Part<GroupSummary> {
    const { access, groups, selfId: coordinator } = this.#actor
    if (topic !== '') demand(this.#actor, Operation.DESCRIBE, TOPIC, topic)
    const seesAll = topic === '' && access.allows(Operation.DESCRIBE, ResourceType.CLUSTER)
    const [search = '', wanted = ''] = [filter.search?.toLowerCase(), filter.state?.toLowerCase()]
    const items: GroupSummary[] = []
    for (const entry of groups.entries()) {
      const { groupId: group } = entry
      const { type, state, memberCount } = entry.group
      const isMatch =
        type === (filter.type ?? type) &&
        (wanted === '' || state.toLowerCase() === wanted) &&
        group.toLowerCase().includes(search) &&
        (topic === '' || this.#namesOf(entry).includes(topic)) &&
        (seesAll || access.allows(Operation.DESCRIBE, GROUP, group))
      if (isMatch) items.push({ group, type, state, coordinator, memberCount })
      if (items.length === LISTED_MAX) break
    }
    return { items, searched: groups.runtime.states().map(({ index }) => index) }
  }

  /** Reads the positions in one topic, or in all. Omits groups that are hidden or unavailable. */
  async positions(groupIds: readonly string[], topic = ''): Promise<Reading[]> {
    const readings: Reading[] = []
    let left = POSITIONS_MAX
    for (const groupId of groupIds) {
      if (left <= 0 || !this.#actor.access.allows(Operation.DESCRIBE, GROUP, groupId)) continue
      const read = await orKafkaError(this.#find(groupId).then((one) => this.#read(one, topic)))
      if (read instanceof KafkaError) continue
      left -= read.positions.length
      readings.push(read)
    }
    return readings
  }

  /** Returns a group with its members and positions. Needs Describe on the group. */
  async describe(groupId: string): Promise<Group & Reading & { readonly coordinator: number }> {
    demand(this.#actor, Operation.DESCRIBE, GROUP, groupId)
    const entry = await this.#find(groupId)
    const group = describe(entry)
    // The entries of a streams group name tasks instead of topics.
    const isShown = (text: string): boolean =>
      group.type === 'streams' || this.#sizeOf(text.slice(0, text.lastIndexOf(':'))) > 0
    const members = group.members.map((member): Member => ({
      ...member,
      partitions: member.partitions.filter(
        (at) => at.partition >= 0 && at.partition < this.#sizeOf(at.topic),
      ),
      assignment: member.assignment.filter(isShown),
      target: member.target?.filter(isShown) ?? null,
    }))
    return { ...group, ...(await this.#read(entry, '')), members, coordinator: this.#actor.selfId }
  }

  /** Sets these positions of a group without members. Needs Read on it and on each topic. */
  async reset(groupId: string, offsets: readonly NewOffset[]): Promise<void> {
    demand(this.#actor, Operation.READ, GROUP, groupId)
    for (const topic of new Set(offsets.map((at) => at.topic))) {
      demand(this.#actor, Operation.READ, TOPIC, topic)
    }
    const resource = `Group:${groupId}`
    await attempt(this.#actor, this.#move(groupId, offsets), resource, 'reset')
    await record(this.#actor, () => offsets.map((at): Change => [resource, ErrorCode.NONE, at]))
  }

  async #move(groupId: string, offsets: readonly NewOffset[]): Promise<void> {
    const { groups, queueStates, image } = this.#actor
    const { group } = await this.#find(groupId)
    const lookup = topicLookup(image)
    const starts = offsets.map(({ topic: name, topicId, partition, offset: startOffset }) => {
      const topic = lookup.byName(name) ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
      if (isHiddenTopic(name) || !hasPartition(topic, partition)) throw unknownPartition()
      if (topic.topicId !== (topicId ?? topic.topicId)) throw replacedTopic()
      return { topic, partition, startOffset }
    })
    if (group.memberCount > 0) check(ErrorCode.NON_EMPTY_GROUP)
    const codes =
      group.type === 'share'
        ? await (await queueStates.service()).groups.reset(groupId, starts)
        : await commitOffsets(groups, {
            groupId,
            member: { memberId: '', instanceId: null },
            generation: -1,
            retentionMs: -1,
            unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
            items: starts.map(({ topic, partition, startOffset: offset }) => {
              return { ...topic, partition, offset, leaderEpoch: -1, metadata: '' }
            }),
          })
    for (const code of 'errorCode' in codes ? [codes.errorCode] : codes) {
      check(code === ErrorCode.UNKNOWN_MEMBER_ID ? ErrorCode.NON_EMPTY_GROUP : code)
    }
  }

  async #find(groupId: string): Promise<GroupEntry> {
    const { groups } = this.#actor
    await groups.runtime.awaitLoad([groups.runtime.partitionFor(groupId)])
    const partition = groups.locate(groupId)
    const entry = typeof partition === 'number' ? partition : partition.shard.get(groupId)
    if (typeof entry !== 'object') check(entry ?? ErrorCode.GROUP_ID_NOT_FOUND)
    return entry as GroupEntry
  }

  /** Returns the number of a topic's partitions, or 0 if the principal cannot see it. */
  #sizeOf(topic: string): number {
    const { access, image } = this.#actor
    if (isHiddenTopic(topic) || !access.allows(Operation.DESCRIBE, TOPIC, topic)) return 0
    return image().topicByName(topic)?.partitions.size ?? 0
  }

  #namesOf({ group, offsets }: GroupEntry): string[] {
    if (group.type !== 'share') {
      const committed = Array.from(offsets.topics(), ([topic]) => topic)
      return [...new Set([...committed, ...(group.topics ?? [])])]
    }
    const image = this.#actor.image()
    return (group as QueueGroup).stateTopics.ids().flatMap((id) => image.topicById(id)?.name ?? [])
  }

  async #read(entry: GroupEntry, only: string): Promise<Reading> {
    const topics = this.#namesOf(entry)
      .filter((topic) => this.#sizeOf(topic) > 0)
      .sort()
    const wanted = new Set(topics.filter((topic) => topic === (only || topic)))
    return { groupId: entry.groupId, topics, positions: await this.#positionsOf(entry, wanted) }
  }

  async #positionsOf(
    { groupId, group }: GroupEntry,
    wanted: ReadonlySet<string>,
  ): Promise<Position[]> {
    const { groups, queueStates, image } = this.#actor
    if (group.type !== 'share') {
      const { code, topics } = await fetchOffsets(groups, groupId, null, false)
      check(code)
      return topics.flatMap(({ topic, partitions }) =>
        (wanted.has(topic) ? partitions : []).flatMap(({ partition, offset }) =>
          offset < 0 ? [] : { topic, partition, offset },
        ),
      )
    }
    const { stateTopics } = group as QueueGroup
    const keys = stateTopics.ids().flatMap((topicId) => {
      const topic = image().topicById(topicId)?.name
      if (topic === undefined || !wanted.has(topic)) return []
      const length = stateTopics.readyCount(topicId)
      return Array.from({ length }, (_, partition) => ({ groupId, topicId, topic, partition }))
    })
    const progress = await (await queueStates.service()).progress(keys)
    return keys.flatMap(({ topic, partition }, at) => {
      const { startOffset: offset = -1, lag = -1 } = progress[at] ?? {}
      return offset < 0 ? [] : { topic, partition, offset, ...(lag >= 0 && { lag }) }
    })
  }
}
