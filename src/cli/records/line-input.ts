// Decodes standard input for `produce --lines`. Mode `bytes` keeps lines unchanged, including a
// trailing CR. Mode `text` accepts UTF-8, or UTF-16 with a byte order mark (BOM), and strips the
// CR. The default mode rejects UTF-16, because splitting at byte 0x0A would break its characters.
import { concatBytes } from '../../base/bytes.ts'
import { UsageError } from '../../base/errors.ts'
import { bomLength, findInvalidUtf8 } from '../../base/text.ts'

/** The modes of `--lines`. `auto` equals `bytes` but rejects UTF-16. */
export const LINE_KINDS = ['auto', 'bytes', 'text'] as const

const CARRIAGE_RETURN = 13

/** A decoded input stream and the conversion of its lines to records. */
export interface LineInput {
  readonly input: AsyncIterable<Uint8Array>
  /** Converts a line, without its line feed, to a record. Throws UsageError for invalid text. */
  record(line: Uint8Array): Uint8Array
}

/** Returns the encoding of a leading UTF-16 BOM, or null if there is none. */
const bomEncoding = ([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | null => {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : null
}

/** Binary data can start like a BOM, so this also requires a zero high byte, as in a line feed. */
const isUtf16 = (bytes: Uint8Array): boolean => {
  const encoding = bomEncoding(bytes)
  const high = encoding === 'utf-16le' ? 1 : 0
  return encoding !== null && bytes.some((byte, at) => byte === 0 && at % 2 === high)
}

/** Yields the input so that the first chunk holds any BOM in full, plus one more character. */
async function* withCompleteBom(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let head: Uint8Array | null = new Uint8Array(0)
  for await (const chunk of input) {
    if (head === null) {
      yield chunk
      continue
    }
    const joined: Uint8Array = concatBytes([head, chunk])
    // Buffer only if the first byte can start a BOM.
    const mayBeBom = [0xef, 0xfe, 0xff].includes(joined[0] ?? 0xef)
    head = joined.length < 4 && mayBeBom ? joined : null
    if (head === null) yield joined
  }
  if (head !== null && head.length > 0) yield head
}

async function* rejectUtf16(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const chunk of withCompleteBom(input)) {
    if (isFirst && isUtf16(chunk)) {
      throw new UsageError(
        'The input is UTF-16: give --lines text to send its lines as UTF-8, or --lines bytes to ' +
          'split it at every byte 0A',
      )
    }
    isFirst = false
    yield chunk
  }
}

/**
 * Transcodes a UTF-16 chunk to UTF-8. Without a chunk, checks that no partial character remains.
 */
const transcode = (decoder: TextDecoder, chunk?: Uint8Array): Uint8Array => {
  try {
    return new TextEncoder().encode(
      chunk === undefined ? decoder.decode() : decoder.decode(chunk, { stream: true }),
    )
  } catch (cause) {
    throw new UsageError('The input is UTF-16 but contains an incomplete character', { cause })
  }
}

async function* toUtf8(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let decoder: TextDecoder | null = null
  let isFirst = true
  for await (const chunk of withCompleteBom(input)) {
    const encoding: string | null = isFirst ? bomEncoding(chunk) : null
    if (encoding !== null) decoder = new TextDecoder(encoding, { fatal: true })
    if (decoder !== null) yield transcode(decoder, chunk)
    else yield isFirst ? chunk.subarray(bomLength(chunk)) : chunk
    isFirst = false
  }
  if (decoder !== null) transcode(decoder)
}

/** Wraps `input` for the given `--lines` mode. */
export const lineInput = (
  input: AsyncIterable<Uint8Array>,
  kind: (typeof LINE_KINDS)[number],
): LineInput => {
  if (kind === 'bytes') return { input, record: (line) => line }
  if (kind === 'auto') return { input: rejectUtf16(input), record: (line) => line }
  let count = 0
  return {
    input: toUtf8(input),
    record: (line) => {
      count += 1
      const at = findInvalidUtf8(line)
      if (at >= 0) {
        throw new UsageError(
          `Line ${count} is not UTF-8 at byte ${at}: save the input as UTF-8, or give ` +
            '--lines bytes to send it unchanged',
        )
      }
      return line.at(-1) === CARRIAGE_RETURN ? line.subarray(0, -1) : line
    },
  }
}
