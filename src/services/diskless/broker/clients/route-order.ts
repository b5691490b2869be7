// Keeps the order of producers without sequence numbers while their route changes. An ordinary
// leader appends a batch as it arrives. A diskless batch first waits for its upload, and meanwhile
// its producer may send the next one to a new leader or stand-in.
//
// Each batch gets a stamp: the last metadata version that named this broker to its client.
//
// 1. The first batch on a route waits until the other brokers have ended the client's batches with
//    older stamps. A move therefore fails no batch. A refusal would not do: it comes late, and
//    librdkafka repeats the batch behind its successors even with retries=0.
// 2. A broker may be silent, or get a batch late. So no batch is appended after one of its client
//    with a newer stamp. It gets NOT_LEADER_OR_FOLLOWER, as on an ordinary topic.
//
// A stand-in changes without a new epoch, so outdated metadata can lead a client back to its former
// route. No broker can tell those batches from earlier ones, so it warns of every such producer.
import { assert } from '../../../../base/assert.ts'
import { Cache } from '../../../../base/collections/cache.ts'
import { crc32cRange } from '../../../../base/crc32c.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { BUCKETLESS_PROPERTY } from '../../../../cluster/decide/bucketless.ts'
import { firstEpoch } from '../../../../cluster/decide/first-epochs.ts'
import { isDiskless } from '../../../../cluster/decide/storage-mode.ts'
import type { ImageDelta } from '../../../../cluster/image-delta.ts'
import type { ClusterImage, TopicImage } from '../../../../cluster/image.ts'
import { LogLimiter } from '../../../../flow/log-limiter.ts'
import type { PartitionIdentity } from '../../../../log/store/log-host.ts'
import type { Partition } from '../../../../replication/partition.ts'
import type { BucketWrite, Placed, Sender } from '../../../../broker/policies/storage.ts'
import type { Shared } from '../../../../broker/assembly/declaration.ts'
import { END_ROUTES, type RouteEnd, type Ticket } from '../methods.ts'
import { storeError } from '../packer.ts'
import { RefusedPlaceholder, isRefusal } from '../refusals.ts'
import { TOO_LATE, isAbandoned, type Writer } from '../writer.ts'
import { needsNewEpoch, type Zones } from '../zones.ts'
import { PlaceholderQueue } from './placeholder-queue.ts'

/** The longest wait for older batches. It ends before the call does. */
const DRAIN_MS = 2_000
/** The pairs of client and partition that a broker remembers. */
const FLOWS_MAX = 100_000
/** Each producer is named once a day. */
const WARNINGS = { windowMs: 86_400_000, linesMax: 1000, senderLinesMax: 100 }

const encoder = new TextEncoder()
/** The latest result of `clientOf` for each connection. */
const clients = new WeakMap<object, { readonly clientId: string; readonly hash: number }>()

/** Producers that share all these traits count as one. That costs a wait or a retry at most. */
function clientOf({ identity, clientId, software, connection }: Sender): number {
  const known = clients.get(connection)
  if (known?.clientId === clientId) return known.hash
  const { principal, host, listener } = identity
  const bytes = encoder.encode([principal, host, listener, software.version, clientId].join('\n'))
  const hash = crc32cRange(bytes, 0, bytes.length) | 0
  clients.set(connection, { clientId, hash })
  return hash
}

const keyOf = (client: number, { topicId, index }: PartitionIdentity): string =>
  `${client} ${index} ${topicId}`

/** Whether a leader may append the batch of `ticket` after that of `last`, from the same client. */
export function mayFollow(last: Ticket | undefined, ticket: Ticket): boolean {
  if (last === undefined || last.broker === ticket.broker) return true
  // The metadata does not show all changes of route, so a batch that has waited wins a tie.
  return ticket.stamp > last.stamp || (ticket.stamp === last.stamp && ticket.hasWaited)
}

/** One client's batches for one partition on this broker. */
interface Flow {
  stamp: number
  /** The route and the `absences` for which the other brokers were asked. */
  route: string | number | null
  askedAt: number
  /** Counts the signs that the client has been elsewhere. Each starts a new route. */
  absences: number
}

interface Pending extends Pick<BucketWrite, 'deadlineMs' | 'requester'>, Pick<Ticket, 'stamp'> {
  /** Set once another broker has stopped waiting for it. Their stamps may be equal. */
  isOvertaken?: true
}

const rerouted = (): Promise<never> => Promise.reject(new RefusedPlaceholder('rerouted'))

/** A flow with batches that have no result yet. */
interface Busy {
  readonly flow: Flow
  readonly pending: Map<Promise<unknown>, Pending>
  readonly queue: PlaceholderQueue
}

/** Sends a placeholder to its leader. */
type Append = (placeholder: Uint8Array, ticket?: Ticket) => Promise<Placed>

