// Sends each drained batch to its partition's leader, on any broker. It never retries.
// A failed batch stays in the intake, and the next round appends it in order.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Appended } from '../../ports/upstream.ts'
import { producerId } from '../../record/header.ts'
import { isTransient } from '../../tier/intake/drain.ts'
import type { IntakeBatch } from '../../tier/intake/intake-object.ts'
import type { BrokerUpstream } from '../upstream/broker-upstream.ts'
import { drainsTopic, hasPeers, type TierMember } from './membership.ts'

/** Time limit of an append on another broker. */
const CALL_MS = 10_000

const APPEND_INTAKE: PeerMethod<IntakeBatch & { readonly topicId: string }, Appended> = peerMethod(
  'AppendIntake',
  [
    ['topicId', 'uuid'],
    ['partition', 'int32'],
    ['bytes', 'bytes'],
  ],
  [
    ['baseOffset', 'int64'],
    ['endOffset', 'int64'],
    ['isDuplicate', 'bool'],
  ],
)

/** Dependencies of IntakeRouter. */
export interface IntakeRouterDeps {
  readonly member: TierMember
  readonly clock: Clock
  /** Appends to the partitions that this broker leads. */
  readonly upstream: Pick<BrokerUpstream, 'append'>
}

const moved = (): OperatingError =>
  new OperatingError('retry', 'The leader of the partition has changed')

/** Appends intake batches anywhere in the cluster. */
export class IntakeRouter {
  readonly #deps: IntakeRouterDeps
  /** The last append in flight, by partition and producer. The drain's waves bound its size. */
  readonly #last = new Map<string, Promise<Appended>>()
  /** The first append in flight, by partition. */
  readonly #first = new Map<string, Promise<Appended>>()

  constructor(deps: IntakeRouterDeps) {
    this.#deps = deps
  }

  /** Accepts batches from the drains of other brokers. */
  start(): void {
    const { member } = this.#deps
    member.peers.handle(APPEND_INTAKE, ({ topicId, ...batch }) => {
      // This broker's metadata may lag, so an unknown partition is no reason to reject records.
      if (member.image().partition(topicId, batch.partition) === undefined) throw moved()
      return this.#appendHere(topicId, batch)
    })
  }

  /**
   * Appends a batch. In a cluster it waits for the partition's first batch, and for the producer's
   * previous one. A leader that is taking over could reject those and accept this one.
   */
  async append(topicId: string, batch: IntakeBatch): Promise<Appended> {
    if (!hasPeers(this.#deps.member)) return this.#appendHere(topicId, batch)
    const place = `${topicId}/${batch.partition}`
    const key = `${place}/${producerId(batch.bytes, 0)}`
    const appended = this.#appendAfter(
      [this.#first.get(place), this.#last.get(key)],
      topicId,
      batch,
    )
    if (!this.#first.has(place)) this.#first.set(place, appended)
    this.#last.set(key, appended)
    try {
      return await appended
    } finally {
      if (this.#first.get(place) === appended) this.#first.delete(place)
      if (this.#last.get(key) === appended) this.#last.delete(key)
    }
  }

  async #appendAfter(
    earlier: readonly (Promise<Appended> | undefined)[],
    topicId: string,
    batch: IntakeBatch,
  ): Promise<Appended> {
    const { member, clock } = this.#deps
    for (const previous of earlier) {
      await previous?.catch((error: unknown) => {
        if (isTransient(error)) throw error
      })
    }
    const { selfId } = member.peers
    const leader = member.image().partition(topicId, batch.partition)?.leader ?? selfId
    if (leader < 0 || !drainsTopic(member, topicId)) throw moved()
    if (leader === selfId) return this.#appendHere(topicId, batch)
    const deadlineMs = clock.monotonicMs() + CALL_MS
    return member.peers.call(APPEND_INTAKE, leader, { topicId, ...batch }, { deadlineMs })
  }

  #appendHere(topicId: string, { partition, bytes }: IntakeBatch): Promise<Appended> {
    const topic = this.#deps.member.image().topicById(topicId)?.name
    if (topic === undefined) {
      const text = 'The topic has been deleted: send the records to another'
      return Promise.reject(new KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, text))
    }
    return this.#deps.upstream.append({ topic, partition }, bytes, { isFromIntake: true })
  }
}
