// Carries out the requests of users, on any broker. A request checks the link's state, stores the
// next one and returns. The steward and the copiers then follow the metadata. It checks no rights.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { updateProperty } from '../../../broker/tier/membership.ts'
import type { ControllerApi } from '../../../cluster/controller-api.ts'
import { deepEqual } from '../../../cluster/image-delta.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import type { LinkChange } from '../../../cluster/links/decide.ts'
import { isCopy, linksOf, roleOf, type Link } from '../../../cluster/links/state.ts'
import { presentId } from '../../../cluster/successors.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import { addressText } from '../../../ports/network.ts'
import { UNINFORMED, asInherited, partingFor, type Handover } from '../core/handover.ts'
import { nextWitnesses, proofProperty, stranding } from '../core/lineage.ts'
import { asIn, copiesOf, isSelected, linkedTopics, withoutOwn } from '../core/plan.ts'
import type { Linked, Plan, Rejoin, SourceTopic } from '../core/plan.ts'
import { linkProblem } from '../core/problems.ts'
import { DEFAULT_OPTIONS, refused } from '../core/requests.ts'
import { outdating, unsharing } from '../core/sharing.ts'
import { NO_SIGHT, about, hasEnded, isLive, statusOf } from '../core/status.ts'
import type {
  Cutover,
  LinkCredentials,
  LinkRequest,
  LinkState,
  LinkStatus,
} from '../ports/links.ts'
import type { LinkDeps } from './context.ts'
import { hasMark } from './marks.ts'
import type { Endings } from './copy/endings.ts'
import { SourceCluster, credentialsOf } from './source/cluster.ts'
import { surveyOf } from './source/survey.ts'
import { askHandover } from './steward/handover.ts'
import { freezing, planRejoins } from './steward/rejoin.ts'
import type { Stewards } from './steward/stewards.ts'
import { TopicFollower } from './steward/topics.ts'
import { commitAll, expected } from './tasks.ts'

const LINKS_MAX = 100
/** The time in which a mirror may skip records after the user has accepted their loss. */
const SKIP_MS = 30_000

const WAY_BACK = 'to move back, reverse it, and then promote it in the former source'
/** The next step for a user whose request does not fit the link's state. */
const ADVICE: Readonly<Record<LinkState, string>> = {
  active: 'promote it or fail over first',
  paused: 'promote it or fail over first',
  promoting: 'wait for the promotion, or resume the link to call it off',
  finishing: 'wait until it is promoted',
  'failing-over': 'wait until it has failed over',
  promoted: WAY_BACK,
  'failed-over': WAY_BACK,
  'handed-over': 'reverse it in the cluster that has taken over, or delete it if that one is lost',
  deleted: 'create it again, or fail over to make its mirrors writable',
}

const AFTER_RESTORE = 'a restore has kept only its name, so delete it and link the clusters anew'
const adviceFor = (link: Link): string => (link.isRestored ? AFTER_RESTORE : ADVICE[link.state])

/** Dependencies of Orders. */
export interface OrderDeps extends LinkDeps {
  readonly endings: Endings
  readonly stewards: Stewards
}

/** A request with the check of its author's right to let a link copy ACLs. */
export interface Order extends LinkRequest {
  readonly demandAcls?: () => void
  /** Decides nothing once the author's login has ended. */
  readonly controller?: ControllerApi
}

/** Returns the stored credentials. A secret goes only to the addresses in `known`. */
function reused(
  stored: LinkCredentials,
  addresses: readonly string[],
  known: readonly string[],
): LinkCredentials {
  const hasSecret = stored.login !== undefined || stored.tls?.key !== undefined
  if (hasSecret && addresses.some((address) => !known.includes(address)))
    throw refused("A new address does not get the link's stored credentials: give them again")
  return stored
}

const fencedBy = (image: ClusterImage, name: string): Linked[] =>
  (linkedTopics(image).get(name) ?? []).filter(({ role }) => role.state === 'fenced')

/** A link that is not stored. */
const blank = (name: string, state: LinkState): Link => ({
  name,
  state,
  id: 0,
  revision: 0,
  createdMs: 0,
  options: DEFAULT_OPTIONS,
  source: { clusterId: '', kind: 'stratalog' },
  isReversed: false,
  cutover: null,
})

/** Returns the link of a name. Topics that are read-only keep a link visible that is not stored. */
function find(image: ClusterImage, name: string): Link | undefined {
  const link = linksOf(image).get(name)
  if (link !== undefined && !hasEnded(link.state)) return link
  if (copiesOf(image, name).length > 0) return blank(name, 'deleted')
  return fencedBy(image, name).length > 0
    ? { ...blank(name, 'handed-over'), revision: link?.revision ?? 0 }
    : link
}

