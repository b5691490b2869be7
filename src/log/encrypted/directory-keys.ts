// Maintains keys.json, which holds the directory keys, wrapped by a master key. Directory keys wrap
// the data keys of files. This level lets a start verify the master key by reading one file, and
// lets a rotation retire the old master key by rewriting that file.
//
//   absent ──key configured──▶ converting ──all files encrypted──▶ encrypted
import { fromBase64, toBase64 } from '../../base/base64.ts'
import { OperatingError, isDamage } from '../../base/errors.ts'
import { TwinFile } from '../../flow/twin-file.ts'
import { KEY_BYTES } from '../../ports/cipher.ts'
import type { Disk } from '../../ports/disk.ts'
import { MissingKeyError, wrappingKeyId, type Keyring } from '../../encryption/keyring.ts'

/** The name of the file in the data directory. */
export const KEYS_FILE = 'keys.json'
const SUBJECT = `the encrypted data directory (${KEYS_FILE})`

/** The content of keys.json. */
export interface DirectoryKeys {
  /** While a directory is `converting`, some of its files may be plaintext. */
  readonly state: 'converting' | 'encrypted'
  /** The directory keys, oldest first. */
  readonly keys: readonly Uint8Array[]
  /** The id of the master key that wraps them. */
  readonly masterId: string
}

/** The context authenticates the state and the order and number of the keys. */
const contextOf = ({ state, keys }: DirectoryKeys, index: number): string =>
  `directory key ${index} of ${keys.length}, ${state}`

/** Returns the content with its keys still wrapped, or null if the file does not exist. */
async function readWrapped(disk: Disk): Promise<DirectoryKeys | null> {
  const message = `Cannot read ${KEYS_FILE}: it is damaged; restore it from a backup`
  const value = await new TwinFile(disk, KEYS_FILE).read().catch((error: unknown) => {
    throw isDamage(error) ? new OperatingError('corrupt', message, error) : error
  })
  if (value === null) return null
  const state = value['state']
  const texts: unknown[] = Array.isArray(value['keys']) ? value['keys'] : []
  const keys = texts.map((key) => fromBase64(String(key)) ?? new Uint8Array(0))
  const masterId = keys[0] === undefined ? null : wrappingKeyId(keys[0])
  if (masterId === null || (state !== 'converting' && state !== 'encrypted')) {
    throw new OperatingError('corrupt', message)
  }
  return { state, keys, masterId }
}

/** Returns the id of the master key that a data directory needs, or null if it is not encrypted. */
export async function directoryKeyId(disk: Disk): Promise<string | null> {
  return (await readWrapped(disk))?.masterId ?? null
}

/** Returns null if the directory has no keys. Throws MissingKeyError or `corrupt`. */
export async function readDirectoryKeys(
  disk: Disk,
  keyring: Keyring | null,
): Promise<DirectoryKeys | null> {
  const wrapped = await readWrapped(disk)
  if (wrapped === null) return null
  if (keyring === null) throw new MissingKeyError(SUBJECT, wrapped.masterId)
  const keys = wrapped.keys.map((key, i) => keyring.unwrap(key, contextOf(wrapped, i), SUBJECT))
  return { ...wrapped, keys: await Promise.all(keys) }
}

/**
 * Adds a directory key for a new master key. A leaked old master key and an old copy of keys.json
 * then reveal no file that is created later.
 */
export const withNewKey = (found: DirectoryKeys | null, keyring: Keyring): DirectoryKeys => ({
  state: found?.state ?? 'converting',
  keys: [...(found?.keys ?? []), keyring.ports.crypto.randomBytes(KEY_BYTES)],
  masterId: keyring.activeId,
})

/** Wraps all keys with the active master key and durably replaces the file. */
export async function saveDirectoryKeys(
  disk: Disk,
  keyring: Keyring,
  content: DirectoryKeys,
): Promise<void> {
  const wrapping = content.keys.map((key, i) => keyring.wrap(key, contextOf(content, i)))
  const keys = (await Promise.all(wrapping)).map((key) => toBase64(key))
  const file = new TwinFile(disk, KEYS_FILE)
  await file.read()
  await file.write({ state: content.state, keys })
}

/** Makes both copies of the file equal. Returns the name of a damaged one, or null. */
export async function repairDirectoryKeys(disk: Disk): Promise<string | null> {
  const file = new TwinFile(disk, KEYS_FILE)
  await file.read()
  await file.repair()
  return file.damaged
}
