// Reads a file for the scrubber. It opens the file anew by its path, so it notices a deleted or
// replaced one, and it uses direct I/O, so no cache hides the device. Every read is paced.
import { FormatError, OperatingError } from '../base/errors.ts'
import { MiB, alignDown, alignUp } from '../base/units.ts'
import { DIRECT_ALIGNMENT, pageAlignedPiece, type Disk, type DiskFile } from '../ports/disk.ts'

/** Paces one scrub. Both methods throw `closed` once the scrub is cancelled. */
export interface ScrubPace {
  /** Accounts for a read, and resolves when the next may follow. */
  spend(bytes: number): Promise<void>
  pause(delayMs: number): Promise<void>
}

/** Damage to a file that the broker can rewrite from memory. */
export interface FileDamage {
  readonly path: string
  readonly reason: string
  readonly isRepaired: boolean
}

/** A file under inspection. */
export type InspectedFile = Pick<DiskFile, 'path' | 'direct' | 'read' | 'size'>

/**
 * Runs `check` on a file, and returns why the file is damaged or null. A missing or unreadable file
 * is damaged. Other errors of the disk propagate.
 */
export async function inspectFile(
  { disk, pace }: { readonly disk: Disk; readonly pace: ScrubPace },
  path: string,
  check: (file: InspectedFile) => Promise<string | null>,
): Promise<string | null> {
  try {
    const file = await disk.open(path, { mode: 'read', direct: true })
    const read: DiskFile['read'] = async (at, into, onDamage) => {
      const bytes = await file.read(at, into, onDamage)
      await pace.spend(bytes)
      return bytes
    }
    try {
      return await check({ path, direct: file.direct, read, size: () => file.size() })
    } finally {
      await file.close()
    }
  } catch (error) {
    const kind = error instanceof OperatingError ? error.kind : null
    if (kind === 'absent') return 'The file is missing'
    if (kind === 'corrupt' || error instanceof FormatError) return (error as Error).message
    throw error
  }
}

/** Reads the bytes `[from, to)` in steps of 1 MiB. The result is shorter if the file is. */
export async function readSpan(file: InspectedFile, from: number, to: number): Promise<Uint8Array> {
  const start = file.direct ? alignDown(from, DIRECT_ALIGNMENT) : from
  const size = file.direct ? alignUp(to - start, DIRECT_ALIGNMENT) : to - start
  const memory = file.direct ? pageAlignedPiece(size) : new Uint8Array(size)
  let filled = 0
  while (filled < size) {
    const step = memory.subarray(filled, filled + MiB)
    const bytes = await file.read(start + filled, step)
    filled += bytes
    if (bytes < step.length) break
  }
  return memory.subarray(from - start, Math.min(filled, to - start))
}
