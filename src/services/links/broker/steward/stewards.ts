// Runs the stewards of all links on the broker that leads `__stratalog_links`, and lets any broker
// ask them.
import { OperatingError } from '../../../../base/errors.ts'
import { HISTORY_LEVEL, hasLevel } from '../../../../cluster/decide/features.ts'
import { linksOf, type Link } from '../../../../cluster/links/state.ts'
import { LINKS_TOPIC } from '../../../../cluster/topic-name.ts'
import { COORDINATOR_LIMITS } from '../../../../coordinator/options.ts'
import { CoordinatorRuntime } from '../../../../coordinator/runtime.ts'
import { sleep } from '../../../../flow/backoff.ts'
import { AT_ONCE, type Loop } from '../../../../flow/loop.ts'
import { RETRY_MS } from '../../../../flow/retry-policies.ts'
import type { Handover } from '../../core/handover.ts'
import { copiesOf } from '../../core/plan.ts'
import { NO_SIGHT, hasEnded, statusOf } from '../../core/status.ts'
import type { Copies, LinkStatus } from '../../ports/links.ts'
import { linkLoop } from '../loop.ts'
import { registerGauges } from '../metrics.ts'
import { later, type Task, type Tasks } from '../tasks.ts'
import { copiesIn, echoesOf, handoverOf } from './handover.ts'
import { Notebook } from './notebook.ts'
import { Steward } from './steward.ts'
import type { StewardDeps } from './tracker.ts'

/** A link's status, with the plan of a promotion or of a failover. */
export interface Question {
  readonly name: string
  readonly plan?: 'planPromotion' | 'planFailover'
  /** Stands in for a link that has left only its mirrors. */
  readonly deleted?: Link | undefined
}

type Deps = Omit<StewardDeps, 'notebook' | 'epoch'>

/** Each record replaces a whole cut, so few superseded ones are worth a rewrite. */
const LIMITS = { ...COORDINATOR_LIMITS, rewriteRecordsMin: 50 }
/** The wait for a steward, and for its answer. */
const FAILOVER_MS = 8000
const ANSWER_MS = 45_000
const TOPIC_CHECK_MS = 2000

/** The stewards of the cluster, as one broker sees them. */
export class Stewards {
  readonly #deps: Deps
  readonly #runtime: CoordinatorRuntime<Notebook>
  readonly #stewards = new Map<string, Steward>()
  readonly #ask: Task<Question, LinkStatus>
  readonly #handover: Task<string, Handover | null>
  readonly #copies: Task<null, Copies>
  readonly #echoes: Task<Link[], string[]>
  readonly #creating: Loop
  #notebook: Notebook | null = null

