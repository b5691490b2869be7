// Keeps the records of a client that names its zone within that zone. Metadata gives it a broker
// there, the stand-in, as the leader of each diskless partition. A stand-in uploads its batches,
// serves fetches from its own replica, and passes queries for offsets on to the leader.
//
// Some requests need the leader itself, such as those of queues, and a stand-in may have no
// replica or be isolated. All brokers then give that client the real leaders for a while.
import { Cache } from '../../../base/collections/cache.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type {
  Client,
  OffsetAnswer,
  OffsetQuery,
  FetchRoute,
  Routes,
  Software,
  StandIns,
} from '../../../broker/policies/routes.ts'
import { BUCKETLESS_PROPERTY } from '../../../cluster/decide/bucketless.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import type { PartitionImage, TopicImage } from '../../../cluster/image.ts'
import { standInOf } from '../../../cluster/placement/stand-in.ts'
import type { PartitionIdentity } from '../../../log/store/log-host.ts'
import { UNCOMMITTED } from '../../../ports/upstream.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { leaderLookup } from '../../../broker/partitions/leader-lookup.ts'
import { answerQuery, unanswered } from '../../../broker/partitions/offset-queries.ts'
import { ASK_OFFSET, ROUTE_DIRECTLY } from './methods.ts'

/** Our hint, and those of WarpStream, AutoMQ and Inkless. */
const HINT = /(?:stratalog|ws|warpstream|automq|diskless)_az=(.*)/s
const DIRECT_MS = 600_000
/** A stand-in gives up on a client that it has failed for this long. A failover is shorter. */
const TROUBLE_MS = 15_000
/** Failures further apart than this are separate troubles. */
const TROUBLE_GAP_MS = 15_000
/** No broker can stand in for a leader in DeleteRecords, the APIs of producer state, and queues. */
const LEADER_APIS: ReadonlySet<number> = new Set([21, 27, 61, 76, 78, 79])
const QUERY_MS = 10_000
const CLIENTS_MAX = 10_000
const CLIENT_KEY_LENGTH_MAX = 1024

/**
 * The longest of `zones` that a client id names. Libraries append `|…` or `-producer` to the id.
 */
export function hintedZone(clientId: string, zones: () => readonly string[]): string | null {
  const rest = HINT.exec(clientId)?.[1]
  if (rest === undefined) return null
  const isNamed = (zone: string): boolean =>
    rest.startsWith(zone) && !/[a-z\d]/i.test(rest.charAt(zone.length))
  return zones().filter(isNamed).sort().at(-1) ?? null
}

/**
 * librdkafka 2.4 to 2.6 and its bindings accept another leader only with a higher epoch. A stand-in
 * changes without one, so such a client would wait for a stopped broker.
 */
export const needsNewEpoch = (software: Software | undefined): boolean =>
  /(?:rdkafka|confluent-kafka-(?:go|dotnet))[ -]v?2\.[4-6]\./.test(
    `${software?.name} ${software?.version}`,
  )

/** One user cannot change the route of another. */
const keyOf = ({ identity, clientId }: Client): string =>
  `${identity.principal} ${clientId}`.substring(0, CLIENT_KEY_LENGTH_MAX)

