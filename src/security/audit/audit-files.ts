// Stores a broker's audit chain in `audit/N.jsonl`. Every write is synced before the next starts,
// so a crash can damage only the last one. Recovery truncates that write and repairs nothing else:
// other damage stays for the verifier to find.
//
// `audit/shipped.json` holds the position up to which the topic has the entries. If the files end
// before it, the chain continues from that position, and the missing entries show as a gap.
import { concatBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { KiB, MiB } from '../../base/units.ts'
import { readFile, replaceFile } from '../../flow/whole-file.ts'
import type { Disk, DiskFile, OpenOptions } from '../../ports/disk.ts'
import type { Head } from './chain.ts'
import {
  LINE_BYTES_MAX,
  isCount,
  isHead,
  linesEnd,
  linesOf,
  parseEntry,
  parseObject,
} from './chain.ts'

/** The folder of the audit log in the data directory. */
export const AUDIT_DIRECTORY = 'audit'
/** A file ends with the write that takes it to this size. */
export const FILE_BYTES: number = 4 * MiB
/** Maximum size of one write. */
export const WRITE_BYTES_MAX: number = 256 * KiB

const CURSOR_NAME = 'shipped.json'
const CURSOR_PATH = `${AUDIT_DIRECTORY}/${CURSOR_NAME}`
const LINE_BREAK = Uint8Array.of(10)

/** A byte position in one of the files. */
export interface Position {
  readonly file: number
  readonly at: number
}

/** The last entry that the topic has, and the position after it. */
export interface Cursor extends Position, Head {}

/** The result of recovery. */
export interface Recovered {
  /** The entry after which the chain continues. Null if there is no chain yet. */
  readonly head: (Head & { readonly action?: string }) | null
  readonly shipped: Position
  readonly tornBytes: number
  /** The files lack entries that the topic has. */
  readonly isTruncated: boolean
}

const pathOf = (file: number): string =>
  `${AUDIT_DIRECTORY}/${String(file).padStart(10, '0')}.jsonl`

/** Returns the start of the first damaged line that begins at or after `from`, or the end. */
function intactEnd(bytes: Uint8Array, from: number): number {
  let at = 0
  for (const line of linesOf(bytes)) {
    if (at >= from && parseEntry(line) === null) return at
    at += line.length + 1
  }
  return at >= from ? at : bytes.length
}

/** The files of one broker. Appends must not overlap each other. */
export class AuditFiles {
  readonly #disk: Disk
  /** The files that hold durable entries, in ascending order. */
  #files: number[] = []
  /** The position of the next write. */
  #end: Position = { file: 0, at: 0 }
  #lacksLineBreak = false

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Finds the end of the chain. It needs no free space. */
  async recover(): Promise<Recovered> {
    const names = await this.#disk.list(AUDIT_DIRECTORY)
    this.#files = names.filter((name) => /^\d{10}\.jsonl$/.test(name)).map((name) => parseInt(name))
    const cursor = names.includes(CURSOR_NAME) ? await this.#readCursor() : null
    const shipped = cursor ?? { file: 0, at: 0 }
    const tornBytes = await this.#truncateTorn(shipped)
    const last = await this.#lastEntry()
    const isTruncated = cursor !== null && cursor.seq > (last?.seq ?? -1)
    const { file, at } = this.#end
    if (shipped.file > file || (shipped.file === file && shipped.at > at))
      this.#startFile(shipped.file + 1)
    return { head: isTruncated ? cursor : last, shipped, tornBytes, isTruncated }
  }

  /** Appends lines durably. After a failure, the next call must pass the same lines. */
  async append(lines: readonly Uint8Array[]): Promise<void> {
    if (this.#end.at >= FILE_BYTES) this.#startFile(this.#end.file + 1)
    const disk = this.#disk
    const { file, at } = this.#end
    const bytes = concatBytes(this.#lacksLineBreak ? [LINE_BREAK, ...lines] : lines)
    if (at === 0) {
      await disk.makeDirectory(AUDIT_DIRECTORY)
      await disk.remove(pathOf(file))
    }
    try {
      await this.#withFile(file, at === 0 ? 'create' : 'write', async (handle) => {
        await handle.writeBehind(at, bytes)
        await handle.sync()
      })
    } catch (error) {
      // Removing the current file must not stop the log.
      if (isAbsent(error)) this.#startFile(file + 1)
      throw error
    }
    if (at === 0) await this.#syncNames()
    if (this.#files.at(-1) !== file) this.#files.push(file)
    this.#end = { file, at: at + bytes.length }
    this.#lacksLineBreak = false
  }

  /** Reads durable lines from a position on. Returns null at the end of the log. */
  async read(
    from: Position,
  ): Promise<{ readonly lines: Uint8Array[]; readonly next: Position } | null> {
    for (const file of this.#files.filter((number) => number >= from.file)) {
      const at = file === from.file ? from.at : 0
      const isLast = file === this.#end.file
      const size = Math.min(WRITE_BYTES_MAX, isLast ? this.#end.at - at : Infinity)
      const bytes = await this.#readAt({ file, at }, size)
      // Bytes without any line break are damage, and are skipped.
      const next = { file, at: at + (linesEnd(bytes) || bytes.length) }
      if (bytes.length > 0) return { lines: [...linesOf(bytes)], next }
    }
    return null
  }

  /** Returns the oldest file within `filesMax` and its first entry, or null if none is older. */
  async oldestKept(
    filesMax: number,
  ): Promise<{ readonly file: number; readonly seq: number } | null> {
    const file = this.#files.at(-filesMax)
    if (file === undefined || this.#files.length === filesMax) return null
    const [line] = linesOf(await this.#readAt({ file, at: 0 }, LINE_BYTES_MAX))
    return { file, seq: (line && parseEntry(line)?.seq) ?? 0 }
  }

  /** Deletes the files before `kept`, oldest first, so that a crash leaves no gap. */
  async removeBefore(kept: number): Promise<void> {
    for (const file of this.#files.filter((number) => number < kept)) {
      await this.#disk.remove(pathOf(file))
      await this.#disk.syncDirectory(AUDIT_DIRECTORY)
      this.#files.shift()
    }
  }

  saveCursor({ file, at, chain, seq, hash }: Cursor): Promise<void> {
    const bytes = new TextEncoder().encode(JSON.stringify({ file, at, chain, seq, hash }))
    return replaceFile(this.#disk, CURSOR_PATH, bytes, { durable: true })
  }

  async #readCursor(): Promise<Cursor | null> {
    const text = new TextDecoder().decode(await readFile(this.#disk, CURSOR_PATH))
    const cursor: Partial<Cursor> = parseObject(text)
    return isHead(cursor) && isCount(cursor.file) && isCount(cursor.at) ? (cursor as Cursor) : null
  }

  async #truncateTorn(shipped: Position): Promise<number> {
    const file = this.#files.at(-1)
    if (file === undefined) return 0
    const bytes = await readFile(this.#disk, pathOf(file))
    const shippedBytes = shipped.file === file ? shipped.at : 0
    const at = intactEnd(bytes, Math.max(shippedBytes, bytes.length - WRITE_BYTES_MAX))
    // A killed process may have left unsynced entries, and the topic must get only durable ones.
    await this.#withFile(file, 'write', async (handle) => {
      if (at < bytes.length) await handle.truncate(at)
      await handle.sync()
    })
    await this.#syncNames()
    this.#end = { file, at }
    this.#lacksLineBreak = linesEnd(bytes) < at
    return bytes.length - at
  }

  async #lastEntry(): Promise<Recovered['head']> {
    for (const file of [...this.#files].reverse()) {
      for (const line of [...linesOf(await readFile(this.#disk, pathOf(file)))].reverse()) {
        const entry = parseEntry(line)
        if (entry !== null) return entry
      }
    }
    return null
  }

  #startFile(file: number): void {
    this.#end = { file, at: 0 }
    this.#lacksLineBreak = false
  }

  async #syncNames(): Promise<void> {
    await this.#disk.syncDirectory(AUDIT_DIRECTORY)
    await this.#disk.syncDirectory('')
  }

  /** A deleted file reads as empty. */
  async #readAt({ file, at }: Position, size: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(size)
    if (size === 0) return bytes
    try {
      return bytes.subarray(
        0,
        await this.#withFile(file, 'read', (handle) => handle.read(at, bytes)),
      )
    } catch (error) {
      if (!isAbsent(error)) throw error
      return bytes.subarray(0, 0)
    }
  }

  async #withFile<T>(
    file: number,
    mode: OpenOptions['mode'],
    work: (handle: DiskFile) => Promise<T>,
  ): Promise<T> {
    const handle = await this.#disk.open(pathOf(file), { mode })
    try {
      return await work(handle)
    } finally {
      await handle.close()
    }
  }
}

const isAbsent = (error: unknown): boolean =>
  error instanceof OperatingError && error.kind === 'absent'
