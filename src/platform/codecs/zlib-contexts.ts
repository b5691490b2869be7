// Decompresses the gzip and zstd of ordinary batches with one reused context each, into reused
// memory. The documented calls of node:zlib create a context, a stream and a buffer every time,
// which costs as much as the decoding.
//
// This drives the native handle of a zlib stream, which Node, Deno and Bun do not document. A probe
// tests it before the first use. If the probe fails, all input is declined.
import * as zlib from 'node:zlib'
import { zstdFrames } from '../../base/codecs/zstd-frames.ts'
import { GZIP_TRAILER_BYTES } from '../../base/codecs/gzip-header.ts'

const MEMORY_BYTES = 8 * 1024 * 1024

type Span = [bytes: Uint8Array, from: number, length: number]
type ZlibCodec = 'gzip' | 'zstd'

/** A zlib stream with its internals. */
type Context = zlib.Gunzip & {
  readonly _handle: {
    onerror(): void
    reset(): void
    writeSync(flush: number, ...io: [...Span, ...Span]): void
  }
  /** The unused bytes of the output and of the input, after a successful write. */
  readonly _writeState: Uint32Array
}

const CODECS = {
  gzip: { create: zlib.createGunzip, pack: zlib.gzipSync, finish: zlib.constants.Z_FINISH },
  zstd: {
    create: zlib.createZstdDecompress,
    pack: zlib.zstdCompressSync,
    finish: zlib.constants.ZSTD_e_end,
  },
}

let memory: Uint8Array | undefined
const contexts: Partial<Record<ZlibCodec, Context | undefined>> = {}
const isUsable: Partial<Record<ZlibCodec, boolean>> = {}

/** Decodes one gzip member. Returns a view that is valid until the next call, or null. */
export function gunzipReusing(bytes: Uint8Array, limit: number): Uint8Array | null {
  if (bytes.length < GZIP_TRAILER_BYTES) return null
  const size = new DataView(bytes.buffer, bytes.byteOffset).getUint32(bytes.length - 4, true)
  if (size > limit || size >= MEMORY_BYTES || !(isUsable.gzip ??= probe('gzip'))) return null
  const view = decode('gzip', bytes, size)
  return view?.length === size ? view : null
}

/** The same for one zstd frame. Throws FormatError if the framing is malformed. */
export function unzstdReusing(bytes: Uint8Array, limit: number): Uint8Array | null {
  const [frame] = zstdFrames(bytes, limit)
  if (frame?.from !== 0 || frame.end !== bytes.length) return null
  if (frame.declared && frame.sizeMax >= MEMORY_BYTES) return null
  if (!(isUsable.zstd ??= probe('zstd'))) return null
  const view = decode('zstd', bytes, Math.min(frame.sizeMax, limit, MEMORY_BYTES - 1))
  return frame.declared && view?.length !== frame.sizeMax ? null : view
}

/** Returns null unless all of `bytes` decodes to at most `limit` bytes. */
function decode(codec: ZlibCodec, bytes: Uint8Array, limit: number): Uint8Array | null {
  memory ??= new Uint8Array(MEMORY_BYTES)
  const { create, finish } = CODECS[codec]
  const context = contexts[codec] ?? (create() as Context)
  // Only a context that has finished its input is kept.
  contexts[codec] = undefined
  const unused = context._writeState.fill(0)
  let hasFailed = false
  context._handle.onerror = () => void (hasFailed = true)
  try {
    // The spare byte tells a finished stream from a full output.
    context._handle.writeSync(finish, bytes, 0, bytes.length, memory, 0, limit + 1)
  } catch {
    hasFailed = true // Deno throws the errors of zstd.
  }
  const spare = unused[0] as number
  if (hasFailed || spare === 0 || unused[1] !== 0) {
    context.destroy()
    return null
  }
  // libzstd is ready for the next frame, and a reset would free its window.
  if (codec === 'gzip') context._handle.reset()
  contexts[codec] = context
  return memory.subarray(0, limit + 1 - spare)
}

/** Whether a context decodes repeatedly, keeps the limit, and reports truncation and damage. */
function probe(codec: ZlibCodec): boolean {
  const plain = Uint8Array.from({ length: 200 }, (_, index) => index % 7)
  const packed = CODECS[codec].pack(plain, { params: { [zlib.constants.ZSTD_c_checksumFlag]: 1 } })
  const decodes = (): boolean => decode(codec, packed, 200)?.join() === plain.join()
  const refuses = (bytes: Uint8Array, limit = 200): boolean => decode(codec, bytes, limit) === null
  try {
    return (
      decodes() &&
      decodes() &&
      refuses(packed, 199) &&
      refuses(new Uint8Array(packed).fill(0xff, -1)) &&
      (codec === 'zstd' || refuses(packed.subarray(0, -1))) &&
      decodes()
    )
  } catch {
    return false
  }
}
