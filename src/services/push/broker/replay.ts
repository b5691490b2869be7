// Moves a push back to a place. The log may lose a record before it comes again, so its dead job
// ends only once the record is accepted, or has a new job. Until then the owner keeps the job in
// mind. A new owner leaves it listed, which can repeat a record, and loses none.
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import { deepEqual } from '../../../cluster/image-delta.ts'
import { isCopy, roleOf, withoutGap } from '../../../cluster/links/state.ts'
import { offsetIn, type StoredPush } from '../../../cluster/pushes.ts'
import { spansGap } from '../../../tier/bucket/offset-gap.ts'
import { deadJobOf, readLetters, unsettled } from '../../queues/broker/leader/dead-jobs.ts'
import { doneIn } from '../../queues/core/state/archive.ts'
import { NO_STATE, Step } from '../../queues/core/state/shard.ts'
import { merged } from '../../queues/core/state/state.ts'
import type { Job, LeasedRecord } from '../../queues/ports/queues.ts'
import { DeliveryState, type QueueState, type StateBatch } from '../../queues/ports/state.ts'
import type { PushFrom, PushResult } from '../ports/pushes.ts'
import type { PushDeps } from './context.ts'
import { store, topicOf } from './definitions.ts'
import { placeNotes } from './place-notes.ts'
import { begin, deadTopicOf, eachPartition, offsetsAt, queueOf, step } from './progress.ts'
import { runTask, type ReplayedJobs } from './tasks.ts'

const DONE = { deliveryState: DeliveryState.ARCHIVED, deliveryCount: 0 }
/** One replay ends at most so many dead jobs. */
const JOBS_MAX = 100_000

/** The time tells apart two records at one offset, before and after a link's failover. */
const nameOf = ({ partition, offset, timestampMs }: Job): string =>
  `${partition}/${offset}/${timestampMs}`

/** The part of a state that `rewrite` replaces. */
type Progress = Pick<QueueState, 'startOffset' | 'stateBatches'>

/** Replaces a state if `change` alters it, which ends its leases. Returns the old and the new. */
async function rewrite(
  deps: PushDeps,
  key: Target & { readonly name: string },
  change: (old: Progress) => Progress,
): Promise<readonly [Progress, Progress]> {
  const { startOffset, stateBatches } = await step(deps, Step.READ, key)
  const old = { startOffset, stateBatches }
  const next = change(old)
  if (!deepEqual(next, old)) await step(deps, Step.RESET, key, next)
  return [old, next]
}

/** Forgets all deliveries from `end` on. */
const before = (end: number, { startOffset, stateBatches }: Progress): Progress => ({
  startOffset: Math.min(Math.max(0, startOffset), end),
  stateBatches: stateBatches
    .filter(({ firstOffset }) => firstOffset < end)
    .map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end - 1) })),
})

function withJobs(jobs: readonly StateBatch[], old: Progress): Progress {
  const change = { ...NO_STATE, startOffset: 0, stateBatches: jobs }
  const { startOffset, stateBatches } = merged({ ...NO_STATE, ...old }, change)
  return { startOffset, stateBatches }
}

const doneOf = ({ startOffset, stateBatches }: Progress): number =>
  startOffset + doneIn(stateBatches)

/** Serves `replay` from a place. Counts the repeats, unless the gap of a restore hides that. */
export async function replay(
  deps: PushDeps,
  push: StoredPush,
  from: PushFrom,
): Promise<PushResult<'replay'>> {
  const { name } = push
  const topic = topicOf(deps, push.topic)
  const offsets = await offsetsAt(deps, topic, from)
  const notes = await placeNotes(deps, topic, from, 'replay')
  const dead = deadTopicOf(deps, push)
  const jobs = dead && (await jobsFrom(deps, push, dead.id, offsets))
  if (jobs) await runTask(deps, name, 'replay', { name, ...jobs })
  const past = await eachPartition(topic, async (at) => {
    const { startOffset } = await step(deps, Step.SUMMARY, { ...at, name })
    return Math.max(startOffset, offsetIn(push.past, at))
  })
  // The losses omit only what the note has told of.
  const omits = deps.settings.topic(topic.configs).isCompacting
  await store(deps, omits ? { ...push, past: { topicId: topic.id, offsets: past } } : push)
  await begin(deps, push, topic)
  const counts = await eachPartition(topic, async (at) => {
    const end = offsets[at.partition] ?? 0
    const [old, next] = await rewrite(deps, { ...at, name }, (state) => before(end, state))
    const role = roleOf(deps.member.image(), topic.id)
    return withoutGap(role, { ...at, offset: end }, doneOf(old) - doneOf(next))
  })
  const total = counts.reduce((sum, count) => sum + Math.max(0, count), 0)
  return { records: counts.some(spansGap) ? null : total, ...(notes.length > 0 && { notes }) }
}

