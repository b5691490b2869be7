// The steward's side towards the source. Once a second it follows the topics and the ACLs, and
// records a moment. During a promotion it also finds the source's last moment: Stratalog is fenced
// and drained, and Kafka must have stood still.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { KiB } from '../../../../base/units.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import type { Link } from '../../../../cluster/links/state.ts'
import { sleep } from '../../../../flow/backoff.ts'
import { AT_ONCE, type Loop } from '../../../../flow/loop.ts'
import { lacking, moving } from '../../core/cuts.ts'
import { withKept } from '../../core/followed.ts'
import { ReplacedSourceError } from '../../core/lineage.ts'
import {
  copiesOf,
  isSelected,
  mayBeLastCopy,
  type Plan,
  type SourceTopic,
} from '../../core/plan.ts'
import { isHarmless, linkProblem } from '../../core/problems.ts'
import { selectsGroup } from '../../core/requests.ts'
import { about, listed } from '../../core/status.ts'
import type { Problem } from '../../ports/links.ts'
import type { Mark, Moment, Refusals } from '../../ports/source.ts'
import { linkLoop } from '../loop.ts'
import { accessNotes, followRevocations } from '../revocations.ts'
import { planShares } from '../share/plan.ts'
import { SourceCluster, unlessUnknown } from '../source/cluster.ts'
import { surveyOf, type Listing, type Survey } from '../source/survey.ts'
import { commitAll, expected } from '../tasks.ts'
import { adoptAcls, followAcls, readAcls } from './acls.ts'
import { GroupSettings } from './group-settings.ts'
import { Lister } from './lister.ts'
import { rejoin } from './rejoin.ts'
import { TopicFollower } from './topics.ts'
import type { StewardDeps, Tracker } from './tracker.ts'

const INTERVAL_MS = 1000
const PROMOTING_MS = 200
/** Large moments come less often, so that they take at most this many bytes in a millisecond. */
const BYTES_PER_MS = KiB / 2
const ACLS_MS = 4000
/** Kafka's producers count as stopped after this time without a record. */
const QUIET_MS = 3000
/** A failover of the source's own leaders fails a step or two. */
const QUIET_FAILURES = 3

