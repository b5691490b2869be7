// A read-only view of an object store with a limit on range size. The stored batches determine the
// size of a range, and a large one could exhaust a gateway's memory.
import { OperatingError } from '../../src/base/errors.ts'
import { MiB } from '../../src/base/units.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'

/** Wraps `store` so that writes and ranges larger than `bytesMax` fail with `refused`. */
export function boundedReads(store: ObjectStore, bytesMax: number): ObjectStore {
  const refuse = (): Promise<never> =>
    Promise.reject(new OperatingError('refused', `Cannot write to ${store.traits.url}: read-only`))
  return {
    traits: store.traits,
    get: (key, options) => {
      const { from, to } = options?.range ?? { from: 0, to: 0 }
      if (to - from <= bytesMax) return store.get(key, options)
      return Promise.reject(
        new OperatingError(
          'refused',
          `Cannot read ${Math.ceil((to - from) / MiB)} MiB of ${key} at once: a batch exceeds ` +
            `this gateway's limit of ${Math.floor(bytesMax / MiB)} MiB; read it from a broker`,
        ),
      )
    },
    head: (key, call) => store.head(key, call),
    list: (options) => store.list(options),
    put: refuse,
    delete: refuse,
    close: () => store.close(),
  }
}
