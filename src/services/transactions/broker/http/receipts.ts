// Remembers which keys have committed. A transaction writes its own receipt, as its last record, to
// the runner's partition. The receipt is therefore committed if and only if the transaction is.
//
// Memory holds the newest receipts. It lacks those of earlier leaders, and those whose commit got
// no response. Lookups wait until a read_committed read has passed these offsets.
//
// A receipt has the transaction's key, and the JSON [digest, [topic, partition, base, end]…].
// A fifth number is the topic's generation. A reversal truncates records but not their receipts, so
// one of an earlier generation is void until a link has copied it back from the new source. That
// source may be lost first, so a retry also looks for the records of a void receipt in their
// topics.
import { Cache } from '../../../../base/collections/cache.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { ClusterImage } from '../../../../cluster/image.ts'
import { mayBeTruncated, writeGeneration } from '../../../../cluster/links/retries.ts'
import { DECOMPRESSED_MAX } from '../../../../log/compaction/filter.ts'
import { UNCOMMITTED, type Place } from '../../../../ports/upstream.ts'
import { inTransaction, type NewRecord } from '../../../../record/builder.ts'
import { compareBatch } from '../../../../record/compare.ts'
import { batchLength, isTransactional } from '../../../../record/header.ts'
import { readBatch } from '../../../../record/reader.ts'
import type { PlacedBatch, PlacedRange, Transaction } from '../../ports/transactor.ts'
import type { TransactionDeps } from '../context.ts'

/** The size of the keys and values in memory, for one partition. The topic retains more. */
const CHARS_MAX = 4 * MiB
/** How long a lookup waits for the outcome of an earlier transaction. */
const WAIT_MS = 2_000
/** A comparison of records ignores their producer. */
const ANY_PRODUCER = { producerId: 0, producerEpoch: 0 }

/** The proof that a transaction has committed. */
export interface Receipt {
  readonly digest: string
  readonly ranges: readonly (PlacedRange & { readonly generation?: number })[]
}

/** A receipt with its key, as a link carries it. */
export interface KeyedReceipt extends Receipt {
  readonly key: string
}

/**
 * The generation of a copied receipt. Its records are shared history, which no reversal truncates.
 */
const COPIED = 2 ** 31

type Stored = [digest: string, ...ranges: [string, number, number, number, number?][]]

const encoder = new TextEncoder()
const decoder = new TextDecoder()

const textOf = ({ digest, ranges }: Receipt): string =>
  JSON.stringify([
    digest,
    ...ranges.map(({ topic, partition, baseOffset, endOffset, generation = 0 }) => {
      return [topic, partition, baseOffset, endOffset, ...(generation > 0 ? [generation] : [])]
    }),
  ])

/** Decodes the value of a receipt's record, without its generations. Returns null if it is void. */
export function receiptOf(image: ClusterImage, text: string): Receipt | null {
  const [digest, ...stored] = JSON.parse(text) as Stored
  const ranges: PlacedRange[] = []
  for (const [topic, partition, baseOffset, endOffset, generation = 0] of stored) {
    if (mayBeTruncated(image, { topic, partition, baseOffset, generation })) return null
    ranges.push({ topic, partition, baseOffset, endOffset })
  }
  return { digest, ranges }
}

const isCopied = (text: string): boolean => (JSON.parse(text) as Stored)[1]?.[4] === COPIED

/** Marks a receipt as copied from another cluster. */
export const copyOf = (receipt: KeyedReceipt): KeyedReceipt => ({
  ...receipt,
  ranges: receipt.ranges.map((range) => ({ ...range, generation: COPIED })),
})

/** Encodes a receipt for the log. */
export const recordOf = (key: string, receipt: Receipt, timestampMs: number): NewRecord => {
  return { timestampMs, key: encoder.encode(key), value: encoder.encode(textOf(receipt)) }
}

