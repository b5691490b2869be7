// Creates and edits key files. A lost key loses its data, so every write is durable, no entry is
// ever dropped, and a new KMS entry must decrypt before it is saved.
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { openKms } from '../../../../../adapters/kms/open.ts'
import { equalBytes } from '../../../../base/bytes.ts'
import { OperatingError, UsageError } from '../../../../base/errors.ts'
import {
  ENCRYPTED_ONLY,
  formatKeyEntry,
  isEncryptedOnly,
  masterKeyOf,
  parseKeyList,
  type KeyEntry,
} from '../../../../encryption/key-list.ts'
import { masterKeyId } from '../../../../encryption/keyring.ts'
import { createCipher } from '../../../../platform/cipher.ts'
import { createCrypto } from '../../../../platform/crypto.ts'
import { errnoOf } from '../../../../platform/disk-error.ts'
import { KEY_BYTES } from '../../../../ports/cipher.ts'
import { readKeyFile } from '../../../master-keys.ts'

/** An entry of a key file with the id of its key. */
export type FileKey = KeyEntry & { readonly id: string }

const HEADING = '# Stratalog master keys. The first one protects new data. Keep a backup.\n'

/** Generates a master key, which the KMS key at `uri` encrypts unless that is null. */
export async function generateKey(uri: string | null): Promise<FileKey> {
  const key = createCrypto().randomBytes(KEY_BYTES)
  const id = masterKeyId(createCipher(), key)
  if (uri === null) return { id, uri, bytes: key }
  const kms = openKms(process.env)
  const entry = await kms.encrypt(uri, key)
  if (equalBytes(await kms.decrypt(entry), key)) return { id, ...entry }
  throw new OperatingError('retry', `Cannot use ${uri}: it decrypted another key; try again`)
}

/** Creates a key file that only its owner can read. Throws UsageError if it exists. */
export function createKeyFile(path: string, key: FileKey, encryptedOnly: boolean): void {
  const file = createExclusively(path, `add a key to it with "stratalog key rotate ${path}"`)
  try {
    writeKeys(file, [key], encryptedOnly)
  } finally {
    fs.closeSync(file)
  }
  syncDirectory(path)
}

/** Atomically replaces the keys of a file, and keeps its owner and mode. Returns the new keys. */
export async function editKeyFile(
  name: string,
  edit: (keys: FileKey[]) => FileKey[] | Promise<FileKey[]>,
): Promise<FileKey[]> {
  // Report a missing or invalid file before creating anything.
  parseKeyList(readKeyFile(name))
  const path = fs.realpathSync(name)
  // The temporary file also locks out concurrent edits, which would drop each other's keys.
  const temporary = `${path}.new`
  const file = createExclusively(temporary, 'remove it if no other key command is running')
  let keys: FileKey[]
  try {
    keys = await edit(await readKeys(path))
    const { uid, gid, mode } = fs.statSync(path)
    fs.fchownSync(file, uid, gid)
    fs.fchmodSync(file, mode)
    writeKeys(file, keys, isEncryptedOnly(readKeyFile(path)))
    fs.renameSync(temporary, path)
  } catch (error) {
    fs.rmSync(temporary)
    if (error instanceof UsageError || error instanceof OperatingError) throw error
    throw new OperatingError('refused', `Cannot replace ${name}: ${errnoOf(error)}`, error)
  } finally {
    fs.closeSync(file)
  }
  syncDirectory(path)
  return keys
}

function readKeys(path: string): Promise<FileKey[]> {
  const kms = openKms(process.env)
  return Promise.all(
    parseKeyList(readKeyFile(path)).map(async (entry) => ({
      ...entry,
      id: masterKeyId(createCipher(), await masterKeyOf(entry, kms)),
    })),
  )
}

function createExclusively(path: string, advice: string): number {
  try {
    return fs.openSync(path, 'wx', 0o600)
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') throw new UsageError(`${path} already exists: ${advice}`)
    throw new UsageError(`Cannot create ${path}: ${errnoOf(error)}; check its directory`)
  }
}

function writeKeys(file: number, keys: readonly FileKey[], encryptedOnly: boolean): void {
  fs.writeFileSync(
    file,
    HEADING +
      keys.map((key) => `${formatKeyEntry(key)} # ${key.id}\n`).join('') +
      (encryptedOnly ? `${ENCRYPTED_ONLY}\n` : ''),
  )
  fs.fsyncSync(file)
}

function syncDirectory(path: string): void {
  const directory = fs.openSync(dirname(path), 'r')
  try {
    fs.fsyncSync(directory)
  } finally {
    fs.closeSync(directory)
  }
}