/** The routes of one broker. */
export class Zones implements Routes {
  readonly #broker: Shared
  /** Until when each client gets the real leaders. */
  readonly #direct = new Cache<string, number>({ entriesMax: CLIENTS_MAX })
  readonly #troubles = new Cache<string, { sinceMs: number; lastMs: number }>({
    entriesMax: CLIENTS_MAX,
  })
  #hasWarned = false

  constructor(broker: Shared) {
    const { member, partitions, ports } = broker
    this.#broker = broker
    member.peers.handle(ROUTE_DIRECTLY, async ({ client, others }) => {
      this.#direct.set(client, ports.clock.monotonicMs() + DIRECT_MS)
      await this.#tell(others, client)
      return {}
    })
    member.peers.handle(ASK_OFFSET, (query) => answerQuery(leaderLookup(partitions), query))
  }

  /** The zone that the client names, or null. */
  hintOf({ clientId }: Client): string | null {
    const { member } = this.#broker
    return hintedZone(clientId, () =>
      member
        .image()
        .brokers()
        .flatMap(({ rack }) => rack || []),
    )
  }

  /** Like `hintOf`, but null while the client must talk to the real leaders. */
  zoneOf(client: Client): string | null {
    const zone = this.hintOf(client)
    return zone !== null && this.#isDirect(keyOf(client)) ? null : zone
  }

  #isDirect(key: string): boolean {
    return (this.#direct.get(key) ?? -Infinity) > this.#broker.ports.clock.monotonicMs()
  }

  /**
   * A broker that was away lacks the clients that get the real leaders. They would alternate
   * between two routes, so one of the other brokers announces them again.
   */
  onMetadata({ brokers, image }: ImageDelta): void {
    if (!brokers.some((id) => image.isLive(id))) return
    const { member, supervisor } = this.#broker
    const teller = image.liveBrokers().find(({ id }) => !brokers.includes(id))
    if (teller?.id !== member.peers.selfId) return
    const announceAll = async (): Promise<void> => {
      for (const key of this.#direct.keys()) if (this.#isDirect(key)) await this.#announce(key)
    }
    supervisor.watch('route a client', announceAll())
  }

  /** Whether a topic has stand-ins. */
  covers(topic: TopicImage | undefined): boolean {
    return topic !== undefined && this.#broker.partitions.byId(topic.id)?.storage === 'bucket'
  }

  /** The broker that a zone's clients get as the leader. `canReach` tests their listener. */
  standIn(zone: string, partition: PartitionImage, canReach: (id: number) => boolean): number {
    return standInOf(this.#broker.member.image(), zone, partition, canReach)
  }

  standInsOf(client: Client): StandIns | null {
    const zone = this.zoneOf(client)
    if (zone === null) return null
    if (needsNewEpoch(client.software)) return this.#ignoreHint(client)
    return {
      key: `${zone} ${this.#broker.member.image().property(BUCKETLESS_PROPERTY)}`,
      covers: (topic) => this.covers(topic),
      of: (partition, canReach) => this.standIn(zone, partition, canReach),
    }
  }

  #ignoreHint({ clientId, software }: Client): null {
    if (this.#hasWarned) return null
    this.#hasWarned = true
    this.#broker.ports.telemetry.log('warn', 'a zone hint is ignored', {
      clientId,
      software: `${software?.name} ${software?.version}`,
      advice: 'upgrade the client to librdkafka 2.8 or later',
    })
    return null
  }

  /** A `client.rack` counts as a hint, unless the client has one. It gets no stand-ins for that. */
  forFetch(given: Client, rack: string): FetchRoute | null {
    const hasStandIns = rack === '' || this.hintOf(given) !== null
    const { identity, clientId } = given
    const client = hasStandIns ? given : { identity, clientId: `stratalog_az=${rack},${clientId}` }
    const zone = this.hintOf(client)
    if (zone === null) return null
    return {
      hasStandIns,
      // After a follower has failed the client, a redirect would lead back to it.
      mayRedirect: () => this.zoneOf(client) !== null,
      isOutOfRange: (partition, at) => this.#isOutOfRange(partition, at),
      onRefusal: (partition) =>
        this.cannotServe(client, hasStandIns && !this.#canServeReads(zone, partition)),
      onFailure: () => this.cannotServe(client, false),
    }
  }

  /** No wait helps if the zone has no replica, or if reads need the leader. */
  #canServeReads(zone: string, { topicId, index }: PartitionIdentity): boolean {
    const { member, partitions } = this.#broker
    const image = member.image()
    const isNear = (id: number): boolean => image.isLive(id) && image.broker(id)?.rack === zone
    const hasReplica = image.partition(topicId, index)?.copyset.some(isNear) === true
    return hasReplica && partitions.byId(topicId)?.replicas[index]?.allowsFollowerReads !== false
  }

  onRequest(client: Client, apiKey: number): void {
    if (LEADER_APIS.has(apiKey)) this.cannotServe(client, true)
  }

  /**
   * Sends the client to the real leaders if `isLasting`, or if this repeats for some seconds. With
   * a `connection`, only the repetitions on that one count.
   */
  cannotServe(client: Client, isLasting: boolean, connection = -1): void {
    const { ports, supervisor } = this.#broker
    if (this.hintOf(client) === null) return
    const key = keyOf(client)
    const lastMs = ports.clock.monotonicMs()
    const known = this.#troubles.get(`${connection} ${key}`)
    const isNew = known === undefined || lastMs - known.lastMs > TROUBLE_GAP_MS
    const sinceMs = isNew ? lastMs : known.sinceMs
    const isDue = lastMs - sinceMs >= TROUBLE_MS || (isLasting && this.zoneOf(client) !== null)
    // A broker may miss the call or restart, so it is repeated while the trouble lasts.
    this.#troubles.set(`${connection} ${key}`, { sinceMs: isDue ? lastMs : sinceMs, lastMs })
    if (isDue) supervisor.watch('route a client', this.#announce(key))
  }

  /** A broker that this one cannot reach would go on naming it, so a third one tells it. */
  async #announce(client: string): Promise<void> {
    const { member } = this.#broker
    const { selfId } = member.peers
    const live = member.image().liveBrokers()
    const ids = live.map(({ id }) => id).filter((id) => id !== selfId)
    const others = await this.#tell([selfId, ...ids], client)
    const third = ids.find((id) => !others.includes(id))
    if (others.length > 0 && third !== undefined)
      await member.peers.tryCall(ROUTE_DIRECTLY, third, { client, others })
  }

  /** Returns the brokers that did not respond. */
  async #tell(ids: readonly number[], client: string): Promise<number[]> {
    const { peers } = this.#broker.member
    const { errors } = await peers.callAll(ROUTE_DIRECTLY, ids, { client, others: [] })
    return [...errors.keys()]
  }

  ask(client: Client, query: OffsetQuery): Promise<OffsetAnswer> | null {
    const { member } = this.#broker
    const { peers } = member
    const topic = member.image().topicByName(query.topic)
    const leader = topic?.partitions.get(query.index)?.leader ?? peers.selfId
    if (leader === peers.selfId || !this.covers(topic) || this.hintOf(client) === null) return null
    return peers.tryCall(ASK_OFFSET, leader, query, { timeoutMs: QUERY_MS }).then((answer) => {
      if (answer === null) this.cannotServe(client, false)
      return answer ?? unanswered(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    })
  }

  async #isOutOfRange({ topicId, index }: PartitionIdentity, at: number): Promise<boolean> {
    const { log } = this.#broker
    try {
      // The client may have its offset from a leader that this broker does not know yet.
      await log.fresh.catchUp()
      const { start, end } = await log.bounds({ topicId, partition: index }, UNCOMMITTED)
      return at < start || at > end
    } catch (error) {
      if (error instanceof OperatingError || error instanceof KafkaError) return false
      throw error
    }
  }
}
