// Sets, measures and deletes the progress of a push, which is the state of its queue.
// Nothing here moves a start forward, so no race between brokers can skip a record.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { KiB, offset } from '../../../base/units.ts'
import { leaderOf, type Target } from '../../../broker/cluster-log/partition-lookup.ts'
import { isHeld } from '../../../cluster/holds.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { isCopy, roleOf, withoutGap } from '../../../cluster/links/state.ts'
import { PUSH_GROUPS, bothLost, firstOf, offsetIn, pushOf } from '../../../cluster/pushes.ts'
import type { Lost, PushUpdate, Skipped, StoredPush } from '../../../cluster/pushes.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { maxTimestamp, nextOffset, recordCount } from '../../../record/header.ts'
import { spansGap } from '../../../tier/bucket/offset-gap.ts'
import { archiveSize } from '../../../tier/manifest/manifest.ts'
import type { Gone } from '../../queues/broker/leader/context.ts'
import { deadJobsTopic, unsettled } from '../../queues/broker/leader/dead-jobs.ts'
import type { Range } from '../../queues/core/spans.ts'
import { isDone } from '../../queues/core/state/archive.ts'
import { Step, type StateResult } from '../../queues/core/state/shard.ts'
import type { QueueCall } from '../../queues/ports/queues.ts'
import type { QueuePartitionKey, QueueState } from '../../queues/ports/state.ts'
import type { PushFrom } from '../ports/pushes.ts'
import type { PushDeps } from './context.ts'
import { expected, runTask, type Backlog, type Tasks } from './tasks.ts'

const PARTITIONS_AT_ONCE = 32
/** Maximum reads in search of a record among markers and aborted batches. */
const READS_MAX = 16
const READ_BYTES = 16 * KiB

/** The undelivered records of a push. */
export interface Survey {
  /** Null if the gap of a restore hides their number. */
  readonly records: number | null
  /** The offsets that are deleted, but that no leader has counted as lost yet. */
  readonly lost: Lost
  readonly oldestMs: number | null
  /** Whether one of them has failed, and waits for its next attempt. */
  readonly hasFailed: boolean
  /** Why some of them cannot be read, or null. */
  readonly trouble: string | null
  /** Whether that hides the age of the oldest. */
  readonly isBlind: boolean
  /** The largest part of `retention.bytes` that those of one partition fill. */
  readonly sizeUsed: number
  /** The `retention.ms` that applies to them, or Infinity. */
  readonly retentionMs: number
  /** By partition: the first of them, and its time. */
  readonly firsts: readonly (readonly [offset: number, timeMs: number | null])[]
}

type Named = Pick<StoredPush, 'name' | 'topic'>

/** The queue of a push. */
export const queueOf = ({ name, topic }: Named): QueueCall => {
  return { topic, group: PUSH_GROUPS + name, leaseMs: 0 }
}

/** The topic of a push's dead jobs, if it has had one. */
export const deadTopicOf = ({ member, ports }: PushDeps, push: Named): TopicImage | undefined =>
  member.image().topicByName(deadJobsTopic(ports.crypto, queueOf(push)))

/** Whether a record of a state has failed, and is not settled. */
export const hasFailed = ({ stateBatches }: QueueState): boolean =>
  stateBatches.some((batch) => !isDone(batch))

/** Returns a result for each partition. */
export async function eachPartition<T>(
  topic: TopicImage,
  run: (at: Target) => Promise<T>,
): Promise<T[]> {
  const results: T[] = []
  await forEachConcurrent([...topic.partitions.keys()], PARTITIONS_AT_ONCE, async (partition) => {
    results[partition] = await run({ topicId: topic.id, partition })
  })
  return results
}

/** Runs a step on the state of one partition. A missing state has the start offset -1. */
export async function step(
  { queueStates }: PushDeps,
  kind: number,
  { name, ...at }: Target & { readonly name: string },
  state?: Partial<QueueState>,
): Promise<StateResult> {
  const { client } = await queueStates.service()
  const result = await client.run(kind, { ...at, groupId: PUSH_GROUPS + name }, state)
  const { code } = result
  if (code === ErrorCode.NONE || code === ErrorCode.GROUP_ID_NOT_FOUND) return result
  throw new KafkaError(code, `The progress of the push is unavailable: ${errorName(code)}`)
}

/** Returns the skips whose records the push has not settled yet. */
export async function pendingSkips(
  { member, queueStates }: PushDeps,
  push: StoredPush,
): Promise<Skipped[]> {
  const pending: Skipped[] = []
  for (const { offset: from, ...at } of push.skipped ?? []) {
    if (member.image().topicById(at.topicId) === undefined) continue
    const key = { ...at, groupId: queueOf(push).group }
    const open = await unsettled(queueStates, key, { from, to: from + 1 })
    if (open.length > 0) pending.push({ ...at, offset: from })
  }
  return pending
}

