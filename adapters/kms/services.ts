// The URIs and JSON protocols of the key management services. Each needs only two operations, so
// no SDK is loaded for them. `?endpoint=URL` selects a private endpoint or an emulator.
import { AwsV4Signer } from 'aws4fetch'
import { UsageError } from '../../src/base/errors.ts'
import { base64, base64url } from '../object-store/http/http.ts'

/** Supplies the credentials of each cloud on demand. */
export interface KmsCredentials {
  aws(region: string): Promise<{
    readonly accessKeyId: string
    readonly secretAccessKey: string
    readonly sessionToken?: string
  }>
  /** Returns an access token. */
  google(signal: AbortSignal): Promise<string>
  /** Returns an access token for `resource`. */
  azure(resource: string, signal: AbortSignal): Promise<string>
}

/** One operation on a key. */
export interface KmsCall {
  readonly operation: 'encrypt' | 'decrypt'
  readonly bytes: Uint8Array
  readonly credentials: KmsCredentials
  readonly signal: AbortSignal
}

/** An authenticated POST. */
interface KmsRequest {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** One key of a service. */
export interface KmsKey {
  request(call: KmsCall): Promise<KmsRequest>
  /** The member of the response that holds each operation's result. */
  readonly result: Readonly<Record<KmsCall['operation'], string>>
  readonly permission: Readonly<Record<KmsCall['operation'], string>>
  /** Returns the URI with the key version that a response names. */
  versionedUri?(response: Readonly<Record<string, unknown>>): string
}

const AWS = /^aws-kms:\/\/(arn:[a-z-]+:kms:([a-z0-9-]+):\d+:(?:key|alias)\/[\w/-]+)$/
const GOOGLE =
  /^gcp-kms:\/\/(projects\/[\w.:-]+\/locations\/[\w-]+\/keyRings\/[\w-]+\/cryptoKeys\/[\w-]+)$/
const AZURE = /^azure-kv:\/\/([\w-]+)\.([a-z.]+)(\/keys\/[\w-]+)(\/\w+)?$/
const AZURE_DOMAIN = /^(vault|managedhsm)\.(azure\.net|azure\.cn|usgovcloudapi\.net)$/
/** Master keys cross this connection, so only loopback may use plain HTTP. */
const ENDPOINT = /^(https:\/\/[\w.-]+|http:\/\/(127\.0\.0\.1|localhost|\[::1\]))(:\d+)?$/

/** Parses the URI of a key. Throws UsageError, which does not quote it. */
export function kmsKeyOf(uri: string): KmsKey {
  const [, name = '', query = '', endpoint] = /^([^?]*)(\?endpoint=(.*?)\/?)?$/.exec(uri) ?? []
  if (endpoint !== undefined && !ENDPOINT.test(endpoint)) {
    throw new UsageError('The endpoint of a KMS must be https://host:port, or http:// on loopback')
  }
  const key = awsKey(name, endpoint) ?? googleKey(name, endpoint) ?? azureKey(name, endpoint, query)
  if (key !== null) return key
  throw new UsageError(
    'The URI of a KMS key must be aws-kms://arn:aws:kms:REGION:ACCOUNT:key/ID, ' +
      'gcp-kms://projects/P/locations/L/keyRings/R/cryptoKeys/K or ' +
      'azure-kv://VAULT.vault.azure.net/keys/NAME',
  )
}

function awsKey(name: string, endpoint: string | undefined): KmsKey | null {
  const [, KeyId, region = ''] = AWS.exec(name) ?? []
  if (KeyId === undefined) return null
  const domain = region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'
  const url = `${endpoint ?? `https://kms.${region}.${domain}`}/`
  return {
    result: { encrypt: 'CiphertextBlob', decrypt: 'Plaintext' },
    permission: { encrypt: 'kms:Encrypt', decrypt: 'kms:Decrypt' },
    // An alias may later point to another key.
    versionedUri: ({ KeyId: arn }) =>
      `aws-kms://${String(arn)}${endpoint === undefined ? '' : `?endpoint=${endpoint}`}`,
    request: async ({ operation, bytes, credentials }) => {
      const [action, member] =
        operation === 'encrypt' ? ['Encrypt', 'Plaintext'] : ['Decrypt', 'CiphertextBlob']
      const body = JSON.stringify({ KeyId, [member]: base64(bytes) })
      const signed = await new AwsV4Signer({
        ...(await credentials.aws(region)),
        url,
        body,
        region,
        method: 'POST',
        service: 'kms',
        headers: {
          'content-type': 'application/x-amz-json-1.1',
          'x-amz-target': `TrentService.${action}`,
        },
      }).sign()
      return { url, body, headers: Object.fromEntries(signed.headers) }
    },
  }
}

const bearer = (token: string): KmsRequest['headers'] => ({
  authorization: `Bearer ${token}`,
  'content-type': 'application/json',
})

function googleKey(name: string, endpoint = 'https://cloudkms.googleapis.com'): KmsKey | null {
  const [, path] = GOOGLE.exec(name) ?? []
  if (path === undefined) return null
  return {
    result: { encrypt: 'ciphertext', decrypt: 'plaintext' },
    permission: {
      encrypt: 'cloudkms.cryptoKeyVersions.useToEncrypt',
      decrypt: 'cloudkms.cryptoKeyVersions.useToDecrypt',
    },
    request: async ({ operation, bytes, credentials, signal }) => ({
      url: `${endpoint}/v1/${path}:${operation}`,
      headers: bearer(await credentials.google(signal)),
      body: JSON.stringify({
        [operation === 'encrypt' ? 'plaintext' : 'ciphertext']: base64(bytes),
      }),
    }),
  }
}

function azureKey(name: string, endpoint: string | undefined, query: string): KmsKey | null {
  const [, vault, domain = '', path = '', version = ''] = AZURE.exec(name) ?? []
  if (vault === undefined || !AZURE_DOMAIN.test(domain)) return null
  const url = `${endpoint ?? `https://${vault}.${domain}`}${path}${version}`
  return {
    result: { encrypt: 'value', decrypt: 'value' },
    permission: { encrypt: 'keys/wrapKey', decrypt: 'keys/unwrapKey' },
    // Key Vault's ciphertext does not record the version, and the vault may rotate its key.
    versionedUri: ({ kid }) =>
      `azure-kv://${vault}.${domain}${path}/${String(kid).replace(/.*\//, '')}${query}`,
    request: async ({ operation, bytes, credentials, signal }) => ({
      url: `${url}/${operation === 'encrypt' ? 'wrapkey' : 'unwrapkey'}?api-version=7.4`,
      headers: bearer(await credentials.azure(`https://${domain}`, signal)),
      body: JSON.stringify({ alg: 'RSA-OAEP-256', value: base64url(bytes) }),
    }),
  }
}
