// Builds the codec of a binary format from its reader and its writer. JSON passes through values
// of the shape in both directions, so Avro and Protobuf share one mapping to JSON.
import { Writer } from '../../base/writer.ts'
import type { Shape, Value } from '../shape.ts'
import { budgeted, spend } from './budget.ts'
import { PayloadError, type Codec } from './codec.ts'
import { Cursor } from './cursor.ts'
import { parseExact } from './exact-json.ts'
import { valueFromJson } from './json-in.ts'
import { valueToJson } from './json-out.ts'

/** The binary form of a type. Both functions throw PayloadError. */
export interface Wire {
  readonly shape: Shape
  readonly read: (cursor: Cursor) => Value
  readonly write: (out: Writer, value: never) => void
}

/** Returns the codec whose payloads are one value of `wire`. */
export function binaryCodec({ shape, read, write }: Wire): Codec {
  const decode = budgeted((payload: Uint8Array) => {
    const cursor = new Cursor(payload)
    const value = read(cursor)
    if (cursor.at === payload.length) return value
    throw new PayloadError(`has ${payload.length - cursor.at} bytes after its end`)
  })
  const fromJson = budgeted((text: string) => {
    const out = new Writer(64)
    write(out, valueFromJson(shape, parseExact(text)) as never)
    return out.bytes()
  })
  const toJson = (payload: Uint8Array): string => valueToJson(shape, decode(payload), spend)
  return { shape, decode, check: decode, toJson, fromJson }
}
