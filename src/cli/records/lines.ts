// Splits a byte stream into lines or fixed-size pieces. An idle callback runs when the input
// stalls, so the caller can flush the records of a slow stream.
import { concatBytes } from '../../base/bytes.ts'
import { orAborted } from '../../flow/arrivals.ts'

const LINE_FEED = 10

/** Receives a piece and owns its bytes. Returns a promise to apply backpressure. */
export type PieceHandler = (piece: Uint8Array) => Promise<void> | undefined

/** A callback that runs if no chunk arrives within `ms`. */
export interface Idle {
  readonly ms: number
  onIdle(): void
}

/**
 * Calls `onPiece` with each line, without its line feed. An unterminated last line counts unless it
 * is empty. Returns early when `stopped` aborts.
 */
export async function forEachLine(
  input: AsyncIterable<Uint8Array>,
  idle: Idle,
  stopped: AbortSignal,
  onPiece: PieceHandler,
): Promise<void> {
  let rest: Uint8Array[] = []
  for await (const chunk of chunks(input, idle, stopped)) {
    let from = 0
    for (let at = chunk.indexOf(LINE_FEED); at >= 0; at = chunk.indexOf(LINE_FEED, from)) {
      const piece = chunk.subarray(from, at)
      from = at + 1
      const line = rest.length === 0 ? piece : join([...rest, piece])
      if (rest.length > 0) rest = []
      const wait = onPiece(line)
      if (wait !== undefined) await wait
    }
    if (from < chunk.length) rest.push(chunk.subarray(from))
  }
  if (rest.length > 0 && !stopped.aborted) await onPiece(join(rest))
}

/**
 * Calls `onPiece` with pieces of `size` bytes. The last piece may be shorter. Empty input produces
 * one empty piece.
 */
export async function forEachPiece(
  input: AsyncIterable<Uint8Array>,
  size: number,
  stopped: AbortSignal,
  onPiece: PieceHandler,
): Promise<void> {
  let pending: Uint8Array[] = []
  let bytes = 0
  let count = 0
  for await (const chunk of chunks(input, null, stopped)) {
    for (let from = 0; from < chunk.length;) {
      const piece = chunk.subarray(from, from + size - bytes)
      from += piece.length
      bytes += piece.length
      pending.push(piece)
      if (bytes < size) continue
      count += 1
      const whole = join(pending)
      pending = []
      bytes = 0
      await onPiece(whole)
    }
  }
  if ((bytes > 0 || count === 0) && !stopped.aborted) await onPiece(join(pending))
}

function join(parts: readonly Uint8Array[]): Uint8Array {
  const [only] = parts
  if (only !== undefined && parts.length === 1) return only
  return concatBytes(parts)
}

async function* chunks(
  input: AsyncIterable<Uint8Array>,
  idle: Idle | null,
  stopped: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const iterator = input[Symbol.asyncIterator]()
  while (!stopped.aborted) {
    const timer = idle === null ? undefined : setTimeout(() => idle.onIdle(), idle.ms)
    const next = await orAborted(iterator.next(), stopped)
    clearTimeout(timer)
    if (next === null || next.done === true) return
    yield next.value
  }
}
