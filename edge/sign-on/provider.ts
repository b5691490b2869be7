// Talks to an OpenID Connect provider, for the console's routes and for the command line. It keeps
// nothing between calls. Failures are OperatingErrors that quote no token: `retry` if the provider
// is unavailable, and `refused` otherwise. The server that is sent a token checks its signature.
import { decodeJwt, decodeProtectedHeader } from 'jose'
import * as oauth from 'oauth4webapi'
import { OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { isLeftOut } from '../../src/security/jwt/groups.ts'
import { JWT_LENGTH_MAX, TOO_LONG } from '../../src/security/jwt/verifier.ts'
import { isSafeUrl, type SignOn, type SignOnSettings } from './settings.ts'
import type { Attempt, Tokens } from './tokens.ts'

const REQUEST_MS_MAX = 10_000
/** Assumed for a token with neither `iat` nor `expires_in`. */
const LIFETIME_S = 300
const QUOTE_LENGTH_MAX = 300
/** A longer ID token may not fit into a URL. */
const HINT_LENGTH_MAX = 4000

/** A provider whose endpoints are known. */
export interface Provider {
  readonly settings: SignOnSettings
  /** Null on a person's machine, whose clock may be wrong. The server judges a token's times. */
  readonly clock: Pick<Clock, 'wallMs'> | null
  readonly server: oauth.AuthorizationServer
  readonly client: oauth.Client
  readonly auth: oauth.ClientAuth
  readonly options: oauth.TokenEndpointRequestOptions
}

/** Makes a provider's text safe for a terminal. */
export const printable = (text: string): string =>
  text.replaceAll(/[^ -~]+/g, ' ').slice(0, QUOTE_LENGTH_MAX)

const refusal = (text: string): OperatingError => new OperatingError('refused', text)

/** These judge no credential. The last two mark a page of a proxy in place of the provider. */
const OUTAGES: readonly unknown[] = [
  'temporarily_unavailable',
  oauth.RESPONSE_IS_NOT_CONFORM,
  oauth.RESPONSE_IS_NOT_JSON,
]
const failure = (code: unknown, text: string): OperatingError =>
  new OperatingError(OUTAGES.includes(code) ? 'retry' : 'refused', text)

/** Words an error of the library. Its cause is dropped, because it can hold tokens. */
export function explain(error: unknown): never {
  if (error instanceof OperatingError) throw error
  if (error instanceof oauth.WWWAuthenticateChallengeError) {
    throw refusal('The identity provider refused the client: check clientId and clientSecret')
  }
  if (
    error instanceof oauth.ResponseBodyError ||
    error instanceof oauth.AuthorizationResponseError
  ) {
    const reason = [error.error, error.error_description].filter(Boolean).join(', ')
    throw failure(error.error, `The identity provider refused: ${printable(reason)}`)
  }
  const { code, message } = error as oauth.OperationProcessingError
  throw failure(code, `The identity provider's answer is invalid: ${printable(message)}`)
}

/** Reads the provider's metadata. Every failure is `retry`, because it judges no credential. */
export async function discover(
  { settings, fetch }: SignOn,
  clock: Provider['clock'],
): Promise<Provider> {
  const { issuer, clientId, clientSecret, parameters } = settings
  const unavailable = (reason: string): OperatingError =>
    new OperatingError('retry', `Cannot use the identity provider ${printable(issuer)}: ${reason}`)
  const send = async (url: string, init: object): Promise<Response> => {
    let response: Response
    try {
      response = await fetch(url, { ...init, signal: AbortSignal.timeout(REQUEST_MS_MAX) })
      // The library would take a body that breaks off for an invalid one.
      await response.clone().arrayBuffer()
    } catch (error) {
      const { code } = (error as { cause?: { code?: string } }).cause ?? {}
      throw unavailable(`it does not answer${code === undefined ? '' : ` (${code})`}`)
    }
    if (response.status < 500 && response.status !== 429) return response
    throw unavailable(`it answers with HTTP status ${response.status}`)
  }
  const { resource } = parameters
  const options = {
    [oauth.customFetch]: send,
    [oauth.allowInsecureRequests]: issuer.startsWith('http:'),
    // RFC 8707 repeats this parameter at the token endpoint.
    additionalParameters: resource === undefined ? {} : { resource },
  }
  const found = await oauth.discoveryRequest(new URL(issuer), options)
  const server = await oauth.processDiscoveryResponse(new URL(issuer), found).catch(() => {
    throw unavailable('it has no OpenID configuration of that name; check signOn.issuer')
  })
  for (const name of [
    'authorization',
    'token',
    'revocation',
    'end_session',
    'device_authorization',
  ] as const) {
    const url = server[`${name}_endpoint`]
    if (url !== undefined && !isSafeUrl(url)) throw unavailable(`its ${name}_endpoint lacks HTTPS`)
  }
  // Providers disagree on the encoding of a secret in a header.
  const takesPost = server.token_endpoint_auth_methods_supported?.includes('client_secret_post')
  const withSecret = takesPost === true ? oauth.ClientSecretPost : oauth.ClientSecretBasic
  const auth = clientSecret === undefined ? oauth.None() : withSecret(clientSecret)
  const client = { client_id: clientId, ...(!clock && { [oauth.clockTolerance]: 2 ** 32 }) }
  return { settings, clock, server, client, auth, options }
}

/** Refuses a page to which the provider must not send a code. `origins` are the server's own. */
export function checkRedirect(uri: string, origins: readonly string[]): void {
  if (!isSafeUrl(uri)) throw refusal('Single sign-on needs a page that is served over HTTPS')
  const { origin, pathname } = new URL(uri)
  if (!origins.includes(origin) || uri !== origin + pathname) {
    throw refusal("redirectUri must be a page of this server or of its 'origins', without a query")
  }
}

function urlWith(endpoint: string, parameters: Readonly<Record<string, string>>): string {
  const url = new URL(endpoint)
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value)
  return url.href
}

