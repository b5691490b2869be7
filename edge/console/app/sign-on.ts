// The browser's part of single sign-on. The server talks to the provider and checks its answers.
// The tab's storage holds the attempt while the person is at the provider, and it is used once.
import type { Attempt, HeldTokens, Tokens } from '../../sign-on/tokens.ts'
import { api, ApiError, asApiError } from './api.ts'
import { createStore, type Store } from './store.ts'

const ATTEMPT_KEY = 'stratalog-sign-on'
const LOGOUT_KEY = 'stratalog-sign-out'
/** The server makes two requests of up to ten seconds. */
const STEP_MS_MAX = 25_000

/** Why the last sign-on, refresh or sign-out failed. The login form shows it. */
export const signOnError: Store<ApiError | undefined> = createStore<ApiError | undefined>(undefined)

const pageUrl = (): string => location.origin + location.pathname

function step<T>(name: string, json: object): Promise<T> {
  const signal = AbortSignal.timeout(STEP_MS_MAX)
  return api<T>(`/v1/sign-on/${name}`, {
    method: 'POST',
    json,
    signal,
    isPublic: true,
    isRead: true,
  })
}

const hold = (tokens: Tokens): HeldTokens => ({ ...tokens, receivedAtMs: Date.now() })

/** Reads and removes an entry of the tab's storage. Throws if the browser forbids storage. */
export function take(key: string): string | null {
  const value = sessionStorage.getItem(key)
  sessionStorage.removeItem(key)
  return value
}

/** Leaves for the provider's login page. */
export async function leaveForProvider(): Promise<void> {
  const started = await step<{ url: string; attempt: Attempt }>('start', { redirectUri: pageUrl() })
  sessionStorage.setItem(ATTEMPT_KEY, JSON.stringify([started.attempt, location.hash]))
  location.assign(started.url)
}

/** Redeems the provider's answer, if the URL has one, and at once restores the URL of the view. */
export async function returnFromProvider(): Promise<HeldTokens | null> {
  const detail = take(LOGOUT_KEY)
  const title = 'You are logged out here, but not at the identity provider'
  if (detail !== null) throw new ApiError(503, { title, detail })
  const query = location.search
  if (!/[?&](code|error)=/.test(query)) return null
  const [attempt, place = ''] = JSON.parse(take(ATTEMPT_KEY) ?? '[]') as [Attempt?, string?]
  history.replaceState(null, '', pageUrl() + place)
  if (attempt === undefined) {
    const detail = 'This tab did not start that login. Log in again.'
    throw new ApiError(400, { title: 'Login failed', detail })
  }
  return hold(await step('finish', { redirectUri: pageUrl(), attempt, query }))
}

/** Returns new tokens. An ApiError of the type `sign-on` is the provider's refusal. */
export const refreshed = async ({ refreshToken, logoutHint }: Tokens): Promise<HeldTokens> =>
  hold({ logoutHint, ...(await step<Tokens>('refresh', { refreshToken })) })

/** Revokes the refresh token and leaves the page, for the provider's logout page if it has one. */
export async function signOut({ refreshToken, logoutHint }: Tokens): Promise<void> {
  try {
    const body = { redirectUri: pageUrl(), refreshToken, logoutHint }
    const { url } = await step<{ url: string | null }>('end', body)
    if (url === null) location.reload()
    else location.replace(url)
  } catch (error) {
    sessionStorage.setItem(LOGOUT_KEY, asApiError(error).message)
    location.reload()
  }
}
