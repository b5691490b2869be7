// Sends the batches of one partition, several at a time and in order. They carry consecutive
// sequences of one producer id, so the log rejects a batch that arrives early or twice.
//
// - The oldest batch in flight is the head. Only the head is retried or may go to the intake. A
//   follower gets one attempt, and is sent again when it has become the head.
// - The log lets an unknown producer start at any sequence. A head therefore travels alone until a
//   broker has acknowledged its producer id.
// - After a failure or a receipt, the id is retired and the pipeline empties. A copy in the intake
//   then stays among the five batches that the log deduplicates, and a rejected batch leaves no gap
//   for later ones.
import { StratalogError } from '../error.ts'
import type { IntakeOrder } from '../intake-order.ts'
import { producedOf, type Produced, type ProducedJson } from '../receipts.ts'
import { RETRIES_MAX, pathOf, query, type Transport } from '../transport.ts'
import { encodeBatch, markFollowsLog, type EncodedRecord, type Stamp } from './batch.ts'
import { random } from './partitioner.ts'

/** A record that awaits its outcome. */
export interface Pending extends EncodedRecord {
  /** Its share of a batch and of the producer's buffer. */
  readonly bytes: number
  /** Reports that the record is number `index` of a stored batch. */
  stored(batch: Produced, index: number): void
  failed(error: unknown): void
}

/** The shared parts and the limits of a producer's pipelines. */
export interface PipelineOptions {
  readonly transport: Transport
  /** Null if records may overtake those in the intake. */
  readonly order: IntakeOrder | null
  readonly lingerMs: number
  readonly batchBytesMax: number
  readonly inFlightMax: number
}

/** A producer id and its progress. */
interface Sender {
  readonly producerId: number
  sequence: number
  /** Monotonic time of the last acknowledgement by a broker. */
  knownMs: number
  isRetired: boolean
  hasReceipt?: true
}

interface Batch {
  readonly records: Pending[]
  bytes: number
}

/** The log evicts idle producers, so an older acknowledgement allows no followers. */
const KNOWN_MS = 2_000
/** An idle id is replaced before the log could forget it. */
const IDLE_MS_MAX = 60_000
const SEQUENCE_MAX = 0x40000000
/** Brokers allocate ids below this one. */
const PRODUCER_ID_MIN = 0x10000000000000
const HEADERS = { 'content-type': 'application/vnd.stratalog.batch' }

const newSender = (): Sender => ({
  producerId: PRODUCER_ID_MIN + (random() >>> 12) * 2 ** 32 + random(),
  sequence: 0,
  knownMs: -Infinity,
  isRetired: false,
})

const hasStatus = (error: unknown, status: number): boolean =>
  error instanceof StratalogError && error.status === status
const isGap = (error: unknown): boolean => hasStatus(error, 409)

/** Batches and sends the records of one partition. */
export class Pipeline {
  readonly #options: PipelineOptions
  readonly #path: string
  readonly #partition: number
  /** The partition's name in the IntakeOrder. */
  readonly #name: string
  /** The batches that are not sent yet. The last one is still open. */
  readonly #queue: Batch[] = []
  #linger: ReturnType<typeof setTimeout> | null = null
  #sender = newSender()
  #inFlight = 0
  /** Whether a follower has failed. No batch starts until the pipeline is empty. */
  #isStalled = false
  /** Settles after the newest batch in flight, with whether its sequence was stored. */
  #last: Promise<boolean> = Promise.resolve(true)

  constructor(options: PipelineOptions, topic: string, partition: number) {
    this.#options = options
    this.#path = `${pathOf(topic)}/records`
    this.#partition = partition
    this.#name = `${topic}/${partition}/`
  }

  add(record: Pending): void {
    const { batchBytesMax, lingerMs } = this.#options
    const open = this.#queue.at(-1)
    if (open !== undefined && open.bytes + record.bytes <= batchBytesMax) {
      open.records.push(record)
      open.bytes += record.bytes
      return
    }
    this.#queue.push({ records: [record], bytes: record.bytes })
    this.#linger ??= setTimeout(() => this.flush(), lingerMs)
    this.#pump()
  }

