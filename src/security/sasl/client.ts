// The client side of each SASL mechanism, without a transport. The caller sends `first()` and
// passes each response to `next` until it returns null. A SCRAM client also verifies the server.
import { must } from '../../base/assert.ts'
import { fromBase64, toBase64 } from '../../base/base64.ts'
import { hex } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Hashing } from '../../ports/hashing.ts'
import type { ScramMechanism } from './scram.ts'
import { clientKeyOf, credentialOf, escapeName, saltingProblem, saltPassword } from './scram.ts'
import { scramMechanism, utf8, xor } from './scram.ts'

/** A user and a password. With `isToken`, they are a delegation token's id and base64 HMAC. */
export interface PasswordLogin {
  readonly user: string
  readonly password: string
  readonly isToken?: boolean
}

/** A mechanism with its credentials. */
export type Login =
  | ({ readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512' } & PasswordLogin)
  | { readonly mechanism: 'OAUTHBEARER'; readonly token: string }

/** One authentication attempt. */
export interface SaslClient {
  first(): Uint8Array
  /** Returns the next message, or null on success. Throws `refused` for an invalid response. */
  next(challenge: Uint8Array): Promise<Uint8Array | null>
}

const NONCE_BYTES = 18

const refused = (reason: string): OperatingError =>
  new OperatingError('refused', `Cannot authenticate: ${reason}`)

/** Starts an authentication attempt. */
export function saslClient(
  login: Login,
  ports: { readonly hashing: Hashing; readonly crypto: Pick<Crypto, 'randomBytes'> },
): SaslClient {
  if (login.mechanism === 'OAUTHBEARER') {
    return singleMessage(`n,,\x01auth=Bearer ${login.token}\x01\x01`)
  }
  if (login.mechanism === 'PLAIN') return singleMessage(`\0${login.user}\0${login.password}`)
  const mechanism = must(scramMechanism(login.mechanism), 'The remaining mechanisms are SCRAM')
  return scramClient(ports.hashing, mechanism, login, hex(ports.crypto.randomBytes(NONCE_BYTES)))
}

const singleMessage = (message: string): SaslClient => ({
  first: () => utf8(message),
  next: (challenge) =>
    challenge.length === 0
      ? Promise.resolve(null)
      : Promise.reject(refused('the broker rejected the credentials')),
})

/** Starts a SCRAM attempt with the given client nonce. */
export function scramClient(
  hashing: Hashing,
  mechanism: ScramMechanism,
  login: PasswordLogin,
  nonce: string,
): SaslClient {
  const extension = login.isToken === true ? ',tokenauth=true' : ''
  const bare = `n=${escapeName(login.user)},r=${nonce}${extension}`
  let verifier: string | null = null
  return {
    first: () => utf8(`n,,${bare}`),
    async next(challenge) {
      const text = new TextDecoder().decode(challenge)
      if (verifier !== null) {
        if (text.split(',')[0] === verifier) return null
        throw refused('the broker did not prove that it holds the credential')
      }
      const [, nonces = '', salt = '', count] = /^r=([^,]+),s=([^,]+),i=(\d+)(,|$)/.exec(text) ?? []
      const salting = { salt: fromBase64(salt) ?? new Uint8Array(0), iterations: Number(count) }
      if (!nonces.startsWith(nonce) || nonces === nonce || saltingProblem(salting) !== null) {
        throw refused('the broker sent an invalid SCRAM challenge')
      }
      const salted = await saltPassword(hashing, mechanism, login.password, salting)
      const { storedKey, serverKey } = credentialOf(hashing, mechanism, salted, salting)
      const final = `c=biws,r=${nonces}`
      const transcript = utf8(`${bare},${text},${final}`)
      const signature = hashing.hmac(mechanism.hash, storedKey, transcript)
      verifier = `v=${toBase64(hashing.hmac(mechanism.hash, serverKey, transcript))}`
      return utf8(`${final},p=${toBase64(xor(clientKeyOf(hashing, mechanism, salted), signature))}`)
    },
  }
}
