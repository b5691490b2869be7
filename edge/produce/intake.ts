// Accepts records while no broker is available. They are written durably to the bucket, and the
// client gets a receipt instead of offsets. Every batch carries a producer id, so brokers append it
// only once. An idempotent request keeps its derived id, which also deduplicates it against a copy
// sent directly to a broker. Other batches get a random id.
//
// A producer's requests can then arrive out of order. For example, request 1 went to the bucket
// during an outage, and request 2 reaches a broker that has just returned. The broker sees a
// sequence gap. `appendAfterDrain` retries request 2 until the broker has drained request 1.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { backoffMs, sleep, withRetries } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { BatchWriter } from '../../src/record/batch-writer.ts'
import { putChecksum } from '../../src/record/builder.ts'
import * as header from '../../src/record/header.ts'
import { markInDoubt, producerIdFrom } from '../../src/record/named-producers.ts'
import type { SectionSource } from '../../src/record/section.ts'
import type { IntakeStore } from '../../src/tier/intake/inbox.ts'
import type { IntakeName } from '../../src/tier/intake/intake-keys.ts'
import type { IntakeBatch } from '../../src/tier/intake/intake-object.ts'
import type { CachedTopic } from '../topic-cache.ts'
import { checkBatch } from './broker-rules.ts'
import { appendOnce, type Idempotency } from './exactly-once.ts'
import type { Records } from './records.ts'

/** Rejections by a cluster that has lost the brokers of a partition. Nothing was appended. */
const NO_QUORUM: readonly number[] = [
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.NOT_ENOUGH_REPLICAS,
]

/** The ports that the intake uses. */
export interface IntakeDeps extends SectionSource {
  readonly crypto: Pick<Crypto, 'crc32c' | 'sha256' | 'randomBytes'>
  readonly inbox: IntakeStore
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs' | 'after'>
}

/** How long a request waits for brokers to drain its producer's earlier requests. */
const DRAIN_WAIT_MS = 2_000
const DRAIN_BACKOFF = { firstMs: 25, waitMsMax: 200 }
/** The retries of a request that has overtaken its predecessor. */
const TURN_BACKOFF = { firstMs: 2, waitMsMax: 64 }

/** Whether a broker rejected records because of a sequence gap. */
const isGap = (error: unknown): boolean =>
  error instanceof KafkaError && error.code === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER

/**
 * Runs `append`, and briefly retries a sequence gap. A producer's pipelined requests use separate
 * connections, so the one with the missing records may be just behind.
 */
export function appendInTurn<T>(
  clock: Pick<Clock, 'after' | 'monotonicMs'>,
  append: () => Promise<T>,
): Promise<T> {
  return withRetries({ clock, attemptsMax: 7, isRetryable: isGap }, TURN_BACKOFF, append)
}

/** The earlier history of a request. */
export interface Arrival {
  /** The object that it must follow. */
  readonly after?: IntakeName | undefined
  /** Whether a broker may have appended it. */
  readonly isInDoubt?: boolean
}

/** Writes produce requests to the bucket. */
export class Intake {
  readonly #deps: IntakeDeps

  constructor(deps: IntakeDeps) {
    this.#deps = deps
  }

  /**
   * Whether a failed append may fall back to the intake. If its outcome is unknown, only an
   * idempotent request may.
   */
  canAccept(failure: unknown, isIdempotent: boolean): boolean {
    if (failure instanceof KafkaError) return NO_QUORUM.includes(failure.code)
    if (!(failure instanceof OperatingError)) return false
    return failure.kind === 'retry' || (failure.kind === 'fenced' && isIdempotent)
  }

