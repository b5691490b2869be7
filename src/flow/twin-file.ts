// A small JSON file that is stored twice, so that damage to one copy loses nothing. Both copies
// carry a sequence number and a checksum. The valid copy with the higher number is current.
//
// Older versions write only the first copy, without those two fields. Such a file is always
// current, because the second copy is then out of date.
import { crc32c } from '../base/crc32c.ts'
import { OperatingError } from '../base/errors.ts'
import type { Disk } from '../ports/disk.ts'
import { readFile, replaceFile } from './whole-file.ts'

/** The name of a file's second copy. */
export const twinOf = (name: string): string => `${name}.copy`

type Fields = Readonly<Record<string, unknown>>

/** The content of one valid copy. The sequence is Infinity if an older version wrote it. */
export interface TwinContent {
  readonly value: Fields
  readonly sequence: number
}

const encode = (value: object): Uint8Array =>
  new TextEncoder().encode(`${JSON.stringify(value, null, 2)}\n`)

/** Parses a JSON object without verifying it. Returns null if it is none. */
export function parseObject(bytes: Uint8Array): Fields | null {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes))
    return typeof value === 'object' && !Array.isArray(value) ? (value as Fields | null) : null
  } catch {
    return null
  }
}

/** Verifies one copy. Returns null if it is damaged. */
export function parseTwin(bytes: Uint8Array): TwinContent | null {
  const fields = parseObject(bytes)
  if (fields === null) return null
  const { sequence, checksum, ...value } = fields
  if (sequence === undefined && checksum === undefined) return { value, sequence: Infinity }
  const isValid =
    typeof sequence === 'number' && checksum === crc32c(encode({ ...value, sequence }))
  return isValid ? { value, sequence } : null
}

/** Reads a file. Returns null if it does not exist, and no bytes if the device cannot read it. */
export async function readIfPresent(disk: Disk, path: string): Promise<Uint8Array | null> {
  try {
    return await readFile(disk, path)
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    if (error.kind === 'absent') return null
    if (error.kind === 'corrupt') return new Uint8Array(0)
    throw error
  }
}

/** Both copies of one file. Operations run in the order of their calls. */
export class TwinFile {
  readonly #disk: Disk
  readonly #names: readonly string[]
  #sequence = 0
  #value: object | null = null
  #queue: Promise<unknown> = Promise.resolve()
  /** The copy that `read` found damaged, missing or out of date, or null. */
  damaged: string | null = null

  constructor(disk: Disk, name: string) {
    this.#disk = disk
    this.#names = [name, twinOf(name)]
  }

  /** Returns null if neither copy exists. Throws `corrupt` if neither is valid. Writes nothing. */
  async read(): Promise<Fields | null> {
    const found = await this.#readBoth()
    if (found.every((bytes) => bytes === null)) return null
    const copies = found.map((bytes) => bytes && parseTwin(bytes))
    const sequences = copies.map((copy) => copy?.sequence ?? -1)
    const newest = Math.max(...sequences)
    const current = copies[sequences.indexOf(newest)]
    if (current === null || current === undefined) {
      const text = `Cannot read ${this.#names.join(' or ')}: each is damaged or missing`
      throw new OperatingError('corrupt', text)
    }
    this.#sequence = Math.max(0, ...sequences.filter(Number.isFinite))
    // A crash between the two renames leaves one copy a step behind.
    const isBad = (sequence: number, i: number): boolean =>
      sequence < 0 ? found[i] !== null || newest > 1 : sequence < newest - 1
    const bad = newest === Infinity ? -1 : sequences.findIndex(isBad)
    this.damaged = this.#names[bad] ?? null
    return (this.#value = current.value)
  }

  /** Durably replaces both copies. */
  write(value: object): Promise<void> {
    return this.#enqueue(() => this.#write(value))
  }

  /** Rewrites the copies unless both hold the last value. Returns a bad one's name, or null. */
  repair(): Promise<string | null> {
    return this.#enqueue(async () => {
      if (this.#value === null) return null
      const isBad = (bytes: Uint8Array | null): boolean =>
        (bytes && parseTwin(bytes))?.sequence !== this.#sequence
      const bad = this.#names[(await this.#readBoth()).findIndex(isBad)] ?? null
      if (bad !== null) await this.#write(this.#value)
      return bad
    })
  }

  /** Waits for the operations in flight. Never rejects. */
  async idle(): Promise<void> {
    await this.#queue
  }

  #readBoth(): Promise<(Uint8Array | null)[]> {
    return Promise.all(this.#names.map((name) => readIfPresent(this.#disk, name)))
  }

  /** The first copy goes last. Until then, a file of an older version stays current. */
  async #write(value: object): Promise<void> {
    this.#value = value
    const numbered = { ...value, sequence: ++this.#sequence }
    const bytes = encode({ ...numbered, checksum: crc32c(encode(numbered)) })
    for (const name of this.#names.toReversed())
      await replaceFile(this.#disk, name, bytes, { durable: true })
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work)
    this.#queue = result.catch(() => undefined)
    return result
  }
}
