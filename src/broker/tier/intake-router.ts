// Sends each drained batch to its partition's leader, on any broker. It never retries.
// A failed batch stays in the intake, and the next round appends it in order.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Appended } from '../../ports/upstream.ts'
import { producerId } from '../../record/header.ts'
import { isTransient } from '../../tier/intake/drain.ts'
import type { IntakeBatch } from '../../tier/intake/intake-object.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import { APPENDED, TARGET } from '../cluster-log/methods.ts'
import { rejectInternal } from '../upstream/broker-upstream.ts'
import { drainsTopic, hasPeers, type TierMember } from './membership.ts'

const APPEND_INTAKE: PeerMethod<IntakeBatch & { readonly topicId: string }, Appended> = peerMethod(
  'AppendIntake',
  [...TARGET, ['bytes', 'bytes']],
  APPENDED,
)

/** Dependencies of IntakeRouter. */
export interface IntakeRouterDeps {
  readonly member: TierMember
  readonly log: Pick<ClusterLog, 'route' | 'appendHere'>
  /** Merges a put or delete of a table, and calls `append` for any other batch. */
  readonly tables: {
    drain(topicId: string, batch: Uint8Array, append: () => Promise<Appended>): Promise<Appended>
  }
}

const moved = (): OperatingError =>
  new OperatingError('retry', 'The leader of the partition has changed')

const deleted = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_ID,
    'The topic has been deleted: send the records to another',
  )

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
    const { member, log } = this.#deps
    for (const previous of earlier) {
      await previous?.catch((error: unknown) => {
        if (isTransient(error)) throw error
      })
    }
    if (!drainsTopic(member, topicId)) throw moved()
    if (member.image().topicById(topicId) === undefined) throw deleted()
    return log.route(
      { topicId, partition: batch.partition },
      {},
      {
        kind: 'single attempt',
        local: () => this.#appendHere(topicId, batch),
        remote: (send) => send(APPEND_INTAKE, { topicId, ...batch }),
      },
    )
  }

  async #appendHere(topicId: string, { partition, bytes }: IntakeBatch): Promise<Appended> {
    const topic = this.#deps.member.image().topicById(topicId)
    if (topic === undefined) throw deleted()
    rejectInternal(topic.name)
    const { tables, log } = this.#deps
    return tables.drain(topicId, bytes, () =>
      log.appendHere({ topicId, partition }, bytes, { isFromIntake: true }),
    )
  }
}