/** Counts the lost offsets of a range that are not cleared. A restore's gap hides that. */
export function lostIn(image: ClusterImage, push: StoredPush, at: Target, run: Range): Lost {
  const from = Math.max(run.from, offsetIn(push.cleared, at))
  const count = withoutGap(roleOf(image, at.topicId), { ...at, offset: from }, run.to - from)
  return spansGap(count) ? null : Math.max(0, count)
}

/** The update that counts each loss, or null if none is needed. A retry sends the same one. */
const UPDATES = new WeakMap<Gone, PushUpdate | null>()

/** Serves `onGone` of the queues. */
export async function storeLosses(
  { member, settings, ports }: PushDeps,
  { groupId, ...at }: QueuePartitionKey,
  gone: readonly Gone[],
  floor: number,
): Promise<void> {
  const image = member.image()
  const push = pushOf(image, groupId.substring(PUSH_GROUPS.length))
  const topic = image.topicById(at.topicId)
  if (push === undefined || topic === undefined) return
  const past = settings.topic(topic.configs).isCompacting ? offsetIn(push.past, at) : 0
  const count = ({ from, to, cause }: Gone): Lost =>
    lostIn(image, push, at, { from: cause === 'absent' ? Math.max(from, past) : from, to })
  const fresh = gone.filter((one) => !UPDATES.has(one))
  const lost = fresh.map(count).reduce(bothLost, 0)
  // `cleared` is about the push's topic, and not about that of its dead jobs.
  const counted = topic.name === push.topic ? { ...at, floor } : null
  const update = lost === 0 ? null : { name: push.name, id: ports.crypto.uuid(), lost, counted }
  for (const one of fresh) UPDATES.set(one, update)
  for (const one of new Set(gone.flatMap((one) => UPDATES.get(one) ?? [])))
    await member.controller.alterPush(one)
}

/** Returns the offset of a place in each partition. The end is that of the committed records. */
export const offsetsAt = (
  { log }: PushDeps,
  topic: TopicImage,
  from: PushFrom,
): Promise<number[]> =>
  eachPartition(topic, async (at) => {
    if (typeof from !== 'string' && 'timeMs' in from) return log.offsetAt(at, from.timeMs)
    const { start, end } = await log.bounds(at)
    if (typeof from === 'string') return from === 'start' ? start : end
    return Math.min(Math.max(from.offset, start), end)
  })

/** Serves the task `pin`. */
export async function pin(deps: PushDeps, at: Target & { end: number }): Promise<number> {
  const leader = await leaderOf(deps.partitions, at)
  const end = Math.min(at.end, leader.offsets.logEnd)
  if ((await leader.pinOffsets(end)) !== false) return end
  throw new OperatingError('retry', 'Cannot sync the topic')
}

/**
 * Returns where a new push starts. If it `continues` the progress that a link has copied, a
 * partition without any is newer than that push, and starts at 0.
 */
export async function startOf(
  deps: PushDeps,
  topic: TopicImage,
  { name, from, continues }: { name: string; from: PushFrom; continues: boolean },
): Promise<number[]> {
  const offsets = await offsetsAt(deps, topic, from)
  const hasState = async (at: Target): Promise<boolean> =>
    (await step(deps, Step.SUMMARY, { ...at, name })).startOffset >= 0
  const copied = continues ? await eachPartition(topic, hasState) : []
  const isCopied = copied.includes(true)
  return eachPartition(topic, async (at) => {
    const end = isCopied && !copied[at.partition] ? 0 : (offsets[at.partition] ?? 0)
    return end === 0 ? 0 : runTask(deps, at, 'pin', { ...at, end })
  })
}

/** Gives a start to each partition that has none. A restore leaves a state without one. */
export async function begin(deps: PushDeps, push: StoredPush, topic: TopicImage): Promise<void> {
  await eachPartition(topic, async (at) => {
    const key = { ...at, name: push.name }
    const { code, stateEpoch, startOffset } = await step(deps, Step.SUMMARY, key)
    const first = { stateEpoch, startOffset: firstOf(push, at), deliveryCompleteCount: 0 }
    if (startOffset < 0)
      await step(deps, code === ErrorCode.NONE ? Step.WRITE : Step.CREATE, key, first)
  })
}

/** Serves the task `hurry`. The attempts keep their count. A mirror's state is the link's. */
export async function hurry(
  deps: PushDeps,
  { name, endsOrder }: Parameters<Tasks['hurry']>[0],
): Promise<null> {
  const image = deps.member.image()
  const push = pushOf(image, name)
  for (const topic of push ? [image.topicByName(push.topic), deadTopicOf(deps, push)] : []) {
    if (topic === undefined || isCopy(roleOf(image, topic.id))) continue
    await eachPartition(topic, async (at) => {
      await step(deps, Step.HURRY, { ...at, name })
      await runTask(deps, at, 'wake', { ...at, groupId: PUSH_GROUPS + name, endsOrder })
    })
  }
  return null
}

