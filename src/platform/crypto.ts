// Implements the Crypto port with node:crypto. CRC-32C uses an optional native add-on with hardware
// acceleration, and falls back to JavaScript if the add-on does not load. Short inputs always use
// JavaScript, because a native call costs 150-400 ns on Node, Deno and Bun.
import * as nodeCrypto from 'node:crypto'
import { createRequire } from 'node:module'
import { crc32c as crc32cInScript } from '../base/crc32c.ts'
import type { Crypto } from '../ports/crypto.ts'

/** Below this size, JavaScript is faster than a native call. */
const NATIVE_BYTES_MIN = 256

type Crc32c = (bytes: Uint8Array, seed?: number) => number

/** Creates the Crypto implementation. Tests pass `native: false` to disable the add-on. */
export function createCrypto(options: { readonly native?: boolean } = {}): Crypto {
  const native = options.native === false ? null : loadNative()
  return {
    crc32c: native === null ? crc32cInScript : chooseBySize(native),
    sha256,
    digest: onePerTurn(sha256),
    randomBytes: (count) => new Uint8Array(nodeCrypto.randomBytes(count)),
    random: Math.random,
    uuid: nodeCrypto.randomUUID,
  }
}

/**
 * Hashes on the main thread, one input per event-loop turn. A worker thread would need a copy of
 * the input, which is slower (1.2 ms per MiB against 0.7 ms for the hash).
 */
function onePerTurn(sha256: Crypto['sha256']): Crypto['digest'] {
  let last: Promise<unknown> = Promise.resolve()
  return (bytes) => {
    const next = last.then(async () => {
      await new Promise((resolve) => setImmediate(resolve))
      return sha256(bytes)
    })
    last = next
    return next
  }
}

/** Prefers the one-shot API, which is faster than a Hash object for short inputs. */
const sha256: Crypto['sha256'] =
  typeof nodeCrypto.hash === 'function'
    ? (bytes) => new Uint8Array(nodeCrypto.hash('sha256', bytes, 'buffer'))
    : (bytes) => new Uint8Array(nodeCrypto.createHash('sha256').update(bytes).digest())

function chooseBySize(native: Crc32c): Crc32c {
  return (bytes, seed = 0) =>
    bytes.length < NATIVE_BYTES_MIN ? crc32cInScript(bytes, seed) : native(bytes, seed)
}

/** Loads the add-on. Returns null if it is unavailable or fails the CRC-32C check value. */
function loadNative(): Crc32c | null {
  try {
    const loaded: unknown = createRequire(import.meta.url)('@node-rs/crc32')
    if (typeof loaded !== 'object' || loaded === null || !('crc32c' in loaded)) return null
    if (typeof loaded.crc32c !== 'function') return null
    const crc32c = loaded.crc32c as Crc32c
    const check = crc32c(new TextEncoder().encode('56789'), crc32c(Uint8Array.of(49, 50, 51, 52)))
    return check === 0xe3069283 ? crc32c : null
  } catch {
    return null // The add-on is not installed or does not support this platform.
  }
}
