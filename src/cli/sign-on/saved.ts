// The logins that the login command has saved, in one file that only its owner can read. A login
// records the addresses that accepted it, and is sent to no other. Changes hold a lock, because a
// provider ends a login whose refresh token is used twice.
import { existsSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import type { SignOnSettings } from '../../../edge/sign-on/settings.ts'
import { phaseOf, REFRESH_PAUSE_MS, type HeldTokens } from '../../../edge/sign-on/tokens.ts'
import { OperatingError } from '../../base/errors.ts'
import { addressText, type Address } from '../../ports/network.ts'

/** The holder of the lock makes two requests of up to ten seconds. */
const LOCK_MS_MAX = 30_000
const LOCK_RETRY_MS = 50

/** Explains a server's refusal of a saved token. */
export const SAVED_LOGIN_REFUSED = "it no longer accepts your saved login; run 'stratalog login'"

/** One person's login at one cluster. */
export interface SavedLogin {
  /** Tells it from a later login at the same addresses, which may be another person's. */
  readonly id: string
  readonly addresses: readonly string[]
  readonly settings: SignOnSettings
  readonly tokens: HeldTokens
}

/** Names an HTTP port. */
export const httpAddress = (url: string): string => new URL(url).href.replace(/\/+$/, '')

/** Names Kafka ports. A login that was made with TLS is never sent without. */
export const kafkaAddresses = (bootstrap: readonly Address[], tls: object | undefined): string[] =>
  bootstrap.map((address) => `${tls ? 'SASL_SSL' : 'SASL_PLAINTEXT'}://${addressText(address)}`)

/** Returns null if the user has no home. */
function pathOf(): string | null {
  const { XDG_STATE_HOME, HOME } = process.env
  const folder = XDG_STATE_HOME || (HOME && `${HOME}/.local/state`)
  return folder ? resolve(folder, 'stratalog/logins.json') : null
}

const isLogin = (login: SavedLogin): boolean =>
  Array.isArray(login.addresses) &&
  [login.id, login.settings.issuer, login.tokens.token].every((one) => typeof one === 'string')

/** Returns all logins. Throws `refused` if their file is damaged. */
export async function readLogins(): Promise<SavedLogin[]> {
  const path = pathOf()
  if (path === null || !existsSync(path)) return []
  const text = await readFile(path, 'utf8')
  try {
    const { version, logins } = JSON.parse(text) as { version: number; logins: SavedLogin[] }
    if (version === 1 && logins.every(isLogin)) return logins
  } catch {
    // Drop the parser's message, which could quote a token.
  }
  const problem = `${path} is damaged or of a newer release; delete it and run 'stratalog login'`
  throw new OperatingError('refused', problem)
}

/** Replaces the logins with the result of `change`, which runs under the lock. */
export async function changeLogins(
  change: (logins: SavedLogin[]) => SavedLogin[] | Promise<SavedLogin[]>,
): Promise<SavedLogin[]> {
  const path = pathOf()
  if (path === null) throw new OperatingError('refused', 'Cannot save a login: set HOME')
  const { replaceFile } = await import('../../manage/secure/private-files.ts')
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  const release = await lock(`${path}.lock`)
  try {
    const logins = await change(await readLogins())
    await replaceFile(path, JSON.stringify({ version: 1, logins }))
    return logins
  } finally {
    await release()
  }
}

async function lock(path: string): Promise<() => Promise<void>> {
  const { LockHeldError, lockPath } = await import('../../platform/process/lock.ts')
  for (const endMs = performance.now() + LOCK_MS_MAX; ;) {
    try {
      return await lockPath(path)
    } catch (error) {
      if (!(error instanceof LockHeldError) || performance.now() > endMs) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, LOCK_RETRY_MS * (1 + Math.random())))
  }
}

/** Returns a source of valid tokens, or null unless one login covers all of the addresses. */
export async function savedToken(
  addresses: readonly string[],
): Promise<(() => Promise<string>) | null> {
  const logins = await readLogins()
  const login = logins.find((one) => addresses.every((address) => one.addresses.includes(address)))
  if (login === undefined) return null
  let { tokens } = login
  let retryAtMs = 0
  let renewal: Promise<HeldTokens> | null = null
  return async () => {
    const phase = phaseOf(tokens, Date.now())
    if (phase === 'fresh' || (phase === 'due' && Date.now() < retryAtMs)) return tokens.token
    try {
      tokens = await (renewal ??= renew(login.id).finally(() => (renewal = null)))
    } catch (error) {
      if (phaseOf(tokens, Date.now()) === 'expired') throw error
      retryAtMs = Date.now() + REFRESH_PAUSE_MS
    }
    return tokens.token
  }
}

const ended = (reason: string): OperatingError =>
  new OperatingError('refused', `${reason}; run 'stratalog login'`)

async function renew(id: string): Promise<HeldTokens> {
  const { discover, refresh } = await import('../../../edge/sign-on/provider.ts')
  const renewed = async (login: SavedLogin): Promise<SavedLogin> => {
    // Another command may have renewed it meanwhile.
    if (login.id !== id || phaseOf(login.tokens, Date.now()) === 'fresh') return login
    const { refreshToken } = login.tokens
    if (refreshToken === undefined) throw ended('Your login has expired')
    const provider = await discover({ settings: login.settings, fetch }, null)
    const tokens = await refresh(provider, refreshToken).catch((error: unknown) => {
      const isFinal = error instanceof OperatingError && error.kind === 'refused'
      throw isFinal ? ended(`Cannot renew your login. ${error.message}`) : error
    })
    return { ...login, tokens: { ...tokens, receivedAtMs: Date.now() } }
  }
  const logins = await changeLogins((all) => Promise.all(all.map(renewed)))
  const login = logins.find((one) => one.id === id)
  if (login === undefined) throw ended('Your login was ended or replaced')
  return login.tokens
}
