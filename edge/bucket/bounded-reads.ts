// A store that is only read from, and never much at once: how large a range is follows from what
// lies in the bucket, and a gateway has little memory.
import { OperatingError } from '../../src/base/errors.ts'
import { MiB } from '../../src/base/units.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'

/** `store` for readers: a range of more than `bytesMax` bytes, and every change, is refused. */
export function boundedReads(store: ObjectStore, bytesMax: number): ObjectStore {
  const refuse = (): Promise<never> =>
    Promise.reject(new OperatingError('refused', `Cannot change ${store.traits.url} from here`))
  return {
    traits: store.traits,
    get: (key, options) => {
      const { from, to } = options?.range ?? { from: 0, to: 0 }
      if (to - from <= bytesMax) return store.get(key, options)
      throw new OperatingError(
        'refused',
        `Cannot read ${Math.ceil((to - from) / MiB)} MiB of ${key} at once: a batch there is ` +
          `larger than this gateway takes (${Math.floor(bytesMax / MiB)} MiB); read it elsewhere`,
      )
    },
    head: (key, call) => store.head(key, call),
    list: (options) => store.list(options),
    put: refuse,
    delete: refuse,
    close: () => store.close(),
  }
}
