// Read failover across a primary store and its secondary stores. A get goes to the first healthy
// store and moves to the next on an error, a missing object or a slow response. A store that failed
// is tried last for a while. All other operations go to the primary.
//
// An offline object is no failure of its store. Consumers retry it constantly, so the store is not
// asked for it again for a while.
import { must } from '../../base/assert.ts'
import { Cache } from '../../base/collections/cache.ts'
import { OperatingError, asError, isOffline } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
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
} from '../../ports/object-store.ts'

/** How long a failed store is tried last. */
const UNHEALTHY_MS = 30_000
/** Delay before a read is also sent to the next store. */
const HEDGE_MS = 1_000
/** How long an object counts as offline without another request, and for how many objects. */
const OFFLINE_MS = 10_000
const OFFLINE_MAX = 1_000

/** The health of one store, shared by all its readers. */
export class StoreHealth {
  /** The last refusal of each offline object, and its monotonic time. */
  readonly offline: Cache<string, { readonly error: Error; readonly atMs: number }> = new Cache({
    entriesMax: OFFLINE_MAX,
  })
  #unhealthyUntilMs = -Infinity

  /** Whether the store has failed recently. */
  isUnhealthy(nowMs: number): boolean {
    return nowMs < this.#unhealthyUntilMs
  }

  recordFailure(nowMs: number): void {
    this.#unhealthyUntilMs = nowMs + UNHEALTHY_MS
  }

  recordSuccess(): void {
    this.#unhealthyUntilMs = -Infinity
  }
}

/** The primary store or one of its secondary stores. */
export interface Replica {
  readonly name: string
  readonly store: ObjectStore
  readonly health: StoreHealth
}

/** Dependencies of a FailoverStore. */
export interface FailoverDeps {
  readonly clock: Clock
  /** Returns the stores, primary first. Called for every read. */
  replicas(): readonly Replica[]
  /** Reports an object that is missing or corrupt in store `name` but was read from another. */
  damaged(name: string, key: string): void
}

/** An ObjectStore whose gets fail over to secondary stores. */
export class FailoverStore implements ObjectStore {
  readonly #deps: FailoverDeps

  constructor(deps: FailoverDeps) {
    this.#deps = deps
  }

  get traits(): StoreTraits {
    return this.#primary.traits
  }

  get #primary(): ObjectStore {
    return must(this.#deps.replicas()[0], 'There is a primary store').store
  }

  /** Reads from any store with the object. Otherwise throws the first error, or returns null. */
  async get(key: string, options: GetOptions = {}): Promise<ObjectBytes | null> {
    const replicas = this.#healthyFirst()
    const first = must(replicas[0], 'There is a primary store')
    if (replicas.length === 1) return this.#getFrom(first, key, options)
    return this.#race(key, replicas, options)
  }

  /**
   * Rereads corrupt data from each store in turn until `isValid` accepts a copy. Returns null if no
   * copy is valid or there are no secondary stores. Throws `offline` if a thaw may bring one.
   */
  async getVerified(
    key: string,
    options: GetOptions,
    isValid: (bytes: Uint8Array) => Promise<boolean>,
  ): Promise<ObjectBytes | null> {
    const invalid: string[] = []
    let offline: Error | null = null
    const replicas = this.#healthyFirst()
    if (replicas.length === 1) return null
    for (const replica of replicas) {
      const { name, health } = replica
      try {
        const found = await this.#getFrom(replica, key, options)
        if (found !== null && (await isValid(found.bytes))) {
          for (const bad of invalid) this.#deps.damaged(bad, key)
          return found
        }
        invalid.push(name)
      } catch (error) {
        if (!this.#shouldFailOver(error, health)) throw error
        if (isOffline(error)) offline = error
      }
    }
    if (offline !== null) throw offline
    return null
  }

  put(key: string, body: Uint8Array | ObjectSource, options?: PutOptions): Promise<PutResult> {
    return this.#primary.put(key, body, options)
  }

  head(key: string, call?: StoreCall): Promise<ObjectInfo | null> {
    return this.#primary.head(key, call)
  }

  list(options: ListOptions): Promise<ObjectPage> {
    return this.#primary.list(options)
  }

  delete(keys: readonly string[], call?: StoreCall): Promise<void> {
    return this.#primary.delete(keys, call)
  }

  /** Does nothing, because the caller owns the underlying stores. */
  close(): Promise<void> {
    return Promise.resolve()
  }

  #getFrom(replica: Replica, key: string, options: GetOptions): Promise<ObjectBytes | null> {
    const { clock } = this.#deps
    const { offline } = replica.health
    const known = offline.peek(key)
    if (known !== undefined && clock.monotonicMs() - known.atMs < OFFLINE_MS)
      return Promise.reject(known.error)
    return replica.store.get(key, options).catch((error: unknown) => {
      if (!isOffline(error)) throw error
      error.url = replica.store.traits.url
      offline.set(key, { error, atMs: clock.monotonicMs() })
      throw error
    })
  }

