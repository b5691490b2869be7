// The records behind the list, and those of them that pass the filter. They are bounded by count
// and size. Records that fail the filter are evicted first, so its results survive a long read.
import type { Bytes, LogRecord } from '../../search/messages.ts'
import { textOf } from './bytes.ts'

const RECORDS_MAX = 10_000
const LENGTH_MAX = 64_000_000
/** Records are evicted in groups of this size, because each eviction copies the list. */
const SLACK = 500
/** A longer list only appends, because each insertion moves records. */
const MERGED_MAX = 2_000
/** A larger record keeps only the start of its parts. A multiple of 4, as base64 needs. */
const RECORD_LENGTH_MAX = 256_000
const HEADERS_MAX = 64
const HEADER_LENGTH_MAX = 1_000
/** The records and the characters that are read ahead of those in view. */
const AHEAD = { records: 1_000, length: 16_000_000 }

/** The parts of a record that a filter looks into. */
export type Scope = 'all' | 'key' | 'header'

/** Names a record in URLs and keys. */
export const idOf = ({ partition, offset }: LogRecord): string => `${partition}:${offset}`

const sizeOf = (bytes: Bytes): number =>
  typeof bytes === 'string' ? bytes.length : (bytes?.base64.length ?? 0)

/** The characters that a record takes. */
export const lengthOf = ({ key, value, headers }: LogRecord): number =>
  headers.reduce((sum, [name, one]) => sum + 20 + sizeOf(name) + sizeOf(one), 200) +
  sizeOf(key) +
  sizeOf(value)

/** Copies the start of each part. A mere slice would keep the whole string alive. */
function shortened(record: LogRecord): LogRecord {
  const cut = (bytes: Bytes, lengthMax: number): Bytes =>
    typeof bytes === 'string'
      ? bytes.slice(0, lengthMax)
      : bytes && { base64: bytes.base64.slice(0, lengthMax) }
  return structuredClone({
    ...record,
    key: cut(record.key, RECORD_LENGTH_MAX / 4),
    value: cut(record.value, RECORD_LENGTH_MAX),
    headers: record.headers
      .slice(0, HEADERS_MAX)
      .map(([name, one]) => [cut(name, HEADER_LENGTH_MAX), cut(one, HEADER_LENGTH_MAX)] as const),
    isCut: true,
  })
}

const append = (list: LogRecord[], record: LogRecord): void => void list.push(record)

/** A partition keeps the order of its offsets, whatever its timestamps say. */
function merge(list: LogRecord[], record: LogRecord): void {
  const isEarlier = ({ partition, timestamp }: LogRecord): boolean =>
    partition === record.partition || timestamp <= record.timestamp
  list.splice(list.findLastIndex(isEarlier) + 1, 0, record)
}

/** The rows of one list. */
export class Rows {
  all: LogRecord[] = []
  shown: LogRecord[] = []
  /** The number of shown records that were ever evicted. The list scrolls by it. */
  evicted = 0
  /** The number of shown records up to the last one in view. The list sets it. */
  seen = 0
  /** Whether new records keep the end in view. */
  isFollowing = false
  /** The original lengths of shortened records. */
  readonly #lengths = new WeakMap<LogRecord, number>()
  #length = 0
  #text = ''
  #scope: Scope = 'all'

  /** Whether more records are wanted. */
  get hasRoom(): boolean {
    if (this.isFollowing) return true
    if (this.shown.length - this.seen >= AHEAD.records) return false
    const ahead = this.shown.slice(this.seen).map((one) => this.#lengths.get(one) ?? lengthOf(one))
    return ahead.reduce((sum, length) => sum + length, 0) < AHEAD.length
  }

  /** Shows only the records with `text`, in any case. */
  filter(text: string, scope: Scope): void {
    if (text.toLowerCase() === this.#text && scope === this.#scope) return
    this.#text = text.toLowerCase()
    this.#scope = scope
    this.shown = this.all.filter((record) => this.#passes(record))
  }

  /** With `byTime` the records go before the later ones of other partitions. */
  add(records: readonly LogRecord[], { byTime = false } = {}): void {
    for (const whole of records) {
      const put = byTime && this.all.length < MERGED_MAX ? merge : append
      const length = lengthOf(whole)
      const record = length > RECORD_LENGTH_MAX ? shortened(whole) : whole
      if (record !== whole) this.#lengths.set(record, length)
      put(this.all, record)
      this.#length += lengthOf(record)
      if (this.#passes(whole)) put(this.shown, record)
    }
    if (this.all.length > RECORDS_MAX + SLACK || this.#length > LENGTH_MAX) this.#evict()
  }

  clear(): void {
    this.all = []
    this.shown = []
    this.#length = 0
  }

  #evict(): void {
    const shown = new Set(this.shown)
    const gone = new Set<LogRecord>()
    for (const record of [...this.all.filter((one) => !shown.has(one)), ...this.shown]) {
      if (this.all.length - gone.size <= RECORDS_MAX && this.#length <= LENGTH_MAX * 0.95) break
      gone.add(record)
      this.#length -= lengthOf(record)
    }
    this.all = this.all.filter((record) => !gone.has(record))
    this.shown = this.shown.filter((record) => !gone.has(record))
    this.evicted += shown.size - this.shown.length
    this.seen = Math.max(0, this.seen - (shown.size - this.shown.length))
  }

  #passes({ key, value, headers }: LogRecord): boolean {
    if (this.#text === '') return true
    const has = (text: string): boolean => text.toLowerCase().includes(this.#text)
    return (
      (this.#scope === 'all' && has(textOf(value))) ||
      (this.#scope !== 'header' && has(textOf(key))) ||
      (this.#scope !== 'key' &&
        headers.some(([name, one]) => has(`${textOf(name)}=${textOf(one)}`)))
    )
  }
}
