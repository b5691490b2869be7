// The values of one primitive column in one row group. Values go straight into their PLAIN
// encoding, so a row costs no allocation. Each entry has a repetition and a definition level
// (Melnik et al., "Dremel", 2010), and only an entry at the highest definition level has a value.
import type { writeMetadata } from 'hyparquet-writer/src/metadata.js'
import { MiB } from '../../../../base/units.ts'

/** A file's metadata. The writer has its own version of these types. */
export type Footer = Parameters<typeof writeMetadata>[1]
/** A node of a Parquet schema. */
export type SchemaElement = Footer['schema'][number]

const encoder = new TextEncoder()
/** A file has a leaf for each column, and a conversion may have a file for each of many days. */
const FIRST_CAPACITY = 32
/** Below this length, a loop is faster than a call into the runtime. */
const SHORT = 64

/** The place of a primitive column in a file. */
export interface LeafType {
  readonly element: SchemaElement
  readonly path: readonly string[]
  readonly repetitionMax: number
  readonly definitionMax: number
  /** The size of a value, or 0 if its length precedes it. A boolean takes one byte here. */
  readonly width: number
}

function grown(bytes: Uint8Array, lengthMin: number): Uint8Array {
  const larger = new Uint8Array(Math.max(lengthMin, (bytes.length < MiB ? 4 : 2) * bytes.length))
  larger.set(bytes)
  return larger
}

/** Collects entries. Call `level` for each one, and then a method for its value if it has one. */
export class Leaf {
  readonly type: LeafType
  repetitions: Uint8Array = new Uint8Array(FIRST_CAPACITY)
  definitions: Uint8Array = new Uint8Array(FIRST_CAPACITY)
  values: Uint8Array = new Uint8Array(FIRST_CAPACITY)
  view: DataView = new DataView(this.values.buffer)
  /** The number of entries. */
  count = 0
  /** The end of the values. */
  end = 0
  #keptCount = 0
  #keptEnd = 0

  constructor(type: LeafType) {
    this.type = type
  }

  /** Makes the entries so far final, and returns their size. */
  keep(): number {
    this.#keptCount = this.count
    this.#keptEnd = this.end
    return this.count + this.end
  }

  /** Drops the entries since the last `keep`, and returns their size. */
  undo(): number {
    const bytes = this.count - this.#keptCount + this.end - this.#keptEnd
    this.count = this.#keptCount
    this.end = this.#keptEnd
    return bytes
  }

  /** Drops all entries. */
  clear(): void {
    this.count = this.end = this.#keptCount = this.#keptEnd = 0
  }

  level(repetition: number, definition: number): void {
    if (this.count === this.definitions.length) {
      this.repetitions = grown(this.repetitions, 0)
      this.definitions = grown(this.definitions, 0)
    }
    this.repetitions[this.count] = repetition
    this.definitions[this.count++] = definition
  }

  /** Returns the position of `count` further bytes. It may replace `values` and `view`. */
  reserve(count: number): number {
    const at = this.end
    this.end += count
    if (this.end > this.values.length) {
      this.values = grown(this.values, this.end)
      this.view = new DataView(this.values.buffer)
    }
    return at
  }

  /** Returns the size of the value at `at`, with its length. */
  sizeAt(at: number): number {
    return this.type.width || 4 + this.view.getUint32(at, true)
  }

  boolean(value: boolean): void {
    const at = this.reserve(1)
    this.values[at] = value ? 1 : 0
  }

  int32(value: number): void {
    const at = this.reserve(4)
    this.view.setInt32(at, value, true)
  }

  int64(value: bigint): void {
    const at = this.reserve(8)
    this.view.setBigInt64(at, value, true)
  }

  /** Writes `value * factor` as 64 bits, exactly and without a bigint. Neither is negative. */
  whole(value: number, factor = 1): void {
    const at = this.reserve(8)
    const low = (value >>> 0) * factor
    const high = Math.floor(value / 2 ** 32) * factor + Math.floor(low / 2 ** 32)
    this.view.setUint32(at, low, true)
    this.view.setUint32(at + 4, high, true)
  }

  float32(value: number): void {
    const at = this.reserve(4)
    this.view.setFloat32(at, value, true)
  }

  float64(value: number): void {
    const at = this.reserve(8)
    this.view.setFloat64(at, value, true)
  }

  /** Writes a big-endian integer of the leaf's width. */
  fixed(value: bigint): void {
    const at = this.reserve(this.type.width)
    for (let i = this.end - 1, rest = value; i >= at; i--, rest >>= 8n) {
      this.values[i] = Number(rest & 0xffn)
    }
  }

  /** Copies bytes that are already encoded. */
  raw(bytes: Uint8Array): void {
    const at = this.reserve(bytes.length)
    const { values } = this
    if (bytes.length >= SHORT / 4) values.set(bytes, at)
    else for (let i = 0; i < bytes.length; i++) values[at + i] = bytes[i] as number
  }

  bytes(bytes: Uint8Array): void {
    this.int32(bytes.length)
    this.raw(bytes)
  }

  text(text: string): void {
    const at = this.reserve(4 + 3 * text.length) + 4
    const { values } = this
    let length = 0
    for (const stop = text.length < SHORT ? text.length : 0; length < stop; length++) {
      const code = text.charCodeAt(length)
      if (code >= 0x80) break
      values[at + length] = code
    }
    if (length < text.length) length = encoder.encodeInto(text, values.subarray(at)).written
    this.view.setUint32(at - 4, length, true)
    this.end = at + length
  }
}
