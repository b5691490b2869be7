// The codec of JSON Schema, whose payloads are JSON already.
import { WIDE_STEPS_PER_BYTE, budgeted, spend } from '../codec/budget.ts'
import type { Codec } from '../codec/codec.ts'
import { utf8Bytes, utf8Of } from '../codec/cursor.ts'
import { checkMembers, isObject, stringify } from '../codec/exact-json.ts'
import { withMeanings } from '../codec/meaning.ts'
import type { Shape, Value } from '../shape.ts'
import { shapeOf } from './shapes.ts'
import type { JsonSchema } from './types.ts'
import { compileValidator, type Validator } from './validator.ts'

function textOf(_plain: Shape, json: Value): string {
  const text = stringify(json)
  spend(text.length)
  return text
}

/** Returns the text without a byte order mark. */
const unmarked = (payload: Uint8Array): string => utf8Of(payload).replace(/^\ufeff/, '')

/** Returns the codec of a parsed schema. Validation and reads each compile it on first use. */
export function jsonCodec(schema: JsonSchema): Codec {
  const validators: (Validator | undefined)[] = []
  const validator = (isStrict: boolean): Validator =>
    (validators[Number(isStrict)] ??= compileValidator(schema, isStrict))
  const { plain, isText } = shapeOf(schema)
  const checker = (isStrict: boolean) =>
    budgeted((text: string) => {
      validator(isStrict).parse(text)
      return text
    }, WIDE_STEPS_PER_BYTE)
  const [checked, readable] = [checker(true), checker(false)]
  const title = isObject(schema.root) && schema.root['title']
  const base = {
    name: typeof title === 'string' ? title : '',
    isText,
    toJson: (payload: Uint8Array) => readable(unmarked(payload)),
    check: (payload: Uint8Array) => checked(utf8Of(payload)),
    fromJson: (text: string) => utf8Bytes(checked(text)),
    patternStates: () => validator(true).patternStates,
  }
  const parse = (payload: Uint8Array): Value => {
    const text = unmarked(payload)
    return checkMembers(text, validator(false).parse(text) as Value)
  }
  return withMeanings(base, plain, parse, textOf)
}
