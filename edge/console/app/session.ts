// The person's credential and session. The credential is in memory, and every request carries it in
// a header, including streams and downloads. No cookie exists, so other sites can borrow nothing.
// It passes through the tab's storage only during a reload, because browsers save that to disk.
import { toBase64 } from '../../../src/base/base64.ts'
import type { Session } from '../../../src/ports/gateway-session.ts'
import { notAccepted, phaseOf, REFRESH_PAUSE_MS, type HeldTokens } from '../../sign-on/tokens.ts'
import { api, ApiError, asApiError, credentials, type RequestOptions } from './api.ts'
import { reloadAll } from './hooks.ts'
import { adoptRights } from './rights.ts'
import { refreshed, returnFromProvider, signOnError, signOut, take } from './sign-on.ts'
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
/** Whether the page waits for a sign-out, and so must show no data. */
export const isLeaving: Store<boolean> = createStore(false)

let authorization: string | null = null
/** The source of `authorization` after a single sign-on. */
let tokens: HeldTokens | null = null
/** The refresh that runs, or that failed a moment ago. A refresh token may be used only once. */
let renewal: Promise<void> | null = null
/** Holds back all requests while a sign-on or sign-out is under way. */
let transition: Promise<void> = Promise.resolve()
let isChecking = false

/** Returns the session. It is null only outside of the SessionGate. */
export const useSession = (): Session | null => useStore(session)

/** Whether the person has entered a credential, as opposed to using a certificate or none. */
export const hasLogin = (): boolean => authorization !== null

/** Connects requests to the session, and resumes it after a reload. */
export function startSession(): void {
  credentials.headers = () => (authorization === null ? {} : { authorization })
  credentials.ready = ready
  credentials.refused = () => {
    if (isChecking || isRefused.get()) return
    // The refused request may be older than the credential, so the session decides.
    isChecking = true
    void checkSession()
      .catch(() => undefined)
      .finally(() => (isChecking = false))
  }
  try {
    const [savedMs, saved = null, held = 'null'] = take(STORAGE_KEY)?.split('\n') ?? []
    if (Date.now() - Number(savedMs) < HANDOVER_MS_MAX)
      use(saved, JSON.parse(held) as HeldTokens | null)
  } catch {
    // The browser forbids storage, so a reload ends the session.
    return
  }
  transition = finishSignOn().catch((error: unknown) => signOnError.set(asApiError(error)))
  const handOver = (): void => {
    if (authorization === null || isRefused.get() || isLeaving.get()) return
    sessionStorage.setItem(
      STORAGE_KEY,
      `${Date.now()}\n${authorization}\n${JSON.stringify(tokens)}`,
    )
  }
  // Only `pageswap` tells a reload from a tab that closes.
  if ('PageSwapEvent' in window) {
    addEventListener('pageswap', ({ activation }) => {
      if (activation?.navigationType === 'reload') handOver()
    })
  } else addEventListener('pagehide', ({ persisted }) => persisted || handOver())
}

function use(header: string | null, held: HeldTokens | null = null): void {
  authorization = header
  tokens = held
  renewal = null
}

async function finishSignOn(): Promise<void> {
  const held = await returnFromProvider()
  if (held !== null) await logIn(held, held)
}

async function ready(): Promise<void> {
  await transition
  const phase = tokens === null ? 'fresh' : phaseOf(tokens, Date.now())
  if (phase === 'expired') await renew()
  else if (phase === 'due') renew().catch(() => undefined)
}

/** Throws while the provider is unavailable. After its refusal the session ends with the token. */
function renew(): Promise<void> {
  const old = tokens
  if (old?.refreshToken === undefined) return Promise.resolve()
  return (renewal ??= refreshed(old).then(
    (held) => {
      if (tokens === old) use(headerOf(held), held)
    },
    (cause: unknown) => {
      if (tokens !== old) return
      const error = asApiError(cause)
      if (error.type.endsWith('sign-on')) {
        signOnError.set(error)
        return use(authorization, { ...old, refreshToken: undefined })
      }
      setTimeout(() => tokens === old && (renewal = null), REFRESH_PAUSE_MS)
      throw new ApiError(503, { title: 'Your login cannot be renewed now', detail: error.message })
    },
  ))
}

/** Returns null if the server refuses the credential. */
const sessionOf = (options: RequestOptions) =>
  api<Session | { detail?: string }>('/v1/session', { ...options, allow: [401] })

function adopt(confirmed: Session): void {
  adoptRights(confirmed)
  session.set(confirmed)
  isRefused.set(false)
}

/** Asks the server whether the credential is still valid, and for its current rights. */
export async function checkSession(signal?: AbortSignal): Promise<void> {
  let answer = await currentSession(signal)
  if (answer === null && tokens?.refreshToken !== undefined) {
    // The provider may have withdrawn the key of a token that has not expired.
    await renew()
    answer = await currentSession(signal)
    if (answer !== null) reloadAll()
  }
  if (answer === null) isRefused.set(true)
  else adopt(answer)
}

/** Asks again if the credential was replaced meanwhile. */
async function currentSession(signal: AbortSignal | undefined): Promise<Session | null> {
  await ready()
  const asked = authorization
  const body = await sessionOf({ signal, headers: credentials.headers(), isPublic: true })
  const answer = 'resources' in body ? body : null
  const isOutdated = asked !== authorization && (answer === null || tokens === null)
  return isOutdated ? currentSession(signal) : answer
}

function headerOf(login: Login): string {
  if ('token' in login) return `Bearer ${login.token.trim().replace(/^Bearer /i, '')}`
  return `Basic ${toBase64(new TextEncoder().encode(`${login.user}:${login.password}`))}`
}

/** Replaces the credential if the server accepts the new one. Throws an ApiError otherwise. */
export async function logIn(login: Login, held: HeldTokens | null = null): Promise<void> {
  const header = headerOf(login)
  // `fetch` throws for a header with other characters.
  const answer = /^[ -~]+$/.test(header)
    ? await sessionOf({ headers: { authorization: header }, isPublic: true })
    : { detail: '' }
  if (!('resources' in answer)) {
    const detail =
      'token' in login
        ? 'The key or token is unknown, or has expired.'
        : 'The user name or the password is wrong.'
    throw new ApiError(401, {
      title: 'Login failed',
      detail: held ? notAccepted(held, answer.detail) : detail,
    })
  }
  use(header, held)
  signOnError.set(undefined)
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
  const [held, running] = [tokens, renewal]
  if (held === null) {
    use(null)
    return location.reload()
  }
  transition = new Promise(() => undefined)
  isLeaving.set(true)
  // A refresh that runs replaces the token to revoke.
  void Promise.allSettled([running]).then(() => {
    const last = tokens ?? held
    use(null)
    return signOut(last)
  })
}
