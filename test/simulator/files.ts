// Inspects and damages the files of a simulated disk, as a failing device or a careless operator
// would. Damage takes no time, is durable at once, and works while the broker runs.
import { assert, must } from '../../src/base/assert.ts'
import type { SimDisk } from '../sim/disk.ts'

/** The files of one disk. Paths are relative to the data directory. */
export class Files {
  readonly #disk: SimDisk

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  /** The sorted paths that contain or match every one of `patterns`. */
  list(...patterns: readonly (string | RegExp)[]): string[] {
    const matches = (path: string): boolean =>
      patterns.every((one) => (typeof one === 'string' ? path.includes(one) : one.test(path)))
    return this.#disk.paths().filter(matches).sort()
  }

  /** The last path of `list`, such as the active segment. Throws if there is none. */
  last(...patterns: readonly (string | RegExp)[]): string {
    return must(this.list(...patterns).at(-1), 'A file matches')
  }

  /** A copy of the content. */
  read(path: string): Uint8Array {
    return this.#disk.peek(path)
  }

  /** The position after the last byte that is not zero. Preallocated space lies beyond it. */
  usedBytes(path: string): number {
    return this.read(path).findLastIndex((byte) => byte !== 0) + 1
  }

  /** The position of the last occurrence of `text`. Throws if there is none. */
  positionOf(path: string, text: string): number {
    const at = Buffer.from(this.read(path)).lastIndexOf(text)
    assert(at >= 0, 'The file contains the text')
    return at
  }

  /** Replaces or creates a file. Pass an earlier `read` to restore a stale copy. */
  write(path: string, content: Uint8Array): void {
    this.#disk.tamper(path, content)
  }

  /** Flips one bit of the byte at `at`. Bit 0 is the lowest. */
  flip(path: string, at: number, bit = 0): void {
    const content = this.read(path)
    content[at] = must(content[at], 'The position is inside the file') ^ (1 << bit)
    this.write(path, content)
  }

  /** Fills `[from, to)` with zeros. The size stays. */
  zero(path: string, from = 0, to = Infinity): void {
    this.write(path, this.read(path).fill(0, from, to))
  }

  /** Keeps the first `size` bytes. */
  truncate(path: string, size: number): void {
    this.write(path, this.read(path).subarray(0, size))
  }

  /** Deletes a file. A process that has it open can still use it. */
  remove(path: string): void {
    assert(this.#disk.has(path), 'The file exists')
    this.#disk.tamper(path, null)
  }

  /** Deletes a directory with all that it holds. */
  removeDirectory(path: string): void {
    assert(this.list(`${path}/`).length > 0, 'The directory has files')
    this.#disk.tamper(path, null)
  }
}
