// Describes a page of a topic's partitions. Every broker gives the offsets of the partitions that
// it leads, and the positions of the groups that it coordinates.
import type { TopicImage } from '../../../cluster/image.ts'
import type * as types from '../../../ports/admin/topics.ts'
import type { Partition } from '../../../replication/partition.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { task, type Reach, type Scope, type Task } from '../call.ts'

/** The most groups of one page. */
const GROUPS_MAX = 50
/** The time for leaders to open. One that is still closed then has no offsets. */
const OPEN_MS = 1_000

/** The partitions `[from, to)` of a topic. */
interface Range {
  readonly topicId: string
  readonly from: number
  readonly to: number
}

interface Share {
  /** One for each partition of the range. Null unless the broker leads it. */
  readonly offsets: readonly (types.PartitionOffsets | null)[]
  readonly groups: readonly types.GroupPositions[]
}

const indexesOf = ({ from, to }: Range): number[] =>
  Array.from({ length: Math.max(to - from, 0) }, (_, at) => from + at)

const byGroup = (a: types.GroupPositions, b: types.GroupPositions): number =>
  a.group < b.group ? -1 : 1

function offsetsOf({ offsets, log, tier }: Partition): types.PartitionOffsets {
  const { logStart: start, lastStable: stable, highWatermark: end } = offsets
  const within = (offset: number): number => Math.max(start, Math.min(offset, end))
  const diskStart = within(log.localStart)
  // A broker deletes only local records that the bucket has.
  const bucketEnd = within(Math.max(tier?.archivedEnd ?? 0, diskStart))
  return { start, diskStart, bucketEnd, stable: within(stable), end }
}

async function offsetsHere({ broker }: Scope, range: Range): Promise<Share['offsets']> {
  const { partitions, ports } = broker
  const topic = partitions.byId(range.topicId)
  if (topic === null) return []
  const indexes = indexesOf(range)
  const late = Promise.withResolvers<void>()
  const cancel = ports.clock.after(OPEN_MS, late.resolve)
  const opened = Promise.all(indexes.map((index) => partitions.lead(topic, index)))
  await Promise.race([opened, late.promise]).finally(cancel)
  return indexes
    .map((index) => topic.leaders[index])
    .map((at) => (at?.isOpen ? offsetsOf(at) : null))
}

function groupsHere({ access, broker }: Scope, range: Range): types.GroupPositions[] {
  const { topicId, from, to } = range
  const name = broker.member.image().topicById(topicId)?.name ?? ''
  const found = new Map<string, Map<number, number>>()
  const note = (group: string, index: number, offset: number): void => {
    if (index < from || index >= to || offset < 0) return
    found.set(group, (found.get(group) ?? new Map<number, number>()).set(index, offset))
  }
  const indexes = indexesOf(range)
  for (const { groupId, offsets } of broker.api.groups.entries()) {
    for (const [topic, committed] of offsets.topics()) {
      for (const index of topic === name ? indexes : []) {
        const at = committed.get(index)
        if (at && (at.topicId ?? topicId) === topicId) note(groupId, index, at.offset)
      }
    }
  }
  for (const [key, offset] of broker.queueStates.starts())
    if (key.topicId === topicId) note(key.groupId, key.partition, offset)
  return [...found.keys()]
    .filter((group) => access.allows(Operation.DESCRIBE, ResourceType.GROUP, group))
    .sort()
    .slice(0, GROUPS_MAX + 1)
    .map((group) => ({ group, offsets: indexes.map((at) => found.get(group)?.get(at) ?? null) }))
}

/** A broker's share of a page. The handler has checked Describe on the topic. */
export const PAGE: Task<Range, Share> = task('topics.partitions', async (scope, range) => ({
  offsets: await offsetsHere(scope, range),
  groups: groupsHere(scope, range),
}))

/** Returns a page of the partitions of a topic that the caller may describe. */
export async function listPartitions(
  call: Scope & Reach,
  topic: TopicImage,
  { offset, limit }: types.Paging,
): Promise<types.PartitionList> {
  const total = topic.partitions.size
  const range = { topicId: topic.id, from: offset, to: Math.min(offset + limit, total) }
  const image = call.broker.member.image()
  const { answers, missing } = await call.everywhere(PAGE, range)
  const partitions = indexesOf(range).map((partition, at) => {
    const { leader = -1, replicas = [], copyset = [] } = topic.partitions.get(partition) ?? {}
    return {
      partition,
      leader: image.isLive(leader) ? leader : null,
      replicas,
      isr: copyset.filter((id) => image.isLive(id)),
      offsets: answers.get(leader)?.offsets[at] ?? null,
    }
  })
  // The start offsets of a queue group are spread over the brokers.
  const shares = [...answers.values()].flatMap(({ groups }) => groups)
  const groups = Array.from(
    Map.groupBy(shares, ({ group }) => group),
    ([group, parts]) => ({
      group,
      offsets: partitions.map(
        (_, at) => parts.find(({ offsets }) => offsets[at] !== null)?.offsets[at] ?? null,
      ),
    }),
  ).sort(byGroup)
  const hasMoreGroups = groups.length > GROUPS_MAX
  return { total, partitions, groups: groups.slice(0, GROUPS_MAX), hasMoreGroups, missing }
}
