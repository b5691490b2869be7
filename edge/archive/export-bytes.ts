// Generates the body of an export on demand. It encodes one read while the next is in flight. Read
// buffers are copied and released at once, so a slow client cannot pin them. The generator yields
// to the event loop after every chunk. It returns only after the last record, and throws otherwise.
import { FormatError, OperatingError, asError } from '../../src/base/errors.ts'
import { MiB } from '../../src/base/units.ts'
import { withRetries } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { withDefaultDeadline, type Place } from '../../src/ports/upstream.ts'
import { baseOffset, batchLength, isControl } from '../../src/record/header.ts'
import { readBatch } from '../../src/record/reader.ts'
import { isUnavailable } from '../bucket/tiered-upstream.ts'
import { unreadable, type ReaderDeps } from '../read/records.ts'
import type { Range } from './range.ts'
import type { ExportFormat } from './rows.ts'

/** The ports that an export uses. */
export interface ExportDeps extends ReaderDeps {
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'random'>
}

/** Size of one upstream read. */
const READ_BYTES = MiB
/** A text chunk is emitted once it reaches this length. */
const CHUNK_CHARS = 64 * 1024
/** How long a running export retries an unavailable upstream before it fails. */
const RETRY_MS_MAX = 60_000
const RETRIES = { firstMs: 200, waitMsMax: 5_000, attemptsMax: 100 }

/** The abort signal and deadline of an export. */
export interface ExportCall {
  /** Aborts the read in flight. */
  readonly signal: AbortSignal
  /** Monotonic deadline of the first read, whose failure can still become an error response. */
  readonly deadlineMs: number
}

interface Read {
  readonly parts: readonly Uint8Array[]
  readonly next: number
}

/**
 * Yields all records in `ranges` as encoded chunks, without the format's preamble. Throws
 * ProblemError for an unreadable batch, and propagates upstream errors.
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
      const untilMs = isFirst ? deadlineMs : deps.clock.monotonicMs() + RETRY_MS_MAX
      return from < range.to ? read(deps, place, { ...range, from }, { signal, untilMs }) : null
    }
    let pending = readFrom(range.from)
    while (pending !== null) {
      const { parts, next }: Read = await pending
      isFirst = false
      pending = readFrom(next)
      // Avoid an unhandled rejection. The next iteration awaits the promise and throws.
      pending?.catch(() => undefined)
      for (const part of parts) {
        for (const chunk of chunksOf(deps, part, range, format)) {
          yield typeof chunk === 'string' ? encoder.encode(chunk) : chunk
          await new Promise<void>((resolve) => deps.clock.turn(resolve))
        }
      }
    }
  }
}

/** Reads whole batches at `from`, with retries. Returns copies and the next offset. */
function read(
  { upstream, clock, crypto }: ExportDeps,
  place: Place,
  { from, to }: Range,
  { signal, untilMs: deadlineMs }: { readonly signal: AbortSignal; readonly untilMs: number },
): Promise<Read> {
  const context = { clock, random: () => crypto.random(), signal }
  return withRetries(context, { ...RETRIES, deadlineMs }, async () => {
    const request = { from, bytesMax: READ_BYTES, waitMs: 0 }
    const call = withDefaultDeadline({ signal }, clock.monotonicMs())
    const due = { ...call, deadlineMs: Math.min(call.deadlineMs, deadlineMs) }
    const batches = await upstream.read(place, request, due).catch((error: unknown) => {
      if (signal.aborted || !isUnavailable(error)) throw error
      throw new OperatingError('retry', asError(error).message, error)
    })
    try {
      const parts = batches.parts.map((part) => new Uint8Array(part))
      if (batches.nextOffset > from) return { parts, next: batches.nextOffset }
      // Compaction may have removed the rest of the range. A shorter log must have been recreated.
      if (batches.end >= to) return { parts, next: to }
      throw new OperatingError('absent', `Partition ${place.partition} ends before offset ${to}`)
    } finally {
      batches.release()
    }
  })
}

/** Yields the records of `part` that are in the range, as text or as whole batches. */
function* chunksOf(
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
          if (text.length < CHUNK_CHARS) continue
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
