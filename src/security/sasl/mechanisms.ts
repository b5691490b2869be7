// The server side of PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628). This file
// parses messages and verifies SCRAM proofs. It does not know where credentials are stored.
// Channel binding and acting as another user are not supported, as in Kafka.
import { fromBase64, toBase64 } from '../../base/base64.ts'
import type { Hashing, Salting } from '../../ports/hashing.ts'
import { userPrincipal } from '../identity.ts'
import type { Exchange, Verdict } from './authenticator.ts'
import { rejected } from './authenticator.ts'
import type { ScramCredential, ScramMechanism } from './scram.ts'
import { unescapeName, utf8, xor } from './scram.ts'

/** Bounds the memory that an unfinished exchange holds, and the input of each hash. */
const PASSWORD_MESSAGE_LENGTH_MAX = 2048

const MALFORMED = rejected('the SASL message is malformed; check the mechanism of the client')
const OTHER_USER = rejected('the authorization id differs from the user; leave it empty')

/** Returns the PLAIN exchange. */
export const plainExchange =
  (check: (user: string, password: string) => Promise<Verdict>): Exchange =>
  (message) => {
    if (message.length > PASSWORD_MESSAGE_LENGTH_MAX) return MALFORMED
    const [actAs, user = '', password = '', ...rest] = message.split('\0')
    if (user === '' || password === '' || rest.length > 0) return MALFORMED
    return actAs === '' || actAs === user ? check(user, password) : OTHER_USER
  }

/** Returns the OAUTHBEARER exchange. It ignores extensions (KIP-342). */
export const bearerExchange =
  (check: (token: string) => Promise<Verdict>): Exchange =>
  async (message) => {
    const [header = '', ...pairs] = message.split('\x01')
    const match = /^n,(?:a=([^,]+))?,$/.exec(header)
    const [auth = '', ...repeated] = pairs.filter((pair) => pair.startsWith('auth='))
    const token = /^auth=bearer +(\S+)$/i.exec(auth)?.[1]
    const actAs = unescapeName(match?.[1] ?? '')
    if (match === null || actAs === null || !message.endsWith('\x01\x01')) return MALFORMED
    if (token === undefined || repeated.length > 0) return MALFORMED
    const verdict = await check(token)
    if (verdict.kind === 'rejected' || actAs === '') return verdict
    return verdict.principal === userPrincipal(actAs) ? verdict : OTHER_USER
  }

/** The credential behind a name. An unknown name has a decoy that costs the same work. */
export interface ScramAccount extends Salting {
  keys(): Promise<ScramCredential>
  /** Decides on the current metadata, which may have changed since the challenge. */
  verdict(isProofValid: boolean): Verdict
}

/** The dependencies of a SCRAM exchange. */
export interface ScramServer {
  readonly hashing: Hashing
  readonly mechanism: ScramMechanism
  /** Returns a fresh server nonce. KafkaJS truncates a nonce at an equals sign. */
  nonce(): string
  account(name: string, isToken: boolean): ScramAccount
}

const CLIENT_FIRST =
  /^([ny],(?:a=([^,]+))?,)(n=([^,\0]+),r=([\x21-\x2b\x2d-\x7e]+)((?:,[A-Za-z]+=[^,\0]+)*))$/
const CLIENT_FINAL = /^(c=([^,]+),r=([^,]+)(?:,[A-Za-z]+=[^,\0]+)*),p=([A-Za-z0-9+/]+={0,2})$/

const fieldsOf = (grammar: RegExp, message: string): readonly (string | undefined)[] =>
  (message.length > PASSWORD_MESSAGE_LENGTH_MAX ? null : grammar.exec(message)) ?? []

/** Returns the SCRAM exchange. The extension `tokenauth=true` selects a delegation token. */
export const scramExchange =
  (server: ScramServer): Exchange =>
  (message) => {
    const [, header, actAs, bare = '', escaped = '', clientNonce = '', extensions = ''] = fieldsOf(
      CLIENT_FIRST,
      message,
    )
    const name = unescapeName(escaped)
    if (header === undefined || name === null || extensions.includes(',m=')) return MALFORMED
    if (actAs !== undefined && actAs !== escaped) return OTHER_USER
    const account = server.account(name, /,tokenauth=true(,|$)/i.test(extensions))
    const nonce = clientNonce + server.nonce()
    const challenge = `r=${nonce},s=${toBase64(account.salt)},i=${account.iterations}`
    const next = scramFinal(server, account, {
      transcript: `${bare},${challenge}`,
      // librdkafka before 2.6.1 repeats its own nonce.
      nonces: [nonce, clientNonce + nonce],
      // Kafka never checks the binding, so clients may omit their authorization id from it.
      bindings: [header, `${header.charAt(0)},,`].map((text) => toBase64(utf8(text))),
    })
    return { kind: 'challenge', message: challenge, next }
  }

/** The first two messages, and the values that the final message may echo. */
interface FirstRound {
  readonly transcript: string
  readonly nonces: readonly string[]
  readonly bindings: readonly string[]
}

const scramFinal =
  ({ hashing, mechanism }: ScramServer, account: ScramAccount, first: FirstRound): Exchange =>
  async (message) => {
    const [, signed = '', binding = '', nonce = '', encoded = ''] = fieldsOf(CLIENT_FINAL, message)
    const proof = fromBase64(encoded)
    if (proof?.length !== mechanism.keyBytes) return MALFORMED
    if (!first.bindings.includes(binding) || !first.nonces.includes(nonce)) {
      return rejected('the final SCRAM message belongs to another exchange; it may be a replay')
    }
    const { hash } = mechanism
    const { storedKey, serverKey } = await account.keys()
    const transcript = utf8(`${first.transcript},${signed}`)
    const clientKey = xor(proof, hashing.hmac(hash, storedKey, transcript))
    const verdict = account.verdict(hashing.equal(hashing.hash(hash, clientKey), storedKey))
    if (verdict.kind === 'rejected') return verdict
    return { ...verdict, message: `v=${toBase64(hashing.hmac(hash, serverKey, transcript))}` }
  }
