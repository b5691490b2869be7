// Reads a Node stream into one array. If the length is known, each chunk is copied exactly once,
// straight into the destination buffer.
import type { Readable } from 'node:stream'
import { ResponseError } from './failure.ts'
import type { ReadTarget } from '../http/http.ts'

/**
 * Reads all of `stream`. Uses memory from `into` if `length` is known and fits. Throws
 * ResponseError on a length mismatch or a premature close. An abort destroys the stream.
 */
export async function collect(
  stream: Readable,
  length: number | undefined,
  signal: AbortSignal,
  into?: ReadTarget,
): Promise<Uint8Array> {
  const onAbort = (): unknown => stream.destroy(signal.reason as Error)
  signal.addEventListener('abort', onAbort)
  const fits = into !== undefined && length !== undefined && length <= into.bytesMax
  const borrowed = fits && length > 0 ? into.memory.take(length) : null
  try {
    if (signal.aborted) onAbort()
    return await readAll(stream, length, borrowed)
  } catch (error) {
    // The stream has ended, so the buffer is safe to release.
    if (borrowed !== null) into?.memory.give(borrowed)
    throw error
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

function readAll(
  stream: Readable,
  length: number | undefined,
  borrowed: Uint8Array | null,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    let into = borrowed ?? new Uint8Array(length ?? 0)
    let filled = 0
    stream.on('data', (chunk: Uint8Array) => {
      if (filled + chunk.length > into.length) {
        if (length !== undefined) {
          stream.destroy(new ResponseError({ status: 0, code: 'TooManyBytes' }))
          return
        }
        const larger = new Uint8Array(Math.max(filled + chunk.length, 2 * into.length))
        larger.set(into)
        into = larger
      }
      into.set(chunk, filled)
      filled += chunk.length
    })
    stream.once('error', reject)
    stream.once('close', () => reject(new ResponseError({ status: 0, code: 'ECONNRESET' })))
    stream.once('end', () => {
      if (length === undefined) resolve(into.subarray(0, filled))
      else if (filled === length) resolve(into)
      else reject(new ResponseError({ status: 0, code: 'TooFewBytes' }))
    })
  })
}
