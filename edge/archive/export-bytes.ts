// Generates the body of an export on demand. It encodes one read while the next is in flight. Read
// buffers are copied and released at once, so a slow client cannot pin them. The generator yields
// to the event loop after every chunk. It returns only after the last record, and throws otherwise.
//
// Timestamps need not ascend. An export by time therefore goes to the end of its offsets, and
// checks every record that the time index does not rule out.
import { concatBytes } from '../../src/base/bytes.ts'
import { FormatError, OperatingError, asError } from '../../src/base/errors.ts'
import { nextTurn } from '../../src/base/slices.ts'
import { MiB } from '../../src/base/units.ts'
import { withRetries } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { withDefaultDeadline } from '../../src/ports/upstream.ts'
import type { Call, Place, Times, Upstream } from '../../src/ports/upstream.ts'
import { baseOffset, batchLength, isControl, recordCount } from '../../src/record/header.ts'
import { readBatch, type BatchRecord } from '../../src/record/reader.ts'
import { isUnavailable } from '../bucket/tiered-upstream.ts'
import { unreadable, type ReaderDeps } from '../read/records.ts'
import { skipping, type Range, type Skip } from './range.ts'
import type { ExportFormat } from './rows.ts'

/** The ports that an export uses. */
export interface ExportDeps extends ReaderDeps {
  readonly upstream: Pick<Upstream, 'read' | 'spanAt'>
  readonly crypto: Pick<Crypto, 'random'>
}

/** Size of one upstream read. */
const READ_BYTES = MiB
/** A text chunk is emitted once it reaches this length. */
const CHUNK_CHARS = 64 * 1024
/** How long a running export retries an unavailable upstream before it fails. */
const RETRY_MS_MAX = 60_000
/** An export by time holds back this many bytes, and sends one after each such silence. */
const HELD_BYTES = 4096
const SILENCE_MS_MAX = 10_000
const NOTHING = new Uint8Array(0)
const RETRIES = { firstMs: 200, waitMsMax: 5_000 }

/** The abort signal and deadline of an export. */
export interface ExportCall {
  /** Aborts the read in flight. */
  readonly signal: AbortSignal
  /** Monotonic deadline of the first read, whose failure can still become an error response. */
  readonly deadlineMs: number
}

/** The records of an export. */
export interface Selection {
  readonly topic: string
  readonly ranges: readonly Range[]
  /** Null for all. */
  readonly times: Times | null
  /** The isolation level, as options for upstream calls. */
  readonly isolation?: Call
}

interface Read {
  readonly parts: readonly Uint8Array[]
  readonly next: number
}

/**
 * Yields the selected records as encoded chunks, without the format's preamble. A chunk may be
 * empty. Throws ProblemError for an unreadable batch, and propagates upstream errors.
 */
export function exportBytes(
  deps: ExportDeps,
  selection: Selection,
  format: ExportFormat,
  call: ExportCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const chunks = scan(deps, selection, format, call)
  return selection.times === null ? chunks : withHeartbeat(chunks, deps.clock)
}

/**
 * Keeps a connection busy during a long search for late records, because proxies close idle ones.
 * The formats have no filler, so the last bytes are held back and sent one at a time.
 */
async function* withHeartbeat(
  chunks: AsyncIterable<Uint8Array>,
  clock: Clock,
): AsyncGenerator<Uint8Array, void, undefined> {
  let held: Uint8Array = NOTHING
  let sentMs = clock.monotonicMs()
  for await (const chunk of chunks) {
    if (chunk.length > 0) held = concatBytes([held, chunk])
    const isDue = clock.monotonicMs() - sentMs >= SILENCE_MS_MAX
    const length = Math.max(held.length - HELD_BYTES, isDue ? 1 : 0)
    yield held.subarray(0, length)
    held = held.subarray(length)
    if (length > 0) sentMs = clock.monotonicMs()
  }
  yield held
}