/** Both rules on one broker. */
export class RouteOrder {
  readonly #broker: Shared
  readonly #zones: Zones
  readonly #writer: Writer
  readonly #flows = new Cache<string, Flow>({ entriesMax: FLOWS_MAX })
  /** The flows that must not be evicted. */
  readonly #busy = new Map<string, Busy>()
  /** The newest stamp with which another broker has started a route, by `keyOf`. */
  readonly #ended = new Cache<string, number>({ entriesMax: FLOWS_MAX })
  /** The ticket with the newest stamp that this leader has admitted, by `keyOf`. */
  readonly #admitted = new Cache<string, Ticket>({ entriesMax: FLOWS_MAX })
  /** By diskless topic and partition, the last version in which this broker led. 0 is unknown. */
  readonly #ledUntil = new Map<string, Map<number, number>>()
  /** By topic, the last version in which it took plain batches. */
  readonly #plainUntil = new Map<string, number>()
  /** By client, the question that still takes partitions in this turn. */
  readonly #asking = new Map<number, { ends: RouteEnd[]; readonly answered: Promise<unknown> }>()
  readonly #warnings = new LogLimiter(WARNINGS)
  /** Counts the changes among the brokers, each of which may change stand-ins. */
  #brokerChanges = 0

  constructor(broker: Shared, zones: Zones, writer: Writer) {
    this.#broker = broker
    this.#zones = zones
    this.#writer = writer
    broker.member.peers.handle(END_ROUTES, ({ client, ends }) => this.#end(client, ends))
    const image = broker.member.image()
    for (const topic of image.allTopics()) this.#follow(image, topic)
  }

  get #selfId(): number {
    return this.#broker.member.peers.selfId
  }

