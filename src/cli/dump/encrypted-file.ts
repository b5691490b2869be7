// Opens a file of an encrypted data directory for `dump`. The file must be at its place in the
// directory, or in a copy of it, because its key depends on keys.json and on its path.
import { existsSync } from 'node:fs'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { KEYS_FILE, readDirectoryKeys } from '../../log/encrypted/directory-keys.ts'
import { EncryptedDisk } from '../../log/encrypted/encrypted-disk.ts'
import { FileKeys } from '../../log/encrypted/file-keys.ts'
import { createCipher } from '../../platform/cipher.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { openDisk } from '../../platform/disk.ts'
import type { DiskFile } from '../../ports/disk.ts'
import { openKeyring } from '../master-keys.ts'

/** Returns a function that opens the plaintext of `path`. Throws if a key is missing. */
export async function decryptingOpener(
  path: string,
  keyFile: string | undefined,
): Promise<() => Promise<DiskFile>> {
  const root = findDataDirectory(path)
  const stored = await openDisk(root)
  const found = await readDirectoryKeys(stored, await openKeyring(keyFile))
  const ports = { cipher: createCipher(), crypto: createCrypto() }
  const disk = new EncryptedDisk(stored, new FileKeys(ports, must(found, 'The keys exist').keys))
  return () => disk.open(relative(root, path).replaceAll(sep, '/'), { mode: 'read' })
}

function findDataDirectory(path: string): string {
  for (let folder = dirname(resolve(path)); ; folder = dirname(folder)) {
    if (existsSync(join(folder, KEYS_FILE))) return folder
    if (folder === dirname(folder)) break
  }
  throw new OperatingError(
    'refused',
    `Cannot decrypt ${path}: no folder above it has ${KEYS_FILE}; dump the file at its place in ` +
      'the data directory',
  )
}
