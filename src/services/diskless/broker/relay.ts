// Brings the placeholders of Kafka producers to their leaders. The placeholders of one pack, topic,
// leader and copyset share a call, so a copyset without a quorum delays no other. Calls arrive in
// order, and the leader appends in that order.
//
// Nothing is repeated here. The client gets a retriable error, and its sequence number decides.
// clients/placeholder-queue.ts repeats for clients that have none.
import { concatBytes } from '../../../base/bytes.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { failureOf } from '../../../peer/calls.ts'
import { PLACEHOLDER_BYTES } from '../../../record/placeholder.ts'
import type { Partition, Refusal } from '../../../replication/partition.ts'
import type { Placed } from '../../../broker/policies/storage.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { RouteOrder } from './clients/route-order.ts'
import { APPEND_PLACEHOLDERS, type Origin, type Placement, type Ticket } from './methods.ts'
import type { Predecessors } from './predecessors.ts'
import { REFUSALS, errorOf } from './refusals.ts'

/** The time for the leader's checks and its write quorum, and for the whole call. */
const APPEND_MS = 10_000
const CALL_MS = APPEND_MS + 2_000

interface Entry {
  readonly index: number
  readonly placeholder: Uint8Array
  readonly ticket: Ticket | undefined
}

interface Call {
  readonly leader: number
  readonly origin: Origin
  readonly entries: (Entry & { readonly outcome: PromiseWithResolvers<Placed> })[]
}

const failed = (code: number, message: string | null = null): Placement => {
  return { code, message: message ?? '', baseOffset: -1, logAppendTimeMs: -1, logStartOffset: 0 }
}

const refused = ({ code, message }: Refusal): Promise<Placement> =>
  Promise.resolve(failed(code, message))

/** Both sides of the relay on one broker. */
export class Relay {
  readonly #broker: Shared
  readonly #predecessors: Predecessors
  readonly #routes: RouteOrder
  /** The calls that still take placeholders in this turn. */
  readonly #gathering = new Map<string, Call>()
  /** The copysets of those calls. A partition that changed its call could overtake itself. */
  #image: ClusterImage | null = null
  /** The leader of each running call. */
  readonly #running = new Map<AbortController, number>()
  /** By partition, resolves once the last placeholder that had to wait is appended. */
  readonly #turns = new Map<string, Promise<unknown>>()

