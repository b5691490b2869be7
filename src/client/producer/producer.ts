// A batching, pipelined producer. It assigns each record to a partition, and that partition's
// pipeline stores it once and in the order of the `send` calls, through retries and outages.
//
//   const producer = new Producer({ url, partitioner: 'round-robin' })
//   for (const order of orders) producer.send('orders', { value: order })
//   await producer.flush()
import { StratalogError } from '../error.ts'
import { IntakeOrder } from '../intake-order.ts'
import type { Produced } from '../receipts.ts'
import { bytesOfData, type NewRecord } from '../records.ts'
import { Transport, pathOf, type ConnectOptions } from '../transport.ts'
import { RECORD_OVERHEAD_BYTES, encodeRecord } from './batch.ts'
import { PARTITIONERS, partitionerOf, type Partitioner, type Unplaced } from './partitioner.ts'
import { Pipeline, type Pending, type PipelineOptions } from './pipeline.ts'

/** How to reach a gateway, and how to batch. */
export interface ProducerOptions extends ConnectOptions {
  /** Defaults to `hash`. A record's own `partition` takes precedence. */
  readonly partitioner?: Partitioner
  /** How long a batch waits for more records. Defaults to 5. */
  readonly lingerMs?: number
  /** Defaults to 256 KiB. A larger record travels alone. */
  readonly batchBytesMax?: number
  /** Requests in flight per partition, from 1 to the default of 5. */
  readonly inFlightMax?: number
  /** Limit on the records that await their outcome. Defaults to 32 MiB. */
  readonly bufferBytesMax?: number
}

/** A record that is stored on a broker or in the intake. */
export interface Sent {
  readonly partition: number
  /** Null if the record went to the intake. */
  readonly offset: number | null
  /** The intake receipt of its batch, or null if a broker appended it. */
  readonly receipt: string | null
  /** Waits for the record's offset. Throws StratalogError if a broker rejects it. */
  committed(signal?: AbortSignal): Promise<number>
}

/** A record that awaits its partition. */
interface Queued extends Unplaced {
  pendingAt(partition: number): Pending
}

interface TopicState {
  readonly name: string
  readonly choose: ReturnType<typeof partitionerOf>
  readonly pipelines: Map<number, Pipeline>
  /** 0 until the first lookup has succeeded. */
  partitions: number
  /** Monotonic time of the next lookup. */
  lookupMs: number
  /** The records that wait for the first lookup. */
  readonly queued: Queued[]
}

/** Interval between lookups of a topic's partition count. */
const LOOKUP_MS = 60_000
/** The log deduplicates a producer's last five batches. */
const IN_FLIGHT_MAX = 5
const PARTITION_MAX = 0x7fffffff
const BUFFER_FULL = {
  type: 'urn:stratalog:problem:buffer-full',
  detail: "The producer's buffer is full: await ready() before send(), or raise bufferBytesMax.",
}

/** Sends records in batches. In a Worker, use one per request. */
export class Producer {
  readonly #options: PipelineOptions
  readonly #partitioner: Partitioner
  readonly #bufferBytesMax: number
  readonly #topics = new Map<string, TopicState>()
  readonly #unsettled = new Set<Promise<Sent>>()
  #bytes = 0
  #room: PromiseWithResolvers<void> | null = null
  /** The first failure since the last flush. */
  #failure: { readonly error: unknown } | null = null

  /** Sends no request. Throws TypeError for an invalid option. */
  constructor(options: ProducerOptions) {
    const { partitioner = 'hash', lingerMs = 5, inFlightMax = IN_FLIGHT_MAX } = options
    const { batchBytesMax = 256 << 10, bufferBytesMax = 32 << 20 } = options
    if (typeof partitioner !== 'function' && !PARTITIONERS.includes(partitioner)) {
      throw new TypeError(`partitioner must be a function or one of ${PARTITIONERS.join(', ')}`)
    }
    if (!Number.isInteger(inFlightMax) || inFlightMax < 1 || inFlightMax > IN_FLIGHT_MAX) {
      throw new TypeError(`inFlightMax must be an integer from 1 to ${IN_FLIGHT_MAX}`)
    }
    if (!(lingerMs >= 0 && batchBytesMax >= 0 && bufferBytesMax > 0)) {
      throw new TypeError('lingerMs and batchBytesMax must be at least 0, bufferBytesMax above 0')
    }
    const transport = new Transport(options)
    const order = options.ordered === false ? null : new IntakeOrder(transport, options.fetch)
    this.#options = { transport, order, lingerMs, batchBytesMax, inFlightMax }
    this.#partitioner = partitioner
    this.#bufferBytesMax = bufferBytesMax
  }

