// The contract of the three codecs, and their errors.
// Payloads are hostile: a codec's work and memory are bounded by the payload's size, and it throws
// only PayloadError.
import { SchemaError } from '../limits.ts'
import type { Shape, Value } from '../shape.ts'
import type { Doubt } from './doubts.ts'

/** The deepest nesting of records, lists and maps in a payload. Protobuf's parsers allow 100. */
export const DEPTH_MAX = 100

/** A payload or a JSON text that does not fit its schema. */
export class PayloadError extends Error {
  override name = 'PayloadError'
  /** The fault without its field: `must be a string`. */
  readonly reason: string
  /** The path of the value, as in `items[2].price`, or '' for the whole payload. */
  field = ''

  constructor(reason: string) {
    super(reason)
    this.reason = reason
  }
}

/** Prepends a field's name or an item's index to the path of a PayloadError. Returns `error`. */
export function within(error: unknown, step: string | number): unknown {
  if (!(error instanceof PayloadError)) return error
  const head = typeof step === 'number' ? `[${step}]` : step.slice(0, 100)
  const isJoined = error.field === '' || error.field.startsWith('[')
  error.field = `${head}${isJoined ? '' : '.'}${error.field}`
  error.message = `field ${error.field} ${error.reason}`
  return error
}

/** Returns the result of an attempt, or why the payload or its schema was refused. */
export function orRefusal<T>(attempt: () => T): T | PayloadError {
  try {
    return attempt()
  } catch (error) {
    if (error instanceof PayloadError) return error
    if (!(error instanceof SchemaError)) throw error
    return new PayloadError(`has a schema that cannot be used: ${error.message}`)
  }
}

/** A value and its shape. */
export interface Typed {
  readonly shape: Shape
  readonly value: Value
}

/** Converts the payloads of one type. A payload excludes the framing. */
export interface Codec {
  /** The shape of a payload without odd values. */
  readonly shape: Shape
  /** The record's name in a subject: the type's full name, a JSON Schema's `title`, or ''. */
  readonly name: string
  /** Whether the JSON of every payload is a string or null. */
  readonly isText: boolean
  /** Set if the framing could also name another type. */
  readonly doubt?: Doubt
  /** Counts the states of a JSON Schema's patterns, which can take more memory than its text. */
  readonly patternStates?: () => number
  /** Throws PayloadError unless the payload is valid. Reads also take some that are not. */
  check(payload: Uint8Array): void
  /**
   * Returns the value of a valid payload, which may hold views of it. Its shape is `shape`, or one
   * with wider numbers and further fields for odd values. Throws PayloadError.
   */
  read(payload: Uint8Array): Typed
  /** Like `read`, but throws PayloadError unless the value is one of `shape`. */
  decode(payload: Uint8Array): Value
  /** Returns the payload as JSON text, with exact integers. Throws PayloadError. */
  toJson(payload: Uint8Array): string
  /** Encodes JSON text. Throws PayloadError. */
  fromJson(text: string): Uint8Array
}

/** A compiled schema. */
export interface Codecs {
  /** Whether payloads start with message indexes, as Protobuf's do. */
  readonly hasIndexes: boolean
  /**
   * Returns the codec of the message at `indexes`, by default the first. Equal indexes give the
   * same object. Avro and JSON Schema have one codec. Throws PayloadError for an unknown message.
   */
  codec(indexes?: readonly number[]): Codec
  /** Returns the indexes of the message with this full or simple name, or null. */
  indexesOf(name: string): readonly number[] | null
}
