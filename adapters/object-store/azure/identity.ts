// Resolves Azure credentials from the variables that Microsoft's tools read, in the same order:
// connection string, key, SAS, Entra ID identity. If the identity is the process's own,
// @azure/identity resolves it, which also covers developer tools. That package takes half a second
// to load, so it is imported on the first token request.
import { readFile } from 'node:fs/promises'
import type { DefaultAzureCredential } from '@azure/identity'
import { UsageError } from '../../../src/base/errors.ts'
import { ResponseError, redactedCause } from '../shared/failure.ts'
import { queryOf, type Http } from '../http/http.ts'
import type { AzureCredentials } from './auth.ts'
import {
  NO_TOKEN,
  STORAGE_RESOURCE,
  scopeOf,
  withSdkTimeout,
  cachedToken,
  resourceFor,
  requestToken,
  tokenSource,
  type Environment,
  type Token,
} from './tokens.ts'

export type { Environment } from './tokens.ts'

const IMDS_TIMEOUT_MS = 3_000
/** Retry policy of @azure/identity. It is short because the store's caller also retries. */
const RETRIES = { maxRetries: 2, retryDelayInMs: 500 }
/** Matches the environment variables that select an identity. */
const IDENTITY = /^(AZURE|IDENTITY|MSI|IMDS)_/

/** The parsed fields of a connection string. */
export interface ConnectionString {
  readonly account?: string
  readonly key?: string
  readonly sas?: string
  readonly endpoint?: string
}

/** Parses a connection string. Throws UsageError if it has neither an account nor an endpoint. */
export function parseConnectionString(text: string): ConnectionString {
  const fields = new Map<string, string>()
  for (const field of text.split(';')) {
    const at = field.indexOf('=')
    if (at > 0) fields.set(field.slice(0, at).trim(), field.slice(at + 1).trim())
  }
  const account = fields.get('AccountName')
  const key = fields.get('AccountKey')
  const sas = fields.get('SharedAccessSignature')
  const protocol = fields.get('DefaultEndpointsProtocol') ?? 'https'
  const suffix = fields.get('EndpointSuffix') ?? 'core.windows.net'
  const endpoint =
    fields.get('BlobEndpoint') ??
    (account === undefined ? undefined : `${protocol}://${account}.blob.${suffix}`)
  if (endpoint === undefined) {
    throw new UsageError(
      'AZURE_STORAGE_CONNECTION_STRING names neither AccountName nor BlobEndpoint; copy it again',
    )
  }
  return {
    endpoint,
    ...(account === undefined ? {} : { account }),
    ...(key === undefined ? {} : { key }),
    ...(sas === undefined ? {} : { sas: sas.replace(/^\?/, '') }),
  }
}

/** Resolves the credentials for `account` from the environment. */
export function credentialsOf(
  environment: Environment,
  account: string,
  http: Http,
): AzureCredentials {
  const key = environment['AZURE_STORAGE_KEY']
  if (key !== undefined) return { kind: 'key', account, key }
  const sas = environment['AZURE_STORAGE_SAS_TOKEN']
  if (sas !== undefined) return { kind: 'sas', sas: sas.replace(/^\?/, '') }
  const fetchToken = identityTokenSource(environment, http, STORAGE_RESOURCE)
  return { kind: 'token', token: cachedToken(singleFlight(fetchToken)) }
}

/** Fetches tokens for `resource` with the Entra ID identity that `environment` selects. */
export function identityTokenSource(
  environment: Environment,
  http: Http,
  resource: string,
): (signal: AbortSignal) => Promise<Token> {
  if (isProcessIdentity(environment)) return sdkTokenSource(scopeOf(resource))
  return (
    tokenSource(environment, http, (file) => readFile(file, 'utf8'), resource) ??
    imdsTokenSource(environment, http, resource)
  )
}

/** Whether `environment` selects the same identity as `process.env`, which the SDK reads. */
function isProcessIdentity(environment: Environment): boolean {
  const names = [...Object.keys(environment), ...Object.keys(process.env)]
  return names.every((name) => !IDENTITY.test(name) || environment[name] === process.env[name])
}

/** Shares one token request among concurrent callers. A caller's abort does not cancel it. */
function singleFlight(
  fetchToken: (signal: AbortSignal) => Promise<Token>,
): (signal: AbortSignal) => Promise<Token> {
  let inFlight: Promise<Token> | null = null
  return () =>
    (inFlight ??= withSdkTimeout(fetchToken).finally(() => {
      inFlight = null
    }))
}

/** Fetches tokens with DefaultAzureCredential. */
function sdkTokenSource(scope: string): (signal: AbortSignal) => Promise<Token> {
  let credential: DefaultAzureCredential | undefined
  return async (abortSignal) => {
    const identity = await import('@azure/identity')
    credential ??= new identity.DefaultAzureCredential({ retryOptions: RETRIES })
    try {
      const { token, expiresOnTimestamp: endsMs } = await credential.getToken(scope, {
        abortSignal,
      })
      return { token, endsMs }
    } catch (error) {
      const statuses = statusesIn(error)
      const isRefusal = statuses.length === 0 || statuses.some((value) => REFUSALS.includes(value))
      const failure = isRefusal
        ? { status: 401, code: 'CannotAuthenticate' }
        : { status: 503, code: NO_TOKEN }
      throw new ResponseError(failure, redactedCause(error))
    }
  }
}

/** Statuses with which a token service permanently rejects the caller or the request. */
const REFUSALS: readonly number[] = [400, 401, 403]

/**
 * Collects the HTTP statuses from a nested @azure/identity error. A connection failure counts as 0.
 * The result is empty if no identity was found.
 */
function statusesIn(error: unknown, depth = 0): number[] {
  if (typeof error !== 'object' || error === null || depth > 8) return []
  const { statusCode, status, code, errorCode, cause, errors } = error as {
    readonly [name: string]: unknown
  }
  const own = [statusCode, status].filter((value) => typeof value === 'number' && value >= 400)
  const isNetworkError =
    errorCode === 'network_error' || /^(E[A-Z]+|REQUEST_SEND_ERROR)$/.test(String(code))
  const inner = [cause, ...(Array.isArray(errors) ? (errors as unknown[]) : [])]
  return [
    ...(own as number[]),
    ...(isNetworkError && code !== 'ENOENT' ? [0] : []),
    ...inner.flatMap((value) => statusesIn(value, depth + 1)),
  ]
}

/** Fetches managed identity tokens from the Instance Metadata Service (IMDS). */
function imdsTokenSource(
  environment: Environment,
  http: Http,
  resource: string,
): (signal: AbortSignal) => Promise<Token> {
  const query = queryOf({ 'api-version': '2018-02-01', ...resourceFor(environment, resource) })
  return (signal) =>
    requestToken(http, AbortSignal.any([signal, AbortSignal.timeout(IMDS_TIMEOUT_MS)]), {
      method: 'GET',
      url: `http://169.254.169.254/metadata/identity/oauth2/token?${query}`,
      headers: { metadata: 'true' },
    })
}