  /** Ends the linger time of the open batch. */
  flush(): void {
    if (this.#linger !== null) clearTimeout(this.#linger)
    this.#linger = null
    this.#pump()
  }

  #pump(): void {
    while (this.#queue.length > (this.#linger === null ? 0 : 1)) {
      const { isRetired, knownMs, sequence } = this.#sender
      const idleMs = performance.now() - knownMs
      const isSpent = isRetired || sequence > SEQUENCE_MAX
      if (this.#inFlight === 0) {
        this.#isStalled = false
        if (isSpent || idleMs > IDLE_MS_MAX) this.#sender = newSender()
      } else if (isSpent || this.#isStalled || idleMs > KNOWN_MS) return
      // Only a head can follow another writer's records into the intake.
      else if (this.#options.order?.has(this.#name) === true) return
      if (this.#inFlight === this.#options.inFlightMax) return
      const { records } = this.#queue.shift() as Batch
      const previous = this.#inFlight++ === 0 ? null : this.#last
      this.#last = this.#deliver(records, this.#sender, previous).finally(() => {
        this.#inFlight--
        this.#pump()
      })
    }
  }

  /** Settles the records after those of `previous`. Returns whether their sequence was stored. */
  async #deliver(
    records: readonly Pending[],
    sender: Sender,
    previous: Promise<boolean> | null,
  ): Promise<boolean> {
    const stamp: Stamp = { producerId: sender.producerId, sequence: sender.sequence }
    sender.sequence += records.length
    const body = encodeBatch(records, stamp)
    try {
      const followed = previous && (await this.#sendAsFollower(body, sender))
      const isContiguous = previous === null || (await previous)
      const produced = followed ?? (await this.#sendAsHead(body, sender, isContiguous))
      if (produced.receipt === null) sender.knownMs = performance.now()
      else {
        sender.isRetired = sender.hasReceipt = true
        // Only a gateway that ignores `intake=false` gives a follower a receipt.
        this.#options.order?.add(this.#name, produced.receipt, followed ? 'early' : undefined)
      }
      for (const [index, record] of records.entries()) record.stored(produced, index)
      return true
    } catch (error) {
      sender.isRetired = true
      for (const part of partsToResend(records, error, stamp)) {
        await this.#deliver(part, newSender(), null)
      }
      return false
    }
  }

  async #sendAsFollower(body: Uint8Array<ArrayBuffer>, sender: Sender): Promise<Produced | null> {
    try {
      return await this.#post(body, { intake: 'false' }, 0)
    } catch (error) {
      this.#isStalled = true
      if (!isGap(error)) sender.isRetired = true
      return null
    }
  }

  async #sendAsHead(
    body: Uint8Array<ArrayBuffer>,
    sender: Sender,
    isContiguous: boolean,
  ): Promise<Produced> {
    const { order } = this.#options
    // The intake would accept a batch that the log then rejects for the gap before it.
    let route: Record<string, string> = isContiguous ? {} : { intake: 'false' }
    if (isContiguous && !sender.hasReceipt) markFollowsLog(body)
    // Wait only if necessary, or a follower would leave first.
    if (isContiguous && order?.has(this.#name) === true) route = await order.next(this.#name)
    return this.#post(body, route, RETRIES_MAX, () => (sender.isRetired = true))
  }

  async #post(
    body: Uint8Array<ArrayBuffer>,
    route: Readonly<Record<string, string>>,
    retriesMax: number,
    onRetry?: () => void,
  ): Promise<Produced> {
    const { transport } = this.#options
    const path = this.#path + query({ partition: this.#partition, ...route })
    const request = { method: 'POST', headers: HEADERS, body, retriesMax, onRetry }
    return producedOf(transport, await transport.json<ProducedJson>(path, request))
  }
}

/**
 * Returns the records to send under new ids, because the log has certainly not stored them: all
 * after a gap, or two halves of an oversized batch. Fails the records after any other error.
 */
function partsToResend(
  records: readonly Pending[],
  error: unknown,
  { sequence }: Stamp,
): (readonly Pending[])[] {
  if (isGap(error) && sequence > 0) return [records]
  const half = records.length >> 1
  if (hasStatus(error, 413) && half > 0) return [records.slice(0, half), records.slice(half)]
  for (const record of records) record.failed(error)
  return []
}