/** The options that stand in for a deleted link's: the topics that it took over from a cluster. */
function takenOver(all: readonly SourceTopic[], link: string, clusterId: string): Link['options'] {
  const topics = all.flatMap(({ name, role }) =>
    role?.link === link && role.state === 'writable' && role.origins[0] === clusterId ? name : [],
  )
  return { ...DEFAULT_OPTIONS, topics, schemas: topics.includes(SCHEMAS_TOPIC) }
}

/** The topics that the other cluster has taken over and deleted. They have records to save. */
function deletedRejoins(
  image: ClusterImage,
  { options }: Link,
  handover: Handover | null,
  isFollowed: boolean | undefined,
): Rejoin[] {
  return (handover?.deleted ?? []).flatMap(({ id, sourceId, parting }) => {
    const topic = image.topicById(presentId(image, sourceId))
    if (topic === undefined || isCopy(roleOf(image, topic.id))) return []
    const isWanted = isSelected(options, topic.name, Object.fromEntries(topic.configs))
    if (!isWanted) return []
    return { topic, source: null, sourceId: id, parting: partingFor(parting, isFollowed) }
  })
}

/** The requests of one broker. */
export class Orders {
  readonly #deps: OrderDeps

  constructor(deps: OrderDeps) {
    this.#deps = deps
  }

