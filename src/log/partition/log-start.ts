// Persists a partition's start offsets, which segment boundaries do not reveal after DeleteRecords
// or when older segments exist only in the archive. The offsets are kept in a small, atomically
// replaced file next to the segments. Losing an update would resurrect deleted records, so the file
// is synced before the deletion becomes visible. It is stored twice, and the higher offsets count.
import { assert } from '../../base/assert.ts'
import { crc32c } from '../../base/crc32c.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Offset } from '../../base/units.ts'
import { offset } from '../../base/units.ts'
import { Reader } from '../../base/reader.ts'
import { Writer } from '../../base/writer.ts'
import { readIfPresent, twinOf } from '../../flow/twin-file.ts'
import { replaceFile, type ReplaceOptions } from '../../flow/whole-file.ts'
import type { Disk } from '../../ports/disk.ts'
import { ignoreTransient } from '../store/free-space.ts'

const MAGIC = 0x534c5331 // "SLS1": log start equals local start
const MAGIC_ARCHIVED = 0x534c5332 // "SLS2"
const SIZE = 16
const SIZE_ARCHIVED = 24
const NAME = 'log-start'

/** The start offsets of a log. */
export interface LogStarts {
  /** The log start offset: the first offset retained locally or in the archive. */
  readonly log: Offset
  /** The first offset on local disk. Offsets in [log, local) exist only in the archive. */
  readonly local: Offset
}

/** Path of the file in a partition's `directory`. */
export const logStartPath = (directory: string): string => `${directory}/${NAME}`

/** Durably writes `starts` to the partition's `directory`, which must exist. */
export async function saveLogStart(
  disk: Disk,
  directory: string,
  starts: LogStarts,
  finish?: ReplaceOptions['finish'],
): Promise<void> {
  const archived = starts.local > starts.log
  const to = new Writer(SIZE_ARCHIVED)
  to.uint32(archived ? MAGIC_ARCHIVED : MAGIC)
  to.int64(starts.log)
  if (archived) to.int64(starts.local)
  to.uint32(crc32c(to.bytes()))
  const path = logStartPath(directory)
  await replaceFile(disk, path, to.bytes(), { durable: true, finish })
  // The first copy already counts.
  await replaceFile(disk, twinOf(path), to.bytes(), { durable: true }).catch(ignoreTransient)
}

/** Reads the start offsets, which are 0 without a file. Throws `corrupt` if no copy is valid. */
export async function loadLogStart(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<LogStarts> {
  const found = [NAME, twinOf(NAME)].filter((name) => names.includes(name))
  if (found.length === 0) return { log: offset(0), local: offset(0) }
  const valid: LogStarts[] = []
  for (const name of found) {
    const bytes = await readIfPresent(disk, `${directory}/${name}`)
    const starts = bytes && decodeLogStart(bytes)
    if (starts !== null) valid.push(starts)
  }
  if (valid.length === 0) {
    throw new OperatingError('corrupt', `Cannot read ${directory}/${NAME}: it is damaged`)
  }
  return valid.reduce(maxStarts)
}

/** Decodes a log start file. Returns null if it is damaged. */
export function decodeLogStart(bytes: Uint8Array): LogStarts | null {
  if (bytes.length !== SIZE && bytes.length !== SIZE_ARCHIVED) return null
  const magic = bytes.length === SIZE ? MAGIC : MAGIC_ARCHIVED
  const crcAt = bytes.length - 4
  const from = new Reader(bytes)
  if (from.uint32() !== magic) return null
  if (new Reader(bytes, crcAt).uint32() !== crc32c(bytes.subarray(0, crcAt))) return null
  const log = offset(from.int64())
  return { log, local: bytes.length === SIZE ? log : offset(from.int64()) }
}

/** Tracks the start offsets of an open log in memory and on disk. Only `reset` lowers them. */
export class LogBounds {
  readonly #write: (starts: LogStarts) => Promise<void>
  #starts: LogStarts
  /** The last persisted offsets. They are ahead of `#starts` between `save` and `raise`. */
  #written: LogStarts
  #saving: Promise<void> = Promise.resolve()
  #closed = false

  /** `write` persists the offsets. Its calls never overlap. */
  constructor(starts: LogStarts, write: (starts: LogStarts) => Promise<void>) {
    assert(starts.log <= starts.local, 'The log start is at or below the local start')
    this.#starts = starts
    this.#written = starts
    this.#write = write
  }

  /** The first offset retained locally or in the archive. */
  get log(): Offset {
    return this.#starts.log
  }

  /** The first offset on local disk. */
  get local(): Offset {
    return this.#starts.local
  }

  /**
   * Persists the offsets. Saves run sequentially and never lower an offset. Throws `closed` if the
   * log is closed before the write starts.
   */
  save(to: LogStarts): Promise<void> {
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(async () => {
        const before = this.#written
        const next = maxStarts(before, maxStarts(this.#starts, to))
        if (next.log === before.log && next.local === before.local) return
        if (this.#closed) throw new OperatingError('closed', 'Cannot move a log start: closed')
        await this.#write(next)
        this.#written = next
      })
    return this.#saving
  }

  /** The offsets that were last persisted. Each change makes a new object. */
  get saved(): LogStarts {
    return this.#written
  }

  /** Persists the saved offsets again, to replace a damaged file. */
  rewrite(): Promise<void> {
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(() => (this.#closed ? undefined : this.#write(this.#written)))
    return this.#saving
  }

  /** Raises the offsets in memory only. Call `save` first to make them durable. */
  raise(to: LogStarts): void {
    this.#starts = maxStarts(this.#starts, to)
  }

  /** Replaces the offsets with ones that the caller persists. No save may be in flight. */
  reset(to: LogStarts): void {
    this.#starts = to
    this.#written = to
  }

  /** Rejects further saves and waits for the one in flight, ignoring its outcome. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#saving.catch(() => undefined)
  }
}

/** Returns the maximum of each field, with `local` at least `log`. */
function maxStarts(a: LogStarts, b: LogStarts): LogStarts {
  const log = a.log > b.log ? a.log : b.log
  const local = a.local > b.local ? a.local : b.local
  return { log, local: local > log ? local : log }
}
