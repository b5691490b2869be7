// Takes a batch from its arrival to its placeholder. It keeps the order within each partition, and
// bounds the memory of all batches that wait.
//
// A full buffer makes producers wait while uploads are ending. Once the store stalls they get a
// retriable error instead, because a waiting request holds memory that other topics need.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, asError } from '../../../base/errors.ts'
import { eraIn } from '../../../cluster/decide/storage-mode.ts'
import { precedes } from '../../../log/state/producers.ts'
import type { PartitionIdentity } from '../../../log/store/log-host.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Counter, Histogram } from '../../../ports/telemetry.ts'
import { LATENCY_BUCKETS_S } from '../../../ports/telemetry.ts'
import * as header from '../../../record/header.ts'
import type { PackId } from '../../../record/placeholder.ts'
import { encodePack } from '../core/pack.ts'
import {
  RefusedBatch,
  type BucketWrite,
  type BucketWriter,
} from '../../../broker/policies/storage.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { unknownPartition, unknownTopic } from '../../../broker/cluster-log/partition-lookup.ts'
import { topicRules } from '../../../broker/partitions/topic-rules.ts'
import { checkBatch, type Checked } from './checks.ts'
import type { PackCache } from './pack-cache.ts'
import type { Destination, PackStores } from './pack-stores.ts'
import { Packer, storeError } from './packer.ts'

/** The memory of a write besides its bytes. It counts until the leader has responded. */
const WRITE_BYTES = 1024
/** Kafka allows an idempotent producer this many batches in flight to a partition. */
const IN_FLIGHT_MAX = 5
/** A buffer that stays full for this long has stalled. */
const STALL_MS = 2_000
/** The longest upload interval, and one slow upload. */
const FINISH_MS = 7_000

/** The writes of one partition that have not ended. */
interface Pipeline {
  count: number
  /** Their sequences, by producer. */
  readonly sequences: Map<number, number[]>
  /** The packer of the newest write, and the end of that write's upload. */
  packer: Packer
  uploaded: Promise<unknown> | null
  /** Resolves once the newest write that had to wait is in its packer. */
  turn: Promise<unknown> | null
  drained: PromiseWithResolvers<void> | null
}

const drainOf = (pipeline: Pipeline): Promise<void> =>
  (pipeline.drained ??= Promise.withResolvers()).promise

const keyOf = ({ topicId, index }: PartitionIdentity): string => `${topicId}/${index}`

/** The reason for failing an abandoned batch. */
export const TOO_LATE = 'the upload took too long'

/** Whether the client has given up. It may have gone on to a retry, or to another transaction. */
export const isAbandoned = (
  { deadlineMs, requester }: Pick<BucketWrite, 'deadlineMs' | 'requester'>,
  clock: Clock,
): boolean => clock.monotonicMs() > deadlineMs || requester?.closed === true

/** The writes of one broker. */
export class Writer implements BucketWriter {
  readonly #broker: Shared
  readonly #stores: PackStores
  readonly #cache: PackCache
  readonly #bytesMax: number
  readonly #pipelines = new Map<string, Pipeline>()
  /** By the name of their destination. */
  readonly #packers = new Map<string, Packer>()
  readonly #metrics: Readonly<Record<'bytes' | 'failures', Counter> & { seconds: Histogram }>
  #bytes = 0
  /** Set while producers wait for memory. */
  #relief: { readonly promise: Promise<void>; end(): void } | null = null
  #isStalled = false
  #isClosed = false

