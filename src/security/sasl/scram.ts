// The mechanisms, credentials and key derivation of SCRAM (RFC 5802, RFC 7677), shared by client
// and server. Passwords are UTF-8 without SASLprep, as in Kafka and its clients.
import type { Hashing, HashName, Salting } from '../../ports/hashing.ts'

/** A member of the SCRAM family. */
export interface ScramMechanism {
  readonly name: string
  /** The number in the admin APIs and in the metadata (KIP-554). */
  readonly code: number
  readonly hash: HashName
  readonly keyBytes: number
}

/** The supported SCRAM mechanisms. */
export const SCRAM_MECHANISMS: readonly [ScramMechanism, ScramMechanism] = [
  { name: 'SCRAM-SHA-256', code: 1, hash: 'sha256', keyBytes: 32 },
  { name: 'SCRAM-SHA-512', code: 2, hash: 'sha512', keyBytes: 64 },
]

/** Finds a mechanism by name or code. */
export const scramMechanism = (key: string | number): ScramMechanism | undefined =>
  SCRAM_MECHANISMS.find(({ name, code }) => name === key || code === key)

/** Kafka's minimum and default iteration count. */
export const ITERATIONS_MIN = 4096
/** Kafka's maximum iteration count. */
const ITERATIONS_MAX = 16_384
/** The size of the salts that Stratalog generates. */
export const SALT_BYTES = 32
const SALT_BYTES_MAX = 256

/** The stored form of a password. It is not sufficient to authenticate as the user. */
export interface ScramCredential extends Salting {
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

const encoder = new TextEncoder()

/** Encodes text as UTF-8. */
export const utf8 = (text: string): Uint8Array => encoder.encode(text)

/** Returns SaltedPassword, which AlterUserScramCredentials carries. */
export const saltPassword = (
  hashing: Hashing,
  mechanism: ScramMechanism,
  password: string,
  salting: Salting,
): Promise<Uint8Array> => hashing.pbkdf2(mechanism.hash, utf8(password), salting)

/** Returns ClientKey. */
export const clientKeyOf = (
  hashing: Hashing,
  { hash }: ScramMechanism,
  saltedPassword: Uint8Array,
): Uint8Array => hashing.hmac(hash, saltedPassword, utf8('Client Key'))

/** Derives the stored form of a salted password. */
export const credentialOf = (
  hashing: Hashing,
  mechanism: ScramMechanism,
  saltedPassword: Uint8Array,
  { salt, iterations }: Salting,
): ScramCredential => ({
  salt,
  iterations,
  storedKey: hashing.hash(mechanism.hash, clientKeyOf(hashing, mechanism, saltedPassword)),
  serverKey: hashing.hmac(mechanism.hash, saltedPassword, utf8('Server Key')),
})

/** Returns the exclusive or of two keys. The result has the length of the first. */
export const xor = (a: Uint8Array, b: Uint8Array): Uint8Array =>
  a.map((byte, at) => byte ^ (b[at] ?? 0))

/** Returns the reason why a salt or an iteration count is unacceptable, or null. */
export function saltingProblem({ salt, iterations }: Salting): string | null {
  if (!Number.isInteger(iterations) || iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX) {
    return `The iteration count must be between ${ITERATIONS_MIN} and ${ITERATIONS_MAX}.`
  }
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX) {
    return `The salt must have 1 to ${SALT_BYTES_MAX} bytes.`
  }
  return null
}

/** Escapes a user name for a SCRAM message. */
export const escapeName = (name: string): string =>
  name.replaceAll('=', '=3D').replaceAll(',', '=2C')

/** Reverses `escapeName`. Returns null for an invalid escape sequence. */
export const unescapeName = (text: string): string | null =>
  /=(?!2C|3D)/.test(text) ? null : text.replaceAll('=2C', ',').replaceAll('=3D', '=')
