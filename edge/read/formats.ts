// The formats of a read response: full records as JSON, one value per line, a single raw value, or
// whole record batches. Each format is a sink that accumulates the response body.
import { isMediaType } from '../../src/base/text.ts'
import { Writer } from '../../src/base/writer.ts'
import type { BatchRecord } from '../../src/record/reader.ts'
import { recordJson } from '../json/records-out.ts'
import { BATCH_TYPE, BYTES_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import { ProblemError } from '../problems.ts'
import type { ReadProgress, Sink } from './records.ts'

/** The format names. The first is the default. */
export const FORMATS = ['json', 'ndjson', 'raw', 'batch'] as const

/** The name of a format. */
export type FormatName = (typeof FORMATS)[number]

/** Builds a response body. */
export interface Format extends Sink {
  /** The content type. It is final only after all records have been added. */
  readonly type: string
  /** Returns the body, or null if there is no content. */
  finish(reached: ReadProgress): string | Uint8Array | null
}

/**
 * Creates a body builder. With `envelope`, NDJSON lines hold full records instead of values. The
 * batch format gets its buffer from `allocate`, because its bodies run to megabytes.
 */
export function openFormat(name: FormatName, envelope: boolean, allocate: Allocate): Format {
  if (name === 'json') return new JsonFormat()
  if (name === 'batch') return new BatchFormat(allocate)
  if (name === 'raw') return new RawFormat()
  return envelope ? new EnvelopeFormat() : new LinesFormat()
}

/** Returns an uninitialized buffer of the given size. */
type Allocate = (bytes: number) => Uint8Array

/** Returns the first supported format in an Accept header, or JSON. */
export function acceptedFormat(accept: string | undefined): FormatName {
  for (const range of (accept ?? '').split(',')) {
    const type = range.split(';', 1)[0]?.trim().toLowerCase()
    if (type === LINES_TYPE) return 'ndjson'
    if (type === BATCH_TYPE) return 'batch'
    if (type === BYTES_TYPE) return 'raw'
    if (type === JSON_TYPE) return 'json'
  }
  return 'json'
}

/** Joins texts a few at a time, because joining thousands at the end would stall the thread. */
class Joiner {
  readonly #recent: string[] = []
  #joined = ''

  add(text: string): void {
    if (this.#recent.push(text) === JOINED_AT_ONCE) this.join()
  }

  join(): string {
    return (this.#joined += this.#recent.splice(0).join(''))
  }
}

const JOINED_AT_ONCE = 64

class JsonFormat implements Format {
  readonly type = JSON_TYPE
  readonly #records = new Joiner()
  #comma = ''

  record(record: BatchRecord): void {
    this.#records.add(this.#comma + recordJson(record))
    this.#comma = ','
  }

  finish({ nextOffset, start, end, isArchiveEnd }: ReadProgress): string {
    const flag = isArchiveEnd === true ? ',"isArchiveEnd":true' : ''
    const records = this.#records.join()
    const bounds = `"start":${start},"end":${end}${flag}`
    return `{"records":[${records}],"nextOffset":${nextOffset},${bounds}}`
  }
}

class EnvelopeFormat implements Format {
  readonly type = LINES_TYPE
  readonly #lines = new Joiner()

  record(record: BatchRecord): void {
    this.#lines.add(`${recordJson(record)}\n`)
  }

  finish(): string {
    return this.#lines.join()
  }
}

const NEWLINE = 10
const NULL = new TextEncoder().encode('null')

class LinesFormat implements Format {
  readonly type = LINES_TYPE
  readonly #out = new Writer(4096)

  record({ offset, value }: BatchRecord): void {
    const line = value ?? NULL
    if (line.includes(NEWLINE)) throw multilineValue(offset)
    this.#out.raw(line)
    this.#out.uint8(NEWLINE)
  }

  finish(): Uint8Array {
    return this.#out.bytes()
  }
}

const multilineValue = (offset: number): ProblemError =>
  new ProblemError({
    status: 406,
    type: 'value-has-lines',
    title: 'Value contains a line break',
    detail: `The value at offset ${offset} has a line break: use envelope=true or format=json.`,
    extensions: { offset },
  })

class BatchFormat implements Format {
  readonly type = BATCH_TYPE
  readonly #allocate: Allocate
  #bytes: Uint8Array = new Uint8Array(0)
  #at = 0

  constructor(allocate: Allocate) {
    this.#allocate = allocate
  }

  expect(count: number): void {
    if (this.#at + count <= this.#bytes.length) return
    const bytes = this.#allocate(this.#at + count)
    bytes.set(this.finish())
    this.#bytes = bytes
  }

  batch(batch: Uint8Array): void {
    // A decompressed batch is larger than announced.
    if (this.#at + batch.length > this.#bytes.length) this.expect(this.#at + batch.length)
    this.#bytes.set(batch, this.#at)
    this.#at += batch.length
  }

  record(): void {}

  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#at)
  }
}

const latin1 = new TextDecoder('latin1')

class RawFormat implements Format {
  type = BYTES_TYPE
  #value: Uint8Array | null = null

  record({ value, headers }: BatchRecord): void {
    this.#value = value === null ? null : new Uint8Array(value)
    const stored = headers.find(({ key }) => latin1.decode(key) === 'content-type')?.value
    const type = stored === null || stored === undefined ? '' : latin1.decode(stored)
    if (isMediaType(type)) this.type = type
  }

  finish(): Uint8Array | null {
    return this.#value
  }
}