  constructor(deps: Deps, tasks: Tasks) {
    const onChange = (notebook: Notebook | null): void => {
      this.#notebook = notebook
      this.#tend()
    }
    const ports = { ...deps.ports, log: deps.log.forCoordinator(LINKS_TOPIC) }
    this.#deps = deps
    this.#runtime = new CoordinatorRuntime(ports, LIMITS, {
      name: 'link',
      create: (writer) => new Notebook(writer, onChange),
    })
    this.#ask = tasks.define('ask', (question: Question) => this.#answer(question), ANSWER_MS)
    const open = (): Pick<StewardDeps, 'member' | 'notebook'> => {
      if (this.#notebook === null) throw later('No broker tends the links at the moment')
      return { member: deps.member, notebook: this.#notebook }
    }
    this.#handover = tasks.define('handover', (name: string) => handoverOf(open(), name))
    this.#copies = tasks.define('copies', (_: null) => copiesIn(open()))
    this.#echoes = tasks.define('echoes', (links: Link[]) => echoesOf(open(), links))
    this.#creating = linkLoop(deps, {
      name: 'create the topic of links',
      round: async () => {
        if (this.#lacksTopic) await deps.creator.createOne(LINKS_TOPIC)
      },
      pauseMs: TOPIC_CHECK_MS,
    })
  }

  start(): void {
    registerGauges(this.#deps.ports.telemetry, () =>
      Array.from(this.#stewards.values(), (one) => one.status()),
    )
    this.#creating.start(AT_ONCE)
  }

  get #lacksTopic(): boolean {
    const image = this.#deps.member.image()
    return linksOf(image).size > 0 && image.topicByName(LINKS_TOPIC) === undefined
  }

  follow(): void {
    const { member } = this.#deps
    if (this.#lacksTopic) this.#creating.wake()
    this.#runtime.follow(member.image().topicByName(LINKS_TOPIC), member.peers.selfId)
    this.#tend()
  }

  close(): void {
    this.#creating.stop()
    this.#runtime.close()
  }

  /** Asks a link's steward. Throws `retry` if none answers. */
  ask(question: Question): Promise<LinkStatus> {
    return this.#atSteward(this.#ask, question)
  }

  /** Describes a link that has ended for its reversal. Throws like `ask`. */
  async handover(name: string): Promise<Handover | null> {
    await this.#deps.log.fresh.catchUp()
    return linksOf(this.#deps.member.image()).has(name)
      ? this.#atSteward(this.#handover, name)
      : null
  }

  /** Lists what the links have put into this cluster. Throws like `ask`. */
  async copies(): Promise<Copies> {
    await this.#deps.log.fresh.catchUp()
    return linksOf(this.#deps.member.image()).size > 0
      ? this.#atSteward(this.#copies, null)
      : { acls: [], settings: [] }
  }

  /** Returns `Refusals.echoes` for a cluster. An older steward knows none. Throws like `ask`. */
  async echoes(clusterId: string): Promise<string[]> {
    const image = this.#deps.member.image()
    const links = [...linksOf(image).values()].filter(
      ({ state, source, options }) =>
        options.acls && !hasEnded(state) && source.clusterId === clusterId,
    )
    // The answer stores nothing and keeps revoked ACLs away, so a single broker always gives it.
    const isKnown = image.isAlone || hasLevel(image, HISTORY_LEVEL)
    return isKnown && links.length > 0 ? this.#atSteward(this.#echoes, links) : []
  }

  async #atSteward<Q, R>(task: Task<Q, R>, question: Q): Promise<R> {
    const { member, ports, log } = this.#deps
    const deadlineMs = ports.clock.monotonicMs() + FAILOVER_MS
    for (;;) {
      log.waits.check(undefined)
      try {
        return await task(
          member.image().topicByName(LINKS_TOPIC)?.partitions.get(0)?.leader ?? -1,
          question,
        )
      } catch (error) {
        if (!(error instanceof OperatingError) || ports.clock.monotonicMs() > deadlineMs)
          throw error
        await sleep(ports.clock, RETRY_MS.request)
      }
    }
  }

  async #answer({ name, plan, deleted }: Question): Promise<LinkStatus> {
    const image = this.#deps.member.image()
    const link = linksOf(image).get(name)
    if (link !== undefined && hasEnded(link.state)) return statusOf(image, link, NO_SIGHT, 0)
    const notebook = this.#notebook
    const steward = deleted && notebook ? this.#create(notebook, deleted) : this.#stewards.get(name)
    if (steward === undefined) throw later(`No broker tends the link ${name} at the moment`)
    if (plan === undefined) await steward.refresh()
    const cutover = plan && (await steward[plan]())
    return { ...steward.report(), ...(cutover && { cutover }) }
  }

  #create(notebook: Notebook, link: Link): Steward {
    const { member } = this.#deps
    const epoch = (): number =>
      notebook === this.#notebook
        ? (member.image().topicByName(LINKS_TOPIC)?.partitions.get(0)?.leaderEpoch ?? -1)
        : -1
    return new Steward({ ...this.#deps, notebook, epoch }, link)
  }

  #tend(): void {
    const notebook = this.#notebook
    const { member } = this.#deps
    const links = linksOf(member.image())
    for (const [name, steward] of this.#stewards) {
      const link = links.get(name)
      if (notebook === null || link?.id !== steward.link.id || hasEnded(link.state)) {
        steward.close()
        this.#stewards.delete(name)
      } else if (link.revision !== steward.link.revision) steward.follow(link)
    }
    if (notebook === null) return
    notebook.keep((name) => links.has(name) || copiesOf(member.image(), name).length > 0)
    for (const link of links.values()) {
      if (hasEnded(link.state) || this.#stewards.has(link.name)) continue
      const steward = this.#create(notebook, link)
      this.#stewards.set(link.name, steward)
      steward.start()
    }
  }
}
