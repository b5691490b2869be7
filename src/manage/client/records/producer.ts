// Accumulates records into one open batch per partition and passes full batches to the partition's
// sender. `append` applies backpressure when too many bytes are unacknowledged. The producer
// supports idempotence (KIP-98).
import { must } from '../../../base/assert.ts'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import type { Codec } from '../../../ports/compression.ts'
import { buildBatch } from '../../../record/builder.ts'
import type { NewRecord } from '../../../record/builder.ts'
import type { RecordTools } from '../../../record/section.ts'
import { initProducerId } from '../apis.ts'
import type { Client } from '../client.ts'
import { PartitionSender } from './partition-sender.ts'
import type { Acks } from './partition-sender.ts'
import { Partitioner } from '../../../record/partitioner.ts'
import { check, retrying } from '../retry.ts'

/** Above this many unacknowledged bytes, `append` applies backpressure. */
const UNACKED_BYTES_MAX = 8 * MiB
/** The maximum encoded size of a record, excluding key, value and headers. */
const RECORD_OVERHEAD_BYTES = 40
const SEQUENCES = 0x80000000

/** Options of a Producer. */
export interface ProducerOptions {
  readonly topic: string
  /** Sends all records to this partition. By default records are partitioned by key. */
  readonly partition?: number
  readonly acks: Acks
  readonly codec: Codec
  readonly idempotent: boolean
  /** The target batch size before compression. Only a single large record can exceed it. */
  readonly batchBytes: number
  /** Receives the latency of each batch, from first send to acknowledgement. */
  readonly onAck?: (ms: number, records: number) => void
}

/** The totals produced to one partition. Offsets are -1 with acks=0. */
export interface PartitionTotal {
  readonly partition: number
  records: number
  bytes: number
  firstOffset: number
  lastOffset: number
}

interface PartitionState {
  readonly sender: PartitionSender
  readonly total: PartitionTotal
  records: NewRecord[]
  bytes: number
  sequence: number
}

/** A producer to one topic. */
export class Producer {
  readonly #tools: RecordTools
  readonly #options: ProducerOptions
  readonly #partitioner: Partitioner
  readonly #identity: { readonly producerId: number; readonly producerEpoch: number } | null
  readonly #partitions: PartitionState[] = []
  #unackedBytes = 0
  #failure: unknown = null
  #waiters: (() => void)[] = []

  private constructor(
    client: Client,
    tools: RecordTools,
    options: ProducerOptions,
    setup: {
      readonly partitions: number
      readonly identity: { readonly producerId: number; readonly producerEpoch: number } | null
    },
  ) {
    this.#tools = tools
    this.#options = options
    this.#identity = setup.identity
    this.#partitioner = new Partitioner(setup.partitions)
    for (let partition = 0; partition < setup.partitions; partition++) {
      const total = { partition, records: 0, bytes: 0, firstOffset: -1, lastOffset: -1 }
      const sender = new PartitionSender(client, { topic: options.topic, partition }, options, {
        onSent: (batch, baseOffset, ms) => {
          this.#unackedBytes -= batch.bytes.length
          options.onAck?.(ms, batch.records)
          if (baseOffset >= 0) {
            if (total.firstOffset < 0) total.firstOffset = baseOffset
            total.lastOffset = baseOffset + batch.records - 1
          }
          this.#wakeAll()
        },
        onFailure: (error) => {
          this.#failure ??= error
          this.#wakeAll()
        },
      })
      this.#partitions.push({ sender, total, records: [], bytes: 0, sequence: 0 })
    }
  }

  /** Looks the topic up and gets a producer id. Throws KafkaError when there is no such topic. */
  static async open(
    client: Client,
    tools: RecordTools,
    options: ProducerOptions,
  ): Promise<Producer> {
    const { leaders } = await client.layout(options.topic)
    const { partition } = options
    if (partition !== undefined && partition >= leaders.length) {
      const last = String(leaders.length - 1)
      throw new UsageError(`${options.topic} has partitions 0 to ${last}, not ${String(partition)}`)
    }
    const identity = options.idempotent ? await newProducerId(client) : null
    return new Producer(client, tools, options, { partitions: leaders.length, identity })
  }

  /**
   * Adds a record and borrows its bytes until the batch is sealed. Returns a promise if the caller
   * must wait before appending again. Throws if an earlier batch failed.
   */
  append(record: NewRecord): Promise<void> | undefined {
    if (this.#failure !== null) throw toError(this.#failure)
    const partition = this.#options.partition ?? this.#partitioner.choose(record.key)
    const state = must(this.#partitions[partition], 'The chosen partition exists')
    const size = recordBytes(record)
    if (state.records.length > 0 && state.bytes + size > this.#options.batchBytes) this.#seal(state)
    state.records.push(record)
    state.bytes += size
    return this.#unackedBytes > UNACKED_BYTES_MAX ? this.#drainTo(UNACKED_BYTES_MAX) : undefined
  }

  /** Seals and sends all open batches without waiting. */
  seal(): void {
    for (const state of this.#partitions) if (state.records.length > 0) this.#seal(state)
  }

  /** Sends all open batches and waits for every acknowledgement. */
  async flush(): Promise<void> {
    this.seal()
    await this.#drainTo(0)
  }

  /** The totals of the partitions that received records. */
  get totals(): readonly PartitionTotal[] {
    return this.#partitions.map(({ total }) => total).filter(({ records }) => records > 0)
  }

  #seal(state: PartitionState): void {
    const { records } = state
    const batch = buildBatch(
      records,
      {
        codec: this.#options.codec,
        ...(this.#identity === null
          ? {}
          : { ...this.#identity, baseSequence: state.sequence % SEQUENCES }),
      },
      this.#tools,
    )
    state.records = []
    state.bytes = 0
    state.sequence += records.length
    state.total.records += records.length
    state.total.bytes += batch.length
    this.#unackedBytes += batch.length
    this.#partitioner.onBatchFull(state.total.partition)
    state.sender.send({ bytes: batch, records: records.length })
  }

  async #drainTo(bytes: number): Promise<void> {
    while (this.#unackedBytes > bytes && this.#failure === null) {
      await new Promise<void>((resolve) => this.#waiters.push(resolve))
    }
    if (this.#failure !== null) throw toError(this.#failure)
  }

  #wakeAll(): void {
    const waiting = this.#waiters
    this.#waiters = []
    for (const wake of waiting) wake()
  }
}

async function newProducerId(
  client: Client,
): Promise<{ readonly producerId: number; readonly producerEpoch: number }> {
  return retrying(client.stopped, async () => {
    const response = await client.callAny(initProducerId, {
      transactionalId: null,
      transactionTimeoutMs: 60_000,
      producerId: -1,
      producerEpoch: -1,
    })
    check(response.errorCode, 'Cannot get a producer id')
    return { producerId: response.producerId, producerEpoch: response.producerEpoch }
  })
}

function toError(failure: unknown): Error {
  if (failure instanceof Error) return failure
  return new OperatingError('refused', String(failure))
}

function recordBytes(record: NewRecord): number {
  let size = RECORD_OVERHEAD_BYTES + (record.key?.length ?? 0) + (record.value?.length ?? 0)
  for (const { key, value } of record.headers ?? []) size += key.length + (value?.length ?? 0) + 10
  return size
}