  constructor(broker: Shared, predecessors: Predecessors, routes: RouteOrder) {
    this.#broker = broker
    this.#predecessors = predecessors
    this.#routes = routes
    broker.member.peers.handle(APPEND_PLACEHOLDERS, async (request) => {
      const deadlineMs = broker.ports.clock.monotonicMs() + APPEND_MS
      const tickets = new Map(request.tickets.map(({ at, ticket }) => [at, ticket]))
      const results = request.indexes.map((index, i) => {
        const at = i * PLACEHOLDER_BYTES
        const placeholder = request.placeholders.subarray(at, at + PLACEHOLDER_BYTES)
        return this.#appendInOrder(
          request,
          { index, placeholder, ticket: tickets.get(i) },
          deadlineMs,
        )
      })
      return { results: await Promise.all(results) }
    })
  }

  /** Resolves once a write quorum holds the placeholder. Rejects with a KafkaError. */
  append(origin: Origin, { index, placeholder, ticket }: Entry): Promise<Placed> {
    const { partitions, ports, supervisor } = this.#broker
    const leader = partitions.describe(origin.topicId, index)?.leader ?? -1
    const { topicId, version, transactionalId } = origin
    this.#image ??= partitions.image()
    const copyset = this.#image.partition(topicId, index)?.copyset.toSorted().join()
    const key = `${leader} ${copyset} ${topicId} ${version} ${JSON.stringify(transactionalId)}`
    const call = this.#gathering.get(key) ?? { leader, origin, entries: [] }
    const outcome = Promise.withResolvers<Placed>()
    if (call.entries.push({ index, placeholder, ticket, outcome }) > 1) return outcome.promise
    this.#gathering.set(key, call)
    ports.clock.turn(() => {
      this.#gathering.delete(key)
      if (this.#gathering.size === 0) this.#image = null
      supervisor.watch('relay placeholders', this.#send(call))
    })
    return outcome.promise
  }

  /** Ends the calls to brokers that the controller has fenced. They may be hung. */
  abandonFenced(): void {
    const image = this.#broker.member.image()
    for (const [call, leader] of this.#running) {
      if (!image.isLive(leader)) call.abort(new OperatingError('retry', 'The leader was fenced'))
    }
  }

  async #send({ leader, origin, entries }: Call): Promise<void> {
    const { peers } = this.#broker.member
    const indexes = entries.map(({ index }) => index)
    const placeholders = concatBytes(entries.map(({ placeholder }) => placeholder))
    const tickets = entries.flatMap(({ ticket }, at) => (ticket ? { at, ticket } : []))
    const request = { ...origin, indexes, placeholders, tickets }
    const abort = new AbortController()
    const options = { timeoutMs: CALL_MS, signal: abort.signal }
    let results: readonly Placement[] = []
    let failure = failed(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    this.#running.set(abort, leader)
    try {
      if (leader >= 0)
        ({ results } = await peers.call(APPEND_PLACEHOLDERS, leader, request, options))
    } catch (error) {
      const isUnsent = error instanceof OperatingError && failureOf(error) !== 'unanswered'
      if (!isUnsent || abort.signal.aborted) failure = failed(ErrorCode.REQUEST_TIMED_OUT)
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
    } finally {
      this.#running.delete(abort)
      for (const [i, { outcome }] of entries.entries()) {
        const { code, message, ...placed } = results[i] ?? failure
        if (code === 0) outcome.resolve(placed)
        else outcome.reject(errorOf(code, message))
      }
    }
  }

  /** Appends now if nothing is in the way, and else after the partition's earlier placeholders. */
  #appendInOrder(origin: Origin, entry: Entry, deadlineMs: number): Promise<Placement> {
    const key = `${origin.topicId}/${entry.index}`
    const earlier = this.#turns.get(key)
    const obstacle = earlier ?? this.#obstacle(origin, entry, deadlineMs)
    if (obstacle === null) return this.#appendNow(origin, entry, deadlineMs)
    return new Promise((resolve, reject) => {
      const appendLater = async (): Promise<void> => {
        for (let next: Promise<unknown> | null = obstacle; next !== null;) {
          await next
          next = this.#obstacle(origin, entry, deadlineMs)
        }
        resolve(this.#appendNow(origin, entry, deadlineMs))
      }
      const turn: Promise<unknown> = appendLater()
        .catch(reject)
        .then(() => this.#turns.get(key) === turn && this.#turns.delete(key))
      this.#turns.set(key, turn)
    })
  }

  /** Resolves when the partition, the transaction check or the log may be ready. */
  #obstacle(
    { topicId, version, transactionalId }: Origin,
    { index, placeholder }: Entry,
    deadlineMs: number,
  ): Promise<unknown> | null {
    const { partitions, ports, log } = this.#broker
    const topic = partitions.byId(topicId)
    if (topic === null || log.waits.isClosed || ports.clock.monotonicMs() >= deadlineMs) return null
    const leader = topic.leaders[index]
    if (leader === undefined)
      return partitions.isClosed(topic, index) ? partitions.lead(topic, index) : null
    if (partitions.store.pressed) {
      return log.waits.until(deadlineMs, undefined, (wake) => {
        partitions.store.onRelief(wake)
        return () => undefined
      })
    }
    return (
      leader.pending ??
      this.#predecessors.prepare(leader, placeholder) ??
      partitions.admission.prepare(leader, placeholder, version, transactionalId, [])
    )
  }

  #appendNow(origin: Origin, entry: Entry, deadlineMs: number): Promise<Placement> {
    const { partitions } = this.#broker
    const leader = partitions.get(origin.topicId, entry.index)
    if (leader === undefined) return refused(REFUSALS.notLed)
    if (partitions.store.pressed) return Promise.resolve(failed(ErrorCode.REQUEST_TIMED_OUT))
    if (this.#predecessors.isAwaited(leader, entry.placeholder)) return refused(REFUSALS.overtakes)
    if (entry.ticket !== undefined && !this.#routes.admits(leader, entry.ticket))
      return refused(REFUSALS.rerouted)
    return this.#appendTo(leader, origin, entry.placeholder, deadlineMs)
  }

  #appendTo(
    leader: Partition,
    { version, transactionalId }: Origin,
    batchView: Uint8Array,
    deadlineMs: number,
  ): Promise<Placement> {
    const { admission } = this.#broker.partitions
    const outcome = admission.appendPlaceholder(leader, batchView, version, transactionalId)
    if (outcome.code !== 0) return refused(outcome)
    const { baseOffset, logAppendTimeMs } = outcome
    const placed = { baseOffset, logAppendTimeMs, logStartOffset: leader.log.logStart }
    return new Promise((resolve) => {
      const done = (code: number): void => resolve({ ...placed, code, message: '' })
      if (!outcome.isDuplicate) leader.acknowledged(outcome.endOffset, deadlineMs, done)
      else admission.duplicates.acknowledged(leader, outcome, { batchView, deadlineMs }, done)
    })
  }
}
