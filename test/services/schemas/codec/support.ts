// Shorthands for the tests of the codecs.
import { PayloadError, type Codec } from '../../../../src/services/schemas/core/codec/codec.ts'
import { compileCodecs } from '../../../../src/services/schemas/core/codec/compile.ts'
import { valueToJson } from '../../../../src/services/schemas/core/codec/json-out.ts'
import type { NamedText, SchemaType } from '../../../../src/services/schemas/ports/schemas.ts'

/** Compiles a schema, given as text or as JSON. */
export const codecOf = (type: SchemaType, schema: unknown, references: NamedText[] = []): Codec =>
  compileCodecs({
    type,
    text: type === 'PROTOBUF' ? (schema as string) : JSON.stringify(schema),
    references,
  }).codec()

/** Returns the message of the PayloadError that `work` throws, or '' if it succeeds. */
export function faultOf(work: () => unknown): string {
  try {
    work()
    return ''
  } catch (error) {
    if (error instanceof PayloadError) return error.message
    throw error
  }
}

/** The end of the message for an exhausted budget. */
export const TOO_COSTLY = 'has too many items for its size, or takes too long to check'

/** Returns the JSON of the value that a table and a query get. */
export function rowOf(codec: Codec, payload: Uint8Array): string {
  const { shape, value } = codec.read(payload)
  return valueToJson(shape, value)
}