/** The receipts of one partition, during one leader epoch. */
export class Receipts {
  readonly #deps: Pick<TransactionDeps, 'log' | 'member' | 'ports'>
  readonly #target: Target
  /** Values by key. A lookup does not renew one, so memory holds the newest. */
  readonly #texts = new Cache<string, string>({
    sizeMax: CHARS_MAX,
    sizeOf: (text, key) => key.length + text.length,
  })
  /** The offset ranges that may hold receipts that memory lacks. The first end is not known yet. */
  readonly #unread = [{ from: 0, to: Infinity }]
  #reading: Promise<void> | null = null

  constructor(deps: Pick<TransactionDeps, 'log' | 'member' | 'ports'>, target: Target) {
    this.#deps = deps
    this.#target = target
  }

  /** Returns the receipt of a key, or null. Throws while an earlier outcome is still open. */
  async find(key: string): Promise<Receipt | null> {
    while (this.#unread.length > 0 && this.#peek(key) === null) {
      await (this.#reading ??= this.#readNext().finally(() => (this.#reading = null)))
    }
    return this.#peek(key)
  }

  /** Call it if `find` has none. Returns a void receipt whose records a reversal has left. */
  async findKept({ key, digest, batches }: Transaction): Promise<Receipt | null> {
    const text = this.#texts.peek(key)
    if (text === undefined) return null
    const [original, ...stored] = JSON.parse(text) as Stored
    if (original !== digest) return null
    const ranges = stored.map(([topic, partition, baseOffset, endOffset]) => {
      return { topic, partition, baseOffset, endOffset }
    })
    for (const [at, [topic, partition, baseOffset, , generation = 0]] of stored.entries()) {
      // A topic that has not moved also keeps its part of a transaction that was taken back.
      if (generation >= writeGeneration(this.#deps.member.image(), topic)) continue
      // The ranges of one partition have the order of its batches.
      const isHere = (one: Place): boolean => one.topic === topic && one.partition === partition
      const sent = batches.filter(isHere)[ranges.slice(0, at).filter(isHere).length]
      if (sent && (await this.#isCommitted(sent, baseOffset))) return { digest, ranges }
    }
    return null
  }

  async #isCommitted({ batch, ...place }: PlacedBatch, from: number): Promise<boolean> {
    const { log, ports } = this.#deps
    const { start, end } = await log.bounds(place)
    if (from < start || from >= end) return false
    const read = await log.read(place, { from, bytesMax: 1, waitMs: 0 })
    try {
      const [first] = read.parts
      // Compaction clears the flag of a committed batch.
      const isFlagged = first !== undefined && isTransactional(first, 0)
      const sent = isFlagged ? inTransaction(batch, ANY_PRODUCER, ports.crypto) : batch
      const source = { compression: ports.compression, decompressedMax: DECOMPRESSED_MAX }
      return compareBatch(read.parts, from, sent, source) === 'same'
    } finally {
      read.release()
    }
  }

  #peek(key: string): Receipt | null {
    const text = this.#texts.peek(key)
    return text === undefined ? null : receiptOf(this.#deps.member.image(), text)
  }

  /** Whether memory has exactly this receipt. */
  has(receipt: KeyedReceipt): boolean {
    return this.#texts.peek(receipt.key) === textOf(receipt)
  }

  /** Notes a committed receipt. */
  add(key: string, receipt: Receipt): void {
    this.#remember(key, textOf(receipt))
  }

  /** Notes that the receipt at `offset` may or may not be committed. */
  doubt(offset: number): void {
    this.#unread.push({ from: offset, to: offset + 1 })
  }

  #remember(key: string, text: string): void {
    if (this.#peek(key) === null || isCopied(text)) this.#texts.set(key, text)
  }

  async #readNext(): Promise<void> {
    const { log, ports } = this.#deps
    const range = this.#unread[0] as { from: number; to: number }
    // A commit follows the acknowledgement of its receipt, so the high watermark covers them all.
    const { start, end } = await log.bounds(this.#target, UNCOMMITTED)
    if (range.to === Infinity) range.to = end
    range.from = Math.max(range.from, start)
    if (range.from >= range.to) return void this.#unread.shift()
    const read = await log.read(this.#target, { from: range.from, bytesMax: MiB, waitMs: WAIT_MS })
    try {
      const source = { compression: ports.compression, decompressedMax: MiB }
      for (const part of read.parts) {
        for (let at = 0; at < part.length; at += batchLength(part, at)) {
          for (const { key, value } of readBatch(part, at, source)) {
            if (key !== null && value !== null)
              this.#remember(decoder.decode(key), decoder.decode(value))
          }
        }
      }
    } finally {
      read.release()
    }
    if (read.nextOffset > range.from) return void (range.from = read.nextOffset)
    const text = 'An earlier transaction has not ended yet: retry'
    throw new KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, text)
  }
}
