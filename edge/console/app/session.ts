// The person's credential and session. The credential is in memory, and every request carries it in
// a header, including streams and downloads. No cookie exists, so other sites can borrow nothing.
// It passes through the tab's storage only during a reload, because browsers save that to disk.
import { toBase64 } from '../../../src/base/base64.ts'
import type { Session } from '../../../src/ports/gateway/session.ts'
import { api, ApiError, credentials, type RequestOptions } from './api.ts'
import { reloadAll } from './hooks.ts'
import { adoptRights } from './rights.ts'
import { createStore, useStore, type Store } from './store.ts'

const STORAGE_KEY = 'stratalog-login'
/** A tab that is restored later needs a new login. */
const HANDOVER_MS_MAX = 60_000

/** A cluster user, or an API key or token. */
export type Login =
  { readonly user: string; readonly password: string } | { readonly token: string }

/** The last session that the server confirmed. */
export const session: Store<Session | null> = createStore<Session | null>(null)
/** Whether the server has refused the current credential, or the lack of one. */
export const isRefused: Store<boolean> = createStore(false)

let authorization: string | null = null
let isChecking = false

/** Returns the session. It is null only outside of the SessionGate. */
export const useSession = (): Session | null => useStore(session)

/** Whether the person has entered a credential, as opposed to using a certificate or none. */
export const hasLogin = (): boolean => authorization !== null

/** Connects requests to the session, and resumes it after a reload. */
export function startSession(): void {
  credentials.headers = () => (authorization === null ? {} : { authorization })
  credentials.refused = () => {
    if (isChecking || isRefused.get()) return
    // The refused request may be older than the credential, so the session decides.
    isChecking = true
    void checkSession()
      .catch(() => undefined)
      .finally(() => (isChecking = false))
  }
  try {
    const [savedMs, saved = null] = sessionStorage.getItem(STORAGE_KEY)?.split('\n') ?? []
    sessionStorage.removeItem(STORAGE_KEY)
    if (Date.now() - Number(savedMs) < HANDOVER_MS_MAX) authorization = saved
  } catch {
    // The browser forbids storage, so a reload ends the session.
    return
  }
  const handOver = (): void => {
    if (authorization === null || isRefused.get()) return
    sessionStorage.setItem(STORAGE_KEY, `${Date.now()}\n${authorization}`)
  }
  // Only `pageswap` tells a reload from a tab that closes.
  if ('PageSwapEvent' in window) {
    addEventListener('pageswap', ({ activation }) => {
      if (activation?.navigationType === 'reload') handOver()
    })
  } else addEventListener('pagehide', ({ persisted }) => persisted || handOver())
}

/** Returns null if the server refuses the credential. */
async function sessionOf(options: RequestOptions): Promise<Session | null> {
  const answer = await api<Session | { status: 401 }>('/v1/session', { ...options, allow: [401] })
  return 'resources' in answer ? answer : null
}

function adopt(confirmed: Session): void {
  adoptRights(confirmed)
  session.set(confirmed)
  isRefused.set(false)
}

/** Asks the server whether the credential is still valid, and for its current rights. */
export async function checkSession(signal?: AbortSignal): Promise<void> {
  const asked = authorization
  const answer = await sessionOf({ signal })
  if (asked !== authorization) return
  if (answer === null) isRefused.set(true)
  else adopt(answer)
}

function headerOf(login: Login): string {
  if ('token' in login) return `Bearer ${login.token.trim().replace(/^Bearer /i, '')}`
  return `Basic ${toBase64(new TextEncoder().encode(`${login.user}:${login.password}`))}`
}

/** Replaces the credential if the server accepts the new one. Throws an ApiError otherwise. */
export async function logIn(login: Login): Promise<void> {
  const header = headerOf(login)
  // `fetch` throws for a header with other characters.
  const answer = /^[ -~]+$/.test(header)
    ? await sessionOf({ headers: { authorization: header } })
    : null
  if (answer === null) {
    const detail =
      'token' in login
        ? 'The key or token is unknown, or has expired.'
        : 'The user name or the password is wrong.'
    throw new ApiError(401, { title: 'Login failed', detail })
  }
  authorization = header
  adopt(answer)
  reloadAll()
}

/** Keeps the session of a person who has changed their own password. */
export function followPassword(user: string, password: string): void {
  if (session.get()?.principal !== `User:${user}` || !authorization?.startsWith('Basic ')) return
  authorization = headerOf({ user, password })
  isRefused.set(false)
}

/** Forgets the credential. The reload also drops all data that the page has loaded. */
export function logOut(): void {
  authorization = null
  location.reload()
}
