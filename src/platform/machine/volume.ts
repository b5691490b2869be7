// Inspects the file system under a data directory and measures its speed. This is safe beside a
// running broker: it takes no lock and leaves the disk reserve alone. Its one file is unlinked
// before the first write, so a killed process leaves no data behind.
import { randomBytes, randomUUID } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { KiB, MiB } from '../../base/units.ts'
import type { VolumeFacts } from '../../ports/machine.ts'

const SYNC_BYTES = 16 * KiB
const SYNCS_MAX = 15
const PIECE_BYTES = 16 * MiB
const PIECES_MAX = 8
/** A measurement starts no further write after this long. */
const MEASURE_MS_MAX = 1000

type Mount = Pick<VolumeFacts, 'type' | 'mountPoint' | 'mountOptions'>
type Speed = Pick<VolumeFacts, 'syncMs' | 'writeBytesPerSecond'>

/** Finds the mount of a resolved path in the text of /proc/mounts. */
export function findMount(table: string, path: string): Mount {
  const mounts = table.split('\n').map((line) => {
    const [, escaped = '', type = '', options = ''] = line.split(' ')
    const mountPoint = escaped.replaceAll(/\\(\d{3})/g, (_, octal: string) =>
      String.fromCharCode(parseInt(octal, 8)),
    )
    return { type, mountPoint, mountOptions: options.split(',') }
  })
  // The deepest mount wins, and among equals the latest.
  const found = mounts
    .filter(({ type, mountPoint }) => type !== '' && `${path}/`.startsWith(join(mountPoint, '/')))
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length)
  return found.at(-1) ?? { type: '', mountPoint: '', mountOptions: [] }
}

/** Resolves the path, or else the parent in which a broker would create it. */
const nearestExisting = (path: string): Promise<string> =>
  fs.realpath(path).catch(() => (path === dirname(path) ? path : nearestExisting(dirname(path))))

/** Inspects the absolute path `directory`. `measuresThroughput` adds up to 128 MiB of writes. */
export async function inspectVolume(
  directory: string,
  options: { readonly reserveBytes: number; readonly measuresThroughput: boolean },
): Promise<VolumeFacts> {
  const { reserveBytes, measuresThroughput } = options
  const path = await nearestExisting(directory)
  const { bsize, blocks, bavail, files, ffree } = await fs.statfs(path)
  const facts = {
    directory,
    ...findMount(await fs.readFile('/proc/mounts', 'utf8').catch(() => ''), path),
    totalBytes: blocks * bsize,
    freeBytes: bavail * bsize,
    reserveBytes,
    freeInodes: files > 0 ? ffree : -1,
    writeError: null,
    syncMs: -1,
    writeBytesPerSecond: -1,
  }
  const spareBytes = facts.freeBytes - reserveBytes
  if (spareBytes < MiB) return facts
  const hasRoom = spareBytes > 2 * PIECES_MAX * PIECE_BYTES
  try {
    return { ...facts, ...(await measureSpeed(path, measuresThroughput && hasRoom)) }
  } catch (error) {
    return { ...facts, writeError: (error as NodeJS.ErrnoException).code ?? String(error) }
  }
}

async function measureSpeed(directory: string, measuresThroughput: boolean): Promise<Speed> {
  const path = join(directory, `.doctor-${randomUUID()}`)
  const file = await fs.open(path, 'wx', 0o600)
  /** Writes and syncs at each position, and returns the median time. */
  const medianMs = async (length: number, positions: readonly number[]): Promise<number> => {
    // Some file systems compress, so the bytes are random.
    const bytes = randomBytes(length)
    const endMs = performance.now() + MEASURE_MS_MAX
    const times: number[] = []
    for (const position of positions) {
      const startMs = performance.now()
      await file.write(bytes, 0, length, position)
      await file.datasync()
      times.push(performance.now() - startMs)
      if (performance.now() > endMs) break
    }
    return times.sort((a, b) => a - b)[(times.length - 1) >> 1] ?? -1
  }
  try {
    await fs.unlink(path)
    // The journal also overwrites allocated blocks, which needs no update of metadata.
    await medianMs(SYNC_BYTES, [0])
    const syncMs = await medianMs(SYNC_BYTES, new Array<number>(SYNCS_MAX).fill(0))
    if (!measuresThroughput) return { syncMs, writeBytesPerSecond: -1 }
    const pieces = Array.from({ length: PIECES_MAX }, (_, index) => index * PIECE_BYTES)
    const pieceMs = await medianMs(PIECE_BYTES, pieces)
    return { syncMs, writeBytesPerSecond: (PIECE_BYTES / pieceMs) * 1000 }
  } finally {
    await file.close()
  }
}
