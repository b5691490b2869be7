// This cluster as the source of another's link. It describes its topics, records moments, and stops
// the writes for a promotion. The link's user sees only the topics and groups that it may describe.
//
// Compaction waits for a link, as it does for the archive. Otherwise the mirrors would never have a
// moment as it was. The hold begins before the moment, and steward/tracker.ts notices its end.
import { partitionKey } from '../../../base/partition-key.ts'
import { holdsOf } from '../../../cluster/holds.ts'
import { isBrokerGroup } from '../../queues/ports/queues.ts'
import { capture, type Capture } from '../../restore/broker/moments/capture.ts'
import { participate, type Participants } from '../../restore/broker/moments/participant.ts'
import { demand } from '../../../broker/admin/actor.ts'
import { QUEUE_TOPIC } from '../../../cluster/decide/internal-topics.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import type { TopicChange } from '../../../cluster/links/decide.ts'
import { isCopy, roleOf } from '../../../cluster/links/state.ts'
import { hasUserRecords } from '../../../cluster/topic-name.ts'
import { sleep } from '../../../flow/backoff.ts'
import type { Replica } from '../../../replication/replica.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import { decodeRecord } from '../../groups/core/records.ts'
import { fromArchived } from '../../queues/core/state/archive.ts'
import { HOLD_MS } from '../core/cuts.ts'
import { describeSettings } from '../core/followed.ts'
import { NO_ROLE, asIn, type SourceTopic } from '../core/plan.ts'
import { refused } from '../core/requests.ts'
import type { Compaction, Moment, Position, Progress, SourceRequest } from '../ports/source.ts'
import type { LinkDeps } from './context.ts'
import type { Endings } from './copy/endings.ts'
import { leaderOf } from './copy/log.ts'
import { Marks } from './marks.ts'
import { receiptEnds, rightsOf } from './receipts.ts'
import type { TopicList } from './source/survey.ts'
import { commitAll, orNull, type Task, type Tasks } from './tasks.ts'

type Request<Action> = SourceRequest & { readonly action: Action }
type Need = Pick<Request<'moment'>, 'reader' | 'needed'>

/** The pause between two moments. Each holds the commits, so all links share them. */
const PAUSE_MS = 250
const READERS_MAX = 100

/** The source's side on one broker. */
export class Origin {
  readonly #marks: Marks
  readonly #deps: LinkDeps
  readonly #endings: Endings
  readonly #brokers: Participants
  /** Tells a broker what a link needs. It responds with its groups that have members. */
  readonly #announce: Task<Need, string[]>
  readonly #needs = new Map<string, Need & { readonly atMs: number }>()
  #paused: Promise<unknown> = Promise.resolve()
  #next: Promise<Capture> | null = null