  #healthyFirst(): Replica[] {
    const nowMs = this.#deps.clock.monotonicMs()
    const replicas = this.#deps.replicas()
    const unhealthy = replicas.filter(({ health }) => health.isUnhealthy(nowMs))
    return [...replicas.filter((replica) => !unhealthy.includes(replica)), ...unhealthy]
  }

  /** Whether to try the next store. Marks this one unhealthy after `retry` or `refused`. */
  #shouldFailOver(error: unknown, health: StoreHealth): boolean {
    if (!(error instanceof OperatingError) || error.kind === 'closed') return false
    if (error.kind === 'retry' || (error.kind === 'refused' && !isOffline(error))) {
      health.recordFailure(this.#deps.clock.monotonicMs())
    }
    return true
  }

  /** Starts the next store's read whenever one fails or is slow. The first copy found wins. */
  #race(
    key: string,
    replicas: readonly Replica[],
    options: GetOptions,
  ): Promise<ObjectBytes | null> {
    const { clock } = this.#deps
    const settled = new AbortController()
    const signal =
      options.signal === undefined
        ? settled.signal
        : AbortSignal.any([options.signal, settled.signal])
    const absent: string[] = []
    /** Start times of the reads in flight. */
    const waiting = new Map<StoreHealth, number>()
    let failure: Error | null = null
    let started = 0
    let finished = 0
    let cancelHedge: Cancel = () => undefined
    const { promise, resolve, reject } = Promise.withResolvers<ObjectBytes | null>()
    const settle = (end: () => void): void => {
      cancelHedge()
      settled.abort()
      end()
    }
    const startNext = (): void => {
      cancelHedge()
      const replica = replicas[started]
      if (replica === undefined) return
      started++
      if (started < replicas.length) cancelHedge = clock.after(HEDGE_MS, startNext)
      const { name, health } = replica
      waiting.set(health, clock.monotonicMs())
      this.#getFrom(replica, key, { ...options, signal }).then(
        (found) => {
          waiting.delete(health)
          health.recordSuccess()
          finished++
          if (found !== null) {
            // Mark slow stores unhealthy, or they would delay every later read too.
            const nowMs = clock.monotonicMs()
            for (const [slow, startedMs] of waiting) {
              if (nowMs - startedMs >= HEDGE_MS) slow.recordFailure(nowMs)
            }
            settle(() => resolve(found))
            for (const bad of absent) this.#deps.damaged(bad, key)
            return
          }
          absent.push(name)
          failed()
        },
        (error: unknown) => {
          waiting.delete(health)
          finished++
          if (settled.signal.aborted) return
          if (!this.#shouldFailOver(error, health)) {
            settle(() => reject(asError(error)))
            return
          }
          failure ??= asError(error)
          failed()
        },
      )
    }
    const failed = (): void => {
      if (started < replicas.length) startNext()
      else if (finished === started)
        settle(() => (failure === null ? resolve(null) : reject(failure)))
    }
    startNext()
    return promise
  }
}
