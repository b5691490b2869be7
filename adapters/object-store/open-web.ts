// Opens an object store by URL in web runtimes. It accepts the same cloud URLs as open.ts but uses
// the fetch-based adapters. Credentials come from the Worker's secrets, which have the same names
// as in the providers' tools.
import { UsageError } from '../../src/base/errors.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { AzureCredentials } from './azure/auth.ts'
import { cachedToken, tokenSource } from './azure/tokens.ts'
import { openFetchAzureStore } from './fetch-azure.ts'
import { openFetchGcsStore, type ServiceAccountKey } from './fetch-gcs.ts'
import { openFetchS3Store } from './fetch-s3.ts'
import { fetchHttp } from './http/fetch-http.ts'
import { prefixed } from './shared/prefixed.ts'

/** The Worker secrets that hold store credentials. */
export interface StoreSecrets {
  readonly AWS_ACCESS_KEY_ID?: string
  readonly AWS_SECRET_ACCESS_KEY?: string
  readonly AWS_SESSION_TOKEN?: string
  /** Expiry of the session token, in ISO 8601. */
  readonly AWS_CREDENTIAL_EXPIRATION?: string
  readonly AWS_REGION?: string
  readonly AZURE_STORAGE_KEY?: string
  readonly AZURE_STORAGE_SAS_TOKEN?: string
  /** An Entra ID application, used if neither a key nor a SAS is set. */
  readonly AZURE_TENANT_ID?: string
  readonly AZURE_CLIENT_ID?: string
  readonly AZURE_CLIENT_SECRET?: string
  /** The JSON of a service account key file. */
  readonly GOOGLE_CREDENTIALS?: string
}

/**
 * Opens `s3://bucket/prefix?endpoint=URL&region=R`, `gs://bucket/prefix?endpoint=URL` or
 * `az://account/container/prefix?endpoint=URL` without sending a request. Throws UsageError for any
 * other URL or a missing secret.
 */
export function openWebStore(url: string, secrets: StoreSecrets): ObjectStore {
  const { protocol, host, pathname, searchParams } = parse(url)
  const endpoint = searchParams.get('endpoint')
  const endpointOption = endpoint === null ? {} : { endpoint }
  const path = pathname.split('/').filter((part) => part !== '')
  if (protocol === 'az:') {
    const [container, ...folders] = path
    if (container === undefined)
      throw new UsageError('STORE names no container: az://account/container')
    const credentials = azureCredentials(host, secrets)
    return withPrefix(
      openFetchAzureStore({ ...endpointOption, account: host, container, credentials }),
      folders,
    )
  }
  if (protocol === 'gs:') {
    const { GOOGLE_CREDENTIALS: json } = secrets
    const key = json === undefined ? {} : { credentials: parseServiceAccount(json) }
    return withPrefix(openFetchGcsStore({ ...endpointOption, ...key, bucket: host }), path)
  }
  const expiration = new Date(secrets.AWS_CREDENTIAL_EXPIRATION ?? '')
  const store = openFetchS3Store({
    ...endpointOption,
    bucket: host,
    region: searchParams.get('region') ?? secrets.AWS_REGION ?? 'us-east-1',
    ...awsSecrets(secrets),
    ...(Number.isNaN(expiration.getTime()) ? {} : { expiration }),
  })
  return withPrefix(store, path)
}

/** Returns the AWS credentials among the secrets. Throws UsageError if they are missing. */
export function awsSecrets(secrets: StoreSecrets): {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string
} {
  const { AWS_SESSION_TOKEN: sessionToken } = secrets
  return {
    accessKeyId: requireSecret(secrets.AWS_ACCESS_KEY_ID, 'AWS_ACCESS_KEY_ID'),
    secretAccessKey: requireSecret(secrets.AWS_SECRET_ACCESS_KEY, 'AWS_SECRET_ACCESS_KEY'),
    ...(sessionToken === undefined ? {} : { sessionToken }),
  }
}

/** Returns a token fetcher for the Entra ID application among the secrets, or null. */
export function azureApplication(
  secrets: StoreSecrets,
  resource?: string,
): ReturnType<typeof tokenSource> {
  // Pick only these secrets, because a Worker's environment also contains bindings.
  const { AZURE_TENANT_ID, AZURE_CLIENT_ID, AZURE_CLIENT_SECRET } = secrets
  const identity = { AZURE_TENANT_ID, AZURE_CLIENT_ID, AZURE_CLIENT_SECRET }
  return tokenSource(identity, fetchHttp(), undefined, resource)
}

function parse(url: string): URL {
  const isStore = /^(s3|gs|az):\/\/[^/?#@]+([/?]|$)/.test(url) && URL.canParse(url)
  if (isStore) return new URL(url)
  throw new UsageError(
    'STORE is not a valid store URL: write s3://bucket, gs://bucket or az://account/container',
  )
}

function azureCredentials(account: string, secrets: StoreSecrets): AzureCredentials {
  const { AZURE_STORAGE_KEY: key, AZURE_STORAGE_SAS_TOKEN: sas } = secrets
  if (sas !== undefined) return { kind: 'sas', sas: sas.replace(/^\?/, '') }
  if (key !== undefined) return { kind: 'key', account, key }
  const fetchToken = azureApplication(secrets)
  if (fetchToken !== null) return { kind: 'token', token: cachedToken(fetchToken) }
  return { kind: 'key', account, key: requireSecret(key, 'AZURE_STORAGE_SAS_TOKEN') }
}

const withPrefix = (store: ObjectStore, folders: readonly string[]): ObjectStore =>
  prefixed(store, folders.map((folder) => `${decodeURIComponent(folder)}/`).join(''))

/** Returns `secret`. Throws UsageError if it is missing. */
export function requireSecret(secret: string | undefined, name: string): string {
  if (secret === undefined) throw new UsageError(`The secret ${name} is missing`)
  return secret
}

/** Parses the secret GOOGLE_CREDENTIALS. Throws UsageError. */
export function parseServiceAccount(json: string): ServiceAccountKey {
  try {
    return JSON.parse(json) as ServiceAccountKey
  } catch {
    // The parser's message could quote part of the secret.
    throw new UsageError('The secret GOOGLE_CREDENTIALS is not the JSON of a service account key')
  }
}
