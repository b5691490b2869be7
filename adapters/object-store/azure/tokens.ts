// Fetches Entra ID tokens without Node APIs, for runtimes where @azure/identity is too large or
// does not run. Supports client secrets, federated token files, and the managed identity of App
// Service, Functions and Container Apps.
//
// The cache holds values, never promises. A Worker cancels I/O when the request that started it
// ends, so another request that awaited the promise would hang.
import { ResponseError } from '../shared/failure.ts'
import { queryOf, responseText, utf8, type Http, type HttpRequest } from '../http/http.ts'

/** Environment variables by name. */
export type Environment = Readonly<Record<string, string | undefined>>

/** An access token and its expiry in Unix milliseconds. */
export interface Token {
  readonly token: string
  readonly endsMs: number
}

/** The OAuth resource of Azure Storage. */
export const STORAGE_RESOURCE = 'https://storage.azure.com/'

/** Returns the OAuth scope of a resource. */
export const scopeOf = (resource: string): string => `${resource.replace(/\/$/, '')}/.default`

const REFRESH_MARGIN_MS = 5 * 60_000
const TIMEOUT_MS = 10_000
/** Timeout for token and key requests through Microsoft's SDKs, some of which have none. */
const SDK_TIMEOUT_MS = 30_000

/**
 * Caches a token and refreshes it shortly before it expires. If the refresh fails, the old token
 * stays in use until its expiry.
 */
export function cachedToken(
  request: (signal: AbortSignal) => Promise<Token>,
): (signal: AbortSignal) => Promise<string> {
  let cached: Token | null = null
  return async (signal) => {
    if (cached !== null && cached.endsMs - REFRESH_MARGIN_MS > Date.now()) return cached.token
    try {
      cached = await request(signal)
    } catch (error) {
      if (cached === null || cached.endsMs <= Date.now()) throw error
    }
    return cached.token
  }
}

/** Returns a token fetcher for the identity in `environment`, or null if none is configured. */
export function tokenSource(
  environment: Environment,
  http: Http,
  readText?: (file: string) => Promise<string>,
  resource: string = STORAGE_RESOURCE,
): ((signal: AbortSignal) => Promise<Token>) | null {
  const tenant = environment['AZURE_TENANT_ID']
  const client = environment['AZURE_CLIENT_ID']
  const secret = environment['AZURE_CLIENT_SECRET']
  const file = environment['AZURE_FEDERATED_TOKEN_FILE']
  if (tenant !== undefined && client !== undefined) {
    const host = environment['AZURE_AUTHORITY_HOST'] ?? 'https://login.microsoftonline.com'
    const scope = scopeOf(resource)
    const send = (signal: AbortSignal, proof: Readonly<Record<string, string>>): Promise<Token> => {
      const form = { grant_type: 'client_credentials', client_id: client, scope, ...proof }
      return requestToken(http, signal, {
        method: 'POST',
        url: `${host.replace(/\/$/, '')}/${tenant}/oauth2/v2.0/token`,
        headers: { 'content-type': 'application/x-www-form-urlencoded' },
        body: [utf8(queryOf(form))],
      })
    }
    if (secret !== undefined) return (signal) => send(signal, { client_secret: secret })
    if (file !== undefined && readText !== undefined) {
      return async (signal) =>
        send(signal, {
          client_assertion_type: 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer',
          client_assertion: (await readText(file)).trim(),
        })
    }
  }
  const endpoint = environment['IDENTITY_ENDPOINT']
  const header = environment['IDENTITY_HEADER']
  if (endpoint === undefined || header === undefined) return null
  const query = { 'api-version': '2019-08-01', ...resourceFor(environment, resource) }
  return (signal) =>
    requestToken(http, signal, {
      method: 'GET',
      url: `${endpoint}?${queryOf(query)}`,
      headers: { 'x-identity-header': header },
    })
}

/** Builds the query parameters of a managed identity request. */
export const resourceFor = (
  environment: Environment,
  resource: string,
): Readonly<Record<string, string>> => {
  const client = environment['AZURE_CLIENT_ID']
  return { resource, ...(client !== undefined && { client_id: client }) }
}

/**
 * Sends a token request. Token services return 404 or 410 during updates and do not respond during
 * startup, so those failures are retriable.
 */
export async function requestToken(
  http: Http,
  signal: AbortSignal,
  request: HttpRequest,
): Promise<Token> {
  const timed = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)])
  const response = await http.send(request, timed).catch((error: unknown) => {
    throw signal.aborted ? error : new ResponseError({ status: 503, code: NO_TOKEN }, error)
  })
  const { status } = response
  if (status !== 200) {
    const isRefusal = status >= 400 && status < 500 && !TRANSIENT.includes(status)
    if (isRefusal) throw new ResponseError({ status: 401, code: 'CannotAuthenticate' })
    throw new ResponseError({ status: status >= 500 ? status : 503, code: NO_TOKEN })
  }
  const token = readToken(responseText(response))
  if (token === null) throw new ResponseError({ status: 503, code: NO_TOKEN })
  return token
}

/**
 * Runs a request that many callers share. Fails after 30 s even if the request ignores its signal,
 * so that the next caller can start a new one.
 */
export function withSdkTimeout<T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const signal = AbortSignal.timeout(SDK_TIMEOUT_MS)
  const timeout = Promise.withResolvers<never>()
  signal.addEventListener('abort', () =>
    timeout.reject(new ResponseError({ status: 503, code: NO_TOKEN }, signal.reason)),
  )
  return Promise.race([request(signal), timeout.promise])
}

/** The error code for a temporarily unavailable token service. */
export const NO_TOKEN = 'NoTokenNow'
const TRANSIENT: readonly number[] = [404, 408, 410, 425, 429]

/** Parses a token response. Returns null if it contains no token. */
function readToken(text: string): Token | null {
  try {
    const json = JSON.parse(text) as Readonly<Record<string, unknown>>
    const { access_token: token, expires_in: seconds, expires_on: time } = json
    if (typeof token !== 'string' || token === '') return null
    if (Number(seconds) > 0) return { token, endsMs: Date.now() + Number(seconds) * 1000 }
    // App Service and Container Apps send only expires_on: Unix seconds, or formerly a date.
    const endsMs = Number(time) > 0 ? Number(time) * 1000 : Date.parse(String(time))
    // A token without an expiry is used once.
    return { token, endsMs: endsMs > 0 ? endsMs : Date.now() }
  } catch {
    return null
  }
}
