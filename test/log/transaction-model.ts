// The model of a log with keyed records and transactions. It is independent of the log's producer
// state, aborted lists and compaction, and it judges a live or recovered log.
import { offset } from '../../src/base/units.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import { abortedIn } from '../../src/log/partition/transactions.ts'
import * as header from '../../src/record/header.ts'
import { checkOutcome, recordsOf, split, type DecodedRecord } from './compaction/fixture.ts'

/** One batch or marker as it was appended. */
export interface Entry {
  readonly base: number
  readonly end: number
  readonly bytes: Uint8Array
  readonly producerId: number
  readonly sequence: number
  readonly kind: 'plain' | 'transactional' | 'commit' | 'abort'
}

/** The batches of one transaction, and its marker unless it is open. */
interface Transaction {
  readonly batches: Entry[]
  marker: Entry | null
}

/** The model holds the entries that a log must have. */
export interface Expected {
  readonly entries: readonly Entry[]
  /** Never falls. Compaction, deletion and truncation all respect it. */
  readonly highWatermark: number
}

function transactionsOf(entries: readonly Entry[]): Transaction[] {
  const all: Transaction[] = []
  const open = new Map<number, Transaction>()
  for (const entry of entries) {
    const known = open.get(entry.producerId)
    if (entry.kind === 'transactional') {
      const transaction = known ?? { batches: [], marker: null }
      if (known === undefined) all.push(transaction)
      open.set(entry.producerId, transaction)
      transaction.batches.push(entry)
    } else if (known !== undefined) {
      known.marker = entry
      open.delete(entry.producerId)
    }
  }
  return all
}

/** The last stable offset of the batches from `start` on. */
export function lastStable({ entries, highWatermark }: Expected, start = 0): number {
  const unstable = transactionsOf(entries)
    .filter(({ marker }) => marker === null || marker.base >= highWatermark)
    .flatMap(({ batches }) => batches.map(({ base }) => base).filter((base) => base >= start))
  return Math.min(highWatermark, ...unstable)
}

/** The sequence of a producer's next record. */
export function nextSequence(entries: readonly Entry[], producerId: number): number {
  const last = entries.findLast((one) => one.producerId === producerId && one.sequence >= 0)
  return last === undefined ? 0 : last.sequence + last.end - last.base
}

/** The records that a read_committed consumer takes from the batches of one fetch. */
function consume(log: PartitionLog, batches: readonly Uint8Array[], from: number, to: number) {
  const waiting = abortedIn(log, offset(from), offset(to))
  waiting.sort((a, b) => a.firstOffset - b.firstOffset)
  const aborting = new Set<number>()
  const records: DecodedRecord[] = []
  for (const batch of batches) {
    const end = header.nextOffset(batch, 0)
    if (end <= from || end > to) continue
    while ((waiting[0]?.firstOffset ?? Infinity) < end)
      aborting.add(waiting.shift()?.producerId ?? -1)
    const producerId = header.producerId(batch, 0)
    if (header.isControl(batch, 0)) aborting.delete(producerId)
    else if (!aborting.has(producerId)) records.push(...recordsOf(batch))
  }
  return records
}

/** Throws unless the log, whose local batches are `data`, agrees with `expected`. */
export function checkTransactions(log: PartitionLog, data: Uint8Array, expected: Expected): void {
  const { entries, highWatermark } = expected
  const { logStart, localStart } = log
  const stable = lastStable(expected)
  const actual = log.state.lastStable(offset(highWatermark))
  // A log may forget a transaction whose records are deleted.
  if (actual < stable || actual > lastStable(expected, logStart))
    throw new Error(`The last stable offset is ${actual} instead of ${stable}`)

  const batches = split(data)
  const cleanEnd = log.settings.compaction === null ? 0 : actual
  const tail = batches.filter((batch) => header.baseOffset(batch, 0) >= cleanEnd)
  const kept = entries.filter(({ base }) => base >= Math.max(cleanEnd, localStart))
  if (!Buffer.concat(tail).equals(Buffer.concat(kept.map(({ bytes }) => bytes))))
    throw new Error(`The batches from ${cleanEnd} on are not those that were appended`)

  const aborted = transactionsOf(entries).filter(({ marker }) => marker?.kind === 'abort')
  const hidden = new Set(aborted.flatMap((transaction) => transaction.batches))
  const committed = entries
    .filter((entry) => entry.base >= localStart && entry.end <= actual && !hidden.has(entry))
    .flatMap(({ kind, bytes }) => (kind === 'commit' || kind === 'abort' ? [] : recordsOf(bytes)))
  const read = consume(log, batches, localStart, actual)
  checkOutcome(committed, read, { start: localStart, cleanEnd })
  // Each fetch gets its own list of aborted transactions.
  const stepwise = batches
    .filter((batch) => header.nextOffset(batch, 0) <= actual)
    .flatMap((one) => consume(log, [one], header.baseOffset(one, 0), header.nextOffset(one, 0)))
  if (JSON.stringify(stepwise) !== JSON.stringify(read))
    throw new Error('Small fetches show other records than one large fetch')

  // A reader of the archive needs the local markers too.
  for (const { marker, batches: own } of cleanEnd === 0 ? aborted : []) {
    const first = own.find(({ base }) => base >= logStart)
    if (first === undefined || (marker?.base ?? 0) < localStart) continue
    const spans = abortedIn(log, offset(first.base), offset(first.end))
    if (!spans.some(({ lastOffset }) => lastOffset === marker?.base))
      throw new Error(`The aborted batch at ${first.base} is not listed`)
  }
  checkRetries(log, entries)
}

/** Throws if the log would store a producer's last batch again, or refuse its next one. */
export function checkRetries(log: PartitionLog, entries: readonly Entry[]): void {
  // Producer state is not required for deleted batches.
  const present = entries.filter(({ base, sequence }) => sequence >= 0 && base >= log.logStart)
  for (const [producerId, last] of new Map(present.map((entry) => [entry.producerId, entry]))) {
    const retry = {
      producerId,
      producerEpoch: 0,
      baseSequence: last.sequence,
      lastOffsetDelta: last.end - last.base - 1,
      transactional: last.kind === 'transactional',
      maxTimestamp: 0,
    }
    const { producers } = log.state
    const { code, duplicate, baseOffset } = producers.check(retry, false)
    const hasEnded = entries.findLast((entry) => entry.producerId === producerId) !== last
    if (!(duplicate && baseOffset === last.base) && !(hasEnded && code !== 0))
      throw new Error(`A retry of the batch at ${last.base} is not recognised`)
    const next = producers.check(
      { ...retry, baseSequence: nextSequence(entries, producerId) },
      false,
    )
    if (next.code !== 0 || next.duplicate)
      throw new Error(`The batch after the one at ${last.base} is refused`)
  }
}