  /**
   * Queues a copy of the record, and resolves once it is stored. The result may be ignored, because
   * `flush` reports failures too. Throws at once if the buffer is full or the record is invalid.
   */
  send(topic: string, record: NewRecord): Promise<Sent> {
    if (this.#bytes >= this.#bufferBytesMax) throw new StratalogError(0, BUFFER_FULL)
    const key = bytesOfData(record.key)
    const { timestampMs, fields } = encodeRecord(record, key)
    const bytes = RECORD_OVERHEAD_BYTES + fields.length
    const { promise, resolve, reject } = Promise.withResolvers<Sent>()
    const release = (): void => this.#release(promise, bytes)
    const pendingAt = (partition: number): Pending => ({
      timestampMs,
      fields,
      bytes,
      stored: (batch, index) => {
        release()
        resolve(sentOf(batch, partition, index))
      },
      failed: (error) => {
        release()
        this.#failure ??= { error }
        promise.catch(() => undefined)
        reject(error)
      },
    })
    this.#bytes += bytes
    this.#unsettled.add(promise)
    const state = this.#topicOf(topic)
    if (state.partitions > 0) this.#place(state, { record, key, bytes, pendingAt })
    else
      state.queued.push({
        record: { ...record },
        key: key && new Uint8Array(key),
        bytes,
        pendingAt,
      })
    if (performance.now() >= state.lookupMs) void this.#lookUp(state)
    return promise
  }

  /** Waits until the buffer has room for the next `send`. */
  async ready(): Promise<void> {
    while (this.#bytes >= this.#bufferBytesMax)
      await (this.#room ??= Promise.withResolvers()).promise
  }

  /** Waits for all records sent so far. Throws the first failure since the last flush. */
  async flush(): Promise<void> {
    for (const topic of this.#topics.values()) flushTopic(topic)
    await Promise.allSettled(this.#unsettled)
    const failure = this.#failure
    this.#failure = null
    if (failure !== null) throw failure.error
  }

  #release(promise: Promise<Sent>, bytes: number): void {
    this.#unsettled.delete(promise)
    this.#bytes -= bytes
    this.#room?.resolve()
    this.#room = null
  }

  #topicOf(name: string): TopicState {
    let topic = this.#topics.get(name)
    if (topic === undefined) {
      const choose = partitionerOf(this.#partitioner, name, this.#options.batchBytesMax)
      topic = { name, choose, pipelines: new Map(), partitions: 0, lookupMs: 0, queued: [] }
      this.#topics.set(name, topic)
    }
    return topic
  }

  #place(topic: TopicState, queued: Queued): void {
    const { name, partitions, pipelines } = topic
    try {
      const partition = topic.choose(queued, partitions)
      // The gateway checks an explicit partition, which may be newer than the last lookup.
      const end = queued.record.partition === undefined ? partitions : PARTITION_MAX
      if (!Number.isInteger(partition) || partition < 0 || partition >= end) {
        throw new RangeError(`${name} has the partitions 0 to ${partitions - 1}, not ${partition}`)
      }
      const pipeline = pipelines.get(partition) ?? new Pipeline(this.#options, name, partition)
      pipelines.set(partition, pipeline)
      pipeline.add(queued.pendingAt(partition))
    } catch (error) {
      queued.pendingAt(-1).failed(error)
    }
  }

  /** Updates the partition count. After a failure, a known count stays in use. */
  async #lookUp(topic: TopicState): Promise<void> {
    topic.lookupMs = Infinity
    try {
      // Only the first lookup is retried, so that a later one cannot keep the process alive.
      topic.partitions = await partitionsOf(this.#options.transport, topic)
    } catch (error) {
      if (topic.partitions === 0) this.#topics.delete(topic.name)
      for (const queued of topic.queued.splice(0)) queued.pendingAt(-1).failed(error)
    }
    topic.lookupMs = performance.now() + LOOKUP_MS
    if (topic.queued.length === 0) return
    for (const queued of topic.queued.splice(0)) this.#place(topic, queued)
    flushTopic(topic)
  }
}

function flushTopic({ pipelines }: TopicState): void {
  for (const pipeline of pipelines.values()) pipeline.flush()
}

/**
 * Looks up a topic's partition count. A caller that may only write cannot get the topic, and a
 * batch does not create one. A record for a partition that cannot exist serves both cases: it
 * creates the topic if allowed, and its rejection states the count.
 */
async function partitionsOf(transport: Transport, topic: TopicState): Promise<number> {
  const path = pathOf(topic.name)
  const retries = topic.partitions > 0 && { retriesMax: 0 }
  try {
    return (await transport.json<{ partitions: number }>(path, { ...retries })).partitions
  } catch (error) {
    if (!(error instanceof StratalogError) || ![403, 404].includes(error.status)) throw error
  }
  const probe = { method: 'POST', body: '-', ...retries }
  const error: unknown = await transport
    .json(`${path}/records?partition=${PARTITION_MAX}`, probe)
    .catch((caught: unknown) => caught)
  const count = error instanceof StratalogError ? error.problem['partitions'] : null
  if (typeof count === 'number') return count
  throw error
}

const sentOf = (
  { ranges: [range], receipt, committed }: Produced,
  partition: number,
  index: number,
): Sent => ({
  partition,
  offset: range === undefined ? null : range.baseOffset + index,
  receipt,
  committed: async (signal) => ((await committed(signal))[0]?.baseOffset ?? NaN) + index,
})
