// Turns the mirrors of a link into writable topics, after a promotion or for a failover. The link
// copies no more by then. Each step is stored or can be repeated, so any broker can go on.
//
//   1. Find each partition's end, and save the records beyond it.
//   2. Store the ends, and rewind the partitions to them. The topics are frozen.
//   3. Abort the open transactions. Unless the mirror is whole, skip a billion offsets, because the
//      source may have given the next ones to other records. Move the groups.
//   4. Make the topics writable, and raise the producer ids above all mirrored ones.
import { offset } from '../../../../base/units.ts'
import { RETRY_OFFSET } from '../../../../cluster/decide/internal-topics.ts'
import { topicsAmong } from '../../../../cluster/json-values.ts'
import { followsRetries, retryIdOf } from '../../../../cluster/links/retries.ts'
import type { Link } from '../../../../cluster/links/state.ts'
import { pushOf, PUSH_GROUPS, firstOf, pushesOf } from '../../../../cluster/pushes.ts'
import { SCHEMAS_TOPIC, isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import { OffsetGap } from '../../../../tier/bucket/offset-gap.ts'
import { repeatsOf } from '../../../push/broker/repeats.ts'
import type { Report } from '../../core/cuts.ts'
import { defaultChanges, followedStart, ownOf } from '../../core/followed.ts'
import { UNINFORMED } from '../../core/handover.ts'
import { copiesOf, mayBeLastCopy, type Linked } from '../../core/plan.ts'
import { isHarmless } from '../../core/problems.ts'
import { selects, selectsGroup } from '../../core/requests.ts'
import { sharedBy } from '../../core/sharing.ts'
import { CHOSEN, about, statusOf, type Reports } from '../../core/status.ts'
import type { Cutover, LinkStatus } from '../../ports/links.ts'
import type { Position, Progress } from '../../ports/source.ts'
import type { TailRequest } from '../copy/endings.ts'
import type { Write } from '../groups.ts'
import { progressOf } from '../origin.ts'
import { commit, commitAll, later } from '../tasks.ts'
import { streamsWarnings, truncationWarnings, truncationOf, saveTails } from './asides.ts'
import type { Truncation } from './asides.ts'
import { recordOwnership } from './handover.ts'
import { keyOf, type StewardDeps, type Tracker } from './tracker.ts'

/** The topics of a link with their ends, and the description for the user. */
export interface CutoverPlan {
  readonly cutover: Cutover
  readonly truncations: readonly (Truncation & { readonly reports: readonly Report[] })[]
}

function reportsOf(all: Reports, { topic }: Linked): Report[] {
  return Array.from({ length: topic.partitions.size }, (_, index) => {
    const report = all.get(topic.id)?.[index]
    if (report === undefined) throw later(`${topic.name}-${index} has no leader in this cluster`)
    return report
  })
}

/** This cluster's progress in some mirrors that was last written until `untilMs`. */
async function progressIn(
  deps: StewardDeps,
  mirrors: readonly Linked[],
  untilMs?: number,
): Promise<Progress[]> {
  if (mirrors.length === 0) return []
  const unavailable = (): never => {
    throw later('A coordinator of this cluster is unavailable')
  }
  const queues = await deps.queueStates.archive(unavailable)
  const groups = (await deps.coordinators.collect()).flatMap((records) => records ?? unavailable())
  const topics = mirrors.map(({ topic }) => topic)
  return progressOf({ topics, groups: [...groups, ...queues] }, untilMs)
}

/**
 * Progress from before a reversal that the new source never had. The reversal removed its output.
 */
async function strayProgress(
  deps: StewardDeps,
  { cut, problems }: Tracker,
  link: Link,
): Promise<Progress[]> {
  if (!link.isReversed || cut === null) return []
  const mirrors = copiesOf(deps.member.image(), link.name)
  const followed = new Set(cut.progress.map(keyOf))
  return (await progressIn(deps, mirrors, link.createdMs)).filter(
    (one) =>
      selectsGroup(link.options, one.group) &&
      !followed.has(keyOf(one)) &&
      !problems.has(one.topic),
  )
}

/** The sentences on the groups that do not stand at the cut, although their output does. */
async function groupWarnings(deps: StewardDeps, tracker: Tracker, link: Link): Promise<string[]> {
  const { cut, late, problems } = tracker
  const mirrors = copiesOf(deps.member.image(), link.name)
  const groupsOf = (all: readonly Progress[]): string[] => [...new Set(all.map((one) => one.group))]
  const strays = await strayProgress(deps, tracker, link)
  const followed = new Set(cut?.progress.map(keyOf))
  const restarted = new Set(strays.map(keyOf))
  const rejoined = mirrors.filter(({ role }) => role.parting !== undefined)
  const partings = new Map(rejoined.map(({ topic, role }) => [topic.name, role.parting]))
  // A group that has read beyond the gap has been in use since the reversal.
  const isStale = (one: Progress): boolean => {
    const { ends, nexts } = partings.get(one.topic) ?? {}
    const [end = 0, next = 0] = [ends?.[one.partition], nexts?.[one.partition]]
    const isBeforeGap = Math.max(one.offset, end) < next
    return !followed.has(keyOf(one)) && !restarted.has(keyOf(one)) && (cut === null || isBeforeGap)
  }
  const running = new Set(
    mirrors.flatMap(({ topic: { name } }) => (problems.has(name) ? [] : name)),
  )
  const isMissed = (one: Progress): boolean =>
    running.has(one.topic) && !followed.has(keyOf(one)) && !one.group.startsWith(PUSH_GROUPS)
  return [
    ...about(
      'The source lacks offsets that these groups had here before the reversal, ' +
        'so they return to the first record',
      groupsOf(strays),
    ),
    ...about(
      'These groups keep the offsets that they have here, so they may skip records whose output ' +
        'the reversal has removed, or repeat others',
      groupsOf((await progressIn(deps, rejoined)).filter(isStale)),
    ),
    ...about(
      'The cut lacks offsets of these groups, so they go on from older ones or the first record, ' +
        'and may repeat their output',
      cut && link.state === 'failing-over' ? groupsOf(late.progress.filter(isMissed)) : [],
    ),
  ]
}

/** Plans the end of a link from the leaders' reports. It changes nothing. */
export async function planCutover(
  deps: StewardDeps,
  tracker: Tracker,
  link: Link,
  all: Reports,
): Promise<CutoverPlan> {
  const image = deps.member.image()
  const nowMs = deps.ports.clock.wallMs()
  const { cut, latest, problems } = tracker
  const atCut = tracker.atCut()
  const mirrors = copiesOf(image, link.name).map((linked) => ({
    ...linked,
    reports: reportsOf(all, linked),
  }))
  // A log forgets its markers when their producers expire.
  const isOld = nowMs - (cut?.atMs ?? 0) > deps.settings.broker.producerIdExpirationMs / 2
  const cuts = link.state === 'failing-over' && cut?.holdsCommits === true
  const requests = (cuts ? mirrors : []).flatMap((mirror) =>
    (atCut(mirror) ?? []).flatMap(({ stable: from, end }, partition): TailRequest[] => {
      const report = mirror.reports[partition]
      if (report === undefined || report.end <= end) return []
      const { isCompacting } = deps.settings.topic(mirror.topic.configs)
      if (!report.hasMarkers && !isOld && !isCompacting) return []
      const { topicId } = report
      return [{ topicId, partition, from, offset: end, isExact: false, isCompacting }]
    }),
  )
  const tails = Map.groupBy(await deps.endings.tails(requests), ({ topicId }) => topicId)
  const truncations = mirrors.map((mirror) => {
    const ends = mirror.reports.map(({ end }) => end)
    return {
      ...mirror,
      ...truncationOf(image, mirror, {
        ends,
        tails: tails.get(mirror.topic.id) ?? [],
        word: 'cut',
      }),
    }
  })
  const status = statusOf(
    image,
    link,
    { reports: all, cut, latest, problems, problem: null, notes: [], isHistoric: true },
    nowMs,
  )
  // A mirror's retention goes on during a pause, even if the source has raised its own.
  const shorter = mirrors.filter((mirror) => {
    const isShorter = ({ start }: Position, at: number): boolean =>
      Math.max(start, mirror.role.starts?.[at] ?? 0) < (mirror.reports[at]?.start ?? 0)
    return link.state === 'finishing' && atCut(mirror)?.some(isShorter) === true
  })
  const late = mirrors.filter((mirror) =>
    atCut(mirror)?.some(({ start }, at) => start < (mirror.role.starts?.[at] ?? 0)),
  )
  const warnings = [
    ...about(
      'The retention of these mirrors has deleted records that the source still has',
      shorter.map(({ topic }) => topic.name),
    ),
    ...commonWarnings(tracker, status),
    ...(deps.notebook.of('inheritance', link)?.isUninformed === true ? [UNINFORMED] : []),
    ...truncationWarnings(deps, truncations),
    ...(await groupWarnings(deps, tracker, link)),
    ...pushWarnings(deps, tracker, truncations),
    ...tracker.schemaWarnings(link),
    ...tracker.omissions,
    ...tracker.doubts,
    ...about(
      'These mirrors begin at the start time, and lack older records that the source has',
      late.map(({ topic }) => topic.name),
    ),
    ...tracker.receipts.warnings(link, cut, latest),
    ...about(
      'This cluster is below stratalog.version 5, so a request over HTTP that is repeated here ' +
        'may be appended again, or pass its fence, in',
      link.source.kind === 'kafka' || followsRetries(image, deps.settings.broker.finalizesFeatures)
        ? []
        : mirrors.map(({ topic }) => topic.name),
    ),
    ...about(
      'These topics lack older records that a group had yet to read',
      lackingUnread(tracker, truncations),
    ),
    ...about(
      'These tables stay writable in both clusters, and merge again once a new link shares them. ' +
        'A request that the source has already answered is a new write here',
      sharedBy(image, link).map(({ topic }) => topic.name),
    ),
    ...(link.state === 'failing-over'
      ? [
          ...tracker.backlog,
          ...failoverWarnings(tracker, link, truncations),
          ...streamsWarnings(truncations),
        ]
      : []),
  ]
  const { lagRecords, lagSeconds } = status
  const topics = truncations.map(({ outcome }) => outcome)
  return {
    truncations,
    cutover: { cutMs: cut?.atMs ?? null, lagRecords, lagSeconds, topics, warnings },
  }
}

function commonWarnings({ cut, keptGroups }: Tracker, { state, topics }: LinkStatus): string[] {
  const stopped = topics.filter(
    ({ problem }) => problem !== null && (!isHarmless(problem) || problem.kind === 'excluded'),
  )
  const followed = new Set(cut?.progress.map(({ group }) => group))
  const active =
    state === 'failing-over' ? [] : (cut?.activeGroups ?? []).filter((group) => followed.has(group))
  return [
    ...about(
      "These topics have stopped, so they may lack a part of a transaction or of a group's output",
      stopped.map(({ name }) => name),
    ),
    ...about(CHOSEN.inUse, keptGroups),
    ...about(
      'The link sees these groups no more at the source, and has left their copied offsets; ' +
        'delete them here if they should start anew',
      cut?.gone?.flatMap(({ group }) => (group.startsWith(PUSH_GROUPS) ? [] : group)) ?? [],
    ),
    ...about(
      'These groups still have members at the source, whose later commits do not follow',
      active,
    ),
  ]
}

function pushWarnings(
  { member }: StewardDeps,
  { cut }: Tracker,
  truncations: CutoverPlan['truncations'],
): string[] {
  const ends = new Map(truncations.map(({ topic, outcome }) => [topic.name, outcome.ends]))
  const states = (cut?.progress ?? [])
    .filter(({ topic }) => !isDeadJobsTopic(topic))
    .map((one) => ({ ...one, end: ends.get(one.topic)?.[one.partition] ?? 0 }))
  const copied = repeatsOf(states)
  const alone = pushesOf(member.image()).filter(({ name }) => !copied.has(name))
  const fromStart = alone.flatMap((push) => {
    const topicId = member.image().topicByName(push.topic)?.id ?? ''
    return (ends.get(push.topic) ?? []).map((end, partition) => {
      return { group: PUSH_GROUPS + push.name, offset: firstOf(push, { topicId, partition }), end }
    })
  })
  const gone = topicsAmong(cut?.gone?.map(({ group }) => group) ?? [], PUSH_GROUPS)
  const repeats = [...copied, ...repeatsOf(fromStart)]
  return [
    ...about(
      'These pushes go on here, and may repeat so many records',
      repeats.flatMap(([name, count]) => (count > 0 ? `${name} (${count})` : [])),
    ),
    ...about(
      'These pushes of the source do not exist here. Create them, and they go on at the cut',
      repeats.flatMap(([name]) => (pushOf(member.image(), name) ? [] : name)),
    ),
    ...about(
      'The source has deleted these pushes. One of the same name goes on where they were, ' +
        'unless you create it with --from',
      gone.filter((name) => !copied.has(name)),
    ),
  ]
}

/** The topics that lack unread records which the source had at the cut. */
function lackingUnread(tracker: Tracker, truncations: CutoverPlan['truncations']): string[] {
  const atCut = tracker.atCut()
  const readers = Map.groupBy(tracker.cut?.progress ?? [], ({ topic }) => topic)
  return truncations.flatMap((one) => {
    const positions = atCut(one)
    const isMissed = ({ partition: at, offset: next }: Progress): boolean =>
      Math.max(next, positions?.[at]?.start ?? 0) <
      Math.max(one.reports[at]?.start ?? 0, one.role.starts?.[at] ?? 0)
    return readers.get(one.topic.name)?.some(isMissed) === true ? one.topic.name : []
  })
}

function failoverWarnings(
  tracker: Tracker,
  { options }: Link,
  truncations: CutoverPlan['truncations'],
): string[] {
  const atCut = tracker.atCut()
  const where = (holds: (truncation: (typeof truncations)[number]) => boolean): string[] =>
    truncations.filter(holds).map(({ topic }) => topic.name)
  const transactional = where(({ reports }) =>
    reports.some(({ hasMarkers, stable, end }) => hasMarkers || stable < end),
  )
  const leftOut = [...tracker.ignored].filter(
    (name) =>
      name !== SCHEMAS_TOPIC && !isDeadJobsTopic(name) && !selects(options.sharedTables, name),
  )
  if (tracker.cut === null)
    return [
      'The link has never caught up, so no group has followed',
      ...about('Transactions may be torn in', transactional),
      ...about(
        'These topics were being copied anew, and may lack records that the reversal has saved ' +
          'in TOPIC.unmirrored-N',
        where(({ role }) => role.parting !== undefined && role.starts !== undefined),
      ),
    ]
  return [
    ...about(
      'Kafka records no cut, so its transactions of the last seconds may be torn in',
      tracker.cut.holdsCommits ? [] : transactional,
    ),
    ...about(
      'The source is itself a mirror, so its transactions of the last seconds may be torn in',
      where(({ topic, role }) => role.origins.length > 1 && transactional.includes(topic.name)),
    ),
    ...about(
      'Transactions are not whole if they have also written to topics that the link leaves out',
      transactional.length === 0 ? [] : leftOut,
    ),
    ...about(
      'These topics lack records from before the cut',
      where((one) => atCut(one)?.some(({ end }, at) => (one.outcome.ends[at] ?? 0) < end) === true),
    ),
  ]
}

/** Steps 1 and 2. */
export async function freeze(deps: StewardDeps, tracker: Tracker, link: Link): Promise<void> {
  const all = await tracker.poll(link)
  if ([...all.values()].flat().some((report) => report?.isSettled === false))
    throw later('A mirror waits for its replicas')
  const { cutover, truncations } = await planCutover(deps, tracker, link, all)
  const saved = await saveTails(deps, link, truncations)
  const atCut = tracker.atCut()
  const topics = truncations.map((truncation) => {
    const {
      topic,
      role: before,
      tails,
      reports,
      outcome: { ends, savedTo },
    } = truncation
    const positions = atCut(truncation)
    const isWhole =
      link.state === 'finishing' &&
      !tracker.problems.has(topic.name) &&
      ends.every((end, at) => end >= (positions?.[at]?.end ?? Infinity))
    const from = new Map(tails.map((tail) => [tail.partition, tail.from]))
    const starts = reports.map(({ start }, at) => {
      const atSource = isWhole ? (positions?.[at]?.start ?? 0) : 0
      const followed = followedStart(topic.configs, before, at, atSource)
      return Math.max(start, before.starts?.[at] ?? 0, followed)
    })
    // A former source may not have copied the other cluster's gap yet.
    const gapEndOf = ({ end, sourceEnd, index }: Report): number => {
      const known = [before.parting?.nexts, before.starts].map((all) => all?.[index] ?? 0)
      return new OffsetGap(offset(Math.max(end, sourceEnd, ...known))).end
    }
    // A former source that is still frozen keeps its own records, which the other cluster lacks.
    const earlier = before.state === 'frozen' ? before.parting : undefined
    const parting = {
      ends: ends.map((end, at) => (earlier ? Math.min(end, earlier.ends[at] ?? 0) : end)),
      starts,
      stables: reports.map(({ stable }, at) =>
        earlier ? (earlier.stables[at] ?? 0) : (from.get(at) ?? stable),
      ),
      nexts: isWhole ? ends : reports.map(gapEndOf),
      producerIdFloor: before.parting?.producerIdFloor ?? 0,
      producerIds: 0,
      ...((earlier?.isUnproven ?? mayBeLastCopy(before)) && { isUnproven: true as const }),
      atMs: 0,
    }
    const rewinds = tails.map(({ partition, end }) => [partition, end] as const)
    const own = ownOf(topic.configs, before)
    const generation = before.generation + Number(earlier !== undefined)
    const kept = { ...before, problem: undefined, isStranded: undefined }
    const role = { ...kept, state: 'frozen', generation, parting, own } as const
    // The offsets of the gap would count as jobs that were sent back.
    const isAhead = Number(topic.configs.get(RETRY_OFFSET)) > (ends[0] ?? 0)
    const configs = isAhead ? [{ name: RETRY_OFFSET, value: String(ends[0]) }] : []
    return { name: topic.name, id: topic.id, before, role, rewinds, configs, savedTo }
  })
  const { name, revision } = link
  await commitAll(deps, {
    name,
    revision,
    stewardEpoch: deps.epoch(),
    link: { ...link, cutover },
    topics: [...topics, ...saved],
  })
}

/** A refusal only leaves a setting stated, so it must not stop the cutover. */
async function dropDefaults(
  deps: StewardDeps,
  link: Link,
  frozen: readonly Linked[],
): Promise<void> {
  const topics = frozen.flatMap(({ topic, role: before }) => {
    const configs = defaultChanges(deps.settings, topic.configs, before)
    return configs.length === 0 ? [] : { name: topic.name, id: topic.id, before, configs }
  })
  if (topics.length > 0) await commit(deps, { name: link.name, revision: link.revision, topics })
}

/** Steps 3 and 4. */
export async function release(deps: StewardDeps, tracker: Tracker, link: Link): Promise<void> {
  const frozen = copiesOf(deps.member.image(), link.name)
  const seals = frozen.flatMap(({ topic, role: { parting, generation } }) =>
    (parting?.nexts ?? []).map((next, partition) => {
      const start = Math.min(parting?.starts?.[partition] ?? 0, next)
      return { topicId: topic.id, partition, next, start, generation }
    }),
  )
  const floors = frozen.map(({ role }) => role.parting?.producerIdFloor ?? 0)
  const producerIdMax = floors
    .concat(await deps.endings.seal(seals))
    .reduce((max, id) => Math.max(max, id), 0)
  const strays = await strayProgress(deps, tracker, link)
  await tracker.write(link, finalProgress(tracker, link, frozen, strays), true)
  await recordOwnership(deps, link)
  await dropDefaults(deps, link, frozen)
  const atMs = deps.ports.clock.wallMs()
  const topics = frozen.map(({ topic: { name, id }, role: before }) => {
    const parting = before.parting && { ...before.parting, atMs }
    const retryId = retryIdOf(deps.member.image(), before, deps.settings.broker.finalizesFeatures)
    const own = { ...before, retryId }
    return {
      name,
      id,
      before,
      role: { ...own, state: 'writable', generation: before.generation + 1, parting } as const,
    }
  })
  // Only this last write has tried the groups that stand still at the source.
  const warnings = new Set(link.cutover?.warnings.concat(about(CHOSEN.inUse, tracker.keptGroups)))
  const cutover = link.cutover && { ...link.cutover, warnings: [...warnings] }
  const state = link.state === 'finishing' ? 'promoted' : 'failed-over'
  const { name, revision } = link
  await commitAll(deps, {
    name,
    revision,
    stewardEpoch: deps.epoch(),
    link: { ...link, state, cutover },
    topics,
    producerIdMax,
  })
}

/**
 * A group at the end of a partition moves across the gap, so that it shows no false lag. One whose
 * first commit came after the cut starts at the first record, because `latest` would skip some.
 */
function finalProgress(
  { cut, latest, late, problems }: Tracker,
  { cutover }: Link,
  frozen: readonly Linked[],
  strays: readonly Progress[],
): Write[] {
  const byName = new Map(frozen.map((linked) => [linked.topic.name, linked]))
  const isOf = (moment: typeof late | null): ((one: Progress) => boolean) => {
    const ids = new Map(moment?.topics.map(({ name, id }) => [name, id]))
    return ({ topic }) => ids.get(topic) === byName.get(topic)?.role.sourceId
  }
  const ends = new Map(cutover?.topics.map((topic) => [topic.name, topic.ends]))
  const all = new Map<string, Write>()
  const restart = (one: Progress, isFallback: boolean): void => {
    const start = byName.get(one.topic)?.role.parting?.starts?.[one.partition]
    if (start === undefined || problems.has(one.topic)) return
    const first = { offset: start, metadata: '', ...(one.batches && { batches: [] }) }
    all.set(keyOf(one), { ...one, ...first, isFallback })
  }
  const newest = latest ?? late
  for (const one of newest.progress.filter(isOf(newest))) restart(one, true)
  for (const one of strays) restart(one, false)
  for (const one of cut?.progress.filter(isOf(cut)) ?? []) all.set(keyOf(one), one)
  return [...all.values()].flatMap((one) => {
    const { nexts = [] } = byName.get(one.topic)?.role.parting ?? {}
    const [end, next] = [ends.get(one.topic)?.[one.partition], nexts[one.partition]]
    if (end === undefined || next === undefined) return []
    return one.offset < end ? one : { ...one, offset: next }
  })
}
