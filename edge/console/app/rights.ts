// Tells views what the person may do, so that they can hide the rest. The server enforces rights.
// The rights on a name are fetched when a view first asks for them, and are denied until then.
import { NAMES_MAX } from '../../../src/ports/gateway-session.ts'
import type { ResourceKind, Right, Session } from '../../../src/ports/gateway-session.ts'
import { api, url } from './api.ts'
import { createStore, useStore } from './store.ts'

export type { ResourceKind, Right }

/** Whether the person has a right on a resource. Without a name: on any resource of that kind. */
export type May = (right: Right, kind: ResourceKind, name?: string) => boolean

/** A full cache is emptied with the next session. */
const KNOWN_MAX = 50_000
/** Keeps a URL within the limits of proxies. */
const QUERY_LENGTH_MAX = 3000

let current: May = () => false
const rights = createStore(current)
/** Keyed by query parameter, such as `topic=orders`. After a failed request, null hides nothing. */
const known = new Map<string, readonly Right[] | null>()
let owner: string | null = null

/** Returns the check: `may('delete', 'topic', name)`. It changes when rights arrive. */
export const useMay = (): May => useStore(rights)

/** Adopts a session's rights. Those on names are fetched again, and stay meanwhile. */
export function adoptRights({ principal, isUnrestricted, resources }: Session): void {
  if (principal !== owner || known.size > KNOWN_MAX) known.clear()
  owner = principal
  const asked = new Set<string>()
  const waiting: string[] = []
  const fetchWaiting = async (): Promise<void> => {
    while (waiting.length > 0) {
      let length = 0
      const keys = waiting
        .slice(0, NAMES_MAX)
        .filter((key, at) => (length += key.length) < QUERY_LENGTH_MAX || at === 0)
      const answer = await api<Session>(`/v1/session?${keys.join('&')}`).catch(() => null)
      if (owner !== principal) return
      waiting.splice(0, keys.length)
      for (const key of keys) if (!known.has(key)) known.set(key, null)
      for (const { kind, name, rights: held } of answer?.resources ?? [])
        if (name !== null) known.set(keyOf(kind, name), held)
    }
    // A new function makes the views render again.
    rights.set(current.bind(null))
  }
  current = (right, kind, name) => {
    if (isUnrestricted) return true
    const onAny = resources.some((one) => one.kind === kind && one.rights.includes(right))
    if (!onAny || name === undefined || kind === 'cluster') return onAny
    const key = keyOf(kind, name)
    if (!asked.has(key) && waiting.push(key) === 1) queueMicrotask(() => void fetchWaiting())
    asked.add(key)
    const held = known.get(key)
    return held === null || held?.includes(right) === true
  }
  rights.set(current)
}

const keyOf = (kind: ResourceKind, name: string): string => url`${kind}=${name}`
