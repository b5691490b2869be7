// Lets a segment go on writing after its file was deleted or cut short under the running broker.
// The lost bytes become zeros and are reported, so that one partition is repaired and the others
// keep their broker. Without this, the failed write would fail the whole store.
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Disk, DiskFile, OpenOptions } from '../../ports/disk.ts'
import type { Directories } from '../store/directories.ts'
import { moveAside } from '../store/set-aside.ts'

/** The services of the log store. */
export interface LostFileHost {
  readonly disk: Disk
  readonly clock: Pick<Clock, 'wallMs'>
  readonly directories: Directories
  /** Reports that the segment file at `path` has lost bytes. */
  onLostBytes(path: string): void
}

const hasKind = (error: unknown, kind: string): boolean =>
  error instanceof OperatingError && error.kind === kind

/** Opens a file that should exist. If it is gone or has lost its key, creates an empty one. */
export async function openOrReplace(
  host: LostFileHost,
  { directory, path }: { readonly directory: string; readonly path: string },
  options: Omit<OpenOptions, 'mode'>,
): Promise<DiskFile> {
  const { disk, directories } = host
  const open = (): Promise<DiskFile> => disk.open(path, { mode: 'write', ...options })
  try {
    // A second attempt tells a passing read error from a damaged key.
    return await open().catch((error: unknown) => {
      if (!hasKind(error, 'corrupt')) throw error
      return open()
    })
  } catch (error) {
    if (hasKind(error, 'corrupt')) await moveAside(host, [path])
    else if (!hasKind(error, 'absent')) throw error
  }
  host.onLostBytes(path)
  await (await directories.within(directory, () => disk.open(path, { mode: 'create' }))).close()
  await disk.syncDirectory(directory)
  return open()
}

/** Writes at `at`. An append-only file that ends before that position is first padded. */
export async function writeOrPad(
  host: LostFileHost,
  file: DiskFile,
  at: number,
  bytes: Uint8Array,
): Promise<void> {
  let size = host.disk.appendOnly === true ? await file.size() : at
  if (size < at) host.onLostBytes(file.path)
  while (size < at) await file.truncate((size = Math.min(at, size + MiB)))
  await file.writeBehind(at, bytes)
}
