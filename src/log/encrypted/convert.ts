// Encrypts the files of an existing data directory, before recovery reads them. Each file is copied
// byte for byte, synced, and renamed over the original. A crash leaves every file whole in one form
// or the other, and the next run continues with the files that are still plaintext.
import { MiB } from '../../base/units.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { FILE_HEADER_BYTES } from '../journal/journal-format.ts'
import { ASIDE_DIRECTORY } from '../store/set-aside.ts'
import { layoutOf, type EncryptedDisk } from './encrypted-disk.ts'
import { hasKeyHeader } from './file-keys.ts'
import { HEADER_USED_BYTES } from './recycled-file.ts'

const SUFFIX = '.encrypting'
/** Other folders are not the broker's. For example, one may be a `file:` bucket. */
const FOLDERS = ['raft', 'journal', 'topics']

/** The two views of a directory, and the observer of its conversion. */
export interface Conversion {
  readonly stored: Disk
  readonly encrypted: EncryptedDisk
  /** Called with the size of each copied piece. It may throw to interrupt the conversion. */
  onProgress(bytes: number): void
}

/** Durably encrypts all plaintext files, and deletes caches, indexes and damaged files. */
export async function convertDirectory(conversion: Conversion): Promise<void> {
  const { stored } = conversion
  await stored.remove('cache')
  await stored.remove('tables')
  await stored.remove(ASIDE_DIRECTORY)
  await stored.syncDirectory('')
  const buffer = new Uint8Array(MiB)
  const names = await stored.list('')
  for (const folder of FOLDERS) {
    if (names.includes(`${folder}/`)) await convertFolder(conversion, folder, buffer)
  }
}

async function convertFolder(
  conversion: Conversion,
  folder: string,
  buffer: Uint8Array,
): Promise<void> {
  const { stored } = conversion
  const names = await stored.list(folder)
  for (const name of names) {
    const path = `${folder}/${name}`
    if (name.endsWith('/')) await convertFolder(conversion, path.slice(0, -1), buffer)
    else if (name.endsWith(SUFFIX)) await stored.remove(path)
    else if (layoutOf(path) !== 'plain') await convertFile(conversion, path, buffer)
  }
  await stored.syncDirectory(folder)
}

async function convertFile(
  conversion: Conversion,
  path: string,
  buffer: Uint8Array,
): Promise<void> {
  const { stored, encrypted } = conversion
  const source = await stored.open(path, { mode: 'read' })
  try {
    const head = new Uint8Array(FILE_HEADER_BYTES)
    await source.read(0, head.subarray(0, HEADER_USED_BYTES))
    if (hasKeyHeader(head)) return
    await stored.remove(path + SUFFIX)
    const target = await encrypted.open(path + SUFFIX, { mode: 'create' })
    try {
      const isJournal = layoutOf(path) === 'recycled'
      if (isJournal) target.writeNow(0, [head])
      await copy(conversion, { source, target, from: isJournal ? FILE_HEADER_BYTES : 0 }, buffer)
      await target.sync()
    } finally {
      await target.close()
    }
  } catch (error) {
    // The partial copy may have filled the disk.
    await stored.remove(path + SUFFIX)
    throw error
  } finally {
    await source.close()
  }
  await stored.rename(path + SUFFIX, path)
}

async function copy(
  conversion: Conversion,
  {
    source,
    target,
    from,
  }: { readonly source: DiskFile; readonly target: DiskFile; readonly from: number },
  buffer: Uint8Array,
): Promise<void> {
  for (let at = from; ; at += buffer.length) {
    const count = await source.read(at, buffer)
    if (count === 0) return
    target.writeNow(at, [buffer.subarray(0, count)])
    conversion.onProgress(count)
  }
}
