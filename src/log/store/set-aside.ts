// Keeps damaged files for an operator to inspect, in `damaged/<ms>-<path>`. The broker never
// reads them again. The oldest are deleted when the folder exceeds its limits.
//
// A copy keeps its suffix, so an encrypted disk encrypts it. A moved file ends in `-moved`, which
// that disk passes through, because the file's key opens only in its original directory.
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { parentDirectory } from '../../flow/whole-file.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Disk, FileRange } from '../../ports/disk.ts'

/** The folder in the data directory. */
export const ASIDE_DIRECTORY = 'damaged'
/** Maximum size of the folder. */
const ASIDE_BYTES_MAX: number = 1024 * MiB
const ASIDE_FILES_MAX = 256
/** Maximum size of one copy, so that one file cannot displace all others. */
const COPY_BYTES_MAX = ASIDE_BYTES_MAX / 8

/** The ports that setting aside needs. */
export interface AsideDeps {
  readonly disk: Disk
  readonly clock: Pick<Clock, 'wallMs'>
}

/**
 * Durably moves files out of the way. A directory, whose path must end with '/', is emptied and
 * removed. Paths that do not exist are skipped. The files must not be open.
 */
export async function moveAside(
  deps: AsideDeps,
  paths: readonly string[],
  bytesMax: number = ASIDE_BYTES_MAX,
): Promise<void> {
  const { disk } = deps
  await disk.makeDirectory(ASIDE_DIRECTORY)
  for (const path of paths) await move(deps, path)
  await disk.syncDirectory(ASIDE_DIRECTORY)
  for (const parent of new Set(paths.map((path) => parentDirectory(path.replace(/\/$/, '')))))
    await disk.syncDirectory(parent).catch(ignoreAbsent)
  await prune(disk, bytesMax)
}

async function move(deps: AsideDeps, path: string): Promise<void> {
  const { disk } = deps
  if (!path.endsWith('/'))
    return disk.rename(path, `${asidePath(deps, path)}-moved`).catch(ignoreAbsent)
  const directory = path.slice(0, -1)
  for (const name of await disk.list(directory)) await move(deps, path + name)
  await disk.remove(directory)
}

/**
 * Copies a file, or a range of it, and leaves the original in place. The copy of a range has its
 * position in the name. Bytes that fail authentication become zeros. Propagates disk errors.
 */
export async function copyAside(deps: AsideDeps, path: string, range?: FileRange): Promise<void> {
  const { disk } = deps
  const from = range?.from ?? 0
  const target = asidePath(deps, from === 0 ? path : path.replace(/(\.\w+)?$/, `-at-${from}$1`))
  const source = await disk.open(path, { mode: 'read' })
  try {
    const to = Math.min(await source.size(), range?.to ?? Infinity, from + COPY_BYTES_MAX)
    if (to <= from) return
    await disk.makeDirectory(ASIDE_DIRECTORY)
    await disk.remove(target)
    const copy = await disk.open(target, { mode: 'create' })
    try {
      const buffer = new Uint8Array(Math.min(MiB, to - from))
      for (let at = from; at < to; at += buffer.length) {
        const count = await source.read(at, buffer.subarray(0, to - at), () => undefined)
        await copy.writeBehind(at - from, buffer.subarray(0, count))
      }
    } finally {
      await copy.close()
    }
  } finally {
    await source.close()
    await prune(disk, ASIDE_BYTES_MAX)
  }
}

function asidePath({ clock }: AsideDeps, path: string): string {
  const time = String(Math.floor(clock.wallMs())).padStart(13, '0')
  return `${ASIDE_DIRECTORY}/${time}-${path.replaceAll('/', '-')}`
}

/** Keeps the newest files that fit the limits. */
async function prune(disk: Disk, bytesMax: number): Promise<void> {
  let bytes = 0
  let files = 0
  for (const name of (await disk.list(ASIDE_DIRECTORY)).toReversed()) {
    const path = `${ASIDE_DIRECTORY}/${name}`
    const size = files < ASIDE_FILES_MAX ? await sizeOf(disk, path) : Infinity
    if (bytes + size > bytesMax) await disk.remove(path)
    else [bytes, files] = [bytes + size, files + 1]
  }
}

/** A file that cannot be opened any more is not worth keeping. */
async function sizeOf(disk: Disk, path: string): Promise<number> {
  try {
    const file = await disk.open(path, { mode: 'read' })
    return await file.size().finally(() => file.close())
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    return error.kind === 'corrupt' ? Infinity : 0
  }
}

function ignoreAbsent(error: unknown): void {
  if (!(error instanceof OperatingError) || error.kind !== 'absent') throw error
}
