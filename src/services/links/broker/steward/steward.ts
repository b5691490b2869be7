// The steward does the work of a link that concerns the whole cluster. It runs on one broker, and
// takes its orders from the link's state in the metadata. Its own loop needs only this cluster, so
// a source that hangs delays no failover.
import type { Link } from '../../../../cluster/links/state.ts'
import { AT_ONCE, type Loop } from '../../../../flow/loop.ts'
import { isHarmless, linkProblem } from '../../core/problems.ts'
import { refused } from '../../core/requests.ts'
import { isCopying, isLive, listed, statusOf } from '../../core/status.ts'
import type { Cutover, LinkStatus } from '../../ports/links.ts'
import { linkLoop } from '../loop.ts'
import { commitAll, expected } from '../tasks.ts'
import { reachNotes } from './acls.ts'
import { freeze, planCutover, release } from './cutover.ts'
import { Tracker, type StewardDeps } from './tracker.ts'
import { Watcher } from './watcher.ts'

/** The pause of an idle link, of one whose cut is behind, and of one whose topics wait for it. */
const PAUSE_MS = { idle: 1000, behind: 250, urgent: 50 }
/** A failover of this cluster's own leaders fails some steps. */
const QUIET_FAILURES = 10
/** A source that has responded within this time is not gone. */
const ALIVE_MS = 2000

/** The steward of one link, until the link ends. */
export class Steward {
  readonly #deps: StewardDeps
  readonly #tracker: Tracker
  readonly #loop: Loop
  #link: Link
  #watcher: Watcher | null = null
  /** The kind of each problem that has been logged, by topic. The link's own has no name. */
  #logged = new Map<string, string>()

  constructor(deps: StewardDeps, link: Link) {
    this.#deps = deps
    this.#link = link
    this.#tracker = new Tracker(deps, link)
    this.#loop = linkLoop(deps, {
      name: 'tend a link',
      round: () => this.#step(),
      pauseMs: () => this.#pauseMs(),
    })
  }

  get link(): Link {
    return this.#link
  }

  start(): void {
    this.follow(this.#link)
    this.#loop.start(AT_ONCE)
  }

  #pauseMs(): number {
    const { cut, latest } = this.#tracker
    const { state } = this.#link
    if (!isLive(state) && this.#loop.failures < QUIET_FAILURES) return PAUSE_MS.urgent
    const isIdle = isLive(state) && (cut?.atMs === latest?.atMs || state === 'paused')
    return isIdle ? PAUSE_MS.idle : PAUSE_MS.behind
  }

  /** Takes a new revision of the link. */
  follow(link: Link): void {
    this.#link = link
    this.#watcher?.close()
    const wake = (): void => this.#loop.wake()
    this.#watcher = isLive(link.state) ? new Watcher(this.#deps, link, this.#tracker, wake) : null
    this.#watcher?.start()
    wake()
  }

  close(): void {
    this.#loop.stop()
    this.#watcher?.close()
  }

  /** Describes the link as of the last step. */
  status(): LinkStatus {
    const { member, ports } = this.#deps
    const link = this.#link
    const { reports, latest, cut, problems } = this.#tracker
    const { failure, failures } = this.#loop
    const own =
      failure && failures >= QUIET_FAILURES
        ? linkProblem('unattended', link.name, failure.message)
        : null
    const problem = own ?? this.#watcher?.problem ?? null
    const notes = [...(this.#watcher?.notes ?? []), ...this.#tracker.notes(link)]
    return statusOf(
      member.image(),
      link,
      { reports, latest, cut, problems, problem, notes },
      ports.clock.wallMs(),
    )
  }

  /** Like `status`, with the notes that cost too much for each step. */
  report(): LinkStatus {
    const status = this.status()
    return { ...status, notes: [...status.notes, ...reachNotes(this.#deps, this.#link)] }
  }

  /** Asks the brokers for their latest offsets. */
  async refresh(): Promise<void> {
    if (isLive(this.#link.state)) await this.#tracker.poll(this.#link)
  }

  /** Describes the effect of a failover at this time. */
  async planFailover(): Promise<Cutover> {
    const cutover = await this.#plan('failing-over')
    const isAlive = this.#deps.ports.clock.wallMs() - (this.#tracker.latest?.atMs ?? 0) < ALIVE_MS
    const advice =
      'The source has just responded, and would go on taking writes; ' +
      `'stratalog link promote ${this.#link.name}' loses nothing`
    return isAlive ? { ...cutover, warnings: [advice, ...cutover.warnings] } : cutover
  }

  /** Describes the effect of a promotion. Throws if it would lose records. */
  async planPromotion(): Promise<Cutover> {
    const action = `Cannot promote ${this.#link.name}`
    const moving = await this.#watcher?.checkPromotion().catch((error: unknown) => {
      throw refused(
        `${action}, because it needs its source: ${expected(error).message}; ` +
          `if the source is gone, run 'stratalog link failover ${this.#link.name}'`,
      )
    })
    const stopped = this.#stopped()
    if (stopped.length > 0)
      throw refused(
        `${action}, because these topics have stopped: ${listed(stopped)}; ` +
          `see 'stratalog link status ${this.#link.name}'`,
      )
    if (moving?.length)
      throw refused(
        `${action}: stop the producers at the source; ` +
          `these topics still move or have open transactions: ${listed(moving)}`,
      )
    return this.#plan('finishing')
  }

  async #plan(state: Link['state']): Promise<Cutover> {
    const link = { ...this.#link, state }
    return (await planCutover(this.#deps, this.#tracker, link, await this.#tracker.poll(link)))
      .cutover
  }

  #stopped(): string[] {
    return this.status().topics.flatMap(({ name, problem }) =>
      problem && !isHarmless(problem) ? name : [],
    )
  }

  async #step(): Promise<void> {
    const [deps, tracker, link] = [this.#deps, this.#tracker, this.#link]
    if (!isLive(link.state)) return (link.cutover === null ? freeze : release)(deps, tracker, link)
    await tracker.poll(link)
    this.#logProblems()
    if (!isCopying(link.state) || link !== this.#link) return
    // A cut leaves out the topics that have stopped, although they may go on at any time.
    const isWhole = this.#stopped().length === 0
    const cut = await tracker.advance(link)
    if (cut && isWhole && this.#watcher?.finals.has(cut) && this.#stopped().length === 0) {
      const { name, revision } = link
      return commitAll(deps, {
        name,
        revision,
        link: { ...link, state: 'finishing', cutover: null },
      })
    }
    await tracker.moveGroups(link)
  }

  #logProblems(): void {
    const status = this.status()
    const before = this.#logged
    this.#logged = new Map()
    for (const { name: topic, problem } of [{ ...status, name: '' }, ...status.topics]) {
      if (problem === null || (topic !== '' && problem === status.problem)) continue
      this.#logged.set(topic, problem.kind)
      if (before.get(topic) === problem.kind) continue
      const fields = { link: status.name, ...(topic !== '' && { topic }), ...problem }
      const { telemetry } = this.#deps.ports
      if (isHarmless(problem)) telemetry.log('info', 'a link no longer copies a topic', fields)
      else telemetry.log('warn', 'a link has a problem', fields)
    }
  }
}
