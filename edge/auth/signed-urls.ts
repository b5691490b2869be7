// Signed URLs, which let their holder read one resource without a key. The signature covers the
// URL from the start of the path through the expiry time. It is verified against the raw bytes, so
// adding, removing, repeating or reordering a parameter invalidates it. Paths must not contain
// percent signs, because routers and proxies decode them at different stages.
//
// A bound URL has its binding after the signature, where its creator cannot supply one.
import { FlattenedSign, base64url, flattenedVerify } from 'jose'
import type { Clock } from '../../src/ports/clock.ts'
import type { Binding, Delegation } from './delegation.ts'

/** Tokens have the same secret. A distinct `typ` stops one kind from passing as the other. */
const HEADER = { alg: 'HS256', typ: 'link' }
const PROTECTED = base64url.encode(JSON.stringify(HEADER))

const SIGNABLE_PATH = /^\/v1\/(?:topics|archive)\/([\w.-]{1,249})(?:\/[\w.-]+)*$/
const SIGNED = /^([^?]+)(\?(?:.*&)?expires=(\d{1,12}))&signature=([\w-]{43})(\.[\w-]+)?$/
/** Query parameters reserved for credentials. */
const CREDENTIAL_PARAMETERS = ['expires', 'signature', 'token']

/** Signs and verifies URLs with one secret. */
export class UrlSigner {
  readonly #secret: Uint8Array
  readonly #clock: Pick<Clock, 'wallMs'>

  constructor(secret: Uint8Array, clock: Pick<Clock, 'wallMs'>) {
    this.#secret = secret
    this.#clock = clock
  }

  /**
   * Signs `path`, which may include a query, for `seconds`. Returns the signed path and its topic,
   * or null if the path cannot be signed. The caller must check read access to the topic.
   */
  async sign(
    path: string,
    seconds: number,
    bind: (topic: string) => Binding | null = () => null,
  ): Promise<{ readonly path: string; readonly topic: string } | null> {
    const [pathname = '', ...rest] = path.split('?')
    const topic = topicOf(pathname)
    const query = new URLSearchParams(rest.join('?'))
    if (topic === null || CREDENTIAL_PARAMETERS.some((name) => query.has(name))) return null
    query.set('expires', String(Math.floor(this.#clock.wallMs() / 1000) + seconds))
    const signed = `${pathname}?${query}`
    const binding = bind(topic)
    const suffix = binding === null ? '' : `.${base64url.encode(JSON.stringify(binding))}`
    const payload = new TextEncoder().encode(stringToSign(signed, suffix))
    const { signature } = await new FlattenedSign(payload)
      .setProtectedHeader(HEADER)
      .sign(this.#secret)
    return { path: `${signed}&signature=${signature}${suffix}`, topic }
  }

  /** Verifies a raw path and query. Returns null if the signed URL is invalid or expired. */
  async verify(url: string): Promise<Delegation | null> {
    const [, path = '', query = '', expires, signature = '', suffix = ''] = SIGNED.exec(url) ?? []
    const topic = topicOf(path)
    if (topic === null || Number(expires) * 1000 <= this.#clock.wallMs()) return null
    const payload = base64url.encode(stringToSign(path + query, suffix))
    try {
      const jws = { protected: PROTECTED, payload, signature }
      await flattenedVerify(jws, this.#secret, { algorithms: [HEADER.alg] })
    } catch {
      // jose throws for every kind of invalid signature.
      return null
    }
    const json = new TextDecoder().decode(base64url.decode(suffix.slice(1)))
    return {
      name: `link ${signature.slice(0, 8)}`,
      mechanism: 'link',
      scope: [{ action: 'read', topics: topic }],
      expiresAtMs: Number(expires) * 1000,
      binding: json === '' ? null : (JSON.parse(json) as Binding),
    }
  }
}

const stringToSign = (url: string, binding: string): string => `GET${binding} ${url}`

/** Returns the topic that a path reads, or null if the path cannot be signed. */
function topicOf(path: string): string | null {
  const isPlain = path.split('/').every((part) => part !== '.' && part !== '..')
  return isPlain ? (SIGNABLE_PATH.exec(path)?.[1] ?? null) : null
}
