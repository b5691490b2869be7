// Builds the codec of a binary format from its reader and its writer. JSON passes through values
// of the shape in both directions, so Avro and Protobuf share one mapping to JSON.
import { Writer } from '../../../../base/writer.ts'
import type { Shape, Value } from '../shape.ts'
import { WIDE_STEPS_PER_BYTE, budgeted, spend } from './budget.ts'
import { PayloadError, type Codec } from './codec.ts'
import { Cursor } from './cursor.ts'
import { parseExact } from './exact-json.ts'
import { valueFromJson } from './json-in.ts'
import { valueToJson } from './json-out.ts'
import { withMeanings } from './meaning.ts'

/** The binary form of a type. Both functions throw PayloadError. */
export interface Wire {
  readonly shape: Shape
  readonly read: (cursor: Cursor) => Value
  readonly write: (out: Writer, value: never) => void
}

/** Returns the codec whose payloads are one value of `wire`. */
export function binaryCodec({ shape, read, write }: Wire): Codec {
  const parse = (payload: Uint8Array, isStrict = false): Value => {
    const cursor = new Cursor(payload, isStrict)
    const value = read(cursor)
    if (cursor.at === payload.length) return value
    // Some serializers send the unused rest of their buffer.
    if (!isStrict && payload.subarray(cursor.at).every((byte) => byte === 0)) return value
    throw new PayloadError(`has ${payload.length - cursor.at} bytes after its end`)
  }
  const fromJson = budgeted((text: string) => {
    const out = new Writer(64)
    write(out, valueFromJson(shape, parseExact(text)) as never)
    return out.bytes()
  }, WIDE_STEPS_PER_BYTE)
  const textOf = (plain: Shape, value: Value): string => valueToJson(plain, value, spend)
  const { kind } = shape.kind === 'optional' ? shape.of : shape
  const base = {
    name: 'name' in shape ? shape.name : '',
    isText: kind === 'string' || kind === 'uuid' || kind === 'enum',
    check: budgeted((payload: Uint8Array) => parse(payload, true)),
    toJson: budgeted((payload: Uint8Array) => textOf(shape, parse(payload)), WIDE_STEPS_PER_BYTE),
    fromJson,
  }
  return withMeanings(base, shape, parse, textOf)
}