/** One revision of a link that has a source. */
export class Watcher {
  /** The moments after which the source has taken no record. */
  finals: WeakSet<Moment> = new WeakSet()
  readonly #deps: StewardDeps
  readonly #link: Link
  readonly #tracker: Tracker
  readonly #source: SourceCluster
  readonly #survey: Survey
  readonly #lister: Lister
  readonly #topics: TopicFollower
  readonly #groupSettings: GroupSettings
  readonly #loop: Loop
  /** The first moment with the ends that the source still has. */
  #quiet: Moment | null = null
  #moving: readonly string[] = []
  #acls = {
    atMs: -Infinity,
    failure: null as Error | null,
    isRepeated: false,
    mark: undefined as Mark | undefined,
  }
  #heardMs: number

  /** `onMoment` runs after each moment. */
  constructor(deps: StewardDeps, link: Link, tracker: Tracker, onMoment: () => void) {
    this.#deps = deps
    this.#link = link
    this.#tracker = tracker
    this.#source = new SourceCluster(deps, link)
    this.#survey = surveyOf(this.#source, link, deps.ports.clock, deps.member.image().clusterId)
    this.#lister = new Lister(deps, link, this.#source, this.#survey)
    this.#topics = new TopicFollower(deps, link, this.#source)
    this.#groupSettings = new GroupSettings(deps, link, this.#source)
    this.#heardMs = deps.ports.clock.monotonicMs()
    const isUrgent = (): boolean => link.state === 'promoting' && this.#loop.failures === 0
    this.#loop = linkLoop(deps, {
      name: 'watch the source of a link',
      round: () => this.#step().then(onMoment),
      pauseMs: () =>
        Math.max(isUrgent() ? PROMOTING_MS : INTERVAL_MS, tracker.cutBytes / BYTES_PER_MS),
    })
  }

  start(): void {
    this.#loop.start(AT_ONCE)
  }

  close(): void {
    this.#loop.stop()
    this.#source.close()
  }

  get problem(): Problem | null {
    const { failure } = this.#loop
    // Revocations do not follow either, so this is more than a note.
    const { failure: cause, isRepeated } = this.#acls
    const acls = cause && isRepeated ? linkProblem('acls', this.#link.name, cause.message) : null
    if (failure instanceof ReplacedSourceError)
      return linkProblem('replaced', this.#link.name, failure.message)
    const isRejected =
      (failure instanceof OperatingError && failure.kind === 'refused') ||
      (failure instanceof KafkaError && failure.code === ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    const isBrief =
      this.#deps.ports.clock.monotonicMs() - this.#heardMs < QUIET_FAILURES * INTERVAL_MS
    // A new topic can fail one moment, and a slow step alone can outlast the brief time.
    const isSingle = failure instanceof KafkaError && this.#loop.failures === 1
    if (failure === null || ((isBrief || isSingle) && !isRejected))
      return this.#lister.moved ?? acls
    // A KafkaError is a response, so the source is not gone.
    const kind = isRejected ? 'rejected' : failure instanceof KafkaError ? 'unready' : 'unreachable'
    return linkProblem(kind, this.#link.name, failure.message)
  }

  get notes(): string[] {
    const waiting =
      'The promotion waits for the intake, the producers or ' +
      `open transactions of ${listed(this.#moving)}`
    const { failure } = this.#acls
    return [...(this.#moving.length > 0 ? [waiting] : []), ...(failure ? [failure.message] : [])]
  }

  /**
   * Throws unless the source responds. Returns the topics that Kafka's producers still write to.
   */
  async checkPromotion(): Promise<string[]> {
    const { problems } = await this.#topics.plan(await this.#lister.list())
    this.#tracker.problems = new Map([...this.#tracker.problems, ...problems])
    // The promotion would wait for the ACLs while the source refuses writes.
    if (this.#acls.failure) throw this.#acls.failure
    if (this.#link.source.kind === 'stratalog') {
      await this.#fence('fence', [])
      return []
    }
    const before = await this.#moment()
    await sleep(this.#deps.ports.clock, QUIET_MS)
    return this.#movingBetween(before, await this.#moment())
  }

  async #step(): Promise<void> {
    const link = this.#link
    const listing = await this.#lister.list()
    const sources = listing.topics
    if (link.source.kind === 'kafka') await this.#noteRetention(sources)
    const earlier = await this.#lister.earlier(sources)
    const plan = await this.#topics.plan(listing, this.#tracker.reports)
    const isLevel = plan.creations.length + plan.changes.length + plan.rejoins.length === 0
    planShares(this.#deps, link, { sources, reports: this.#tracker.reports }, plan)
    if (link.state !== 'paused') {
      if (link.options.acls) await adoptAcls(this.#deps, link, plan.changes)
      await this.#topics.apply(plan, earlier)
    }
    if (this.#loop.isClosed) return
    const { selected = [], ignored = [] } = Object.groupBy(sources, ({ name, settings }) =>
      isSelected(link.options, name, settings) ? 'selected' : 'ignored',
    )
    this.#tracker.problems = plan.problems
    this.#tracker.ignored = new Set(ignored.map(({ name }) => name))
    await this.#followAccess(listing, plan.creations.length > 0)
    if (this.#loop.isClosed) return
    if (link.state !== 'paused') {
      if (plan.rejoins.length > 0) {
        // The source now holds its compaction, so its purges cannot overtake the plan.
        await this.#moment()
        return rejoin(this.#deps, this.#source, link, plan.rejoins)
      }
      await this.#groupSettings.follow(this.#tracker.keptGroups)
      this.#tracker.omitted.groups = this.#groupSettings.notes
    }
    this.#tracker.omitted.topics = [...this.#topics.notes, ...this.#lister.notes]
    this.#tracker.backlog = this.#backlog(plan)
    if (link.state === 'promoting')
      await this.#findFinal(
        selected.filter(({ name }) => !plan.problems.has(name)),
        isLevel && !this.#topics.isDeleting && [...plan.problems.values()].every(isHarmless),
      )
    else {
      const { clusterId } = this.#deps.member.image()
      const fenced = sources.filter(
        ({ role }) =>
          role?.state === 'fenced' &&
          role.link === link.name &&
          role.fence?.clusterId === clusterId &&
          role.fence.revision >= link.id,
      )
      if (fenced.length > 0) await this.#fence('release', fenced)
      await this.#record()
    }
    this.#heardMs = this.#deps.ports.clock.monotonicMs()
    if (!this.#loop.isClosed) await this.#tracker.remember(link)
  }

  #backlog({ creations, changes, problems }: Plan): string[] {
    const { options, state } = this.#link
    const image = this.#deps.member.image()
    const cause =
      options.acls && state === 'paused' ? 'the link is paused' : this.#acls.failure?.message
    const waiting = (state === 'paused' ? changes : []).filter(
      ({ name, configs = [], partitions = 0, holds }) =>
        configs.length > 0 ||
        holds !== undefined ||
        partitions > (image.topicByName(name)?.partitions.size ?? 0),
    )
    return [
      ...about(
        'The link is paused, so the latest settings, partitions or holds have not followed in',
        [...new Set(waiting.map(({ name }) => name))],
      ),
      ...about(
        'These topics of the source have no mirror yet',
        creations.flatMap(({ name }) =>
          image.topicByName(name) || problems.has(name) ? [] : name,
        ),
      ),
      ...about('The latest changes of ACLs may not have followed', cause ? [cause] : []),
    ]
  }

  /** It runs during a pause too, because Kafka does not tell what it has purged. */
  async #noteRetention(sources: readonly SourceTopic[]): Promise<void> {
    const { member, ports } = this.#deps
    const { name, revision } = this.#link
    const byName = new Map(sources.map((source) => [source.name, source.settings]))
    const topics = copiesOf(member.image(), name).flatMap(({ topic, role: before }) => {
      const settings = byName.get(topic.name)
      const role = settings && withKept(before, settings, ports.clock.wallMs())
      return role ? { name: topic.name, id: topic.id, before, role } : []
    })
    if (topics.length > 0) await commitAll(this.#deps, { name, revision, topics })
  }

  async #findFinal(topics: readonly SourceTopic[], isLevel: boolean): Promise<void> {
    const isFenced = this.#link.source.kind === 'stratalog'
    // A user may lift the fence while the mirrors catch up, so they must do that first.
    const isCaughtUp = this.#moving.length === 0 && (await this.#hasLatest())
    const draining = isFenced ? await this.#fence('fence', topics) : []
    const moment = await this.#record()
    // A fenced topic still gets an abort marker for each transaction that it refuses.
    const fenced = new Set(isFenced ? topics.map(({ name }) => name) : [])
    const moved = this.#movingBetween(this.#quiet ?? moment, moment)
    this.#moving = [...draining, ...moved.filter((name) => !fenced.has(name))]
    // The second of two equal moments has read the groups after the last record.
    const isQuiet = this.#quiet !== null && this.#moving.length === 0 && isLevel
    const quietMs = moment.atMs - (this.#quiet?.atMs ?? 0)
    if (!isQuiet) this.#quiet = moment
    const isFinal = isQuiet && (isFenced || quietMs >= QUIET_MS) && !this.#acls.failure
    if (isFinal && isCaughtUp) this.finals.add(moment)
    else this.finals = new WeakSet()
  }

  async #hasLatest(): Promise<boolean> {
    const tracker = this.#tracker
    await tracker.poll(this.#link)
    const { latest } = tracker
    return latest !== null && lacking(latest, tracker.reportsOf(this.#link)).length === 0
  }

  #movingBetween(before: Moment, after: Moment): string[] {
    const reportsOf = this.#tracker.reportsOf(this.#link)
    return moving(before, {
      ...after,
      topics: after.topics.filter((topic) => reportsOf(topic) !== null),
    })
  }

  #fence(action: 'fence' | 'release', topics: readonly SourceTopic[]): Promise<string[]> {
    const { name, revision } = this.#link
    const { clusterId } = this.#deps.member.image()
    return this.#source.ask({
      action,
      name,
      clusterId,
      revision,
      topicIds: topics.map(({ id }) => id),
    })
  }

  async #record(): Promise<Moment> {
    const moment = await this.#moment()
    await this.#tracker.receipts.fetch(this.#source, moment, this.#tracker.reportsOf(this.#link))
    if (!this.#loop.isClosed) this.#tracker.add(moment)
    return moment
  }

  async #moment(): Promise<Moment> {
    const { member, ports, settings } = this.#deps
    const { name, options, state } = this.#link
    const mirrors = copiesOf(member.image(), name)
    const atCut = this.#tracker.atCut(this.#tracker.held)
    const needed = mirrors
      .filter(
        ({ topic, role }) =>
          state !== 'paused' && role.sourceId !== '' && settings.topic(topic.configs).isCompacting,
      )
      .map(
        (one) =>
          [
            one.role.sourceId,
            atCut(one)?.map(({ stable }) => stable) ??
              Array.from(one.topic.partitions.keys(), () => 0),
          ] as const,
      )
    const atMs = ports.clock.wallMs()
    const { hidden, ...moment } = await this.#survey.moment(Object.fromEntries(needed))
    this.#tracker.omitted.hidden = [
      ...about(
        "These topics do not follow, because the link's user may not describe them",
        hidden?.topics.filter((topic) => isSelected(options, topic)) ?? [],
      ),
      ...about(
        "These groups do not follow, because the link's user may not describe them",
        hidden?.groups.filter((group) => selectsGroup(options, group)) ?? [],
      ),
    ]
    // A failover must not truncate a mirror by the positions of a source that lacks its records.
    const { kept } = this.#lister.withoutOwn(moment.topics)
    const topics = new Map(kept.map((topic) => [topic.name, topic]))
    for (const { topic, role } of mirrors) {
      if (topics.get(topic.name)?.id !== role.sourceId || mayBeLastCopy(role))
        topics.set(topic.name, { name: topic.name, id: role.sourceId, positions: null })
    }
    const progress = moment.progress.filter(({ group }) => selectsGroup(options, group))
    return { ...moment, atMs, topics: [...topics.values()], progress }
  }

  /** Each change of access brings a new mark. A promotion must not end before the last one. */
  async #followAccess({ mark }: Listing, hasNewTopics: boolean): Promise<void> {
    const { state, options } = this.#link
    const atMs = this.#deps.ports.clock.monotonicMs()
    const isUrgent = state === 'promoting' || hasNewTopics || !deepEqual(mark, this.#acls.mark)
    if (atMs - this.#acls.atMs < ACLS_MS && !isUrgent) return
    const isRepeated = this.#acls.failure !== null
    const copies = options.acls && state !== 'paused'
    const failure = await this.#compareAccess(copies).then(() => null, expected)
    this.#acls = { atMs, mark, failure: copies ? failure : null, isRepeated }
  }

  async #compareAccess(copies: boolean): Promise<void> {
    const [deps, link, source] = [this.#deps, this.#link, this.#source]
    const { cut, omitted } = this.#tracker
    const request = { action: 'refusals', clusterId: deps.member.image().clusterId } as const
    const refusals =
      link.source.kind === 'kafka'
        ? null
        : await unlessUnknown(source.ask<Refusals | null>(request))
    if (!link.options.acls) omitted.acls = []
    try {
      if (!copies) return
      const all = await readAcls(source)
      if (refusals) await followRevocations(deps, link, refusals, all)
      // An older list could show a topic whose successor these ACLs are meant for.
      const { topics } = await this.#lister.list()
      omitted.acls = await followAcls(deps, link, {
        all,
        topicIds: new Set(topics.map(({ id }) => id)),
        cut,
        echoes: new Set(refusals?.echoes),
      })
    } finally {
      if (refusals) omitted.users = accessNotes(deps, link, refusals)
    }
  }
}
