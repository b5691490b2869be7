// The format of an encrypted object: one AES-256-GCM chunk for each block of plaintext. Every chunk
// repeats the wrapped data key, so one ranged GET is enough to decrypt any block.
//
//   magic 8 · wrapped data key 76 · name check 16 · plaintext size u64 · index u32
//   · ciphertext · tag 16
//
// The header is the additional data, and its last 12 bytes are the nonce. The name check, size and
// index bind a chunk to its place, which exposes swapping, truncation and reordering.
import { equalBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import {
  MissingKeyError,
  WRAPPED_BYTES,
  wrappingKeyId,
  type Keyring,
} from '../../encryption/keyring.ts'
import { NONCE_BYTES, TAG_BYTES, type Cipher, type CipherParams } from '../../ports/cipher.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'

const MAGIC = new TextEncoder().encode('STRATEO1')
const NAME_AT = MAGIC.length + WRAPPED_BYTES
const SIZE_AT = 100
const INDEX_AT = 108
const WRAP_CONTEXT = 'bucket object'

/** The size of a chunk's header. */
export const CHUNK_HEADER_BYTES = 112
/** The bytes that a chunk adds to its block. */
const CHUNK_OVERHEAD_BYTES: number = CHUNK_HEADER_BYTES + TAG_BYTES
/** The size of every chunk but the last. */
export const CHUNK_BYTES: number = BLOCK_BYTES + CHUNK_OVERHEAD_BYTES

/** Returns the stored size of `size` bytes of plaintext. */
export const encryptedSize = (size: number): number =>
  size + Math.ceil(size / BLOCK_BYTES) * CHUNK_OVERHEAD_BYTES

/** The inverse of `encryptedSize`. */
export const plainSize = (size: number): number =>
  Math.floor(size / CHUNK_BYTES) * BLOCK_BYTES +
  Math.max((size % CHUNK_BYTES) - CHUNK_OVERHEAD_BYTES, 0)

/** Whether `bytes` start like a chunk. */
export const isChunk = (bytes: Uint8Array): boolean =>
  equalBytes(bytes.subarray(0, MAGIC.length), MAGIC)

const wrappedView = (chunk: Uint8Array): Uint8Array => chunk.subarray(MAGIC.length, NAME_AT)
const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
const sizeOf = (chunk: Uint8Array): number => Number(viewOf(chunk).getBigUint64(SIZE_AT))

/** Returns the id of a chunk's master key, or null if its header is damaged. */
export const chunkKeyId = (chunk: Uint8Array): string | null => wrappingKeyId(wrappedView(chunk))

const nameCheck = (cipher: Cipher, key: Uint8Array, name: string): Uint8Array =>
  cipher.derive(key, new TextEncoder().encode(name)).subarray(0, SIZE_AT - NAME_AT)

const paramsOf = (key: Uint8Array, header: Uint8Array): CipherParams => ({
  key,
  nonce: header.subarray(-NONCE_BYTES),
  aad: header,
})

/** Encrypts one upload of an object under a new data key. */
export class ChunkWriter {
  readonly #cipher: Cipher
  readonly #key: Uint8Array
  readonly #header: Uint8Array
  readonly #tags = new Map<number, Uint8Array>()

  private constructor(cipher: Cipher, key: Uint8Array, header: Uint8Array) {
    this.#cipher = cipher
    this.#key = key
    this.#header = header
  }

  /** Creates the writer of the object `name`, which has `size` bytes of plaintext. */
  static async create(keyring: Keyring, name: string, size: number): Promise<ChunkWriter> {
    const { cipher } = keyring.ports
    const { key, wrapped } = await keyring.newDataKey(WRAP_CONTEXT)
    const header = new Uint8Array(CHUNK_HEADER_BYTES)
    header.set(MAGIC)
    header.set(wrapped, MAGIC.length)
    header.set(nameCheck(cipher, key, name), NAME_AT)
    viewOf(header).setBigUint64(SIZE_AT, BigInt(size))
    return new ChunkWriter(cipher, key, header)
  }

  /**
   * Writes the chunks of `plain` to `into`, starting with chunk `first`. A repeated chunk repeats
   * its nonce, so it throws `corrupt` if the plaintext has changed.
   */
  async write(first: number, plain: Uint8Array, into: Uint8Array): Promise<void> {
    for (let i = 0; i * BLOCK_BYTES < plain.length; i++) {
      const index = first + i
      const block = plain.subarray(i * BLOCK_BYTES, (i + 1) * BLOCK_BYTES)
      const header = new Uint8Array(this.#header)
      viewOf(header).setUint32(INDEX_AT, index)
      into.set(header, i * CHUNK_BYTES)
      const body = into.subarray(i * CHUNK_BYTES + CHUNK_HEADER_BYTES)
      await this.#cipher.encrypt(paramsOf(this.#key, header), block, body)
      const tag = new Uint8Array(body.subarray(block.length, block.length + TAG_BYTES))
      if (!equalBytes(this.#tags.get(index) ?? tag, tag)) {
        into.fill(0)
        throw new OperatingError(
          'corrupt',
          `Cannot encrypt block ${index}: it reads differently each time`,
        )
      }
      this.#tags.set(index, tag)
    }
  }
}

/** Decrypts chunks of one object. Its methods throw MissingKeyError for an unknown master key. */
export class ChunkReader {
  readonly #keyring: Keyring | null
  readonly #name: string
  readonly #checksName: boolean
  /** The data key, and the part of the header that all chunks share. */
  #known: { readonly key: Uint8Array; readonly prefix: Uint8Array } | null = null

  /** Only a file that was copied out of its bucket needs `checksName: false`. */
  constructor(
    keyring: Keyring | null,
    name: string,
    { checksName = true }: { readonly checksName?: boolean } = {},
  ) {
    this.#keyring = keyring
    this.#name = name
    this.#checksName = checksName
  }

  /** Returns the data key in a chunk's header, or null if it is damaged or of another object. */
  async dataKey(chunk: Uint8Array): Promise<Uint8Array | null> {
    const keyring = this.#keyring
    const prefix = new Uint8Array(chunk.subarray(0, SIZE_AT))
    if (this.#known !== null) return equalBytes(this.#known.prefix, prefix) ? this.#known.key : null
    const id = isChunk(prefix) ? chunkKeyId(prefix) : null
    if (id === null) return null
    if (keyring === null) throw new MissingKeyError(this.#name, id)
    try {
      const key = await keyring.unwrap(wrappedView(prefix), WRAP_CONTEXT, this.#name)
      const check = nameCheck(keyring.ports.cipher, key, this.#name)
      if (this.#checksName && !equalBytes(check, prefix.subarray(NAME_AT))) return null
      this.#known = { key, prefix }
      return key
    } catch (error) {
      if (error instanceof OperatingError && error.kind === 'corrupt') return null
      throw error
    }
  }

  /**
   * Decrypts `stored`, which starts with chunk `first`, to `into`. The two may be the same array.
   * A chunk that fails authentication becomes zeros. Returns whether all chunks were authentic.
   */
  async read(first: number, stored: Uint8Array, into: Uint8Array): Promise<boolean> {
    let isAuthentic = true
    for (let i = 0; i * CHUNK_BYTES < stored.length; i++) {
      const chunk = stored.subarray(i * CHUNK_BYTES, (i + 1) * CHUNK_BYTES)
      const block = into.subarray(i * BLOCK_BYTES, i * BLOCK_BYTES + plainSize(chunk.length))
      if (block.length > 0 && (await this.#readChunk(first + i, chunk, block))) continue
      block.fill(0)
      isAuthentic = false
    }
    return isAuthentic
  }

  async #readChunk(index: number, chunk: Uint8Array, block: Uint8Array): Promise<boolean> {
    const header = new Uint8Array(chunk.subarray(0, CHUNK_HEADER_BYTES))
    const key = await this.dataKey(header)
    if (key === null || this.#keyring === null) return false
    if (viewOf(header).getUint32(INDEX_AT) !== index) return false
    const { cipher } = this.#keyring.ports
    return cipher.decrypt(paramsOf(key, header), chunk.subarray(CHUNK_HEADER_BYTES), block)
  }
}

/** Encrypts a whole object. */
export async function encryptObject(
  keyring: Keyring,
  name: string,
  plain: Uint8Array,
): Promise<Uint8Array> {
  const stored = new Uint8Array(encryptedSize(plain.length))
  await (await ChunkWriter.create(keyring, name, plain.length)).write(0, plain, stored)
  return stored
}

/** Decrypts a whole object. Returns null if it is damaged. Throws MissingKeyError. */
export async function decryptObject(
  keyring: Keyring | null,
  name: string,
  stored: Uint8Array,
): Promise<Uint8Array | null> {
  const plain = new Uint8Array(plainSize(stored.length))
  const isAuthentic = await new ChunkReader(keyring, name).read(0, stored, plain)
  return isAuthentic && plain.length > 0 && sizeOf(stored) === plain.length ? plain : null
}
