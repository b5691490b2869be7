// Implements the Kms port with fetch, for every runtime. Errors report the status and the service's
// error code but never a body, which could hold a key.
import { OperatingError, UsageError } from '../../src/base/errors.ts'
import type { Kms, KmsCiphertext } from '../../src/ports/kms.ts'
import { ResponseError } from '../object-store/shared/failure.ts'
import { fetchHttp } from '../object-store/http/fetch-http.ts'
import { responseText, unbase64, utf8 } from '../object-store/http/http.ts'
import { kmsKeyOf, type KmsCall, type KmsCredentials, type KmsKey } from './services.ts'

type Json = Readonly<Record<string, unknown>>

const ATTEMPTS_MAX = 3
const ATTEMPT_MS = 10_000
const BACKOFF_MS = 200

/** Creates a client for AWS KMS, Google Cloud KMS and Azure Key Vault. */
export const createKms = (credentials: KmsCredentials): Kms => ({
  encrypt: (uri, bytes) => perform(uri, { operation: 'encrypt', bytes, credentials }),
  decrypt: async ({ uri, bytes }) =>
    (await perform(uri, { operation: 'decrypt', bytes, credentials })).bytes,
})

async function perform(uri: string, call: Omit<KmsCall, 'signal'>): Promise<KmsCiphertext> {
  const key = kmsKeyOf(uri)
  for (let attempt = 1; ; attempt++) {
    try {
      const json = await withTimeout((signal) => send(key, { ...call, signal }))
      const result = json[key.result[call.operation]]
      if (typeof result !== 'string') throw new ResponseError({ status: 200, code: 'NoResult' })
      const bytes = unbase64(result.replaceAll('-', '+').replaceAll('_', '/'))
      return { uri: key.versionedUri?.(json) ?? uri, bytes }
    } catch (error) {
      if (error instanceof UsageError) throw error
      const { status, code, message } =
        error instanceof ResponseError ? error : new ResponseError({ status: 0, code: '' })
      const text = `Cannot ${call.operation} a master key with ${uri}: ${message}`
      if (status !== 0 && status !== 429 && status < 500 && code !== 'ThrottlingException') {
        const permission = key.permission[call.operation]
        const advice = `check the credentials, the key and the permission ${permission}`
        throw new OperatingError('refused', `${text}; ${advice}`)
      }
      if (attempt === ATTEMPTS_MAX) {
        throw new OperatingError('retry', `${text}; check the network and try again`)
      }
    }
    await new Promise((resolve) => setTimeout(resolve, attempt * BACKOFF_MS))
  }
}

/** Bounds an attempt even if an SDK ignores the signal while it looks for credentials. */
async function withTimeout(work: (signal: AbortSignal) => Promise<Json>): Promise<Json> {
  const abort = new AbortController()
  const timeout = Promise.withResolvers<never>()
  const timer = setTimeout(() => {
    timeout.reject(new ResponseError({ status: 0, code: 'ETIMEDOUT' }))
    abort.abort()
  }, ATTEMPT_MS)
  try {
    return await Promise.race([work(abort.signal), timeout.promise])
  } finally {
    clearTimeout(timer)
  }
}

async function send(key: KmsKey, call: KmsCall): Promise<Json> {
  const { url, headers, body } = await key.request(call)
  const request = { method: 'POST', url, headers, body: [utf8(body)] } as const
  const response = await fetchHttp().send(request, call.signal)
  const text = responseText(response)
  if (response.status === 200) return JSON.parse(text) as Json
  const [, code = ''] =
    /"(?:__type|status|code)":\s*"(?:[\w.]+#)?([A-Za-z_]{1,40})"/.exec(text) ?? []
  throw new ResponseError({ status: response.status, code })
}
