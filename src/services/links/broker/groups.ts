// Writes the progress of a source's groups and queues, on their coordinators in this cluster.
//
// A group that reads the mirror keeps its own offsets. It shows that by members, or by a commit
// that is recent or ahead of the source. The link knows its own commits by their retention.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import { linksOf, roleOf, type Link } from '../../../cluster/links/state.ts'
import { OFFSETS_TOPIC } from '../../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { topicLookup } from '../../groups/broker/group-topics.ts'
import { commitOffsets } from '../../groups/core/offset-service.ts'
import { COPIED_RETENTION_MS, type CommittedOffset } from '../../groups/core/offsets.ts'
import type { Progress } from '../ports/source.ts'
import type { LinkDeps } from './context.ts'
import { later, type Tasks } from './tasks.ts'

/** A group without members counts as active for this long after a commit. */
const ACTIVE_MS = 60_000
const GROUPS_MAX = 256
const TASK_MS = 15_000

/** The codes with which a group refuses the link for now or for good. */
const KEEPS_OWN: readonly number[] = [
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.NON_EMPTY_GROUP,
  ErrorCode.GROUP_ID_NOT_FOUND,
  ErrorCode.INVALID_GROUP_ID,
  ErrorCode.OFFSET_METADATA_TOO_LARGE,
  ErrorCode.UNSUPPORTED_VERSION,
]

/** The progress to write. */
export interface Write extends Progress {
  /** Whether any progress that the group has here is better. */
  readonly isFallback?: boolean
}

interface GroupWrite extends Target {
  readonly group: string
  readonly writes: readonly Write[]
}

/** Writes progress for one revision of a link. Returns the groups that keep some of their own. */
export type WriteProgress = (link: Link, writes: readonly Write[]) => Promise<string[]>

/** Serves the task on this broker. */
export function serveGroups(deps: LinkDeps, tasks: Tasks): WriteProgress {
  const { member, creator, groups, log } = deps
  const handle = async ({
    link,
    items,
  }: {
    link: Link
    items: GroupWrite[]
  }): Promise<string[]> => {
    const kept: string[] = []
    await groups.runtime.awaitLoad(items.map(({ partition }) => partition))
    await forEachConcurrent(items, GROUPS_MAX, async (item) => {
      if (linksOf(member.image()).get(link.name)?.revision !== link.revision)
        throw later('The link has changed')
      const code = await (item.writes[0]?.batches
        ? writeQueue(deps, item)
        : writeGroup(deps, link, item))
      if (KEEPS_OWN.includes(code)) kept.push(item.group)
      else if (code !== ErrorCode.NONE) throw later(`The group ${item.group} is unavailable here`)
    })
    return kept
  }
  const task = tasks.define('progress', handle, TASK_MS)
  return async (link, all) => {
    if (all.length === 0) return []
    if (member.image().topicByName(OFFSETS_TOPIC) === undefined) {
      await creator.createOne(OFFSETS_TOPIC)
      await log.fresh.catchUp()
    }
    const topicId = member.image().topicByName(OFFSETS_TOPIC)?.id ?? ''
    const byGroup = Array.from(
      Map.groupBy(all, ({ group }) => group),
      ([group, writes]) => {
        return { topicId, partition: groups.runtime.partitionFor(group), group, writes }
      },
    )
    return tasks.atLeaders(byGroup, (id, items) => task(id, { link, items }))
  }
}

async function writeGroup(
  { groups, member, ports }: LinkDeps,
  link: Link,
  { group, writes }: GroupWrite,
): Promise<number> {
  const coordinator = groups.locate(group)
  if (typeof coordinator === 'number') return coordinator
  const isTruncated = ({ offset }: CommittedOffset, { topic, partition }: Write): boolean => {
    const image = member.image()
    const { ends, nexts } = roleOf(image, image.topicByName(topic)?.id ?? '')?.parting ?? {}
    return (
      link.isReversed && offset > (ends?.[partition] ?? 0) && offset < (nexts?.[partition] ?? 0)
    )
  }
  const isOwn = (stored: CommittedOffset | undefined, write: Write): boolean =>
    stored !== undefined &&
    !isTruncated(stored, write) &&
    stored.expireMs - stored.commitMs !== COPIED_RETENTION_MS &&
    // The commits of a former source count no more.
    (!link.isReversed || stored.commitMs > link.createdMs) &&
    (stored.offset > write.offset || ports.clock.wallMs() - stored.commitMs < ACTIVE_MS)
  const offsets = coordinator.shard.get(group)?.offsets
  const due = writes.filter(
    ({ isFallback, topic, partition }) => !isFallback || !offsets?.get(topic, partition),
  )
  const free = due.filter((write) => !isOwn(offsets?.get(write.topic, write.partition), write))
  const codes = await commitOffsets(groups, {
    groupId: group,
    member: { memberId: '', instanceId: null },
    generation: -1,
    retentionMs: COPIED_RETENTION_MS,
    unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
    // A leader epoch of the source would make clients wait for it in this cluster.
    items: free.map((write) => {
      const topicId = member.image().topicByName(write.topic)?.id ?? null
      // Below the mirror's first offset, a consumer that resets to `latest` would skip all of it.
      const first = roleOf(member.image(), topicId ?? '')?.starts?.[write.partition] ?? 0
      return { ...write, offset: Math.max(write.offset, first), topicId, leaderEpoch: -1 }
    }),
  })
  const ofRest = free.length < due.length ? ErrorCode.NON_EMPTY_GROUP : ErrorCode.NONE
  return codes.find((code) => code !== ErrorCode.NONE) ?? ofRest
}

async function writeQueue(
  { queueStates, member }: LinkDeps,
  { group, writes }: GroupWrite,
): Promise<number> {
  const topics = topicLookup(() => member.image())
  const states = writes.flatMap(({ topic: name, partition, offset, batches = [], ...write }) => {
    const topic = topics.byName(name)
    const isFallback = write.isFallback === true
    return topic ? { topic, partition, startOffset: offset, stateBatches: batches, isFallback } : []
  })
  return (await queueStates.service()).groups.adopt(group, states)
}
