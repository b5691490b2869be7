// Puts one object under the active master key, beside running brokers. Its content stays the same.
// Every write is conditional, so a broker's change wins. The object also gets a new data key,
// because a holder of the old master key may have kept the old one.
import { equalBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import type { ObjectBytes, ObjectStore, PutCondition } from '../../ports/object-store.ts'
import { convertedKey, isPlainSegment } from '../keys.ts'
import { CHUNK_BYTES, ChunkWriter, decryptObject, isChunk } from './chunks.ts'
import { EncryptedSource } from './encrypted-source.ts'

/** `store` must not decrypt. */
export interface RewritePorts {
  readonly store: ObjectStore
  readonly keyring: Keyring
}

const READ_BYTES = 8 * CHUNK_BYTES
const UPLOADS_MAX = 4
const UNPOOLED = { take: (size: number) => new Uint8Array(size), give: () => undefined }

/**
 * Rewrites an object that the caller has found to be plaintext, or ciphertext. Returns false if it
 * has changed or gone since. Throws `corrupt` and MissingKeyError.
 */
export async function rewriteObject(
  ports: RewritePorts,
  key: string,
  isPlaintext: boolean,
): Promise<boolean> {
  const { store, keyring } = ports
  if (isPlainSegment(key)) return convert(ports, key)
  const found = await download(store, key)
  if (found === null) return false
  if (isPlaintext && isChunk(found.bytes)) return false
  const plain = isPlaintext ? found.bytes : await decryptObject(keyring, key, found.bytes)
  if (plain === null) throw new OperatingError('corrupt', 'it is damaged')
  return upload(ports, key, plain, { kind: 'match', token: found.token })
}

async function convert(ports: RewritePorts, key: string): Promise<boolean> {
  const { store, keyring } = ports
  const exists = async (name: string): Promise<boolean> => (await store.head(name)) !== null
  const head = key.replace(/seg\/[^/]+$/, 'head')
  const hadHead = head !== key && (await exists(head))
  const plain = (await download(store, key))?.bytes
  if (plain === undefined) return false
  const target = convertedKey(key)
  const earlier = await download(store, target)
  // Intact ciphertext comes from an interrupted run or a repair, and outranks any plaintext.
  if (earlier === null || (await decryptObject(keyring, target, earlier.bytes)) === null) {
    const condition = earlier && ({ kind: 'match', token: earlier.token } as const)
    if (!(await upload(ports, target, plain, condition ?? { kind: 'absent' }))) return false
  }
  // The upload may have outlasted the deletion of its archive, which no broker then sweeps. The
  // plaintext's absence alone proves nothing: another run may have deleted it for this ciphertext.
  const isDeleted = hadHead && !(await exists(key)) && !(await exists(head))
  await store.delete([isDeleted ? target : key])
  return !isDeleted
}

/** Reads one version of an object. Returns null if it is gone or changes meanwhile. */
async function download(store: ObjectStore, key: string): Promise<ObjectBytes | null> {
  const info = await store.head(key)
  if (info === null) return null
  const bytes = new Uint8Array(info.size)
  for (let from = 0; from < info.size; from += READ_BYTES) {
    const to = Math.min(from + READ_BYTES, info.size)
    const found = await store.get(key, { range: { from, to } })
    if (found?.token !== info.token || found.bytes.length !== to - from) return null
    bytes.set(found.bytes, from)
  }
  return { bytes, token: info.token }
}

/** An upload that the store has not verified is read back, and repeated from memory. */
async function upload(
  { store, keyring }: RewritePorts,
  key: string,
  plain: Uint8Array,
  first: PutCondition,
): Promise<boolean> {
  const size = plain.length
  const read = (from: number, to: number): Promise<Uint8Array> =>
    Promise.resolve(plain.subarray(from, to))
  let condition = first
  for (let attempt = 0; attempt < UPLOADS_MAX; attempt++) {
    const writer = await ChunkWriter.create(keyring, key, size)
    const source = new EncryptedSource({ size, read }, writer, UNPOOLED)
    const result = await store.put(key, source, { condition })
    if (result.outcome === 'ok' && result.checked) return true
    // A failed condition may be due to this put itself, if its first response was lost.
    const stored = await download(store, key)
    if (stored === null) return false
    const back = await decryptObject(keyring, key, stored.bytes)
    if (back !== null) return equalBytes(back, plain)
    if (result.outcome !== 'ok') return false
    condition = { kind: 'match', token: result.token }
  }
  throw new OperatingError('retry', `Cannot put ${key}: the stored bytes differ from the upload`)
}
