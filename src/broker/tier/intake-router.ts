// Sends each drained batch to its partition's leader, on any broker. It never retries.
// A failed batch stays in the intake, and the next round appends it in order.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, isDamage } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compression } from '../../ports/compression.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { UNCOMMITTED, type Appended } from '../../ports/upstream.ts'
import { compareBatch } from '../../record/compare.ts'
import { producerId } from '../../record/header.ts'
import { isTransient } from '../../tier/intake/drain.ts'
import type { IntakeBatch } from '../../tier/intake/intake-object.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import { APPENDED, TARGET } from '../cluster-log/methods.ts'
import { rejectInternal } from '../upstream/broker-upstream.ts'
import { drainsTopic, hasPeers, type TierMember } from './membership.ts'

/** Both batches of a comparison have passed the limits of their topic. */
export const DECOMPRESSED_BYTES_MAX: number = 1024 * MiB

/** The warning for a duplicate whose original is deleted. Its receipt is like any other. */
export const UNCOMPARED = 'a batch is dropped as a duplicate without a comparison'

/** A batch with its topic. See `DrainDeps.append`. */
interface Addressed extends IntakeBatch {
  readonly topicId: string
  readonly needsProducer: boolean
}

const APPEND_INTAKE: PeerMethod<Addressed, Appended> = peerMethod(
  ['AppendIntake', 52, 'forward'],
  [...TARGET, ['bytes', 'bytes'], ['needsProducer', 'bool', { tag: 0 }]],
  [...APPENDED, ['partition', 'int32', { tag: 0, default: -1 }]],
)

/** Dependencies of IntakeRouter. */
export interface IntakeRouterDeps {
  readonly member: TierMember
  readonly log: Pick<ClusterLog, 'atLeader' | 'appendHere' | 'read'>
  readonly compression: Compression
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly telemetry: Pick<Telemetry, 'log'>
  /** Takes the batches that a service merges with its state, and calls `append` for any other. */
  readonly merger: {
    drain(topicId: string, batch: Uint8Array, append: () => Promise<Appended>): Promise<Appended>
    readonly isMerged: (batchView: Uint8Array) => boolean
    /** See `DrainDeps.isRecalled`. */
    readonly isRecalled: (batchView: Uint8Array) => boolean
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
  readonly #lines = new LogLimiter({ linesMax: 10 })

  constructor(deps: IntakeRouterDeps) {
    this.#deps = deps
  }

  /** Accepts batches from the drains of other brokers. */
  start(): void {
    const { member } = this.#deps
    member.peers.handle(APPEND_INTAKE, (batch) => {
      // This broker's metadata may lag, so an unknown partition is no reason to reject records.
      if (member.image().partition(batch.topicId, batch.partition) === undefined) throw moved()
      return this.#appendHere(batch)
    })
  }

  /**
   * Appends a batch. In a cluster it waits for the partition's first batch, and for the producer's
   * previous one. A leader that is taking over could reject those and accept this one.
   */
  async append(batch: Addressed): Promise<Appended> {
    if (!hasPeers(this.#deps.member)) return this.#appendHere(batch)
    const place = `${batch.topicId}/${batch.partition}`
    const key = `${place}/${producerId(batch.bytes, 0)}`
    const appended = this.#appendAfter([this.#first.get(place), this.#last.get(key)], batch)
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
    batch: Addressed,
  ): Promise<Appended> {
    const { topicId } = batch
    const { member, log } = this.#deps
    for (const previous of earlier) {
      await previous?.catch((error: unknown) => {
        if (isTransient(error)) throw error
      })
    }
    if (!drainsTopic(member, topicId)) throw moved()
    if (member.image().topicById(topicId) === undefined) throw deleted()
    const target = { topicId, partition: batch.partition }
    return log.atLeader(target, APPEND_INTAKE, batch, 'single attempt')
  }

  async #appendHere(batch: Addressed): Promise<Appended> {
    const { topicId, partition, bytes, needsProducer } = batch
    const topic = this.#deps.member.image().topicById(topicId)
    if (topic === undefined) throw deleted()
    rejectInternal(topic.name)
    const { merger, log } = this.#deps
    return merger.drain(topicId, bytes, async () => {
      const options = { isFromIntake: true, needsProducer }
      const appended = await log.appendHere({ topicId, partition }, bytes, options)
      if (appended.isDuplicate) await this.#checkSame(topic.name, batch, appended.baseOffset)
      return appended
    })
  }

  /** Rejects a duplicate that has other records than the original, which the log would drop. */
  async #checkSame(topic: string, batch: Addressed, from: number): Promise<void> {
    const { log, compression, clock, telemetry } = this.#deps
    const { topicId, partition, bytes } = batch
    const found = await log
      .read({ topicId, partition }, { from, bytesMax: 1, waitMs: 0 }, UNCOMMITTED)
      .catch((error: unknown) => {
        // An original that is deleted or damaged must not hold up the intake for ever.
        if (isDamage(error) || (error instanceof KafkaError && !isTransient(error))) return null
        throw error
      })
    try {
      const source = { compression, decompressedMax: DECOMPRESSED_BYTES_MAX }
      const comparison = compareBatch(found?.parts ?? [], from, bytes, source)
      const producer = producerId(bytes, 0)
      if (comparison === 'gone' && this.#lines.admits(clock.monotonicMs(), String(producer))) {
        const fields = { topic, partition, producer, offset: from }
        telemetry.log('warn', UNCOMPARED, fields)
      }
      if (comparison !== 'different') return
    } finally {
      found?.release()
    }
    throw new KafkaError(
      ErrorCode.INVALID_RECORD,
      'The key or sequence was first sent with different records: use a new one for new records',
    )
  }
}
