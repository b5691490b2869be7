// Reads a file through one sliding buffer, so that `dump` can print files larger than memory. Also
// provides the helpers that turn decoding errors into values.
import { basename, dirname } from 'node:path'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { openDisk } from '../../platform/disk.ts'
import type { DumpedFile, DumpOptions } from '../services.ts'

/** The minimum size of a read. */
export const WINDOW_BYTES = 1 << 20

/** An open file with its most recently read range. */
export class FileWindow {
  readonly file: DumpedFile
  /** The file size at open. Bytes appended later are ignored. */
  readonly size: number
  #buffer = new Uint8Array(WINDOW_BYTES)
  #start = 0
  #filled = 0

  private constructor(file: DumpedFile, size: number) {
    this.file = file
    this.size = size
  }

  /** Opens the file at `path` for reading. Throws OperatingError when it cannot. */
  static async open(path: string, options?: DumpOptions): Promise<FileWindow> {
    const disk = await openDisk(dirname(path))
    const file = await (options?.openPlaintext?.() ?? disk.open(basename(path), { mode: 'read' }))
    return new FileWindow(file, await file.size())
  }

  /**
   * Returns bytes `[at, at + length)`, or fewer at the end of the file. The view is valid until the
   * next call. The buffer grows to `length`, so the caller must bound it.
   */
  async view(at: number, length: number): Promise<Uint8Array> {
    const end = Math.min(at + length, this.size)
    if (end <= at) return new Uint8Array(0)
    if (at < this.#start || end > this.#start + this.#filled) {
      const capacity = Math.max(end - at, WINDOW_BYTES)
      if (capacity !== this.#buffer.length) this.#buffer = new Uint8Array(capacity)
      this.#start = at
      // Damaged ciphertext reads as zeros, which the decoders report in place.
      this.#filled = await this.file.read(at, this.#buffer, () => undefined)
    }
    return this.#buffer.subarray(at - this.#start, Math.min(end - this.#start, this.#filled))
  }

  /** Closes the file. */
  close(): Promise<void> {
    return this.file.close()
  }
}

/** The error kinds for corrupt data and for unsupported format versions. */
const DAMAGE_KINDS: readonly string[] = ['corrupt', 'refused']

/** Returns the result of `run`, or its decoding error. Rethrows all other errors. */
export async function tryDecode<T>(
  run: () => T | Promise<T>,
): Promise<T | FormatError | OperatingError> {
  try {
    return await run()
  } catch (error) {
    if (error instanceof FormatError) return error
    if (error instanceof OperatingError && DAMAGE_KINDS.includes(error.kind)) return error
    throw error
  }
}

/** Whether a result of `tryDecode` is an error. */
export const isDamage = (value: unknown): value is FormatError | OperatingError =>
  value instanceof FormatError || value instanceof OperatingError
