// The bytes of an export, made as they are taken: one read is looked at while the next is on its
// way, and what a read lends is copied and given back at once, however slowly the client takes it.
// Other requests get their turn after every piece. It ends when every record of the ranges has been
// given, and throws in any other case.
import { FormatError, OperatingError, asError } from '../../src/base/errors.ts'
import { MiB } from '../../src/base/units.ts'
import { withRetries } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { dueCall, type Place } from '../../src/ports/upstream.ts'
import { baseOffset, batchLength, isControl } from '../../src/record/header.ts'
import { readBatch } from '../../src/record/reader.ts'
import { isUnanswered } from '../bucket/seam-upstream.ts'
import { unreadable, type ReaderDeps } from '../read/records.ts'
import type { Range } from './range.ts'
import type { ExportFormat } from './rows.ts'

/** What an export is made through. */
export interface ExportDeps extends ReaderDeps {
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'random'>
}

/** Bytes of batches that are asked for at once. */
const READ_BYTES = MiB
/** Characters after which a piece is handed out. */
const PIECE_CHARS = 64 * 1024
/** What does not answer holds up an export under way so long, in ms, before that ends it. */
const PATIENCE_MS = 60_000
const RETRIES = { firstMs: 200, waitMsMax: 5_000, attemptsMax: 100 }

/** Who takes an export. */
export interface ExportCall {
  /** Ends a read under way. */
  readonly signal: AbortSignal
  /** Monotonic time by which the first records are there: until then the client can be told why. */
  readonly deadlineMs: number
}

interface Read {
  readonly parts: readonly Uint8Array[]
  readonly next: number
}

/**
 * All records that `ranges` of a topic hold, piece by piece, without the format's head. Throws a
 * problem for a batch that cannot be read, and as upstreams do.
 */
export async function* exportBytes(
  deps: ExportDeps,
  topic: string,
  ranges: readonly Range[],
  format: ExportFormat,
  { signal, deadlineMs }: ExportCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const encoder = new TextEncoder()
  let isFirst = true
  for (const range of ranges) {
    const place = { topic, partition: range.partition }
    const readFrom = (from: number): Promise<Read> | null => {
      const untilMs = isFirst ? deadlineMs : deps.clock.monotonicMs() + PATIENCE_MS
      return from < range.to ? read(deps, place, { ...range, from }, { signal, untilMs }) : null
    }
    let coming = readFrom(range.from)
    while (coming !== null) {
      const { parts, next }: Read = await coming
      isFirst = false
      coming = readFrom(next)
      // Whoever takes the next piece hears of a failure; until then nobody needs to.
      coming?.catch(() => undefined)
      for (const part of parts) {
        for (const piece of piecesOf(deps, part, range, format)) {
          yield typeof piece === 'string' ? encoder.encode(piece) : piece
          await new Promise<void>((resolve) => deps.clock.turn(resolve))
        }
      }
    }
  }
}

/** Copies of whole batches from an offset on, and where to go on. */
function read(
  { upstream, clock, crypto }: ExportDeps,
  place: Place,
  { from, to }: Range,
  { signal, untilMs: deadlineMs }: { readonly signal: AbortSignal; readonly untilMs: number },
): Promise<Read> {
  const context = { clock, random: () => crypto.random(), signal }
  return withRetries(context, { ...RETRIES, deadlineMs }, async () => {
    const request = { from, bytesMax: READ_BYTES, waitMs: 0 }
    const call = dueCall({ signal }, clock.monotonicMs())
    const due = { ...call, deadlineMs: Math.min(call.deadlineMs, deadlineMs) }
    const found = await upstream.read(place, request, due).catch((error: unknown) => {
      if (signal.aborted || !isUnanswered(error)) throw error
      throw new OperatingError('retry', asError(error).message, error)
    })
    try {
      const parts = found.parts.map((part) => Uint8Array.from(part))
      if (found.nextOffset > from) return { parts, next: found.nextOffset }
      // Compaction may have left nothing up to the end; a log that ends before it is another one.
      if (found.end >= to) return { parts, next: to }
      throw new OperatingError('absent', `Partition ${place.partition} ends before offset ${to}`)
    } finally {
      found.release()
    }
  })
}

/** What a part has of a range: text, or the batches themselves. */
function* piecesOf(
  source: ReaderDeps,
  part: Uint8Array,
  { partition, from, to }: Range,
  { row }: ExportFormat,
): Generator<string | Uint8Array, void, undefined> {
  let text = ''
  let at = 0
  while (at < part.length && baseOffset(part, at) < to) {
    const end = at + batchLength(part, at)
    if (row !== null && !isControl(part, at)) {
      const batch = part.subarray(at, end)
      try {
        for (const record of readBatch(batch, 0, source)) {
          if (record.offset < from || record.offset >= to) continue
          text += row(partition, record)
          if (text.length < PIECE_CHARS) continue
          yield text
          text = ''
        }
      } catch (error) {
        throw error instanceof FormatError ? unreadable(batch, error) : error
      }
    }
    at = end
  }
  if (row === null && at > 0) yield part.subarray(0, at)
  if (text !== '') yield text
}
