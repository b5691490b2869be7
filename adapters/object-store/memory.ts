// An in-memory object store for ephemeral brokers and for tests. It is also the simplest reference
// implementation of the port. Its contents are lost when it closes.
import { firstAtLeast } from '../../src/base/collections/sorted.ts'
import { OperatingError } from '../../src/base/errors.ts'
import type {
  GetOptions,
  ListOptions,
  ObjectBytes,
  ObjectInfo,
  ObjectPage,
  ObjectSource,
  ObjectStore,
  PutOptions,
  PutResult,
  StoreCall,
  StoreTraits,
} from '../../src/ports/object-store.ts'
import { Calls } from './shared/calls.ts'
import { assertKey, assertListing, clampRange } from './shared/keys.ts'
import { eachPart, sourceOf, unwrapSource } from './shared/parts.ts'

interface StoredObject {
  readonly bytes: Uint8Array
  readonly info: ObjectInfo
}

/** Options of `openMemoryStore`. */
export interface MemoryStoreOptions {
  /** Total capacity. Puts beyond it fail with `refused`. Defaults to 1 GiB. */
  readonly bytesMax?: number
  /** The clock for `modifiedMs`. Defaults to `Date.now`. */
  readonly nowMs?: () => number
}

const PARTS = { partBytes: 8 << 20, atOnce: 2, partsMax: Infinity }

/** Creates an empty store. */
export function openMemoryStore(options: MemoryStoreOptions = {}): ObjectStore {
  return new MemoryStore(options.bytesMax ?? 2 ** 30, options.nowMs ?? Date.now)
}

class MemoryStore implements ObjectStore {
  readonly traits: StoreTraits = {
    kind: 'memory',
    url: 'memory:',
    createsOnlyIfAbsent: true,
    swapsByToken: true,
    rewriteMs: 0,
  }
  readonly #bytesMax: number
  readonly #nowMs: () => number
  readonly #objects = new Map<string, StoredObject>()
  readonly #calls = new Calls()
  /** Cached sorted keys. Adding or removing a key resets it to null. */
  #sorted: readonly string[] | null = []
  #bytes = 0
  #writes = 0

  constructor(bytesMax: number, nowMs: () => number) {
    this.#bytesMax = bytesMax
    this.#nowMs = nowMs
  }

  put(key: string, body: Uint8Array | ObjectSource, options: PutOptions = {}): Promise<PutResult> {
    assertKey(key)
    return this.#calls.run(`write memory:${key}`, options, async (signal) => {
      const size = body instanceof Uint8Array ? body.length : body.size
      this.#assertRoom(key, size)
      const bytes = new Uint8Array(size)
      await eachPart(sourceOf(body), PARTS, signal, async (part) => {
        bytes.set(part.bytes, part.from)
      }).catch((error: unknown) => {
        throw unwrapSource(error)
      })
      if (signal.aborted) throw signal.reason
      const before = this.#objects.get(key)
      const { condition } = options
      if (condition?.kind === 'absent' && before !== undefined) return { outcome: 'exists' }
      if (condition?.kind === 'match' && before?.info.token !== condition.token) {
        return { outcome: 'conflict' }
      }
      this.#assertRoom(key, size)
      const token = String(++this.#writes)
      this.#bytes += size - (before?.bytes.length ?? 0)
      if (before === undefined) this.#sorted = null
      this.#objects.set(key, { bytes, info: { size, token, modifiedMs: this.#nowMs() } })
      return { outcome: 'ok', token, checked: true }
    })
  }

  get(key: string, options: GetOptions = {}): Promise<ObjectBytes | null> {
    assertKey(key)
    return this.#calls.run(`read memory:${key}`, options, async () => {
      const stored = this.#objects.get(key)
      if (stored === undefined) return null
      const { from, to } = clampRange(options.range, stored.bytes.length)
      return { bytes: new Uint8Array(stored.bytes.subarray(from, to)), token: stored.info.token }
    })
  }

  head(key: string, call?: StoreCall): Promise<ObjectInfo | null> {
    assertKey(key)
    return this.#calls.run(`read memory:${key}`, call, async () => {
      return this.#objects.get(key)?.info ?? null
    })
  }

  list(options: ListOptions): Promise<ObjectPage> {
    assertListing(options)
    const { prefix, cursor, limit } = options
    return this.#calls.run(`list memory:${prefix}`, options, async () => {
      this.#sorted ??= [...this.#objects.keys()].sort()
      const found: string[] = []
      let index = firstAtLeast(
        this.#sorted,
        cursor !== undefined && cursor > prefix ? cursor : prefix,
      )
      for (; found.length <= limit; index++) {
        const key = this.#sorted[index]
        if (key?.startsWith(prefix) !== true) break
        if (key !== cursor) found.push(key)
      }
      const page = found.length > limit ? found.slice(0, limit) : found
      const objects = page.flatMap((key) => {
        const stored = this.#objects.get(key)
        return stored === undefined ? [] : [{ key, ...stored.info }]
      })
      return { objects, next: found.length > limit ? (page.at(-1) ?? null) : null }
    })
  }

  delete(keys: readonly string[], call?: StoreCall): Promise<void> {
    for (const key of keys) assertKey(key)
    return this.#calls.run('delete from memory:', call, async () => {
      for (const key of keys) {
        const stored = this.#objects.get(key)
        if (stored === undefined) continue
        this.#objects.delete(key)
        this.#bytes -= stored.bytes.length
        this.#sorted = null
      }
    })
  }

  async close(): Promise<void> {
    await this.#calls.close()
    this.#objects.clear()
    this.#sorted = []
    this.#bytes = 0
  }

  #assertRoom(key: string, size: number): void {
    const bytes = this.#bytes + size - (this.#objects.get(key)?.bytes.length ?? 0)
    if (bytes <= this.#bytesMax) return
    throw new OperatingError(
      'refused',
      `Cannot write memory:${key}: ${String(bytes)} bytes are more than the ` +
        `${String(this.#bytesMax)} that the store may hold; delete some objects`,
    )
  }
}
