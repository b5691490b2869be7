// A value that several components share. Components that use it render again when it changes.
import { useLayoutEffect, useState } from 'preact/hooks'

/** A shared value. */
export interface Store<T> {
  get(): T
  /** Notifies the subscribers unless the value is identical. */
  set(value: T): void
  /** Returns a function that ends the subscription. */
  subscribe(listener: () => void): () => void
}

/** Creates a store. */
export function createStore<T>(value: T): Store<T> {
  const listeners = new Set<() => void>()
  return {
    get: () => value,
    set: (next) => {
      if (Object.is(next, value)) return
      value = next
      for (const listener of [...listeners]) listener()
    },
    subscribe: (listener) => {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
}

/** Returns the store's current value. */
export function useStore<T>(store: Store<T>): T {
  const [, render] = useState({})
  const value = store.get()
  useLayoutEffect(() => {
    if (!Object.is(store.get(), value)) render({})
    return store.subscribe(() => render({}))
  }, [store])
  return value
}
