// A loopback stand-in for AWS KMS, Google Cloud KMS, Azure Key Vault and their token services.
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/** A running server. */
export interface FakeKms {
  /** The URI of one key of each service. */
  readonly uris: Readonly<Record<'aws' | 'google' | 'azure', string>>
  /** Static credentials for all three, so that no default chain runs. */
  readonly environment: Readonly<Record<string, string>>
  /** The path of every request. */
  readonly requests: string[]
  /** Statuses with which the next requests fail. */
  readonly failures: number[]
  stop(): void
}

const ARN = 'arn:aws:kms:eu-west-1:111122223333:key/1234'
const GOOGLE = 'projects/p/locations/l/keyRings/r/cryptoKeys/k'
const sealed = new Map<string | undefined, string | undefined>()

function seal(plain: string | undefined, encoding: 'base64' | 'base64url'): string {
  const handle = randomBytes(256).toString(encoding)
  sealed.set(handle, plain)
  return handle
}

/** A token is its own scope. Returns null to deny the request. */
function respond({ url, headers }: IncomingMessage, body: string): object | null {
  const form = new URLSearchParams(body)
  if (url === '/tenant/oauth2/v2.0/token') return { access_token: form.get('scope') }
  if (url === '/token') {
    const claims = Buffer.from(form.get('assertion')?.split('.')[1] ?? '', 'base64url').toString()
    return { access_token: (JSON.parse(claims) as { scope: string }).scope, expires_in: 3600 }
  }
  const json = JSON.parse(body) as Record<string, string | undefined>
  const { authorization = '', 'x-amz-target': target } = headers
  if (authorization.includes('/eu-west-1/kms/aws4_request') && json['KeyId'] === ARN) {
    if (target === 'TrentService.Decrypt') return { Plaintext: sealed.get(json['CiphertextBlob']) }
    return { KeyId: ARN, CiphertextBlob: seal(json['Plaintext'], 'base64') }
  }
  if (authorization === 'Bearer https://www.googleapis.com/auth/cloudkms') {
    if (url === `/v1/${GOOGLE}:encrypt`) return { ciphertext: seal(json['plaintext'], 'base64') }
    if (url === `/v1/${GOOGLE}:decrypt`) return { plaintext: sealed.get(json['ciphertext']) }
  }
  if (authorization !== 'Bearer https://vault.azure.net/.default') return null
  if (url === '/keys/k/v7/unwrapkey?api-version=7.4') return { value: sealed.get(json['value']) }
  if (url !== '/keys/k/wrapkey?api-version=7.4') return null
  return { kid: 'https://v.vault.azure.net/keys/k/v7', value: seal(json['value'], 'base64url') }
}

/** Starts the server on a free port. */
export async function startFakeKms(): Promise<FakeKms> {
  const requests: string[] = []
  const failures: number[] = []
  const server = createServer((request, response) => {
    requests.push(request.url ?? '')
    void text(request).then((body) => {
      const result = failures.length > 0 ? null : respond(request, body)
      response.statusCode = failures.shift() ?? (result === null ? 403 : 200)
      response.end(JSON.stringify(result ?? { __type: 'Denied', message: body }))
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1024 })
  return {
    uris: {
      aws: `aws-kms://${ARN}?endpoint=${endpoint}`,
      google: `gcp-kms://${GOOGLE}?endpoint=${endpoint}`,
      azure: `azure-kv://v.vault.azure.net/keys/k?endpoint=${endpoint}`,
    },
    environment: {
      AWS_ACCESS_KEY_ID: 'access-for-tests',
      AWS_SECRET_ACCESS_KEY: 'secret-for-tests',
      AZURE_AUTHORITY_HOST: endpoint,
      AZURE_TENANT_ID: 'tenant',
      AZURE_CLIENT_ID: 'client',
      AZURE_CLIENT_SECRET: 'secret',
      GOOGLE_CREDENTIALS: JSON.stringify({
        client_email: 'tests@example.invalid',
        private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
        token_uri: `${endpoint}/token`,
      }),
    },
    requests,
    failures,
    stop: () => server.close().closeAllConnections(),
  }
}
