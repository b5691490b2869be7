// Wraps an object store, so that a test can watch, delay or fail some of its requests.
import type { ObjectStore } from '../../src/ports/object-store.ts'

/**
 * Returns a plain object with the required members of `store`. Spread it to replace some.
 * Each request goes through `around`.
 */
export const wrapped = (
  store: ObjectStore,
  around: <T>(send: () => Promise<T>) => Promise<T> = (send) => send(),
): ObjectStore => ({
  traits: store.traits,
  put: (...call) => around(() => store.put(...call)),
  get: (...call) => around(() => store.get(...call)),
  head: (...call) => around(() => store.head(...call)),
  list: (...call) => around(() => store.list(...call)),
  delete: (...call) => around(() => store.delete(...call)),
  close: () => store.close(),
})

/** Wraps a store so that it stays open after a broker closes it. */
export const keptOpen = (store: ObjectStore): ObjectStore => ({
  ...wrapped(store),
  close: () => Promise.resolve(),
})