  /**
   * Runs `append`, and retries a sequence gap while the topic has undrained intake objects, which
   * may hold the missing records. Throws `retry` after `DRAIN_WAIT_MS`, so that the caller queues
   * these records in the intake too.
   */
  async appendAfterDrain<T>(topicId: string, append: () => Promise<T>): Promise<T> {
    const { inbox, clock } = this.#deps
    const startMs = clock.monotonicMs()
    let shouldRetry = true
    for (let attempt = 1; ; attempt++) {
      try {
        return await append()
      } catch (error) {
        if (!isGap(error) || !shouldRetry) throw error
        if (clock.monotonicMs() - startMs > DRAIN_WAIT_MS) {
          throw new OperatingError('retry', 'Earlier records are still in the intake', error)
        }
      }
      // An empty intake allows one last attempt, because the drain may have just finished.
      shouldRetry = (await inbox.waitingSince(topicId)) !== null
      if (shouldRetry) await sleep(clock, backoffMs(attempt, DRAIN_BACKOFF))
    }
  }

  /** Stores the records of one request and returns the receipt. */
  async accept(
    topic: CachedTopic,
    idempotency: Idempotency | null,
    parts: readonly { readonly partition: number; readonly records: Records }[],
    { after, isInDoubt = false }: Arrival = {},
  ): Promise<string> {
    const batches: IntakeBatch[] = []
    for (const { partition, records } of parts) {
      if (idempotency === null) batches.push(...this.#plainBatches(topic, partition, records))
      else batches.push(...(await this.#idempotentBatches(topic, idempotency, partition, records)))
    }
    for (const batch of batches) checkBatch(this.#deps, topic, batch)
    if (isInDoubt) for (const { bytes } of batches) markInDoubt(bytes)
    return this.#deps.inbox.put(topic.info.id, batches, after)
  }

  /** Validates and stores a client-built batch, and returns the receipt. */
  async acceptBatch(
    topic: CachedTopic,
    partition: number,
    batch: Uint8Array,
    { after, isInDoubt = false }: Arrival = {},
  ): Promise<string> {
    const { crypto, inbox } = this.#deps
    checkBatch(this.#deps, topic, { partition, bytes: batch })
    const bytes = new Uint8Array(batch)
    if (header.producerId(bytes, 0) < 0) {
      const view = new DataView(bytes.buffer)
      view.setBigInt64(header.Field.producerId, BigInt(this.#randomProducerId()))
      view.setInt16(header.Field.producerEpoch, 0)
      view.setInt32(header.Field.baseSequence, 0)
      putChecksum(bytes, crypto)
    }
    if (isInDoubt) markInDoubt(bytes)
    return inbox.put(topic.info.id, [{ partition, bytes }], after)
  }

  /** Builds the batches of a request that is not idempotent. Each has its own producer id. */
  #plainBatches(
    { batchBytesMax }: CachedTopic,
    partition: number,
    records: Records,
  ): IntakeBatch[] {
    const batches: IntakeBatch[] = []
    const batch = new BatchWriter(this.#deps.crypto)
    for (let at = 0; at < records.end;) {
      batch.reset()
      at = records.fill(batch, at, batchBytesMax)
      const sender = { producerId: this.#randomProducerId(), producerEpoch: 0, baseSequence: 0 }
      if (batch.count > 0) batches.push({ partition, bytes: new Uint8Array(batch.finish(sender)) })
    }
    return batches
  }

  /** Captures exactly the batches that `appendOnce` would send to a broker. */
  async #idempotentBatches(
    { info, batchBytesMax }: CachedTopic,
    idempotency: Idempotency,
    partition: number,
    records: Records,
  ): Promise<IntakeBatch[]> {
    const batches: IntakeBatch[] = []
    const upstream: Pick<Upstream, 'append' | 'read'> = {
      append: (_, bytes) => {
        batches.push({ partition, bytes: new Uint8Array(bytes) })
        return Promise.resolve({ baseOffset: 0, endOffset: 0, isDuplicate: false })
      },
      read: () => Promise.reject(new OperatingError('retry', 'No broker answers')),
    }
    const target = { to: { topic: info.name, partition }, topic: info, batchBytesMax }
    await appendOnce({ ...this.#deps, upstream }, target, idempotency, records)
    return batches
  }

  #randomProducerId(): number {
    return producerIdFrom(this.#deps.crypto.randomBytes(8))
  }
}