/** Returns the dead jobs whose records lie at or after `offsets`. */
async function jobsFrom(
  deps: PushDeps,
  push: StoredPush,
  topicId: string,
  offsets: readonly number[],
): Promise<ReplayedJobs> {
  const key = { topicId, partition: 0, groupId: queueOf(push).group }
  const { start, end } = await deps.log.bounds(key)
  const jobs: [string, number][] = []
  for (const range of await unsettled(deps.queueStates, key, { from: start, to: end })) {
    for await (const letter of readLetters(deps, topicId, range)) {
      const job = deadJobOf(letter)
      if (job.offset < (offsets[job.partition] ?? Infinity)) continue
      if (jobs.push([nameOf(job), letter.offset]) === JOBS_MAX) return { topicId, end, jobs }
    }
  }
  return { topicId, end, jobs }
}

/** The dead jobs whose records a push sends again. */
export class Replayed {
  #topicId = ''
  /** The jobs from this offset on have died since a replay, and are not read yet. */
  #readTo = 0
  /** The offsets of the jobs, by their record. */
  readonly #awaited = new Map<string, Set<number>>()
  readonly #ended: StateBatch[] = []

  add({ topicId, end, jobs }: ReplayedJobs): void {
    if (topicId !== this.#topicId) this.#ended.length = 0
    if (topicId !== this.#topicId || this.#awaited.size >= JOBS_MAX) this.#awaited.clear()
    if (this.#awaited.size === 0) this.#readTo = end
    this.#topicId = topicId
    for (const [record, at] of jobs)
      this.#awaited.set(record, (this.#awaited.get(record) ?? new Set<number>()).add(at))
  }

  /** Notes the records that the receiver has accepted. A job that was sent back settles itself. */
  accept(records: readonly LeasedRecord[]): void {
    if (this.#awaited.size === 0) return
    for (const record of records) if (record.isRetry !== true) this.#end(record, Infinity)
  }

  /** Marks the jobs as done whose records are accepted, or are in a later job. */
  async save(deps: PushDeps, name: string): Promise<void> {
    const [topicId, image] = [this.#topicId, deps.member.image()]
    // A link can give the offsets of a mirror to other jobs.
    if (!image.topicById(topicId) || isCopy(roleOf(image, topicId))) {
      this.add({ topicId: '', end: 0, jobs: [] })
      return
    }
    const own = { topicId, partition: 0 }
    if (this.#awaited.size > 0) {
      const { start, end } = await deps.log.bounds(own)
      const range = { from: Math.max(start, this.#readTo), to: end }
      for await (const letter of readLetters(deps, topicId, range)) {
        if (topicId !== this.#topicId) return
        const job = deadJobOf(letter)
        if (job.hasRecord) this.#end(job, letter.offset)
        this.#readTo = letter.offset + 1
      }
    }
    const jobs = topicId === this.#topicId ? this.#ended.splice(0) : []
    if (jobs.length > 0) await rewrite(deps, { ...own, name }, (old) => withJobs(jobs, old))
  }

  /** Ends a record's jobs below an offset. */
  #end(record: Job, below: number): void {
    const offsets = this.#awaited.get(nameOf(record)) ?? new Set<number>()
    for (const at of offsets)
      if (at < below && offsets.delete(at))
        this.#ended.push({ ...DONE, firstOffset: at, lastOffset: at })
    if (offsets.size === 0) this.#awaited.delete(nameOf(record))
  }
}
