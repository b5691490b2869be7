// Lets a caller answer some reads of a store from elsewhere.
import type { ObjectStore } from '../../ports/object-store.ts'

/** Returns `store` with another `get`. Closing the result leaves `store` open. */
export const withGet = (store: ObjectStore, get: ObjectStore['get']): ObjectStore => ({
  traits: store.traits,
  put: (...call) => store.put(...call),
  head: (...call) => store.head(...call),
  list: (options) => store.list(options),
  delete: (...call) => store.delete(...call),
  close: () => Promise.resolve(),
  get,
})
