// Follows how far a link's mirrors are. It polls the brokers, advances the cut, and moves the
// groups to it. The cut is durable before any group follows, so a failover never finds a group
// beyond it.
//
// A moment becomes the cut only if a Stratalog source has held its compaction until the mirrors had
// that moment. A restart, a new leader or a pause ends the hold, and interrupts the copy too.
import { deepEqual } from '../../../../cluster/image-delta.ts'
import { roleOf, type Link } from '../../../../cluster/links/state.ts'
import { SCHEMAS_TOPIC, isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import { HOLD_MS, PendingMoments, lacking, withUnseen } from '../../core/cuts.ts'
import type { Report, ReportsOf } from '../../core/cuts.ts'
import { asIn, copiesOf, isSelected, type Linked } from '../../core/plan.ts'
import { CHOSEN, about, listed, problemIn, type Reports } from '../../core/status.ts'
import type { Problem } from '../../ports/links.ts'
import type { Moment, Position, Progress } from '../../ports/source.ts'
import type { LinkDeps } from '../context.ts'
import type { Copiers } from '../copy/copiers.ts'
import type { Endings } from '../copy/endings.ts'
import type { Write, WriteProgress } from '../groups.ts'
import type { ReceiptTasks } from '../receipts.ts'
import { orNull } from '../tasks.ts'
import type { Cut, Missing, Notebook } from './notebook.ts'
import { ReceiptCopier } from './receipt-copier.ts'

/** The parts of the service that stewards use. */
export interface StewardDeps extends LinkDeps {
  readonly notebook: Notebook
  /** The leader epoch of the stewards' topic, or -1 once this steward is deposed. */
  readonly epoch: () => number
  readonly exchange: Copiers['exchange']
  readonly endings: Endings
  readonly writeProgress: WriteProgress
  readonly receipts: ReceiptTasks
}

/** The intervals at which an unchanged cut, and unchanged offsets, are written again. */
const REWRITE_MS = 10_000
const RENEW_MS = 3_600_000
/** A cut of this age gets a note on what it waits for. */
const LATE_MS = 10_000
/** The part of the bandwidth that is divided evenly. The rest goes to the brokers that lag. */
const EVEN_SHARE = 0.1
const GONE_GROUPS_MAX = 100

/** Identifies a group's progress in one partition. */
export const keyOf = ({ group, topic, partition }: Progress): string =>
  `${topic}/${partition}/${group}`

/** Such offsets are not deleted here, because a failing source may also omit a group. */
function goneSince(cut: Cut | null, { progress, topics }: Moment): Progress[] {
  const keys = new Set(progress.map(keyOf))
  const names = new Set(topics.flatMap(({ name, positions }) => (positions ? name : [])))
  const gone = [
    ...(cut?.progress ?? []).filter(({ topic }) => names.has(topic)),
    ...(cut?.gone ?? []),
  ].filter((one) => !keys.has(keyOf(one)))
  return [...new Map(gone.map((one) => [one.group, one])).values()].splice(0, GONE_GROUPS_MAX)
}

/** The knowledge of one link's steward. It lasts through the link's revisions. */
export class Tracker {
  reports: Reports = new Map()
  latest: Moment | null = null
  cut: Cut | null
  /** The source compacts up to this moment: the cut, or a later one if the cut stands still. */
  held: Moment | null
  /** The size of the stored cut. */
  cutBytes = 0
  /** From the source's list of topics: their problems, and the names that the link leaves out. */
  problems: ReadonlyMap<string, Problem>
  ignored: ReadonlySet<string>
  /** Sentences on all that does not follow. A cutover repeats them. */
  readonly omitted: Record<keyof Missing['omitted'], readonly string[]>
  /** Sentences on all that a promotion would still copy, and a failover would not. */
  backlog: readonly string[]
  /** The progress that has begun after the cut, without its offsets. */
  late: Missing['late']
  /** The groups that keep their own offsets. */
  keptGroups: readonly string[] = []
  readonly receipts: ReceiptCopier
  readonly #deps: StewardDeps
  readonly #pending = new PendingMoments()
  #written = new Map<string, Progress>()
  #lags = new Map<number, number>()
  #troubles: readonly string[] = []
  #storedMs = -Infinity
  #renewedMs = 0
  #heldMs: number
  #mirrorIds = ''

  constructor(deps: StewardDeps, link: Link) {
    const cut = deps.notebook.read('cut', link.name)
    this.#deps = deps
    // A link without a source stands in for a deleted one. The pages of a link that has ended
    // are older than the writes that this cluster has taken since.
    const { linkId: endedId = 0 } = deps.notebook.read('ownership', link.name) ?? {}
    const isOwn = (id = 0): boolean =>
      id === link.id || (link.options.from.length === 0 && id > endedId)
    const page = deps.notebook.read('missing', link.name)
    const missing = isOwn(page?.linkId) ? page : null
    this.problems = new Map(missing?.problems)
    this.ignored = new Set(missing?.ignored)
    this.omitted = missing?.omitted ?? { topics: [], groups: [], hidden: [], users: [], acls: [] }
    this.backlog = missing?.backlog ?? []
    this.late = missing?.late ?? { topics: [], progress: [] }
    this.cut = isOwn(cut?.linkId) ? cut : null
    this.held = this.cut
    this.receipts = new ReceiptCopier(deps, link.name, this.cut)
    this.#heldMs = deps.ports.clock.monotonicMs()
  }

  add(moment: Moment): void {
    this.latest = moment
    this.#pending.add(moment)
    const known = new Set(this.cut?.progress.map(keyOf))
    const progress = moment.progress
      .filter((one) => !known.has(keyOf(one)) && !this.ignored.has(one.topic))
      .map((one) => ({ ...one, offset: 0, metadata: '', ...(one.batches && { batches: [] }) }))
    const names = new Set(progress.map(({ topic }) => topic))
    const topics = moment.topics.filter(({ name }) => names.has(name))
    this.late = { topics: topics.map((topic) => ({ ...topic, positions: null })), progress }
  }

  get omissions(): string[] {
    return Object.values(this.omitted).flat()
  }

  /** Stores what is missing here for the next steward. */
  async remember({ name, id: linkId }: Link): Promise<void> {
    const { notebook } = this.#deps
    const { problems, ignored, omitted, backlog, late } = this
    const page = { linkId, problems: [...problems], ignored: [...ignored], omitted, backlog, late }
    if (!deepEqual(notebook.read('missing', name), page))
      await notebook.write('missing', name, page)
  }

  /** Returns the lookup of a mirror's positions at the cut. Those of a later topic are all 0. */
  atCut(cut: Moment | null = this.cut): (linked: Linked) => readonly Position[] | null {
    const byName = new Map(cut?.topics.map((topic) => [topic.name, topic]))
    return ({ topic, role }) => {
      const found = byName.get(topic.name)
      const known = found?.id === role.sourceId ? found.positions : []
      if (cut === null || known === null || role.state !== 'mirror') return null
      return Array.from(
        { length: topic.partitions.size },
        (_, at) => known[at] ?? { start: 0, stable: 0, end: 0 },
      )
    }
  }

  /**
   * Returns the reports that count for a cut. A topic that has stopped does not hold up the others.
   */
  reportsOf({ name: linkName, options }: Link): ReportsOf {
    const image = this.#deps.member.image()
    return ({ name, id }) => {
      const isWanted = isDeadJobsTopic(name) ? !this.ignored.has(name) : isSelected(options, name)
      if (!isWanted || this.problems.has(name)) return null
      const topic = image.topicByName(name)
      const role = topic && roleOf(image, topic.id)
      if (!topic || role?.state !== 'mirror' || role.link !== linkName || role.sourceId !== id)
        return []
      return problemIn(this, { topic, role }) === null ? (this.reports.get(topic.id) ?? []) : null
    }
  }

  /** Exchanges news with all brokers. A partition without a current leader gets no report. */
  async poll(link: Link): Promise<Reports> {
    const { member, exchange } = this.#deps
    const image = member.image()
    const atCut = this.atCut()
    const cut = Object.fromEntries(
      copiesOf(image, link.name).map((one) => [one.topic.id, atCut(one) ?? []]),
    )
    const ids = image.liveBrokers().map(({ id }) => id)
    const weightOf = (id: number): number => (this.#lags.get(id) ?? 0) + 1
    const weights = ids.reduce((sum, id) => sum + weightOf(id), 0)
    const replies = await Promise.all(
      ids.map((id) => {
        const share = EVEN_SHARE / ids.length + ((1 - EVEN_SHARE) * weightOf(id)) / weights
        return orNull(exchange(id, { link: link.name, cutMs: this.cut?.atMs ?? 0, cut, share }))
      }),
    )
    const reports = new Map<string, Report[]>()
    let isInDoubt = false
    this.#lags = new Map()
    for (const [at, id] of ids.entries()) {
      for (const report of replies[at]?.reports ?? []) {
        const { topicId, index, epoch } = report
        if (epoch < (image.partition(topicId, index)?.leaderEpoch ?? 0)) continue
        const before = this.reports.get(topicId)?.[index]
        if (report.streak && report.streak !== before?.streak && !report.problem) isInDoubt = true
        const own = reports.get(topicId) ?? []
        // A paused link has no copier that would remember the source's end.
        own[index] =
          report.sourceEnd < 0 && before ? { ...report, sourceEnd: before.sourceEnd } : report
        reports.set(topicId, own)
        const lag = report.problem === null ? Math.max(report.sourceEnd - report.end, 0) : 0
        this.#lags.set(id, (this.#lags.get(id) ?? 0) + lag)
      }
    }
    this.#troubles = [...new Set(replies.flatMap((reply) => reply?.trouble ?? []))]
    if (isInDoubt) this.#doubt(link)
    return (this.reports = reports)
  }

  /** Keeps only the moments that the compacted mirrors already had in the last reports. */
  #doubt(link: Link): void {
    if (link.source.kind === 'kafka') return
    const { member, settings, ports } = this.#deps
    const reportsOf = this.reportsOf(link)
    const compacted: ReportsOf = (topic) => {
      const configs = member.image().topicByName(topic.name)?.configs
      return configs && settings.topic(configs).isCompacting ? reportsOf(topic) : null
    }
    this.#pending.dropLacking(compacted, ports.clock.wallMs())
  }

  /** Gives the hold up before it fills the source's disk, and before the source does. */
  #limitHold(link: Link): void {
    const { clock } = this.#deps.ports
    const silentMs = clock.wallMs() - (this.latest?.atMs ?? Infinity)
    if (Math.max(clock.monotonicMs() - this.#heldMs, silentMs) < HOLD_MS / 2) return
    this.#doubt(link)
    this.held = this.latest
    this.#heldMs = clock.monotonicMs()
  }

  /** Takes the newest moment that the last reports cover as the cut, and returns it. */
  async advance(link: Link): Promise<Moment | null> {
    const reportsOf = this.reportsOf(link)
    const holdsCommits = link.source.kind === 'stratalog'
    this.#limitHold(link)
    const moment = this.#pending.take(reportsOf, holdsCommits)
    if (moment === null) return null
    const held = new Map(
      moment.topics.map((topic) => [topic.name, reportsOf(topic) && topic.positions]),
    )
    // A client may commit any offset.
    const progress = moment.progress.flatMap((one) => {
      const end = held.get(one.topic)?.[one.partition]?.end
      return end === undefined ? [] : { ...one, offset: Math.min(one.offset, end) }
    })
    const reports = [...this.reports.values()].flat().filter((one) => one !== undefined)
    const cut = {
      ...moment,
      progress,
      gone: goneSince(this.cut, moment),
      unseen: withUnseen(this.cut?.unseen ?? {}, reports, this.#deps.ports.clock.wallMs()),
      linkId: link.id,
      holdsCommits,
    }
    const nowMs = this.#deps.ports.clock.monotonicMs()
    if (nowMs - this.#storedMs >= REWRITE_MS || !deepEqual({ ...this.cut, atMs: cut.atMs }, cut)) {
      this.cutBytes = await this.#deps.notebook.write('cut', link.name, cut)
      this.#storedMs = nowMs
    }
    this.cut = this.held = cut
    this.#heldMs = nowMs
    await this.receipts.store(link, cut, reportsOf)
    return moment
  }

  /** Moves the groups to the cut. A mirror that was made anew has lost their offsets. */
  async moveGroups(link: Link): Promise<void> {
    const mirrors = copiesOf(this.#deps.member.image(), link.name)
    const reports = new Map(mirrors.map(({ topic }) => [topic.name, this.reports.get(topic.id)]))
    const ids = mirrors.map(({ topic }) => topic.id).join()
    const nowMs = this.#deps.ports.clock.monotonicMs()
    const isRenewal = ids !== this.#mirrorIds || nowMs - this.#renewedMs >= RENEW_MS
    const sourceIds = new Map(this.cut?.topics.map(({ name, id }) => [name, id]))
    for (const { topic, role } of mirrors)
      if (sourceIds.get(topic.name) !== role.sourceId) reports.delete(topic.name)
    const isCopied = ({ topic, partition, offset }: Progress): boolean =>
      offset <= (reports.get(topic)?.[partition]?.end ?? -1)
    await this.write(link, this.cut?.progress.filter(isCopied) ?? [], isRenewal)
    this.#mirrorIds = ids
    if (isRenewal) this.#renewedMs = nowMs
  }

  /** Writes the progress that has changed since the last call, or all. */
  async write(link: Link, progress: readonly Write[], isRenewal: boolean): Promise<void> {
    const before = this.#written
    const writes = progress.filter((one) => isRenewal || !deepEqual(before.get(keyOf(one)), one))
    // After a failure, any of them may have been written.
    this.#written = new Map()
    this.keptGroups = await this.#deps.writeProgress(link, writes)
    const kept = new Set(this.keptGroups)
    for (const one of progress) {
      const stored = kept.has(one.group) ? before.get(keyOf(one)) : one
      if (stored !== undefined) this.#written.set(keyOf(one), stored)
    }
  }

  /** A sentence if the source has a registry that no link has copied. */
  schemaWarnings(link: Link): string[] {
    const image = this.#deps.member.image()
    const hasRegistry =
      this.ignored.has(SCHEMAS_TOPIC) || this.cut?.topics.some(({ name }) => name === SCHEMAS_TOPIC)
    const isCopied = link.options.schemas || asIn(image, SCHEMAS_TOPIC).before !== null
    if (!hasRegistry || isCopied || copiesOf(image, link.name).length === 0) return []
    return [
      "The source's schemas do not follow without --schemas, so the schema ids in its records " +
        'are unknown here, or name other schemas',
    ]
  }

  /** A sentence on the mirrors that the link cannot vouch for. */
  get doubts(): string[] {
    const image = this.#deps.member.image()
    return about(
      'The source has compacted these topics while the link was away. If it was started from a ' +
        'backup or had a shorter delete.retention.ms meanwhile, their mirrors may differ from it',
      Object.keys(this.cut?.unseen ?? {}).flatMap((id) => image.topicById(id)?.name ?? []),
    )
  }

  /** Sentences on all that waits or is left out. */
  notes(link: Link): string[] {
    const isLate = this.#deps.ports.clock.wallMs() - (this.cut?.atMs ?? link.createdMs) > LATE_MS
    const behind = isLate && this.latest ? lacking(this.latest, this.reportsOf(link)) : []
    return [
      ...this.schemaWarnings(link),
      ...this.omissions,
      ...this.doubts,
      ...this.receipts.notes,
      ...(behind.length > 0
        ? [`Groups and the cut wait for ${listed(behind)}`, ...this.#troubles]
        : []),
      ...about(CHOSEN.inUse, this.keptGroups),
    ]
  }
}
