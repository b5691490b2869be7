// Builds V4 signed URLs for Google Cloud Storage. A service account's RSA key signs the hash of a
// canonical request.
// https://cloud.google.com/storage/docs/authentication/signatures
import { hex } from '../../../src/base/bytes.ts'
import { encodeStrictly, queryOf, utf8 } from '../http/http.ts'

/** Signs text as a service account. */
export interface GcsSigner {
  /** The service account's email address. */
  readonly account: string
  /** RSASSA-PKCS1-v1_5 with SHA-256. */
  sign(text: string): Promise<Uint8Array>
}

/** Maximum lifetime of a URL signed through signBlob, because Google rotates those keys. */
const SIGN_BLOB_SECONDS_MAX = 43_200

/**
 * Caps a URL lifetime in seconds. An auth client with a private key signs locally and needs no cap.
 * Other clients use signBlob.
 */
export const signedSeconds = (client: object, wanted: number): number =>
  'key' in client && typeof client.key === 'string'
    ? wanted
    : Math.min(wanted, SIGN_BLOB_SECONDS_MAX)

/** Signs a read URL. `url` is the object's URL without a query string. */
export async function signedUrl(
  signer: GcsSigner,
  url: string,
  ttlSeconds: number,
): Promise<string> {
  const { host, pathname } = new URL(url)
  const time = new Date().toISOString().replace(/[:-]|\.\d{3}/g, '')
  const scope = `${time.slice(0, 8)}/auto/storage/goog4_request`
  const query = queryOf({
    'X-Goog-Algorithm': 'GOOG4-RSA-SHA256',
    'X-Goog-Credential': `${signer.account}/${scope}`,
    'X-Goog-Date': time,
    'X-Goog-Expires': ttlSeconds,
    'X-Goog-SignedHeaders': 'host',
  })
  const request = ['GET', pathname, query, `host:${host}`, '', 'host', 'UNSIGNED-PAYLOAD']
  const digest = await crypto.subtle.digest('SHA-256', utf8(request.join('\n')))
  const text = ['GOOG4-RSA-SHA256', time, scope, hex(new Uint8Array(digest))].join('\n')
  const signature = hex(await signer.sign(text))
  return `${url}?${query}&X-Goog-Signature=${encodeStrictly(signature)}`
}
