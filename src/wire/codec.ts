// The generic codec, which decodes and encodes any Kafka message from its schema. It compiles a
// plan for each schema and version on first use, so unused versions cost nothing. Produce and Fetch
// also have hand-written codecs in fast/. Property tests check that they match this one.
import { assert } from '../base/assert.ts'
import type { Reader } from '../base/reader.ts'
import type { Writer } from '../base/writer.ts'
import type { Read } from './read-plan.ts'
import { planStruct } from './read-plan.ts'
import type { Input, Schema } from './schema.ts'
import { isFlexible } from './schema.ts'
import type { Pause, Write } from './write-plan.ts'
import { PACED_ITEMS, planPacedWrite, planStructWrite } from './write-plan.ts'

interface Plans {
  readonly reads: (Read | undefined)[]
  readonly writes: (Write | undefined)[]
}

const planCache = new WeakMap<object, Plans>()

function plans(schema: Schema<unknown>, version: number): Plans {
  assert(version >= schema.min, 'Message version is below the supported range')
  assert(version <= schema.max, 'Message version is above the supported range')
  let found = planCache.get(schema)
  if (found === undefined) {
    found = { reads: [], writes: [] }
    planCache.set(schema, found)
  }
  return found
}

/**
 * Decodes one message and advances the reader past it, leaving any trailing bytes unread. Fields
 * that `version` lacks get their defaults. Byte fields are borrowed views of the reader's buffer.
 * Throws FormatError.
 */
export function decode<T>(schema: Schema<T>, version: number, reader: Reader): T {
  const { reads } = plans(schema, version)
  const flexible = isFlexible(schema, version)
  const read = (reads[version] ??= planStruct(schema.fields, { version, flexible }).read)
  return read(reader) as T
}

/**
 * Encodes one message. Missing fields get their defaults, and fields that `version` lacks are
 * skipped. Throws OperatingError `refused` for null in a non-nullable field or a string over 32767
 * bytes.
 */
export function encode<T>(
  schema: Schema<T>,
  version: number,
  value: Input<T>,
  writer: Writer,
): void {
  const { writes } = plans(schema, version)
  const flexible = isFlexible(schema, version)
  const write = (writes[version] ??= planStructWrite(schema.fields, { version, flexible }))
  write(writer, value)
}

/** Whether a message has a top-level list long enough to need `encodePaced`. */
export const hasLongList = (value: object): boolean =>
  Object.values(value).some((field) => Array.isArray(field) && field.length > PACED_ITEMS)

/** Like `encode`, but awaits `pause` after every `PACED_ITEMS` items of a top-level list. */
export function encodePaced<T>(
  schema: Schema<T>,
  version: number,
  value: Input<T>,
  to: { readonly writer: Writer; readonly pause: Pause },
): Promise<void> {
  const flexible = isFlexible(schema, version)
  return planPacedWrite(schema.fields, { version, flexible })(to.writer, value, to.pause)
}
