// An LRU cache of manifest heads, bounded by bytes. Heads are loaded on demand, and each caller
// states the age that it accepts. The cache holds values and never promises, because a Worker
// cancels I/O when the request that started it ends.
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { withDefaultDeadline, type Call } from '../../src/ports/upstream.ts'
import { headKey, type ArchiveIdentity } from '../../src/tier/keys.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import type { Manifest } from '../../src/tier/manifest/manifest.ts'
import { withDeadlines } from '../../src/tier/store/deadlines.ts'

/** Approximate overhead of a cache entry. */
const ENTRY_BYTES = 1024

interface Entry {
  readonly readMs: number
  readonly bytes: number
  /** Null if the partition has no archive. */
  readonly manifest: Manifest | null
}

/** Call options that may carry the request's prefetching store. */
export interface ArchiveCall extends Call {
  readonly prefetchStore?: ObjectStore
}

/** The ports needed to read metadata from a bucket. */
export interface BucketPorts {
  readonly store: ObjectStore
  readonly crypto: Crypto
  readonly clock: Clock
}

/** Caches the manifest head of each partition. */
export class HeadCache {
  readonly #ports: BucketPorts
  readonly #bytesMax: number
  readonly #entries = new Map<string, Entry>()
  #bytes = 0

  /** Caches at most `bytesMax` bytes, but always keeps the head loaded last. */
  constructor(ports: BucketPorts, bytesMax: number) {
    this.#ports = ports
    this.#bytesMax = bytesMax
  }

  /**
   * Returns the manifest, at most `ageMsMax` stale, or null if the partition has no archive. Throws
   * `corrupt` if the head is damaged, and propagates store errors.
   */
  async get(
    identity: ArchiveIdentity,
    ageMsMax: number,
    call: ArchiveCall = {},
  ): Promise<Manifest | null> {
    const key = headKey(identity)
    const { clock } = this.#ports
    const { prefetchStore: store = this.#ports.store } = call
    const nowMs = clock.monotonicMs()
    const cached = this.#entries.get(key)
    if (cached !== undefined && nowMs - cached.readMs < ageMsMax) {
      this.#entries.delete(key)
      this.#entries.set(key, cached)
      return cached.manifest
    }
    const { deadlineMs } = withDefaultDeadline(call, nowMs)
    const found = await withDeadlines(store, clock, () => deadlineMs).get(
      key,
      call.signal && { signal: call.signal },
    )
    const manifest = found === null ? null : this.#decode(key, found.bytes)
    this.#insert(key, {
      readMs: nowMs,
      bytes: ENTRY_BYTES + (found?.bytes.length ?? 0),
      manifest,
    })
    return manifest
  }

  #insert(key: string, head: Entry): void {
    this.#evict(key)
    this.#entries.set(key, head)
    this.#bytes += head.bytes
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= this.#bytesMax || oldest === key) break
      this.#evict(oldest)
    }
  }

  #evict(key: string): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0
    this.#entries.delete(key)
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
