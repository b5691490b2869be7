// Heads of archives, which say what is archived and where: read when first wanted and kept for some
// seconds, the least recently used go when there are too many bytes of them. Only values are kept,
// never a request under way: in a Worker that would end with whoever began it.
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { dueCall, type Call } from '../../src/ports/upstream.ts'
import { headKey, type ArchiveIdentity } from '../../src/tier/keys.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import type { Manifest } from '../../src/tier/manifest/manifest.ts'
import { inTime } from '../../src/tier/store/in-time.ts'

/** What an entry takes beside the bytes of its head, about. */
const ENTRY_BYTES = 1024

interface Known {
  readonly readMs: number
  readonly bytes: number
  /** Null where nothing was ever archived. */
  readonly manifest: Manifest | null
}

/** A call within one request, for which a store may have been asked ahead. */
export interface ArchiveCall extends Call {
  readonly ahead?: ObjectStore
}

/** Manifests by partition. */
export class Heads {
  readonly #ports: {
    readonly store: ObjectStore
    readonly crypto: Crypto
    readonly clock: Clock
  }
  readonly #bytesMax: number
  readonly #known = new Map<string, Known>()
  #bytes = 0

  /** Keeps at most `bytesMax` bytes of heads, and the one that was read last. */
  constructor(
    ports: { readonly store: ObjectStore; readonly crypto: Crypto; readonly clock: Clock },
    bytesMax: number,
  ) {
    this.#ports = ports
    this.#bytesMax = bytesMax
  }

  /**
   * What is archived, as it was at most `ageMsMax` ago; null when nothing is. Throws `corrupt` when
   * the head is damaged, and as the store does.
   */
  async get(
    of: ArchiveIdentity,
    ageMsMax: number,
    call: ArchiveCall = {},
  ): Promise<Manifest | null> {
    const key = headKey(of)
    const { clock } = this.#ports
    const { ahead: store = this.#ports.store } = call
    const nowMs = clock.monotonicMs()
    const known = this.#known.get(key)
    if (known !== undefined && nowMs - known.readMs < ageMsMax) {
      this.#known.delete(key)
      this.#known.set(key, known)
      return known.manifest
    }
    const { deadlineMs } = dueCall(call, nowMs)
    const found = await inTime(store, clock, () => deadlineMs).get(
      key,
      call.signal && { signal: call.signal },
    )
    const manifest = found === null ? null : this.#decode(key, found.bytes)
    this.#keep(key, {
      readMs: nowMs,
      bytes: ENTRY_BYTES + (found?.bytes.length ?? 0),
      manifest,
    })
    return manifest
  }

  #keep(key: string, head: Known): void {
    this.#forget(key)
    this.#known.set(key, head)
    this.#bytes += head.bytes
    for (const oldest of this.#known.keys()) {
      if (this.#bytes <= this.#bytesMax || oldest === key) break
      this.#forget(oldest)
    }
  }

  #forget(key: string): void {
    this.#bytes -= this.#known.get(key)?.bytes ?? 0
    this.#known.delete(key)
  }

  #decode(key: string, bytes: Uint8Array): Manifest {
    try {
      return decodeHead(this.#ports.crypto, bytes)
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause
      throw new OperatingError('corrupt', `Cannot use ${key}: ${cause.message}`, cause)
    }
  }
}