  constructor(deps: LinkDeps, tasks: Tasks, endings: Endings) {
    const own = participate({ ...deps, stores: [], readsReceipts: true })
    const define = <Q, R>(name: string, handle: (request: Q) => Promise<R>): Task<Q, R | null> => {
      const task = tasks.define(name, handle)
      return (id, request) => orNull(task(id, request))
    }
    this.#marks = new Marks(deps)
    this.#deps = deps
    this.#endings = endings
    this.#brokers = {
      hold: define('hold', own.hold),
      read: define('read', own.read),
      release: define('release', own.release),
    }
    this.#announce = tasks.define('announce', (need: Need) => this.#hear(need))
  }

  async topics(
    { action, version }: Request<'topics' | 'follow'>,
    access: Rights,
  ): Promise<TopicList> {
    await this.#deps.log.fresh.catchUp()
    const image = this.#deps.member.image()
    const mark = action === 'follow' ? await this.#marks.covering(image) : undefined
    if (image.version === version) return { version, mark, topics: null }
    const visible = [...image.allTopics()].filter(
      (topic) => hasUserRecords(topic.name) && may(access, Operation.DESCRIBE, topic),
    )
    const topics = visible.map((topic) => this.#describe(topic, access))
    return { version: image.version, mark, topics }
  }

  #describe(topic: TopicImage, access: Rights): SourceTopic {
    const { name, id, partitions, configs } = topic
    const { settings, member } = this.#deps
    const facts = { name, id, partitions: partitions.size }
    if (![Operation.READ, Operation.DESCRIBE_CONFIGS].every((one) => may(access, one, topic)))
      return { ...facts, settings: null }
    const [role, holds] = [roleOf(member.image(), id), holdsOf(member.image(), name)]
    return { ...facts, ...describeSettings(settings, configs, role), role, holds }
  }

  async moment(
    { reader, needed }: Request<'moment'>,
    access: Rights,
  ): Promise<Omit<Moment, 'atMs'>> {
    const { member } = this.#deps
    const image = member.image()
    const allowed = Object.entries(needed).filter(([id]) =>
      may(access, Operation.READ, image.topicById(id)),
    )
    const need = { reader, needed: Object.fromEntries(allowed) }
    const active = new Map<number | undefined, string[] | null>()
    await Promise.all(
      image
        .liveBrokers()
        .map(async ({ id }) => active.set(id, await orNull(this.#announce(id, need)))),
    )
    const captured = await this.#capture()
    const visible = captured.topics.filter(({ id }) =>
      may(access, Operation.DESCRIBE, member.image().topicById(id)),
    )
    const topics = visible.map(({ id, name, partitions }) => {
      const positions = Array.from({ length: partitions.size }).flatMap((_, index): Position[] => {
        const {
          start = 0,
          stable = 0,
          end = 0,
          epoch,
        } = captured.reports.get(partitionKey(id, index)) ?? {}
        const { leader, leaderEpoch } = partitions.get(index) ?? {}
        return epoch === leaderEpoch && active.get(leader) ? [{ start, stable, end }] : []
      })
      return { id, name, positions: positions.length === partitions.size ? positions : null }
    })
    // The brokers' own groups have no ACLs. Their progress shows with its topic.
    const shows = (group: string): boolean =>
      isBrokerGroup(group) || access.allows(Operation.DESCRIBE, ResourceType.GROUP, group)
    const progress = progressOf({ ...captured, topics: visible })
    const hidden = {
      topics: [...image.allTopics()].flatMap((topic) =>
        hasUserRecords(topic.name) && !may(access, Operation.DESCRIBE, topic) ? topic.name : [],
      ),
      groups: [...new Set(progress.map(({ group }) => group))].filter((group) => !shows(group)),
    }
    return {
      topics,
      progress: progress.filter(({ group }) => shows(group)),
      // This right already reveals the names of all topics and groups.
      ...(access.allows(Operation.DESCRIBE, ResourceType.CLUSTER) && { hidden }),
      activeGroups: [...active.values()].flatMap((groups) => groups ?? []).filter(shows),
      receipts: receiptEnds(this.#deps, captured),
      rights: rightsOf(this.#deps, access),
    }
  }

  /** Returns a moment that begins after the call. */
  #capture(): Promise<Capture> {
    if (this.#next !== null) return this.#next
    const next = this.#paused.then(() => {
      this.#next = null
      return capture({ ...this.#deps, omitsLeaderless: true }, this.#brokers, [])
    })
    const pause = (): Promise<void> => sleep(this.#deps.ports.clock, PAUSE_MS)
    this.#paused = next.then(pause, pause)
    return (this.#next = next)
  }

  #hear(need: Need): string[] {
    const nowMs = this.#deps.ports.clock.monotonicMs()
    for (const [reader, { atMs }] of this.#needs)
      if (nowMs - atMs > HOLD_MS || reader === need.reader) this.#needs.delete(reader)
    if (this.#needs.size < READERS_MAX) this.#needs.set(need.reader, { ...need, atMs: nowMs })
    const entries = this.#deps.groups.runtime.states().flatMap(({ shard }) => [...shard.entries()])
    return entries.flatMap(({ group, groupId }) => (group.memberCount > 0 ? groupId : []))
  }

  /** The offset from which a link of another cluster needs the records as they are. */
  neededFrom(replica: Replica): number {
    const { topicId, index } = replica.identity
    const nowMs = this.#deps.ports.clock.monotonicMs()
    const recent = [...this.#needs.values()].filter(({ atMs }) => nowMs - atMs <= HOLD_MS)
    return Math.min(...recent.map(({ needed }) => needed[topicId]?.[index] ?? Infinity))
  }

  compaction(
    { partitions }: Request<'compaction'>,
    access: Rights,
  ): Promise<(Compaction | null)[]> {
    const image = this.#deps.member.image()
    const asking = partitions.map(async (one) => {
      const isShown = may(access, Operation.DESCRIBE, image.topicById(one.topicId))
      const leader = isShown ? await orNull(leaderOf(this.#deps, one)) : null
      const log = this.#deps.partitions.byId(one.topicId)?.replicas[one.partition]?.log
      if (log === undefined || leader?.leaderEpoch !== one.epoch) return null
      const { cleanedTo, value: purgedTo } = log.purgeOffset
      return { cleanedTo, purgedTo }
    })
    return Promise.all(asking)
  }

  /** Returns the names of the topics that it has changed, and of those whose end may still move. */
  async fence(
    request: Request<'fence' | 'release'>,
    access: Rights,
  ): Promise<Readonly<Record<'changed' | 'moving', string[]>>> {
    const { action, name, clusterId, revision, topicIds } = request
    await this.#deps.log.fresh.catchUp()
    // A topic drains until its intake is empty. Later records get a rejected receipt.
    const waiting = action === 'fence' ? await this.#deps.tiering?.waitingTopics() : undefined
    const image = this.#deps.member.image()
    const topics = [...new Set(topicIds)]
      .flatMap((id) => image.topicById(id) ?? [])
      .filter((topic) => hasUserRecords(topic.name))
    const state = action === 'fence' ? 'fenced' : 'writable'
    const changes = topics.flatMap((topic): TopicChange[] => {
      demand({ access }, Operation.DESCRIBE, ResourceType.TOPIC, resourceOf(topic))
      const role = roleOf(image, topic.id) ?? NO_ROLE
      const isOurs = role.fence?.clusterId === clusterId
      if (isCopy(role) || (role.state === 'fenced' && !isOurs))
        throw refused(
          `${topic.name} belongs to the link ${role.link}: promote or delete that one first`,
        )
      if (isOurs && revision < role.fence.revision) throw refused('The link has changed since')
      const isSame = isOurs && revision === role.fence.revision && role.state === state
      const isDraining = waiting !== undefined && (!isSame || waiting.has(topic.id))
      if (isSame && (isDraining || role.isDraining !== true)) return []
      return [
        {
          ...asIn(image, topic.name),
          role: { ...role, state, isDraining, link: name, fence: { clusterId, revision } },
        },
      ]
    })
    if (changes.length > 0) await commitAll(this.#deps, { name, revision: null, topics: changes })
    const targets = topics.flatMap(({ id: topicId, partitions }) =>
      Array.from(partitions.keys(), (partition) => ({ topicId, partition })),
    )
    const draining = topics.filter(({ id }) => roleOf(this.#deps.member.image(), id)?.isDraining)
    const moving = action === 'fence' ? await orNull(this.#endings.moving(targets)) : []
    return {
      changed: changes.filter(({ before }) => before?.state !== state).map((topic) => topic.name),
      moving: [
        ...new Set([...(moving ?? []), ...(moving ? draining : topics).map((topic) => topic.name)]),
      ],
    }
  }
}

/** Dead jobs have the rights of their queue's topic. */
const resourceOf = ({ name, configs }: TopicImage): string => configs.get(QUEUE_TOPIC) ?? name

const may = (access: Rights, operation: number, topic: TopicImage | undefined): boolean =>
  topic !== undefined && access.allows(operation, ResourceType.TOPIC, resourceOf(topic))

/** Decodes the progress in these topics that was last written until `untilMs`. */
export function progressOf(
  { topics, groups }: Pick<Capture, 'topics' | 'groups'>,
  untilMs = Infinity,
): Progress[] {
  const names = new Map(topics.map(({ id, name }) => [id, name]))
  const ids = new Map(topics.map(({ id, name }) => [name, id]))
  return groups.flatMap((stored): Progress[] => {
    const queue = fromArchived(stored)
    if (queue !== null) {
      const { groupId: group, topicId, partition } = queue.key
      const { startOffset: offset = -1, stateBatches: batches = [] } = queue.state ?? {}
      const topic = names.get(topicId)
      return topic && offset >= 0 && (queue.state?.writeTimestamp ?? 0) <= untilMs
        ? [{ group, topic, partition, offset, metadata: '', batches }]
        : []
    }
    const record = decodeRecord(stored.key, stored.value)
    if (record?.kind !== 'offset' || record.committed === null) return []
    const { groupId: group, topic, partition } = record
    const { offset, metadata, topicId, commitMs } = record.committed
    const isCurrent = ids.has(topic) && (topicId === null || topicId === ids.get(topic))
    return isCurrent && offset >= 0 && commitMs <= untilMs
      ? [{ group, topic, partition, offset, metadata }]
      : []
  })
}