  get #image(): ClusterImage {
    return this.#deps.member.image()
  }

  /** Returns all links for `list`, and otherwise the named one, unless it is gone. */
  async run(request: Order): Promise<LinkStatus[]> {
    await this.#deps.log.fresh.catchUp()
    const { action, name } = request
    const isAll = action === 'list'
    const result = isAll ? null : await this.#perform(request, find(this.#image, name))
    if (result) return [result]
    const names = isAll
      ? [...linksOf(this.#image).keys(), ...linkedTopics(this.#image).keys()]
      : [name]
    const links = [...new Set(names)].sort().flatMap((one) => find(this.#image, one) ?? [])
    return Promise.all(links.map((link) => this.#status(link)))
  }

  async #status(link: Link): Promise<LinkStatus> {
    const { name, id, state } = link
    if (id === 0 || hasEnded(state)) return statusOf(this.#image, link, NO_SIGHT, 0)
    return this.#deps.stewards.ask({ name }).catch((error: unknown) => {
      const problem = linkProblem('unattended', name, expected(error).message)
      return statusOf(this.#image, link, { ...NO_SIGHT, problem }, 0)
    })
  }

  /** Resolves to null if the link's status is the response. */
  async #perform(request: Order, link: Link | undefined): Promise<LinkStatus | null> {
    const { action, name, dryRun = false } = request
    if (action === 'create' || (action === 'reverse' && request.options?.from))
      return this.#create(request, link)
    if (link === undefined) {
      const hint =
        action === 'reverse'
          ? 'on the former source, name the new source to reverse from'
          : 'a link lives in the cluster that has the mirrors'
      throw new KafkaError(
        ErrorCode.RESOURCE_NOT_FOUND,
        `This cluster has no link ${name}; ${hint}`,
      )
    }
    const allow = (...states: LinkState[]): void => {
      if (!states.includes(link.state))
        throw refused(`Cannot ${action} the link ${name}: it is ${link.state}; ${adviceFor(link)}`)
    }
    const store = async (change: Partial<LinkChange>): Promise<null> => {
      if (!dryRun)
        await commitAll(
          this.#deps,
          { name, revision: link.revision, ...change },
          request.controller,
        )
      return null
    }
    switch (action) {
      case 'list':
      case 'status':
        return null
      case 'alter': {
        allow('active', 'paused', 'promoting')
        const next = { ...link, options: { ...link.options, ...request.options } }
        if (next.options.acls) request.demandAcls?.()
        const credentials =
          request.credentials ??
          reused(credentialsOf(this.#deps, name), next.options.from, link.options.from)
        const isMoved =
          request.credentials !== undefined || !deepEqual(next.options.from, link.options.from)
        return store({
          link: isMoved ? (await this.#probe(next, credentials)).link : next,
          secret: JSON.stringify(credentials),
        })
      }
      case 'pause':
        allow('active', 'paused')
        return store({ link: { ...link, state: 'paused' } })
      case 'resume': {
        allow('active', 'paused', 'promoting')
        if (request.acceptSource !== true)
          return store({ link: { ...link, state: 'active' }, topics: this.#resumed(request) })
        // A needless consent must not cost a shared table.
        const isHealthy = (await this.#status(link)).problem === null
        // The mirrors are stranded before any connection reaches the other source.
        return store({
          link: {
            ...link,
            state: 'active',
            proof: undefined,
            acceptances: (link.acceptances ?? 0) + 1,
          },
          topics: [
            ...stranding(this.#image, name, link.source.clusterId),
            ...(isHealthy ? [] : outdating(this.#image, link)),
          ],
        })
      }
      case 'delete': {
        allow('active', 'paused', 'promoted', 'failed-over', 'handed-over', 'deleted')
        const fenced = link.state === 'handed-over' ? fencedBy(this.#image, name) : []
        const topics = fenced.map(({ topic, role }) => ({
          ...asIn(this.#image, topic.name),
          role: { ...role, state: 'writable' } as const,
        }))
        await store({
          link: null,
          secret: null,
          topics: [...topics, ...unsharing(this.#image, link)],
        })
        if (!dryRun) await updateProperty(this.#deps.member, proofProperty(name), () => null)
        return null
      }
      case 'promote': {
        allow('active', 'paused', 'promoting', 'finishing', 'promoted')
        if (link.state !== 'active' && link.state !== 'paused') return null
        const plan = await this.#deps.stewards.ask({ name, plan: 'planPromotion' })
        return dryRun ? plan : store({ link: { ...link, state: 'promoting', cutover: null } })
      }
      case 'failover':
        if (link.state === 'handed-over') allow()
        if (!isLive(link.state) && link.state !== 'deleted') return null
        if (dryRun) {
          const deleted = link.state === 'deleted' ? link : undefined
          return this.#deps.stewards.ask({ name, plan: 'planFailover', deleted })
        }
        return store({ link: { ...link, state: 'failing-over', cutover: null } })
      case 'reverse':
        if (link.isReversed && isLive(link.state)) return null
        if (link.state === 'handed-over')
          throw refused('This is the former source: name the new source to reverse from')
        if (link.isRestored) allow()
        allow('promoted', 'failed-over')
        return this.#passOn(request, link)
    }
  }

  /** Lets the stopped topics try again. */
  #resumed({ name, acceptLoss }: LinkRequest): NonNullable<LinkChange['topics']> {
    return copiesOf(this.#image, name).flatMap(({ topic, role: { problem, ...role } }) => {
      const skips = acceptLoss === true && problem?.kind === 'behind'
      const skipsUntilMs = skips ? this.#deps.ports.clock.wallMs() + SKIP_MS : 0
      // The evidence of the other problems may have expired, so only a new copy ends them.
      const mayRetry = skips || problem?.kind === 'diverged' || problem?.kind === 'vanished'
      const stranded = !skips && { isStranded: true as const }
      return mayRetry
        ? { ...asIn(this.#image, topic.name), role: { ...role, ...stranded, skipsUntilMs } }
        : []
    })
  }

  async #create(request: Order, former: Link | undefined): Promise<LinkStatus | null> {
    const { action, name, credentials = {} } = request
    const isReversed = action === 'reverse'
    const options = { ...DEFAULT_OPTIONS, ...request.options }
    const isTaken =
      former !== undefined && former.id !== 0 && !(isReversed && hasEnded(former.state))
    if (isTaken) {
      const isSame = deepEqual(
        [former.options, credentialsOf(this.#deps, name)],
        [options, credentials],
      )
      if (isLive(former.state) && (isReversed ? former.isReversed : isSame)) return null
      if (!isReversed || !isLive(former.state) || copiesOf(this.#image, name).length > 0)
        throw new KafkaError(
          ErrorCode.DUPLICATE_RESOURCE,
          isLive(former.state)
            ? `The link ${name} exists: alter or delete it`
            : `The link ${name} exists, and is ${former.state}; ${adviceFor(former)}`,
        )
    }
    if (linksOf(this.#image).size >= LINKS_MAX)
      throw refused(`A cluster has at most ${LINKS_MAX} links`)
    const createdMs = this.#deps.ports.clock.wallMs()
    const given = { ...blank(name, 'active'), options, isReversed, createdMs }
    const { link, plan, cutover } = await this.#probe(given, credentials, request)
    if (link.options.acls) request.demandAcls?.()
    const adopted = copiesOf(this.#image, name)
    if (isReversed && plan.rejoins.length + plan.creations.length + adopted.length === 0)
      throw refused(`Cannot reverse ${name}: the other cluster has taken over no topic of this one`)
    if (request.dryRun === true) {
      const status = statusOf(this.#image, link, { ...NO_SIGHT, problems: plan.problems }, 0)
      const mirrors = plan.creations.map(
        ({ name: topic, partitions }) =>
          ({
            name: topic,
            partitions,
            state: 'mirror',
            problem: null,
            lagRecords: null,
            lagSeconds: null,
          }) as const,
      )
      return {
        ...status,
        topics: [...mirrors, ...status.topics],
        cutover,
      }
    }
    const frozen = freezing(this.#deps, name, plan.rejoins)
    // The mirrors of a deleted link may come from another history of this source.
    const topics = [...frozen, ...stranding(this.#image, name, link.source.clusterId)]
    const [revision, secret] = [former?.revision ?? 0, JSON.stringify(credentials)]
    await commitAll(this.#deps, { name, revision, link, secret, topics }, request.controller)
    return null
  }

  /** Tries a link's source. A reversal takes the options of the former link from there. */
  async #probe(
    given: Link,
    credentials: LinkCredentials,
    request?: LinkRequest,
  ): Promise<{ readonly link: Link; readonly plan: Plan; readonly cutover: Cutover | null }> {
    const { name } = given
    if (given.options.from.length === 0) throw refused('A link needs the address of its source')
    const { clusterId } = this.#image
    return this.#with(given, credentials, async (source) => {
      let link = { ...given, source: await source.identify() }
      if (link.source.kind === 'kafka' && link.options.sharedTables.length > 0)
        throw refused('Only two Stratalog clusters can share a table')
      if (link.source.clusterId === clusterId)
        throw refused('The source is this cluster itself, or a restored copy of it')
      const survey = () => surveyOf(source, link, this.#deps.ports.clock, clusterId).topics()
      let handover: Handover | null = null
      if (request?.action === 'reverse') {
        if (link.source.kind === 'kafka') throw refused('The other cluster has no links to reverse')
        const all = await source.ask<LinkStatus[]>({ action: 'list', name: '' })
        const theirs = all.find((one) => one.name === name && one.options.from.length > 0)
        if (theirs && (theirs.source.clusterId !== clusterId || !hasEnded(theirs.state)))
          throw refused(
            `The other cluster's link ${name} has not taken over from this one: ` +
              'promote it or fail over first',
          )
        const former = theirs?.options ?? takenOver((await survey()).topics, name, clusterId)
        handover = await askHandover(source, name)
        const startMs = handover?.startMs ?? null
        link = {
          ...link,
          options: { ...former, startMs, ...request.options, from: this.#homeward(link) },
        }
      }
      const listing = await survey()
      const proof = { mark: listing.mark, witnesses: nextWitnesses([], listing.topics) }
      if (request !== undefined) link = { ...link, proof }
      const own = handover?.wasAway === false ? handover.ownTopics : []
      const { kept } = withoutOwn(this.#image, link, listing.topics, own)
      const isFollowed = handover?.mark && (await hasMark(this.#deps, handover.mark))
      const topics = kept.map((topic) => asInherited(topic, isFollowed))
      const plan = await new TopicFollower(this.#deps, link, source).plan({ ...listing, topics })
      plan.rejoins.push(...deletedRejoins(this.#image, link, handover, isFollowed))
      if (request?.action !== 'reverse' || request.dryRun !== true)
        return { link, plan, cutover: null }
      const { cutover } = await planRejoins(this.#deps, source, plan.rejoins, handover?.wasAway)
      const added = plan.creations.map((topic) => topic.name)
      const warnings = [
        ...(handover === null ? [UNINFORMED] : []),
        ...cutover.warnings,
        ...about('These topics are new here, and a promotion moves their writes too', added),
      ]
      return { link, plan, cutover: { ...cutover, warnings } }
    })
  }

  /** A link that returns keeps the addresses that it had, if they include the given ones. */
  #homeward({ name, options: { from } }: Link): readonly string[] {
    const known = linksOf(this.#image).get(name)?.options.from ?? []
    return from.every((address) => known.includes(address)) ? known : from
  }

  /** Sends a reversal to the former source, with this link's access to it. */
  async #passOn(
    { here = [], demandAcls, controller: _, ...request }: Order,
    link: Link,
  ): Promise<LinkStatus | null> {
    if (link.source.kind === 'kafka')
      throw refused('The former source has no links, so it cannot become a mirror')
    if (here.length === 0 || link.options.from.length === 0)
      throw refused('Send the reversal to the former source, with the address of this cluster')
    const stored = credentialsOf(this.#deps, link.name)
    if (request.options?.acls ?? link.options.acls) demandAcls?.()
    const own = this.#image
      .brokers()
      .flatMap(({ endpoints }) => endpoints)
      .map(addressText)
    const reversal = {
      ...request,
      credentials: request.credentials ?? reused(stored, here, own),
      options: { ...request.options, from: here },
    }
    const [status] = await this.#with(link, stored, (source) => source.ask<LinkStatus[]>(reversal))
    return status ?? null
  }

  async #with<T>(
    link: Link,
    credentials: LinkCredentials,
    use: (source: SourceCluster) => Promise<T>,
  ): Promise<T> {
    const source = new SourceCluster(this.#deps, link, credentials)
    try {
      return await use(source)
    } catch (error) {
      throw refused(expected(error).message)
    } finally {
      source.close()
    }
  }
}
