// The codec of JSON Schema, whose payloads are JSON already.
import { WIDE_STEPS_PER_BYTE, budgeted, spend } from '../codec/budget.ts'
import type { Codec } from '../codec/codec.ts'
import { utf8Bytes, utf8Of } from '../codec/cursor.ts'
import { isObject, stringify } from '../codec/exact-json.ts'
import { withMeanings } from '../codec/meaning.ts'
import type { Shape, Value } from '../shape.ts'
import { shapeOf } from './shapes.ts'
import type { JsonSchema } from './types.ts'
import { compileValidator } from './validator.ts'

function textOf(_plain: Shape, json: Value): string {
  const text = stringify(json)
  spend(text.length)
  return text
}

/** Returns the codec of a parsed schema. Throws SchemaError. */
export function jsonCodec(schema: JsonSchema): Codec {
  const { parse, patternStates } = compileValidator(schema)
  const { plain, isText } = shapeOf(schema)
  const checked = budgeted((text: string) => {
    parse(text)
    return text
  }, WIDE_STEPS_PER_BYTE)
  const toJson = (payload: Uint8Array): string => checked(utf8Of(payload))
  const title = isObject(schema.root) && schema.root['title']
  const base = {
    name: typeof title === 'string' ? title : '',
    isText,
    toJson,
    check: toJson,
    fromJson: (text: string) => utf8Bytes(checked(text)),
    patternStates,
  }
  return withMeanings(base, plain, (payload) => parse(utf8Of(payload)) as Value, textOf)
}
