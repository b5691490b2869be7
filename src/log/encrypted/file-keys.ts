// Creates and opens the header of an encrypted file. The header holds the file's random data key,
// wrapped by a directory key. Wrapping is synchronous, because the journal changes its key in the
// middle of a turn.
//
//   header: magic 8 · directory key number u32 · salt 16 · encrypted data key 32 · tag 16
//
// A header is bound to the directory of its file, so a segment cannot be moved to another topic.
import { must } from '../../base/assert.ts'
import { equalBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { KEY_BYTES, NONCE_BYTES, type CipherParams, type SyncCipher } from '../../ports/cipher.ts'
import type { Crypto } from '../../ports/crypto.ts'

const MAGIC = new TextEncoder().encode('SLCRYPT1')
const SALT_AT = 12
const KEY_AT = 28
/** The size of the header. */
export const KEY_HEADER_BYTES = 76
/** Nonces are drawn in bulk, because a call for random bytes costs microseconds. */
const NONCES_PER_DRAW = 256

/** The ports that file encryption needs. */
export interface FileKeyPorts {
  readonly cipher: SyncCipher
  readonly crypto: Pick<Crypto, 'randomBytes'>
}

/** The data key of one file. */
export interface FileKey {
  readonly cipher: SyncCipher
  readonly key: Uint8Array
  /** The stored form of the key. */
  readonly header: Uint8Array
  /** A random, public uint32 that starts every extent of this key. Its first byte is never 0. */
  readonly marker: number
  /** Returns a random nonce. Unlike a counter, it cannot repeat after a crash or a restore. */
  newNonce(): Uint8Array
}

/** Whether a file that starts with `bytes` is encrypted. */
export const hasKeyHeader = (bytes: Uint8Array): boolean =>
  equalBytes(bytes.subarray(0, MAGIC.length), MAGIC)

/** The error for a file with content whose header does not open. */
export const keyHeaderError = (path: string): OperatingError =>
  new OperatingError(
    'corrupt',
    `Cannot decrypt ${path}: its header is damaged, or the file comes from another directory; ` +
      'restore it from a backup of this data directory',
  )

/** The directory keys of one data directory. */
export class FileKeys {
  readonly #ports: FileKeyPorts
  readonly #keys: readonly Uint8Array[]
  #nonces: Uint8Array = new Uint8Array(0)

  /** The last of `directoryKeys` wraps new data keys. */
  constructor(ports: FileKeyPorts, directoryKeys: readonly Uint8Array[]) {
    this.#ports = ports
    this.#keys = directoryKeys
  }

  /** Creates a data key for the file at `path`. */
  create(path: string): FileKey {
    const { cipher, crypto } = this.#ports
    const key = crypto.randomBytes(KEY_BYTES)
    const header = new Uint8Array(KEY_HEADER_BYTES)
    header.set(MAGIC)
    new DataView(header.buffer).setUint32(MAGIC.length, this.#keys.length - 1)
    header.set(crypto.randomBytes(KEY_AT - SALT_AT), SALT_AT)
    const params = this.#params(must(this.#keys.at(-1), 'A directory has a key'), header, path)
    cipher.encrypt(params, key, header.subarray(KEY_AT))
    return this.#fileKey(key, header)
  }

  /** Returns the data key in the first bytes of a file, or null if they fail authentication. */
  open(path: string, bytes: Uint8Array): FileKey | null {
    if (bytes.length < KEY_HEADER_BYTES) return null
    const header = new Uint8Array(bytes.subarray(0, KEY_HEADER_BYTES))
    const directoryKey = this.#keys[new Reader(header, MAGIC.length).uint32()]
    if (directoryKey === undefined) return null
    const key = new Uint8Array(KEY_BYTES)
    const params = this.#params(directoryKey, header, path)
    const isAuthentic = this.#ports.cipher.decrypt(params, header.subarray(KEY_AT), key)
    return isAuthentic ? this.#fileKey(key, header) : null
  }

  /** The salt gives each header its own wrapping key, so the nonce can be constant. */
  #params(directoryKey: Uint8Array, header: Uint8Array, path: string): CipherParams {
    return {
      key: this.#ports.cipher.derive(directoryKey, header.subarray(0, KEY_AT)),
      nonce: new Uint8Array(NONCE_BYTES),
      aad: new TextEncoder().encode(path.slice(0, path.lastIndexOf('/') + 1)),
    }
  }

  #fileKey(key: Uint8Array, header: Uint8Array): FileKey {
    const marker = (new Reader(header, SALT_AT).uint32() | 0x80000000) >>> 0
    return { cipher: this.#ports.cipher, key, header, marker, newNonce: () => this.#newNonce() }
  }

  #newNonce(): Uint8Array {
    if (this.#nonces.length === 0) {
      this.#nonces = this.#ports.crypto.randomBytes(NONCES_PER_DRAW * NONCE_BYTES)
    }
    const nonce = this.#nonces.subarray(0, NONCE_BYTES)
    this.#nonces = this.#nonces.subarray(NONCE_BYTES)
    return nonce
  }
}
