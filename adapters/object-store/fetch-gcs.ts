// Google Cloud Storage for Workers, using fetch and the JSON API. It needs only a service account
// key. WebCrypto uses that key to sign URLs and the JWTs that are exchanged for access tokens.
import { crc32c } from '../../src/base/crc32c.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { restApi, type GcsLocation } from './gcs/rest.ts'
import type { GcsSigner } from './gcs/sign.ts'
import { gcsStore, type GcsStoreOptions } from './gcs/store.ts'
import { ResponseError } from './shared/failure.ts'
import { fetchHttp } from './http/fetch-http.ts'
import { base64url, queryOf, responseText, unbase64, utf8 } from './http/http.ts'

/** The fields of a service account key file that this adapter reads. */
export interface ServiceAccountKey {
  readonly client_email: string
  /** PKCS #8 in PEM. */
  readonly private_key: string
  /** The token endpoint. Defaults to Google's. */
  readonly token_uri?: string
}

/** Location, credentials and upload options of a bucket. */
export interface FetchGcsOptions extends GcsLocation, GcsStoreOptions {
  /** A service account key or a token provider. Omit for anonymous access. */
  readonly credentials?: ServiceAccountKey | ((signal: AbortSignal) => Promise<string>)
}

const TOKEN_URL = 'https://oauth2.googleapis.com/token'
const SCOPE = 'https://www.googleapis.com/auth/devstorage.read_write'
const TOKEN_SECONDS = 3_600
const REFRESH_MARGIN_MS = 5 * 60_000

/** Opens a bucket without sending a request. */
export function openFetchGcsStore(options: FetchGcsOptions): ObjectStore {
  const http = fetchHttp()
  const { credentials, bucket } = options
  const deps = { http, crc32c }
  if (credentials === undefined) {
    return gcsStore(restApi({ ...deps, token: async () => null }, options), bucket, options)
  }
  if (typeof credentials === 'function') {
    return gcsStore(restApi({ ...deps, token: credentials }, options), bucket, options)
  }
  const signer = signerOf(credentials)
  const token = serviceAccountTokens(credentials, SCOPE)
  const api = restApi({ ...deps, token, signer: async () => signer }, options)
  return gcsStore(api, bucket, options)
}

function signerOf({ client_email, private_key }: ServiceAccountKey): GcsSigner {
  const algorithm = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }
  const key = async (): Promise<CryptoKey> => {
    const der = unbase64(private_key.replace(/-----[^-]+-----|\s/g, ''))
    return crypto.subtle.importKey('pkcs8', der, algorithm, false, ['sign'])
  }
  let imported: Promise<CryptoKey> | null = null
  return {
    account: client_email,
    sign: async (text) => {
      try {
        imported ??= key()
        return new Uint8Array(await crypto.subtle.sign(algorithm.name, await imported, utf8(text)))
      } catch (error) {
        throw new ResponseError({ status: 401, code: 'CannotAuthenticate' }, error)
      }
    },
  }
}

/** Returns a provider of a service account's access tokens, which it caches. */
export function serviceAccountTokens(
  key: ServiceAccountKey,
  scope: string,
): (signal: AbortSignal) => Promise<string> {
  const signer = signerOf(key)
  const http = fetchHttp()
  let cached: { readonly token: string; readonly endsMs: number } | null = null
  const url = key.token_uri ?? TOKEN_URL
  const part = (value: object): string => base64url(utf8(JSON.stringify(value)))
  return async (signal) => {
    if (cached !== null && cached.endsMs - REFRESH_MARGIN_MS > Date.now()) return cached.token
    const iat = Math.floor(Date.now() / 1000)
    const claims = { iss: key.client_email, scope, aud: url, iat, exp: iat + TOKEN_SECONDS }
    const unsigned = `${part({ alg: 'RS256', typ: 'JWT' })}.${part(claims)}`
    const assertion = `${unsigned}.${base64url(await signer.sign(unsigned))}`
    const grant_type = 'urn:ietf:params:oauth:grant-type:jwt-bearer'
    const headers = { 'content-type': 'application/x-www-form-urlencoded' }
    const body = [utf8(queryOf({ grant_type, assertion }))]
    const response = await http.send({ method: 'POST', url, headers, body }, signal)
    if (response.status !== 200) {
      const isBusy = response.status === 429 || response.status >= 500
      throw new ResponseError({
        status: isBusy ? response.status : 401,
        code: isBusy ? '' : 'CannotAuthenticate',
      })
    }
    const json = JSON.parse(responseText(response)) as { access_token: string; expires_in: number }
    cached = { token: json.access_token, endsMs: Date.now() + json.expires_in * 1000 }
    return cached.token
  }
}