  constructor(broker: Shared, stores: PackStores, cache: PackCache) {
    const { telemetry } = broker.ports
    this.#broker = broker
    this.#stores = stores
    this.#cache = cache
    this.#bytesMax = broker.settings.read.number('diskless.buffer.bytes')
    this.#metrics = {
      bytes: telemetry.counter('stratalog_diskless_uploaded_bytes_total', 'Bytes of packs.'),
      failures: telemetry.counter(
        'stratalog_diskless_upload_failures_total',
        'Packs that too few stores took. Their producers got a retriable error.',
      ),
      seconds: telemetry.histogram(
        'stratalog_diskless_upload_seconds',
        'Time until enough stores had a pack.',
        LATENCY_BUCKETS_S,
      ),
    }
    telemetry.gauge(
      'stratalog_diskless_buffered_bytes',
      'Memory of batches that wait for their upload or their leader.',
      () => this.#bytes,
    )
  }

  room(): Promise<void> | null {
    if (this.#bytes < this.#bytesMax || this.#isStalled) return null
    if (this.#relief !== null) return this.#relief.promise
    const { promise, resolve } = Promise.withResolvers<void>()
    const end = (): void => {
      this.#relief = null
      this.#isStalled = this.#bytes >= this.#bytesMax
      cancel()
      resolve()
    }
    const cancel = this.#broker.ports.clock.after(STALL_MS, end)
    this.#relief = { promise, end }
    return promise
  }

  #release(bytes: number): void {
    this.#bytes -= bytes
    if (this.#bytes >= this.#bytesMax) return
    this.#isStalled = false
    this.#relief?.end()
  }

  drained(to: PartitionIdentity): Promise<void> | null {
    const pipeline = this.#pipelines.get(keyOf(to))
    return pipeline === undefined ? null : drainOf(pipeline)
  }

  /** It is not async, because a suspended call would keep `batchView` and its whole frame. */
  write<T>(write: BucketWrite, commit: (placeholder: Uint8Array) => Promise<T>): Promise<T> {
    const { partitions, ports } = this.#broker
    const { index, deadlineMs, requester = null, batchView } = write
    const { length } = batchView
    const head = new Uint8Array(batchView.subarray(0, header.HEADER_BYTES))
    const packer = this.#packerFor(this.#stores.destinationOf(write.topicId))
    const { pipeline, isSuccessor, leave } = this.#enter(write, packer)
    const fail = (error: unknown): Promise<never> => {
      const code = error instanceof KafkaError ? error.code : ErrorCode.REQUEST_TIMED_OUT
      partitions.admission.order.rejected(head, index, code)
      leave()
      return Promise.reject(asError(error))
    }
    const finish = async (uploading: Promise<Uint8Array>): Promise<T> => {
      this.#bytes += length
      const placeholder = await uploading.finally(() => this.#release(length))
      if (isAbandoned({ deadlineMs, requester }, ports.clock)) throw storeError(TOO_LATE)
      const result = await commit(placeholder)
      leave()
      return result
    }
    try {
      return finish(this.#upload(write, { pipeline, packer, isSuccessor })).catch(fail)
    } catch (error) {
      return fail(error)
    }
  }

  /** Whether an earlier batch of the same producer is in flight here, or has just failed. */
  hasPredecessor(to: PartitionIdentity, batch: Uint8Array): boolean {
    const sequence = header.baseSequence(batch, 0)
    const own = this.#pipelines.get(keyOf(to))?.sequences.get(header.uncheckedProducerId(batch, 0))
    if (own?.some((earlier) => precedes(earlier, sequence)) === true) return true
    return this.#broker.partitions.admission.order.followsRejected(batch, to.index)
  }

  /** Adds a write to its pipeline. */
  #enter(
    write: BucketWrite,
    packer: Packer,
  ): { readonly pipeline: Pipeline; readonly isSuccessor: boolean; readonly leave: () => void } {
    const key = keyOf(write)
    const idle = { count: 0, packer, uploaded: null, turn: null, drained: null }
    const pipeline: Pipeline = this.#pipelines.get(key) ?? { ...idle, sequences: new Map() }
    const producer = header.uncheckedProducerId(write.batchView, 0)
    const sequence = header.baseSequence(write.batchView, 0)
    const own = pipeline.sequences.get(producer) ?? []
    const isIdempotent = header.isIdempotent(write.batchView)
    const isSuccessor = isIdempotent && this.hasPredecessor(write, write.batchView)
    if (isIdempotent && own.push(sequence) === 1) pipeline.sequences.set(producer, own)
    if (pipeline.count++ === 0) this.#pipelines.set(key, pipeline)
    this.#bytes += WRITE_BYTES
    const leave = (): void => {
      if (isIdempotent) own.splice(own.indexOf(sequence), 1)
      if (own.length === 0) pipeline.sequences.delete(producer)
      this.#release(WRITE_BYTES)
      if (--pipeline.count > 0) return
      this.#pipelines.delete(key)
      pipeline.drained?.resolve()
    }
    return { pipeline, isSuccessor, leave }
  }

  /** Checks a copy of the batch, and gives it to the packer after the pipeline's earlier ones. */
  #upload(
    { topicId, index, batchView, version, hasMore = false }: BucketWrite,
    { pipeline, packer, isSuccessor }: { pipeline: Pipeline; packer: Packer; isSuccessor: boolean },
  ): Promise<Uint8Array> {
    const topic = this.#broker.member.image().topicById(topicId)
    if (topic === undefined) throw unknownTopic()
    if (!topic.partitions.has(index)) throw unknownPartition()
    // The rest of a request that has found room may exceed the limit.
    if (this.#isStalled || this.#bytes >= 2 * this.#bytesMax)
      throw storeError('it is too slow, and diskless.buffer.bytes are waiting')
    const rules = topicRules(this.#broker.settings.topic(topic.configs))
    const to = { topicId, index, rules }
    const checking = checkBatch(this.#broker, to, new Uint8Array(batchView), version)
    const inFlight = pipeline.sequences.get(header.uncheckedProducerId(batchView, 0))?.length
    const fillsWindow = inFlight === IN_FLIGHT_MAX
    const outcome = Promise.withResolvers<Uint8Array>()
    const join = (batch: Checked): void => {
      if (this.#isClosed) return outcome.reject(storeError('the broker is stopping'))
      if (!(batch instanceof Uint8Array)) return outcome.reject(new RefusedBatch(batch))
      pipeline.uploaded = outcome.promise
      packer.add({ batch, pipeline, isSuccessor, fillsWindow, hasMore, outcome })
    }
    if (pipeline.packer !== packer) {
      // The topic has other stores now, and two packers have no common order.
      const uploaded = (): unknown => pipeline.uploaded?.catch(() => undefined)
      pipeline.turn = Promise.resolve(pipeline.turn).then(uploaded)
      pipeline.packer = packer
    }
    if (pipeline.turn === null && !(checking instanceof Promise)) join(checking)
    else {
      pipeline.turn = Promise.allSettled([checking, pipeline.turn]).then(([result]) =>
        result.status === 'fulfilled' ? join(result.value) : outcome.reject(result.reason),
      )
    }
    return outcome.promise
  }

  #packerFor(destination: Destination): Packer {
    const known = this.#packers.get(destination.name)
    if (known !== undefined) return known
    const { ports, settings, member, supervisor } = this.#broker
    const traits = destination.stores[0]?.store.traits
    const isEncrypted = typeof traits?.encryption?.activeKeyId === 'string'
    const packer = new Packer({
      clock: ports.clock,
      limits: () => ({
        intervalMs: settings.read.number('diskless.upload.interval.ms'),
        bytes: Math.min(settings.read.number('diskless.upload.bytes'), this.#bytesMax / 2),
        earlyBytes: settings.read.number('diskless.upload.early.bytes'),
      }),
      newPack: () => ({ era: eraIn(member.image()), nonce: this.#cache.newNonce(), isEncrypted }),
      upload: (pack, sections) =>
        this.#store(destination, pack, encodePack(ports.crypto, sections)),
      background: (work) => supervisor.watch('upload a pack', work),
    })
    this.#packers.set(destination.name, packer)
    return packer
  }

  async #store(destination: Destination, pack: PackId, bytes: Uint8Array): Promise<void> {
    const { clock } = this.#broker.ports
    const startedMs = clock.monotonicMs()
    await this.#stores.put(destination, pack, bytes).catch((error: unknown) => {
      this.#metrics.failures.value++
      throw error
    })
    this.#metrics.bytes.value += bytes.length
    this.#metrics.seconds.observe((clock.monotonicMs() - startedMs) / 1000)
    this.#cache.add(pack, bytes)
  }

  /** Gives the present writes a short time to end. No connection waits for those with acks=0. */
  async finish(): Promise<void> {
    const ends = Array.from(this.#pipelines.values(), drainOf)
    const timeUp = Promise.withResolvers<void>()
    const cancel = this.#broker.ports.clock.after(FINISH_MS, timeUp.resolve)
    await Promise.race([Promise.all(ends), timeUp.promise]).finally(cancel)
  }

  /** Fails the batches that have no placeholder yet. */
  close(): void {
    this.#isClosed = true
    for (const packer of this.#packers.values()) packer.fail('the broker is stopping')
    this.#relief?.end()
  }
}
