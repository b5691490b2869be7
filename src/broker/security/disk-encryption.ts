// Prepares an encrypted data directory: creates its keys, encrypts its existing files and follows a
// change of the master key. Only a broker with a key loads this file.
import { must } from '../../base/assert.ts'
import { GiB } from '../../base/units.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import { convertDirectory } from '../../log/encrypted/convert.ts'
import {
  saveDirectoryKeys,
  withNewKey,
  type DirectoryKeys,
} from '../../log/encrypted/directory-keys.ts'
import { EncryptedDisk } from '../../log/encrypted/encrypted-disk.ts'
import { FileKeys } from '../../log/encrypted/file-keys.ts'
import type { SyncCipher } from '../../ports/cipher.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Telemetry } from '../../ports/telemetry.ts'

/** The encryption options of a broker that has a master key. */
export interface DiskEncryption {
  readonly keyring: Keyring
  readonly cipher: SyncCipher
  /** The value of `encryption.disk.enable`. */
  readonly isEnabled: boolean
  readonly telemetry: Telemetry
  /** Interrupts the encryption of existing files. */
  readonly signal?: AbortSignal | undefined
}

/** Returns the plaintext view of a directory. */
export const decryptedView = (
  disk: Disk,
  { cipher, keyring }: DiskEncryption,
  { keys }: DirectoryKeys,
): EncryptedDisk =>
  new EncryptedDisk(disk, new FileKeys({ cipher, crypto: keyring.ports.crypto }, keys))

/** Returns the key of the tables' indexes. They are built again when it changes. */
export const tableKeyOf = ({ cipher }: DiskEncryption, { keys }: DirectoryKeys): Uint8Array =>
  cipher.derive(must(keys.at(-1), 'A directory has a key'), new TextEncoder().encode('tables'))

/** Makes the active master key the only one that the directory needs. */
export async function activateKeys(
  disk: Disk,
  { keyring, telemetry }: DiskEncryption,
  found: DirectoryKeys | null,
): Promise<DirectoryKeys> {
  if (found?.masterId === keyring.activeId) {
    // The previous process may have died before it synced the rename of the file.
    await disk.syncDirectory('')
    return found
  }
  const keys = withNewKey(found, keyring)
  await saveDirectoryKeys(disk, keyring, keys)
  telemetry.log('info', 'data directory key created', { masterKey: keyring.activeId })
  return keys
}

/** Encrypts the plaintext files of a directory, and then records that none is left. */
export async function encryptExistingFiles(
  stored: Disk,
  encryption: DiskEncryption,
  keys: DirectoryKeys,
): Promise<void> {
  const { keyring, telemetry, signal } = encryption
  let bytes = 0
  let logAt = 0
  const onProgress = (count: number): void => {
    signal?.throwIfAborted()
    if (bytes >= logAt) {
      telemetry.log('warn', 'encrypting the data directory', { bytes })
      logAt += GiB
    }
    bytes += count
  }
  await convertDirectory({ stored, encrypted: decryptedView(stored, encryption, keys), onProgress })
  await saveDirectoryKeys(stored, keyring, { ...keys, state: 'encrypted' })
  telemetry.log('info', 'data directory encrypted', { bytes })
}
