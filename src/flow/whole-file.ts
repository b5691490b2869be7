// Reads and atomically replaces small files through the Disk port. A replacement writes a temporary
// file and renames it over the target, so a reader sees the old content or the new, never a mix.
import type { Disk } from '../ports/disk.ts'

/** Options of `replaceFile`. */
export interface ReplaceOptions {
  /**
   * Whether to sync the file and its directory. Without the syncs a power failure may leave the
   * file old, empty or torn, so use false only for caches that carry a checksum.
   */
  readonly durable: boolean
  /** Suffix of the temporary file. The default is `.new`. */
  readonly suffix?: string
  /** Runs the directory's sync, and may repeat it. The new file is in place even if that fails. */
  readonly finish?: ((sync: () => Promise<void>) => Promise<void>) | undefined
}

/** Replaces the file at `path` with `bytes`. Calls for the same path must not overlap. */
export async function replaceFile(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  { durable, suffix = '.new', finish = (sync) => sync() }: ReplaceOptions,
): Promise<void> {
  const temporary = path + suffix
  await disk.remove(temporary)
  const file = await disk.open(temporary, { mode: 'create' })
  try {
    await file.writeBehind(0, bytes)
    if (durable) await file.sync()
  } catch (error) {
    await file.close()
    // The partial file may have taken the last free bytes.
    await disk.remove(temporary).catch(() => undefined)
    throw error
  }
  await file.close()
  await disk.rename(temporary, path)
  if (durable) await finish(() => disk.syncDirectory(parentDirectory(path)))
}

/** Reads the whole file. Throws `absent` if it does not exist. */
export async function readFile(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, { mode: 'read' })
  try {
    const bytes = new Uint8Array(await file.size())
    return bytes.subarray(0, await file.read(0, bytes))
  } finally {
    await file.close()
  }
}

/** The directory that contains `path`; '' for entries of the root. */
export function parentDirectory(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}
