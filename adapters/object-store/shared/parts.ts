// Streams an upload body in parts. A few workers each read and send the next part, so reads start
// in ascending order and at most `partBytes × atOnce` bytes are in memory. An error from the source
// reaches the caller of `put` unchanged, because it best describes the cause.
//
// Every buffer is recycled, whether or not the put succeeds, because sources may use memory that
// the garbage collector does not track. An adapter must therefore settle its promise only after the
// request has ended. A failed request may still be sending, but the store has rejected it.
import { assert } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import type { ObjectSource } from '../../../src/ports/object-store.ts'

/** Source reads start at multiples of this many bytes. */
const PART_ALIGNMENT = 1 << 20

/** Controls how a body is split into parts. */
export interface PartLimits {
  /** Bytes of each part but the last; a multiple of 1 MiB. */
  readonly partBytes: number
  /** Parts in flight at a time. */
  readonly atOnce: number
  /** The store's limit on parts per object. */
  readonly partsMax: number
  /** Sends parts one at a time in order, even if reads finish out of order. Defaults to false. */
  readonly inOrder?: boolean
}

/** One part of a body: `bytes` are `[from, from + bytes.length)` of it. */
export interface Part {
  /** Zero-based. */
  readonly index: number
  readonly from: number
  readonly bytes: Uint8Array
}

/** Wraps a source's error so that it is not mistaken for a store error. */
export class SourceError extends Error {
  override name = 'SourceError'
}

/** Returns the cause of a SourceError, or any other error unchanged. */
export const unwrapSource = (error: unknown): unknown =>
  error instanceof SourceError ? error.cause : error

/**
 * Reads exactly `[from, to)` from a source. On abort it throws the signal's reason at once and
 * recycles the bytes when they arrive.
 */
async function readSource(
  source: ObjectSource,
  { from, to }: ByteRange,
  signal: AbortSignal,
): Promise<Uint8Array> {
  if (signal.aborted) throw signal.reason
  const { promise: aborted, reject } = Promise.withResolvers<never>()
  const onAbort = (): void => reject(signal.reason as Error)
  signal.addEventListener('abort', onAbort)
  const read = source.read(from, to).catch((cause: unknown) => {
    throw new SourceError('the source of the bytes failed', { cause })
  })
  try {
    const bytes = await Promise.race([read, aborted])
    assert(bytes.length === to - from, 'A source returns the whole requested range')
    return bytes
  } catch (error) {
    read.then(
      (bytes) => source.recycle?.(bytes),
      () => undefined,
    )
    throw error
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

/** Bytes `[from, to)`. */
interface ByteRange {
  readonly from: number
  readonly to: number
}

/** Reads a range, passes it to `use`, and recycles the buffer afterwards. */
async function withPart<T>(
  source: ObjectSource,
  range: ByteRange,
  signal: AbortSignal,
  use: (bytes: Uint8Array) => Promise<T>,
): Promise<T> {
  const bytes = await readSource(source, range, signal)
  try {
    return await use(bytes)
  } finally {
    source.recycle?.(bytes)
  }
}

/** Returns the part size for a body, increased if needed to stay within `partsMax`. */
function partBytesFor(size: number, limits: PartLimits): number {
  assert(limits.partBytes % PART_ALIGNMENT === 0, 'Parts begin at multiples of 1 MiB')
  const least = Math.ceil(size / limits.partsMax)
  if (least <= limits.partBytes) return limits.partBytes
  return Math.ceil(least / PART_ALIGNMENT) * PART_ALIGNMENT
}

/** Makes concurrent workers proceed in index order. */
class Sequencer {
  readonly #waiting = new Map<number, PromiseWithResolvers<undefined>>()
  #next = 0
  #failure: Error | null = null

  /** Waits for all parts before `index`. Throws if any part has failed. */
  async waitFor(index: number): Promise<void> {
    if (this.#failure !== null) throw this.#failure
    if (index === this.#next) return
    const turn = Promise.withResolvers<undefined>()
    this.#waiting.set(index, turn)
    await turn.promise
  }

  done(): void {
    this.#next++
    this.#waiting.get(this.#next)?.resolve(undefined)
    this.#waiting.delete(this.#next)
  }

  fail(error: unknown): void {
    this.#failure = asError(error)
    for (const { reject } of this.#waiting.values()) reject(this.#failure)
    this.#waiting.clear()
  }
}

/**
 * Reads every part of `source` and passes it to `send`, `limits.atOnce` at a time. After a failure
 * it starts no more parts, waits for those in flight, and throws the first error.
 */
export async function eachPart(
  source: ObjectSource,
  limits: PartLimits,
  signal: AbortSignal,
  send: (part: Part) => Promise<void>,
): Promise<void> {
  const partBytes = partBytesFor(source.size, limits)
  const count = Math.ceil(source.size / partBytes)
  const failures: unknown[] = []
  const sequencer = limits.inOrder === true ? new Sequencer() : null
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count && failures.length === 0) {
      const index = next++
      const from = index * partBytes
      const to = Math.min(source.size, from + partBytes)
      await withPart(source, { from, to }, signal, async (bytes) => {
        await sequencer?.waitFor(index)
        if (signal.aborted) throw signal.reason
        await send({ index, from, bytes })
      })
      sequencer?.done()
    }
  }
  const guarded = (): Promise<unknown> =>
    worker().catch((error: unknown) => {
      failures.push(error)
      sequencer?.fail(error)
    })
  await Promise.all(Array.from({ length: Math.min(limits.atOnce, count) }, guarded))
  if (failures.length > 0) throw failures[0]
}

/** The two ways to send a body. */
export interface BodySenders<T> {
  /** Sends the body in one request. */
  whole(bytes: Uint8Array): Promise<T>
  /** Sends the body as a multipart upload. */
  parts(source: ObjectSource): Promise<T>
}

/** Sends a body in one request if it is in memory or at most `bytesMax` long, else in parts. */
export async function sendBody<T>(
  body: Uint8Array | ObjectSource,
  bytesMax: number,
  signal: AbortSignal,
  senders: BodySenders<T>,
): Promise<T> {
  if (body instanceof Uint8Array) return senders.whole(body)
  if (body.size > bytesMax) return senders.parts(body)
  if (body.size === 0) return senders.whole(new Uint8Array(0))
  return withPart(body, { from: 0, to: body.size }, signal, (bytes) => senders.whole(bytes))
}

/** Adapts a body to an ObjectSource. Reads of an in-memory body return views. */
export const sourceOf = (body: Uint8Array | ObjectSource): ObjectSource =>
  body instanceof Uint8Array
    ? { size: body.length, read: (from, to) => Promise.resolve(body.subarray(from, to)) }
    : body
