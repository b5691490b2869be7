// Creates, changes and deletes the mirrors of a link, as core/plan.ts decides.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { holdsFault, holdsOf } from '../../../../cluster/holds.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import type { TopicChange } from '../../../../cluster/links/decide.ts'
import type { Link } from '../../../../cluster/links/state.ts'
import { isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import { validates } from '../../../schemas/ports/payloads.ts'
import { accepted, type Values } from '../../core/followed.ts'
import { copiesOf, isSelected, mirrorRole } from '../../core/plan.ts'
import { mayBeLastCopy, orphanedRejoin, planTopics, type Plan } from '../../core/plan.ts'
import { problemOf, type ProblemKind } from '../../core/problems.ts'
import { listed, type Reports } from '../../core/status.ts'
import type { LinkDeps } from '../context.ts'
import { At, type SourceCluster } from '../source/cluster.ts'
import type { Listing } from '../source/survey.ts'
import { commit } from '../tasks.ts'

/** The topics of one change of the metadata. */
const CHUNK_TOPICS = 50
/**
 * A topic must be gone for this long before its mirror goes. Without a mark, the time also shows
 * whether other topics vanish with it.
 */
const GONE_MS = { marked: 5000, unmarked: 30_000 }
const NOTES_MAX = 10

/** The topics of one revision of a link. */
export class TopicFollower {
  /** The source's settings that this cluster refuses. */
  notes: readonly string[] = []
  /** Whether a mirror waits for its deletion. A promotion would bring the topic back. */
  isDeleting = false
  readonly #deps: LinkDeps
  readonly #link: Link
  readonly #source: SourceCluster
  readonly #accepted = new WeakMap<Values, ReturnType<typeof accepted>>()
  /** When each deleted topic was first missed, by the id of its mirror. */
  #goneMs = new Map<string, number>()

  constructor(deps: LinkDeps, link: Link, source: SourceCluster) {
    this.#deps = deps
    this.#link = link
    this.#source = source
  }

  /** Plans the source's topics, and finds out why some are missing. It changes nothing. */
  async plan({ topics: sources, mark }: Listing, reports?: Reports): Promise<Plan> {
    const { member, settings } = this.#deps
    const notes: string[] = []
    const validated: string[] = []
    const holdFault = holdsFault(member.image(), settings.broker.finalizesFeatures)
    const valid = sources.map((source) => {
      if (source.settings === null || !isSelected(this.#link.options, source.name, source.settings))
        return source
      const own =
        this.#accepted.get(source.settings) ??
        accepted(source.settings, (configs) => settings.topicFault(configs))
      this.#accepted.set(source.settings, own)
      notes.push(
        ...own.faults.map((fault) => `A setting of ${source.name} does not follow: ${fault}`),
      )
      if (validates((name) => own.values[name])) validated.push(source.name)
      if (holdFault === null) return { ...source, settings: own.values }
      if (source.holds?.length)
        notes.unshift(`The holds on ${source.name} do not follow: ${holdFault}`)
      return { ...source, settings: own.values, holds: undefined }
    })
    if (validated.length > 0 && !this.#link.options.schemas)
      notes.unshift(
        `The link copies no schemas, which the readers and writers of ${listed(validated)} need`,
      )
    this.notes = notes.splice(0, NOTES_MAX)
    const isProven = ({ id, partitions }: TopicImage): boolean =>
      [...partitions.keys()].every((at) => reports?.get(id)?.[at]?.isProven === true)
    const plan = planTopics(member.image(), this.#link, valid, isProven)
    await this.#judgeAbsences(plan, mark !== undefined)
    return plan
  }

  /**
   * Carries a plan out, apart from its rejoins. It adds the topics that fail to its problems. The
   * start time applies to the source's topics with the ids `earlier`, or with null to all.
   */
  async apply(plan: Plan, earlier: readonly string[] | null): Promise<void> {
    const { name, revision } = this.#link
    const changes = [...plan.changes, ...(await this.#creations(plan, earlier))]
    while (changes.length > 0) {
      const topics = changes.splice(0, CHUNK_TOPICS)
      const outcomes = await commit(this.#deps, { name, revision, topics })
      for (const [at, { code, message }] of outcomes.entries())
        if (code !== ErrorCode.NONE)
          this.#stop(plan, topics[at]?.name ?? '', 'refused', message ?? '')
    }
  }

  #stop({ problems }: Plan, topic: string, kind: ProblemKind, cause: string): void {
    problems.set(topic, problemOf(kind, { link: this.#link.name, topic }, cause))
  }

  /** A list of all topics also omits those that the link's user may no longer describe. */
  async #judgeAbsences(plan: Plan, isMarked: boolean): Promise<void> {
    const { member, ports } = this.#deps
    const { name: link, options, source } = this.#link
    const before = this.#goneMs
    this.#goneMs = new Map()
    this.isDeleting = false
    const names = [...plan.absent, ...plan.orphans.map(({ topic }) => topic.name)]
    if (names.length === 0) return
    const { topics } = await this.#source.metadata(names)
    const unknown = new Set<string | null>()
    for (const { name, errorCode } of topics) {
      if (errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) unknown.add(name)
      if (errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        this.#stop(plan, name ?? '', 'denied', 'The source does not show the topic to the link')
    }
    for (const name of plan.absent)
      if (unknown.has(name)) this.#stop(plan, name, 'missing', 'The source has no such topic')
    const gone = plan.orphans.filter(({ topic }) => unknown.has(topic.name))
    const mirrors = copiesOf(member.image(), link)
    const isMost = 2 * gone.length > mirrors.length
    // Kafka has no marks, but a source that has lost records may have lost topics too.
    const isSetBack =
      !isMarked && options.deletions && mirrors.some((one) => one.role.problem?.kind === 'diverged')
    const nowMs = ports.clock.monotonicMs()
    for (const { topic, role } of gone) {
      const { name, id } = topic
      if (this.#link.isReversed) plan.rejoins.push(...orphanedRejoin({ topic, role }))
      if (role.problem?.kind === 'vanished') continue
      const isStranded = role.origins[0] !== source.clusterId || mayBeLastCopy(role)
      const isEmptied = isMost && (isStranded || (!isMarked && gone.length > 1))
      if (role.state === 'mirror' && (isEmptied || isSetBack)) {
        const cause = 'The source lacks the topic, and nothing shows that a user has deleted it'
        this.#stop(plan, name, 'vanished', cause)
        // The verdict is stored, because new topics would change the majority.
        plan.changes.push({
          name,
          id,
          before: role,
          role: { ...role, problem: plan.problems.get(name) },
        })
        continue
      }
      // The source must have released its holds before the deletion.
      const isHeldHere = holdsOf(member.image(), name).some((hold) => hold.link === undefined)
      const follows =
        options.deletions &&
        !isStranded &&
        !isHeldHere &&
        role.state === 'mirror' &&
        !isDeadJobsTopic(name)
      const cause = `The source ${isStranded ? 'lacks' : 'has deleted'} the topic`
      this.#stop(plan, name, 'deleted', follows ? `${cause}, and the mirror goes soon` : cause)
      const sinceMs = before.get(id) ?? nowMs
      this.#goneMs.set(id, sinceMs)
      if (!follows) continue
      this.isDeleting = true
      if (nowMs - sinceMs >= GONE_MS[isMarked ? 'marked' : 'unmarked'])
        plan.changes.push({ name, id, before: role, removes: true, holds: [] })
    }
  }

  /** A new mirror notes where it begins, so that the link notices records that it has missed. */
  async #creations(plan: Plan, earlier: readonly string[] | null): Promise<TopicChange[]> {
    if (plan.creations.length === 0) return []
    const nowMs = this.#deps.ports.clock.wallMs()
    const { startMs } = this.#link.options
    const { topics } = await this.#source.metadata(plan.creations.map(({ name }) => name))
    const denied = topics.filter((one) => one.errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    const firsts = await this.#source.offsets(topics, At.start)
    // The ends come first, or a record could arrive between the two requests.
    const ends = startMs === null ? null : await this.#source.offsets(topics, At.end)
    const timed = startMs === null ? null : await this.#source.offsets(topics, startMs)
    const ordered = plan.creations.toSorted(
      (a, b) => Number(isDeadJobsTopic(a.name)) - Number(isDeadJobsTopic(b.name)),
    )
    const timedIds = earlier && new Set(earlier)
    return ordered.flatMap((source) => {
      const { name, partitions, settings, holds } = source
      // The source lists dead jobs with their queue's topic, but a fetch needs their own right.
      if (denied.some((topic) => topic.name === name))
        this.#stop(plan, name, 'denied', 'The source does not let the link read the topic')
      // The old records of a compacted topic are its present state.
      const isWhole =
        isDeadJobsTopic(name) ||
        settings?.['cleanup.policy']?.includes('compact') === true ||
        timedIds?.has(source.id) === false
      const found = (isWhole ? firsts : (timed ?? firsts)).get(name) ?? []
      if (found.includes(-1) && (startMs ?? 0) > nowMs) {
        this.#stop(
          plan,
          name,
          'early',
          "The link's start time lies beyond the end of the topic, in the future",
        )
        return []
      }
      const starts = Array.from(
        { length: partitions },
        (_, at) => (found[at] === -1 ? ends?.get(name) : found)?.[at] ?? -1,
      )
      if (starts.includes(-1)) return []
      const configs = Object.entries(settings ?? {}).map(([key, value]) => ({ name: key, value }))
      const role = { ...mirrorRole(this.#link, source, nowMs), starts }
      return { name, id: null, before: null, partitions, configs, role, holds }
    })
  }
}
