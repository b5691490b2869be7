// Keeps the current view and its state in the URL's fragment. Links are plain anchors with an
// `href()`. A change of view adds a history entry, and a change of state replaces the current one.
import { createStore, useStore } from './store.ts'
import { href, placeOf, type Place, type Query } from './url.ts'

export { href } from './url.ts'

/** What an area's root component gets. */
export interface AreaProps {
  /** The segments after the area's name: `['orders', 'records']` for `#/topics/orders/records`. */
  readonly path: readonly string[]
}

const place = createStore<Place>({ path: [], query: {} })

/** Reads the URL now and whenever it changes. */
export function followLocation(): void {
  const read = (): void => place.set(placeOf(location.hash))
  addEventListener('hashchange', read)
  read()
}

/** Returns the current view and its state. */
export const usePlace = (): Place => useStore(place)

/** Goes to a link that `href()` made. */
export function navigate(to: string, { replace = false } = {}): void {
  place.set(placeOf(to))
  try {
    history[replace ? 'replaceState' : 'pushState'](null, '', to)
  } catch {
    // Safari throws after 100 changes in 10 seconds. The next change repairs the URL.
  }
}

/** Changes some parameters of the current view. Null or '' removes one. */
export function setParams(changes: Query): void {
  const { path, query } = place.get()
  navigate(href(path, { ...query, ...changes }), { replace: true })
}

/** Like `useState`, for text in the URL. */
export function useParam(name: string, fallback = ''): [string, (value: string) => void] {
  const value = usePlace().query[name] ?? fallback
  return [value, (next) => setParams({ [name]: next === fallback ? null : next })]
}

/** Like `useParam`, for one of `choices`. The first is the default. */
export function useChoice<const T extends string>(
  name: string,
  choices: readonly [T, ...T[]],
): [T, (value: T) => void] {
  const [text, set] = useParam(name, choices[0])
  return [choices.find((choice) => choice === text) ?? choices[0], set]
}

/** Like `useParam`, for a whole number. It is null if absent or invalid. */
export function useNumberParam(name: string): [number | null, (value: number | null) => void] {
  const [text, set] = useParam(name)
  const value = /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null
  return [value, (next) => set(String(next ?? ''))]
}
