// Describes a link from the metadata and from what its steward has seen.
import type { ClusterImage } from '../../../cluster/image.ts'
import { isCopy, withoutGap, type Link, type Role } from '../../../cluster/links/state.ts'
import type { Lag, LinkState, LinkStatus, Problem, TopicStatus } from '../ports/links.ts'
import type { Moment, Position } from '../ports/source.ts'
import type { Report } from './cuts.ts'
import { linkedTopics, type Linked } from './plan.ts'
import { isHarmless } from './problems.ts'
import { DEFAULT_OPTIONS } from './requests.ts'
import { sharedBy } from './sharing.ts'

/** The reports of each topic, by its id and then by partition. */
export type Reports = ReadonlyMap<string, readonly (Report | undefined)[]>

/** The knowledge of a link's steward. */
export interface Sight {
  readonly reports: Reports
  readonly latest: Moment | null
  readonly cut: Moment | null
  /** The problems that the source's list of topics shows, by topic name. */
  readonly problems: ReadonlyMap<string, Problem>
  readonly problem: Problem | null
  readonly notes: readonly string[]
  /** Set to get the lag at the last contact, also if that was none and is long ago. */
  readonly isHistoric?: true
}

/** The sight of a broker that has only the metadata. */
export const NO_SIGHT: Sight = {
  reports: new Map(),
  latest: null,
  cut: null,
  problems: new Map(),
  problem: null,
  notes: [],
}

const NO_LAG: Lag = { lagRecords: null, lagSeconds: null }
const NAMES_MAX = 10
/** No lag is reported only if the source's end was seen within this time. */
const RECENT_MS = 10_000

/** Whether a link in this state appends to its mirrors. */
export const isCopying = (state: LinkState): boolean => state === 'active' || state === 'promoting'

/** Whether a link in this state still has a source. */
export const isLive = (state: LinkState): boolean => isCopying(state) || state === 'paused'

/** Whether a link in this state has no work left. */
export const hasEnded = (state: LinkState): boolean =>
  state === 'promoted' || state === 'failed-over'

/**
 * Returns the part of a link that a restore keeps. The bucket has no credentials, so a link that
 * copies must be created again. One that has ended stays so, or `apply` would revive it.
 */
export const afterRestore = (link: Link): Link | null =>
  isLive(link.state)
    ? null
    : {
        ...link,
        state: link.state === 'promoted' || link.state === 'finishing' ? 'promoted' : 'failed-over',
        options: DEFAULT_OPTIONS,
        cutover: null,
        proof: undefined,
        isRestored: true,
      }

/** Lists some names for a sentence. */
export function listed(names: readonly string[]): string {
  const rest = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
  return names.filter((_, at) => at < NAMES_MAX).join(', ') + rest
}

/** A sentence that lists some names, or none if there are no names. */
export const about = (text: string, names: readonly string[]): string[] =>
  names.length === 0 ? [] : [`${text}: ${listed(names)}`]

/** The notes on differences that users may well intend. `doctor` warns of all other notes. */
export const CHOSEN = {
  wide: "These wide ACLs apply here only to the link's topics and groups",
  surplus: "These ACLs give rights to the link's topics or groups that the source does not give",
  leftOut: "These topics are the source's own, and follow only if the link names them in full",
  inUse: 'These groups are in use here, and keep their own offsets',
} as const

/** Returns why a mirror has stopped, or null. */
export const problemIn = (
  sight: Pick<Sight, 'problems' | 'reports'>,
  { topic, role }: Linked,
): Problem | null =>
  sight.problems.get(topic.name) ??
  role.problem ??
  sight.reports.get(topic.id)?.find((report) => report?.problem)?.problem ??
  null

const secondsSince = (ms: number, nowMs: number): number =>
  Math.max(Math.round(nowMs - ms), 0) / 1000

