// Formats records for `consume` as raw values, key-value lines or JSON lines. Output is buffered
// into large writes, so the caller must call `flush` at the end.
import type { BatchRecord } from '../../record/reader.ts'
import type { Sink } from '../io.ts'

/** The output formats. The first is the default. */
export const FORMATS = ['raw', 'kv', 'json'] as const

/** Options of a RecordPrinter. */
export interface PrintOptions {
  readonly format: (typeof FORMATS)[number]
  /** Whether a raw value is followed by a line feed. */
  readonly newline: boolean
  readonly keySeparator: string
}

const WRITE_BYTES = 256 * 1024
const EMPTY = new Uint8Array(0)
const encoder = new TextEncoder()
const strictUtf8 = new TextDecoder('utf-8', { fatal: true })

/** Prints records to one sink. */
export class RecordPrinter {
  /** Records and bytes printed so far. */
  records = 0
  bytes = 0
  readonly #sink: Sink
  readonly #format: PrintOptions['format']
  readonly #terminator: Uint8Array
  readonly #separator: Uint8Array
  #buffer: Uint8Array = new Uint8Array(WRITE_BYTES)
  /** A written buffer, kept for reuse. */
  #spare: Uint8Array | null = null
  #used = 0

  constructor(sink: Sink, options: PrintOptions) {
    this.#sink = sink
    this.#format = options.format
    this.#terminator = encoder.encode(options.newline || options.format !== 'raw' ? '\n' : '')
    this.#separator = encoder.encode(options.keySeparator)
  }

  /** Copies the record into the buffer. Returns a promise if the caller must wait for a flush. */
  print(record: BatchRecord, partition: number): Promise<void> | undefined {
    this.records += 1
    if (this.#format === 'json') this.#append(encoder.encode(jsonLine(record, partition)))
    else {
      if (this.#format === 'kv') {
        this.#append(record.key ?? EMPTY)
        this.#append(this.#separator)
      }
      this.#append(record.value ?? EMPTY)
    }
    this.#append(this.#terminator)
    return this.#used >= WRITE_BYTES ? this.flush() : undefined
  }

  /** Writes the buffered output to the sink. */
  async flush(): Promise<void> {
    if (this.#used === 0) return
    const buffer = this.#buffer
    const bytes = buffer.subarray(0, this.#used)
    this.#buffer = this.#spare ?? new Uint8Array(WRITE_BYTES)
    this.#spare = null
    this.#used = 0
    await this.#sink.write(bytes)
    this.#spare = buffer
  }

  #append(bytes: Uint8Array): void {
    const end = this.#used + bytes.length
    if (end > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(end, this.#buffer.length * 2))
      grown.set(this.#buffer.subarray(0, this.#used))
      this.#buffer = grown
    }
    this.#buffer.set(bytes, this.#used)
    this.#used = end
    this.bytes += bytes.length
  }
}

/** Formats a record as JSON. Bytes that are not valid UTF-8 become `{"base64": …}`. */
function jsonLine(record: BatchRecord, partition: number): string {
  return JSON.stringify({
    partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key: jsonBytes(record.key),
    value: jsonBytes(record.value),
    headers: record.headers.map(({ key, value }) => [jsonBytes(key), jsonBytes(value)]),
  })
}

function jsonBytes(bytes: Uint8Array | null): string | null | { readonly base64: string } {
  if (bytes === null) return null
  try {
    return strictUtf8.decode(bytes)
  } catch {
    return { base64: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64') }
  }
}