/** Begins the code flow. The browser keeps the attempt, and goes to the URL. */
export async function start(
  { server, settings }: Provider,
  redirectUri: string,
): Promise<{ url: string; attempt: Attempt }> {
  if (server.authorization_endpoint === undefined) {
    throw refusal('The identity provider does not offer the code flow')
  }
  const [state, nonce] = [oauth.generateRandomState(), oauth.generateRandomNonce()]
  const verifier = oauth.generateRandomCodeVerifier()
  const url = urlWith(server.authorization_endpoint, {
    ...settings.parameters,
    client_id: settings.clientId,
    response_type: 'code',
    redirect_uri: redirectUri,
    scope: settings.scope,
    state,
    nonce,
    code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
    code_challenge_method: 'S256',
  })
  return { url, attempt: { state, nonce, verifier } }
}

/** Redeems the code in `query`, with which the browser came back, if it answers the attempt. */
export async function finish(
  provider: Provider,
  redirectUri: string,
  { state, nonce, verifier }: Attempt,
  query: string,
): Promise<Tokens> {
  const { server, client, auth, options } = provider
  try {
    const answer = oauth.validateAuthResponse(server, client, new URLSearchParams(query), state)
    const grant = [answer, redirectUri, verifier, options] as const
    const response = await oauth.authorizationCodeGrantRequest(server, client, auth, ...grant)
    const checks = { expectedNonce: nonce, requireIdToken: true }
    const result = await oauth.processAuthorizationCodeResponse(server, client, response, checks)
    return tokensOf(provider, result)
  } catch (error) {
    return explain(error)
  }
}

/** Gets new tokens. The provider may replace the refresh token, and then refuses the old one. */
export function refresh(provider: Provider, refreshToken: string): Promise<Tokens> {
  const { server, client, auth, options } = provider
  return oauth
    .refreshTokenGrantRequest(server, client, auth, refreshToken, options)
    .then((response) => oauth.processRefreshTokenResponse(server, client, response))
    .then((result) => tokensOf(provider, { refresh_token: refreshToken, ...result }), explain)
}

/** Revokes a refresh token (RFC 7009). Returns false if the provider does not offer that. */
export async function revoke(provider: Provider, refreshToken: string): Promise<boolean> {
  const { server, client, auth } = provider
  if (server.revocation_endpoint === undefined) return false
  const additionalParameters = { token_type_hint: 'refresh_token' }
  const options = { ...provider.options, additionalParameters }
  await oauth
    .revocationRequest(server, client, auth, refreshToken, options)
    .then(oauth.processRevocationResponse)
    .catch(explain)
  return true
}

/** Returns the page that ends the person's session at the provider, or null if it has none. */
export function logoutUrl(
  { server, client }: Provider,
  redirectUri: string,
  hint?: string,
): string | null {
  if (server.end_session_endpoint === undefined) return null
  return urlWith(server.end_session_endpoint, {
    client_id: client.client_id,
    post_logout_redirect_uri: redirectUri,
    // Cognito ends no session without this parameter.
    logout_uri: redirectUri,
    ...(hint !== undefined && { id_token_hint: hint }),
  })
}

/** Picks the bearer token from a validated response. */
export function tokensOf(
  { settings, clock }: Provider,
  result: oauth.TokenEndpointResponse,
): Tokens {
  const { id_token: idToken } = result
  const token = settings.token === 'id' ? idToken : result.access_token
  if (token === undefined) throw refusal('The identity provider sent no ID token')
  if (token.length > JWT_LENGTH_MAX)
    throw refusal(`The identity provider's answer is invalid: ${TOO_LONG}`)
  const claims = decoded(token)
  const { alg, iss, aud = settings.clientId, exp, iat = 0 } = claims
  // Some providers backdate `iat`, and `expires_in` describes only the access token.
  const leftMs = Number(exp) * 1000 - (clock?.wallMs() ?? iat * 1000)
  const lifetimeMs = Math.round(
    Math.min(leftMs, (result.expires_in || (iat ? Infinity : LIFETIME_S)) * 1000),
  )
  if (!(lifetimeMs > 0)) {
    throw refusal("The identity provider's token has expired or has no exp claim: check the clocks")
  }
  const audiences = [aud].flat()
  // A server that accepts the client as an audience accepts its ID tokens, so no URL may hold one.
  const isHint = !audiences.includes(settings.clientId) && Number(idToken?.length) < HINT_LENGTH_MAX
  const note = isLeftOut(claims, 'groups') ? ', too many groups' : ''
  return {
    token,
    lifetimeMs,
    refreshToken: result.refresh_token,
    logoutHint: isHint ? idToken : undefined,
    summary: printable(`issuer ${iss}, audience ${audiences.join(' ')}, algorithm ${alg}${note}`),
  }
}

function decoded(token: string) {
  try {
    return { ...decodeJwt(token), alg: decodeProtectedHeader(token).alg }
  } catch {
    throw refusal(
      "The identity provider's access token is opaque: name an API in signOn.parameters or " +
        'signOn.scope, or set signOn.token to id',
    )
  }
}
