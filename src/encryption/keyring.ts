// Holds the master keys and wraps data keys with them. The first master key wraps new data keys.
// The others only unwrap, so a rotation rewrites nothing. No operation here calls a KMS.
//
//   wrapped key: master key id 8 · salt 16 · encrypted data key 32 · tag 16 · crc u32
//
// Each wrap derives its own key from the master key and the salt. GCM's limit of 2^32 random nonces
// therefore does not apply to a master key. The CRC tells a damaged id from an unknown one.
import { must } from '../base/assert.ts'
import { concatBytes, hex } from '../base/bytes.ts'
import { crc32c } from '../base/crc32c.ts'
import { OperatingError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { KEY_BYTES, NONCE_BYTES, type Cipher, type CipherParams } from '../ports/cipher.ts'
import type { Crypto } from '../ports/crypto.ts'

const SALT_AT = 8
const KEY_AT = 24
const CRC_AT = 72
/** The size of a wrapped data key. */
export const WRAPPED_BYTES = 76

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)

/** A new data key. Only `wrapped` may be stored. */
export interface DataKey {
  readonly key: Uint8Array
  readonly wrapped: Uint8Array
}

/** The ports of a Keyring. */
export interface KeyringPorts {
  readonly cipher: Cipher
  readonly crypto: Pick<Crypto, 'randomBytes'>
}

/** The data is intact, but its master key is not configured. It must not be repaired or deleted. */
export class MissingKeyError extends OperatingError {
  /** `subject` names the data. `keyId` is null if it is unknown. */
  constructor(subject: string, keyId: string | null) {
    const key = keyId === null ? 'a master key' : `master key ${keyId}`
    const gist =
      `it needs ${key}, which this process does not have; add the key to encryption.key.file ` +
      '(STRATALOG_ENCRYPTION_KEY_FILE) or to STRATALOG_ENCRYPTION_KEY'
    super('refused', `Cannot use ${subject}: ${gist}`, undefined, `Cannot use the data: ${gist}`)
  }
}

const idBytes = (cipher: Cipher, master: Uint8Array): Uint8Array =>
  cipher.derive(master, utf8('stratalog key id')).subarray(0, SALT_AT)

/** Returns the public id of a master key: 16 hex digits. */
export const masterKeyId = (cipher: Cipher, master: Uint8Array): string =>
  hex(idBytes(cipher, master))

/** Returns the id of the master key that wrapped a data key, or null if `wrapped` is damaged. */
export function wrappingKeyId(wrapped: Uint8Array): string | null {
  if (wrapped.length !== WRAPPED_BYTES) return null
  const isIntact = crc32c(wrapped.subarray(0, CRC_AT)) === new Reader(wrapped, CRC_AT).uint32()
  return isIntact ? hex(wrapped.subarray(0, SALT_AT)) : null
}

/** The master keys of one process. */
export class Keyring {
  readonly ports: KeyringPorts
  /** The id of the master key that wraps new data keys. */
  readonly activeId: string
  /** Whether the key list forbids plaintext in every bucket. */
  readonly isEncryptedOnly: boolean
  readonly #active: Uint8Array
  readonly #masters: ReadonlyMap<string, Uint8Array>

  /** `masters` holds at least one key of 32 bytes, the active one first. */
  constructor(ports: KeyringPorts, masters: readonly Uint8Array[], isEncryptedOnly = false) {
    this.isEncryptedOnly = isEncryptedOnly
    this.ports = ports
    this.#active = must(masters[0], 'A keyring has a master key')
    this.activeId = masterKeyId(ports.cipher, this.#active)
    this.#masters = new Map(masters.map((key) => [masterKeyId(ports.cipher, key), key]))
  }

  /** The ids of all master keys, the active one first. */
  get ids(): readonly string[] {
    return [...this.#masters.keys()]
  }

  /** Returns the same keys with another implementation of the cipher. */
  withCipher(cipher: Cipher): Keyring {
    return new Keyring({ ...this.ports, cipher }, [...this.#masters.values()], this.isEncryptedOnly)
  }

  /** Returns a keyring with only the key `id`. Throws MissingKeyError, which names `subject`. */
  only(id: string, subject: string): Keyring {
    const master = this.#masters.get(id)
    if (master === undefined) throw new MissingKeyError(subject, id)
    return new Keyring(this.ports, [master], this.isEncryptedOnly)
  }

  /** Creates a random data key. It unwraps only with the same `context`. */
  async newDataKey(context: string): Promise<DataKey> {
    const key = this.ports.crypto.randomBytes(KEY_BYTES)
    return { key, wrapped: await this.wrap(key, context) }
  }

  /** Wraps a data key with the active master key. */
  async wrap(key: Uint8Array, context: string): Promise<Uint8Array> {
    const { cipher, crypto } = this.ports
    const wrapped = new Uint8Array(WRAPPED_BYTES)
    wrapped.set(idBytes(cipher, this.#active))
    wrapped.set(crypto.randomBytes(KEY_AT - SALT_AT), SALT_AT)
    const params = this.#params(this.#active, wrapped, context)
    await cipher.encrypt(params, key, wrapped.subarray(KEY_AT))
    new DataView(wrapped.buffer).setUint32(CRC_AT, crc32c(wrapped.subarray(0, CRC_AT)))
    return wrapped
  }

  /**
   * Returns the data key. Throws MissingKeyError if its master key is unknown, and `corrupt` if it
   * is damaged or has another context. `subject` names the data in these errors.
   */
  async unwrap(
    wrapped: Uint8Array,
    context: string,
    subject: string = context,
  ): Promise<Uint8Array> {
    const id = wrappingKeyId(wrapped)
    if (id !== null) {
      const master = this.#masters.get(id)
      if (master === undefined) throw new MissingKeyError(subject, id)
      const key = new Uint8Array(KEY_BYTES)
      const params = this.#params(master, wrapped, context)
      if (await this.ports.cipher.decrypt(params, wrapped.subarray(KEY_AT, CRC_AT), key)) return key
    }
    const reason = 'its data key is damaged or belongs to other data'
    throw new OperatingError('corrupt', `Cannot use ${subject}: ${reason}`)
  }

  #params(master: Uint8Array, wrapped: Uint8Array, context: string): CipherParams {
    const info = concatBytes([utf8('stratalog key wrap'), wrapped.subarray(SALT_AT, KEY_AT)])
    const key = this.ports.cipher.derive(master, info)
    return { key, nonce: new Uint8Array(NONCE_BYTES), aad: utf8(context) }
  }
}