async function* scan(
  deps: ExportDeps,
  { topic, ranges, times, isolation }: Selection,
  format: ExportFormat,
  { signal, deadlineMs }: ExportCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const encoder = new TextEncoder()
  let isFirst = true
  for (const range of ranges) {
    const place = { topic, partition: range.partition }
    const skip = skipping(deps.upstream, place, times)
    const readFrom = (from: number): Promise<Read> | null => {
      const untilMs = isFirst ? deadlineMs : deps.clock.monotonicMs() + RETRY_MS_MAX
      return from < range.to
        ? read(deps, place, { ...range, from, skip }, { ...isolation, signal, untilMs })
        : null
    }
    let pending = readFrom(range.from)
    while (pending !== null) {
      const { parts, next }: Read = await pending
      // Only a read can show that the records are readable, so a first skip sends no response.
      if (parts.length === 0 && !isFirst) yield NOTHING
      isFirst = false
      pending = readFrom(next)
      // Avoid an unhandled rejection. The next iteration awaits the promise and throws.
      pending?.catch(() => undefined)
      for (const part of parts) {
        for (const chunk of chunksOf(deps, part, { ...range, times }, format)) {
          yield typeof chunk === 'string' ? encoder.encode(chunk) : chunk
          await nextTurn(deps.clock)
        }
      }
    }
  }
  if (format.file !== undefined) yield format.file.finish()
}

/** Reads or skips whole batches at `from`, with retries. Returns copies and the next offset. */
function read(
  { upstream, clock, crypto }: ExportDeps,
  place: Place,
  { from, to, skip }: Range & { readonly skip: Skip },
  {
    untilMs: deadlineMs,
    ...options
  }: Call & { readonly signal: AbortSignal; readonly untilMs: number },
): Promise<Read> {
  const { signal } = options
  const context = { clock, random: () => crypto.random(), signal, attemptsMax: 100, deadlineMs }
  return withRetries(context, RETRIES, async () => {
    const request = { from, bytesMax: READ_BYTES, waitMs: 0 }
    const call = withDefaultDeadline(options, clock.monotonicMs())
    const due = { ...call, deadlineMs: Math.min(call.deadlineMs, deadlineMs) }
    const rethrow = (error: unknown): never => {
      if (signal.aborted || !isUnavailable(error)) throw error
      throw new OperatingError('retry', asError(error).message, error)
    }
    const next = await skip(from, due).catch(rethrow)
    if (next > from) return { parts: [], next }
    const batches = await upstream.read(place, request, due).catch(rethrow)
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

/**
 * Yields the selected records of `part`, as text or as the whole batches that hold them. In an
 * export by time it yields at least once, so that a search without results stays responsive.
 */
function* chunksOf(
  source: ReaderDeps,
  part: Uint8Array,
  { partition, from, to, times }: Range & Pick<Selection, 'times'>,
  { row, file }: ExportFormat,
): Generator<string | Uint8Array, void, undefined> {
  const isSelected = ({ offset, timestampMs }: BatchRecord): boolean =>
    offset >= from &&
    offset < to &&
    (times === null || (timestampMs >= times.fromMs && timestampMs < times.toMs))
  const holdsSelected = (batch: Uint8Array): boolean => {
    for (const record of readBatch(batch, 0, source)) if (isSelected(record)) return true
    return false
  }
  let text = ''
  let at = 0
  /** The start of the run of selected batches that ends at `at`. */
  let runFrom = 0
  while (at < part.length && baseOffset(part, at) < to) {
    const end = at + batchLength(part, at)
    const batch = part.subarray(at, end)
    try {
      if (row !== null && !isControl(part, at)) {
        for (const record of readBatch(batch, 0, source)) {
          if (!isSelected(record)) continue
          const group = file?.add(partition, record)
          if (group) yield group
          text += row(partition, record)
          if (text.length < CHUNK_CHARS) continue
          yield text
          text = ''
        }
      } else if (
        row === null &&
        (recordCount(part, at) === 0 || (times !== null && !holdsSelected(batch)))
      ) {
        if (at > runFrom) yield part.subarray(runFrom, at)
        runFrom = end
      }
    } catch (error) {
      throw error instanceof FormatError ? unreadable(batch, error) : error
    }
    at = end
  }
  if (row === null && at > runFrom) yield part.subarray(runFrom, at)
  else if (text !== '' || times !== null || file) yield text
}