/** Serves the task `forget`. The group may not know all its states. */
export async function forget(deps: PushDeps, name: string, topicName: string): Promise<null> {
  const topic = deps.member.image().topicByName(topicName)
  const [group, { runtime }] = [PUSH_GROUPS + name, deps.groups]
  await runtime.awaitLoad([runtime.partitionFor(group)])
  const code = await (await deps.queueStates.service()).groups.delete(group)
  if (code !== ErrorCode.NONE && code !== ErrorCode.GROUP_ID_NOT_FOUND)
    throw new KafkaError(code, `Cannot delete the progress of the push: ${errorName(code)}`)
  if (topic !== undefined)
    await eachPartition(topic, (at) => step(deps, Step.DELETE, { ...at, name }))
  return null
}

/** Returns the time of the first record in a range, or null if it has none. */
export async function firstTime(
  { log, ports }: PushDeps,
  at: Target,
  range: Range,
): Promise<number | null> {
  for (let { from } = range, reads = 0; from < range.to && reads < READS_MAX; reads++) {
    const read = await log.read(at, { from, bytesMax: READ_BYTES, waitMs: 0 })
    const part = read.parts.find((bytes) => bytes.length > 0)
    const timeMs = part !== undefined && recordCount(part, 0) > 0 ? maxTimestamp(part, 0) : null
    from = part === undefined ? read.nextOffset : nextOffset(part, 0)
    read.release()
    // A record without a time, or with a future one, has waited at least from now on.
    if (timeMs !== null)
      return Math.min(timeMs < 0 ? Infinity : timeMs, Math.floor(ports.clock.wallMs()))
  }
  return null
}

/** Serves the task `measure`. */
export async function measure(
  deps: PushDeps,
  { from, oldestMs, groupId, ...at }: Parameters<Tasks['measure']>[0],
): Promise<Backlog> {
  const { partitions, log, queueLeader } = deps
  await leaderOf(partitions, at)
  const { start, end } = await log.bounds(at)
  const first = Math.max(from, start)
  let trouble = queueLeader.loaded()?.queues.troubleOf({ ...at, groupId }) ?? null
  if (from < start) oldestMs = null
  oldestMs ??= await firstTime(deps, at, { from: first, to: end }).catch((error: unknown) => {
    trouble = expected(error).message
    return null
  })
  const found = { start, end, oldestMs, trouble }
  const view = partitions.byId(at.topicId)?.replicas[at.partition]?.view
  if (view === undefined) throw new OperatingError('retry', 'The partition has moved')
  if (first >= view.log.localStart) return { ...found, bytes: view.readableBytes(offset(first), 0) }
  const [archivedEnd, manifest] = [view.tier?.archivedEnd ?? 0, view.tier?.manifest]
  const part = Math.max(0, archivedEnd - first) / Math.max(1, archivedEnd - start)
  const local = view.readableBytes(offset(Math.max(archivedEnd, view.log.localStart)), 0)
  return { ...found, bytes: local + (manifest ? part * archiveSize(manifest).dataBytes : 0) }
}

/** Measures all partitions. `last` saves reading a batch again, perhaps from the bucket. */
export async function survey(
  deps: PushDeps,
  push: StoredPush,
  topic: TopicImage,
  last: Survey | null,
): Promise<Survey> {
  const [image, groupId] = [deps.member.image(), queueOf(push).group]
  const all = await eachPartition(topic, async (at) => {
    const state = await step(deps, Step.READ, { ...at, name: push.name })
    const from = state.startOffset < 0 ? firstOf(push, at) : state.startOffset
    const [known, timeMs = null] = last?.firsts[at.partition] ?? []
    const oldestMs = known === from ? timeMs : null
    const backlog = await runTask(deps, at, 'measure', { ...at, groupId, from, oldestMs })
    const first = Math.max(from, backlog.start)
    const open = backlog.end - first - Math.max(0, state.deliveryCompleteCount)
    const lag = withoutGap(roleOf(image, topic.id), { ...at, offset: first }, Math.max(0, open))
    return { ...backlog, first, lost: lostIn(image, push, at, { from, to: first }), lag, state }
  })
  const oldestMs = all.reduce((least, one) => Math.min(least, one.oldestMs ?? Infinity), Infinity)
  const { isDeleting, retentionMs, retentionBytes } = deps.settings.topic(topic.configs)
  const limit = (value: number): number =>
    isDeleting && value >= 0 && !isHeld(image, topic) ? Math.max(1, value) : Infinity
  return {
    records: all.some(({ lag }) => spansGap(lag))
      ? null
      : all.reduce((sum, { lag }) => sum + lag, 0),
    lost: all.map(({ lost }) => lost).reduce(bothLost, 0),
    oldestMs: oldestMs === Infinity ? null : oldestMs,
    hasFailed: all.some(({ state }) => hasFailed(state)),
    trouble: all.find(({ trouble }) => trouble !== null)?.trouble ?? null,
    isBlind: all.some((one) => one.trouble !== null && one.oldestMs === null),
    sizeUsed: all.reduce((most, { bytes }) => Math.max(most, bytes), 0) / limit(retentionBytes),
    retentionMs: limit(retentionMs),
    firsts: all.map(({ first, oldestMs: timeMs }) => [first, timeMs]),
  }
}