  onMetadata(delta: ImageDelta): void {
    const { image, before } = delta
    if (delta.brokers.length > 0) this.#brokerChanges++
    for (const { id } of delta.removedTopics) {
      this.#ledUntil.delete(id)
      this.#plainUntil.delete(id)
    }
    for (const id of delta.topicConfigs) {
      const former = before.topicById(id)
      if (former && !isDiskless(former.configs) && this.#ledUntil.has(id))
        this.#plainUntil.set(id, before.version)
      this.#follow(image, image.topicById(id))
    }
    for (const { topicId, index } of delta.partitions) {
      const { leader, leaderEpoch = Infinity } = before.partition(topicId, index) ?? {}
      const hasSkipped = (image.partition(topicId, index)?.leaderEpoch ?? 0) > leaderEpoch + 1
      if (hasSkipped || leader === this.#selfId)
        this.#ledUntil.get(topicId)?.set(index, before.version)
    }
  }

  #follow(image: ClusterImage, topic: TopicImage | undefined): void {
    if (topic === undefined || !isDiskless(topic.configs) || this.#ledUntil.has(topic.id)) return
    const first = firstEpoch(image, topic.name)
    const moved = [...topic.partitions.values()].filter(({ leaderEpoch }) => leaderEpoch > first)
    this.#ledUntil.set(topic.id, new Map(moved.map(({ index }) => [index, 0])))
  }

  /** The client's present route. `stamp` is null if no metadata can have led it to this broker. */
  #routeOf(sender: Sender, { topicId, index }: PartitionIdentity) {
    const image = this.#broker.member.image()
    const partition = image.partition(topicId, index)
    const epoch = partition?.leaderEpoch ?? -1
    const hasHint = this.#zones.hintOf(sender) !== null
    const mayReturn = hasHint && !needsNewEpoch(sender.software)
    const zone = mayReturn ? this.#zones.zoneOf(sender) : null
    const named =
      zone === null || partition === undefined
        ? partition?.leader
        : this.#zones.standIn(zone, partition, sender.canReach)
    const isNamed = named === this.#selfId
    const former = this.#ledUntil.get(topicId)?.get(index) ?? (hasHint ? 0 : null)
    const marks = hasHint && image.property(BUCKETLESS_PROPERTY)
    const name = hasHint ? `${epoch} ${zone} ${this.#brokerChanges} ${marks}` : epoch
    return { epoch, mayReturn, isNamed, name, stamp: isNamed ? image.version : former }
  }

  /** Uploads a batch that has no sequence number, and appends it in its turn. */
  write(sender: Sender, write: BucketWrite, append: Append): Promise<Placed> {
    const to = { topicId: write.topicId, index: write.index }
    const { deadlineMs, requester = null } = write
    const client = clientOf(sender)
    const key = keyOf(client, to)
    const { flow, pending, queue } = this.#enter(key)
    const { absences } = flow
    const route = this.#routeOf(sender, to)
    let stamp = route.stamp === null ? null : (flow.stamp = Math.max(flow.stamp, route.stamp))
    if (route.mayReturn) this.#warn(sender)
    const batch: Pending = { deadlineMs, requester, stamp: stamp ?? 0 }
    const commit = (placeholder: Uint8Array): Promise<Placed> => {
      // The client may have heard of this broker's takeover before the broker did.
      const { name, stamp: latest } = stamp === null ? this.#routeOf(sender, to) : route
      stamp ??= latest
      if (stamp === null) return append(placeholder)
      const hasWaited = flow.route !== name || flow.askedAt !== absences
      flow.route = name
      flow.askedAt = absences
      if (hasWaited) this.#wait(queue, client, { ...to, stamp })
      // A later leader knows nothing of the batches that its predecessors have admitted.
      const ticket = { client, broker: this.#selfId, stamp, hasWaited, epochMax: route.epoch + 1 }
      const send = (): Promise<Placed> => {
        if (batch.isOvertaken) return rerouted()
        const isLate = isAbandoned(batch, this.#broker.ports.clock)
        return isLate ? Promise.reject(storeError(TOO_LATE)) : append(placeholder, ticket)
      }
      return queue.add(send)
    }
    const endedAt = this.#ended.get(key) ?? -1
    const isOvertaken = stamp !== null && (route.isNamed ? stamp < endedAt : stamp <= endedAt)
    const writing = isOvertaken ? rerouted() : this.#writer.write(write, commit)
    const end = (error: unknown): void => {
      pending.delete(ended)
      if (pending.size === 0) this.#busy.delete(key)
      if (!isRefusal(error, 'rerouted')) return
      flow.absences++
      // Brokers may disagree on who gets the real leaders. If this lasts, all are told again.
      this.#zones.cannotServe(sender, false, sender.connection.id)
    }
    const ended: Promise<unknown> = writing.then(end, end)
    pending.set(ended, batch)
    return writing
  }

  #warn({ identity: { principal }, clientId }: Sender): void {
    const { clock, telemetry } = this.#broker.ports
    if (!this.#warnings.admits(clock.monotonicMs(), clientId, principal)) return
    const advice = 'its stand-in can change while it has batches in flight; enable idempotence'
    telemetry.log('warn', 'a producer can lose its order', { principal, clientId, advice })
  }

  #enter(key: string): Busy {
    const known = this.#busy.get(key)
    if (known !== undefined) return known
    const flow = this.#flows.get(key) ?? {
      stamp: 0,
      route: null,
      askedAt: 0,
      absences: 0,
    }
    const busy = { flow, pending: new Map(), queue: new PlaceholderQueue(this.#broker.ports.clock) }
    this.#flows.set(key, flow)
    this.#busy.set(key, busy)
    return busy
  }

  /** Holds the flow's placeholders until the other brokers have ended their older routes. */
  #wait(queue: PlaceholderQueue, client: number, end: RouteEnd): void {
    const { member, ports } = this.#broker
    const ask = async (ends: RouteEnd[]): Promise<unknown> => {
      await nextTurn(ports.clock)
      this.#asking.delete(client)
      const brokers = member.image().liveBrokers()
      const others = brokers.flatMap(({ id }) => (id === this.#selfId ? [] : id))
      return member.peers.callAll(END_ROUTES, others, { client, ends })
    }
    const ends: RouteEnd[] = []
    const question = this.#asking.get(client) ?? { ends, answered: ask(ends) }
    this.#asking.set(client, question)
    question.ends.push(end)
    queue.holdUntil(question.answered)
  }

  /** Resolves once a client's batches with these or older stamps have their results. */
  async #end(client: number, ends: readonly RouteEnd[]): Promise<object> {
    const { clock } = this.#broker.ports
    const older = ends.flatMap((end) => {
      const key = keyOf(client, end)
      const { flow = this.#flows.peek(key), pending = [] } = this.#busy.get(key) ?? {}
      this.#ended.set(key, Math.max(this.#ended.get(key) ?? 0, end.stamp))
      if (flow !== undefined) flow.absences++
      return [...pending].filter(
        ([, batch]) => batch.stamp <= end.stamp && !isAbandoned(batch, clock),
      )
    })
    const timeUp = Promise.withResolvers<void>()
    const cancel = clock.after(DRAIN_MS, timeUp.resolve)
    await Promise.race([Promise.all(older.map(([ended]) => ended)), timeUp.promise]).finally(cancel)
    for (const [, batch] of older) batch.isOvertaken = true
    return {}
  }

  /** Whether a leader may append the batch of `ticket` now. */
  admits(leader: Partition, ticket: Ticket): boolean {
    const key = keyOf(ticket.client, leader)
    const last = this.#admitted.get(key)
    if (leader.leaderEpoch > ticket.epochMax || !mayFollow(last, ticket)) return false
    // Plain batches have no tickets. They are on a newer route than all from before the topic left
    // the mode, also after its return.
    const isPlain =
      this.#broker.partitions.byId(leader.topicId)?.storage !== 'bucket' ||
      ticket.stamp <= (this.#plainUntil.get(leader.topicId) ?? -1)
    if (isPlain && ticket.broker !== this.#selfId) return false
    const isNewest = ticket.stamp >= (last?.stamp ?? 0)
    assert(isNewest || last?.broker === ticket.broker, 'No batch follows one from a newer route')
    if (isNewest && (ticket.stamp !== last?.stamp || ticket.broker !== last.broker))
      this.#admitted.set(key, ticket)
    return true
  }
}