/** One unknown part makes the whole unknown. */
function total(lags: readonly Lag[]): Lag {
  const merged = (key: keyof Lag, merge: (a: number, b: number) => number): number | null =>
    lags.some((lag) => lag[key] === null)
      ? null
      : lags.reduce((sum, lag) => merge(sum, lag[key] ?? 0), 0)
  return {
    lagRecords: merged('lagRecords', (a, b) => a + b),
    lagSeconds: merged('lagSeconds', Math.max),
  }
}

function lagOf(
  report: Report | undefined,
  source: Position | undefined,
  role: Role | undefined,
  { nowMs, latestMs }: { readonly nowMs: number; readonly latestMs: number },
): Lag {
  if (report === undefined) return NO_LAG
  const end = Math.max(report.sourceEnd, source?.end ?? -1)
  const at = { partition: report.index, offset: report.end || (source?.start ?? 0) }
  const lag = withoutGap(role, at, Math.max(end - at.offset, 0))
  const isRecent = nowMs - Math.max(report.freshMs, source ? latestMs : 0) <= RECENT_MS
  return {
    lagRecords: end < 0 || (lag === 0 && !isRecent) ? null : lag,
    lagSeconds: secondsSince(Math.max(report.freshMs, role?.sinceMs ?? 0), nowMs),
  }
}

/** Describes a link. */
export function statusOf(image: ClusterImage, link: Link, sight: Sight, nowMs: number): LinkStatus {
  const { name, state, options, source, cutover } = link
  const { cut, reports, problem, notes } = sight
  const seen = new Map((sight.latest ?? cut)?.topics.map((topic) => [topic.name, topic]))
  const topics = new Map<string, TopicStatus>()
  const lags: Lag[] = []
  const times = { nowMs, latestMs: (sight.latest ?? cut)?.atMs ?? 0 }
  if (sight.isHistoric) times.latestMs = Infinity
  const replaced = problem?.kind === 'replaced' ? problem : null
  for (const linked of linkedTopics(image).get(name) ?? []) {
    const { topic, role } = linked
    if (role.state === 'writable' && !(hasEnded(state) && role.parting)) continue
    const own = isCopy(role) ? (replaced ?? problemIn(sight, linked)) : null
    const { id, positions } = seen.get(topic.name) ?? {}
    const partitions = Array.from(topic.partitions.keys(), (at) =>
      lagOf(reports.get(topic.id)?.[at], positions?.[at], role, times),
    )
    const counts = isCopy(role) && (own === null || !isHarmless(own))
    const hasSource = counts && !replaced && (own === null || id === role.sourceId)
    const lag = hasSource ? total(partitions) : NO_LAG
    if (counts) lags.push(lag)
    const facts = { name: topic.name, partitions: partitions.length, problem: own }
    topics.set(topic.name, { ...facts, state: own === null ? role.state : 'stopped', ...lag })
  }
  for (const linked of isLive(state) ? sharedBy(image, link) : []) {
    const { topic, share } = linked
    const own = problemIn(sight, linked)
    const { positions } = seen.get(topic.name) ?? {}
    const partitions = Array.from(topic.partitions.keys(), (at) =>
      lagOf(reports.get(topic.id)?.[at], positions?.[at], undefined, times),
    )
    const facts = { name: topic.name, partitions: partitions.length, problem: own }
    if (share.state === 'merging') lags.push(total(partitions))
    topics.set(topic.name, {
      ...facts,
      state: own === null ? 'shared' : 'stopped',
      ...total(partitions),
    })
  }
  for (const [topic, own] of sight.problems) {
    if (topics.get(topic)?.state === 'stopped') continue
    topics.set(topic, { name: topic, state: 'stopped', partitions: 0, problem: own, ...NO_LAG })
  }
  return {
    name,
    createdMs: link.createdMs,
    state,
    options,
    source,
    problem,
    ...((sight.latest ?? cut) === null ? NO_LAG : total(lags)),
    cutAgeSeconds: cut && secondsSince(cut.atMs, nowMs),
    topics: [...topics.values()],
    groups: new Set(cut?.progress.map(({ group }) => group)).size,
    notes,
    cutover,
  }
}
