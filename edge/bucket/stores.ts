// A gateway's object stores: the main one and its secondary stores. A search asks them one after
// another, and asks the next one early if a store is slow. A store that failed is asked last for a
// while. Searches share only the stores' health, as Workers require.
import { must } from '../../src/base/assert.ts'
import { OperatingError, UsageError } from '../../src/base/errors.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { StoreHealth, type Replica } from '../../src/tier/store/failover.ts'
import type { NamedStore } from '../../src/tier/tier-store.ts'

/** How long a store may take before the next one is asked too. */
const HEDGE_MS = 1_000

/** Lists the main store, named as on brokers, and then the secondary stores. */
export const replicasOf = (store: ObjectStore, mirrors: readonly NamedStore[] = []): Replica[] =>
  [{ name: 'main', store }, ...mirrors].map((named) => ({ ...named, health: new StoreHealth() }))

/** Parses a gateway's secondary stores, each written `NAME=URL`. Throws UsageError. */
export function parseMirrors(items: readonly string[], hasStore: boolean): [string, string][] {
  const mirrors = new Map<string, string>()
  for (const item of items.filter((text) => text.trim() !== '')) {
    const [, name = '', url = ''] = /^([a-z0-9][a-z0-9_-]{0,31})=(.+)$/.exec(item.trim()) ?? []
    if (name === '')
      throw new UsageError('Write a store as NAME=URL, such as cold=s3://bucket/prefix')
    if (name === 'main' || mirrors.has(name)) throw new UsageError(`There are two stores ${name}`)
    if (!hasStore) throw new UsageError("Secondary stores also need the brokers' main store")
    mirrors.set(name, url)
  }
  return [...mirrors]
}

/** An operation that any store may satisfy. */
export interface Search<T> {
  /** Resolves with null if the store has no result. */
  ask(replica: Replica): Promise<T | null>
  /** Whether other stores cannot improve on a result. By default every result is final. */
  isFinal?(result: T): boolean
  /** Asks all stores at once. */
  readonly isParallel?: boolean
}

/**
 * Returns a final result alone, or else the results of all stores that answer in time. Without any
 * result it throws the first store's error, because a failed store may have had one.
 */
export async function search<T>(
  clock: Pick<Clock, 'monotonicMs' | 'after'>,
  replicas: readonly Replica[],
  { ask, isFinal = () => true, isParallel = false }: Search<T>,
): Promise<T[]> {
  if (replicas.length === 1) {
    const result = await ask(must(replicas[0], 'There is a store'))
    return result === null ? [] : [result]
  }
  const isSick = ({ health }: Replica): boolean => health.isUnhealthy(clock.monotonicMs())
  const queue = [...replicas.filter((replica) => !isSick(replica)), ...replicas.filter(isSick)]
  const { promise, resolve, reject } = Promise.withResolvers<T[]>()
  const results: T[] = []
  const failures: unknown[] = []
  const pending = new Set<Replica>()
  let cancelHedge: Cancel = () => undefined
  let isOver = false
  const finish = (found: T[]): void => {
    isOver = true
    cancelHedge()
    if (found.length === 0 && failures.length > 0) reject(failures[0])
    else resolve(found)
  }
  const advance = (): void => {
    if (isOver) return
    const remaining = [...pending, ...queue]
    if (remaining.length === 0 || (results.length > 0 && remaining.every(isSick))) {
      return finish(results)
    }
    const replica = queue.shift()
    if (replica === undefined) return
    cancelHedge()
    cancelHedge = clock.after(HEDGE_MS, () => {
      for (const { health } of pending) health.recordFailure(clock.monotonicMs())
      advance()
    })
    void run(replica)
  }
  const run = async (replica: Replica): Promise<void> => {
    pending.add(replica)
    const startMs = clock.monotonicMs()
    try {
      const result = await ask(replica)
      // A slow store stays last, or it would get a second copy of every write.
      if (clock.monotonicMs() - startMs < HEDGE_MS) replica.health.recordSuccess()
      if (result !== null && isFinal(result)) finish([result])
      else if (result !== null) results.push(result)
    } catch (error) {
      const kind = error instanceof OperatingError ? error.kind : null
      // A bug or an abort is no reason to ask another store.
      if (kind === null || kind === 'closed') {
        failures.unshift(error)
        finish([])
      } else {
        failures.push(error)
        if (kind !== 'corrupt') replica.health.recordFailure(clock.monotonicMs())
      }
    }
    pending.delete(replica)
    advance()
  }
  do advance()
  while (isParallel && queue.length > 0)
  return promise
}
