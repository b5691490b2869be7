// Writes a value of a shape as JSON, which json-in.ts reads back without loss. Integers and
// decimals keep all digits, bytes become base64, and times follow RFC 3339. A union's value stands
// alone unless another branch looks the same in JSON; it is then wrapped as {"branch": value}.
import { toBase64 } from '../../../../base/base64.ts'
import type { Field, Shape, Value } from '../shape.ts'
import { decimalText } from './decimals.ts'
import { floatText } from './numbers.ts'
import { timeText } from './times.ts'

type Spend = (steps: number) => void

/** Returns the JSON type of a shape's values: `list`, or a result of `typeof`. */
export function jsonTypeOf({ kind }: Shape): string {
  if (kind === 'boolean' || kind === 'list') return kind
  if (kind === 'record' || kind === 'map') return 'object'
  return ['int', 'long', 'decimal', 'float', 'double'].includes(kind) ? 'number' : 'string'
}

function unionJson(
  branches: readonly Field[],
  [index, value]: readonly Value[],
  spend: Spend,
): string {
  const { name, shape } = branches[index as number] as Field
  const text = valueToJson(shape, value as Value, spend)
  const type = jsonTypeOf(shape)
  spend((name.length >> 2) + (branches.length >> 2))
  const only = shape.kind === 'record' && shape.fields.length === 1 && shape.fields[0]?.name
  // A NaN is a string and a distant date a number. A map or a lone field could pass for a wrapper.
  const isPlain =
    shape.kind !== 'map' &&
    branches.every((other) => other.name !== only) &&
    text.startsWith('"') === (type === 'string') &&
    branches.every((other, at) => at === index || jsonTypeOf(other.shape) !== type)
  return isPlain ? text : `{${JSON.stringify(name)}:${text}}`
}

/** Returns the JSON text of a value. `spend` is told the cost of names, and may throw. */
export function valueToJson(shape: Shape, value: Value, spend: Spend = () => undefined): string {
  if (value === null) return 'null'
  switch (shape.kind) {
    case 'optional': {
      const text = valueToJson(shape.of, value, spend)
      // This map would pass for an empty one in Avro's wrapper.
      return shape.of.kind === 'map' && text === '{"map":{}}' ? `{"map":${text}}` : text
    }
    case 'record': {
      let text = ''
      // Names and symbols take no bytes in a payload, so they could make its JSON huge.
      for (const [at, field] of shape.fields.entries()) {
        spend(2 + (field.name.length >> 2))
        const member = valueToJson(field.shape, (value as Value[])[at] as Value, spend)
        text += `${at === 0 ? '' : ','}${JSON.stringify(field.name)}:${member}`
      }
      return `{${text}}`
    }
    case 'list':
      return `[${(value as Value[]).map((item) => valueToJson(shape.of, item, spend)).join(',')}]`
    case 'map': {
      const members = Array.from(
        value as Map<string | number | bigint | boolean, Value>,
        (entry) => {
          return `${JSON.stringify(String(entry[0]))}:${valueToJson(shape.of, entry[1], spend)}`
        },
      )
      return `{${members.join(',')}}`
    }
    case 'union':
      return unionJson(shape.branches, value as Value[], spend)
    case 'float':
    case 'double':
      if (!Number.isFinite(value)) return `"${value as number}"`
      if (Object.is(value, -0)) return '-0'
      return shape.kind === 'float' ? floatText(value as number) : `${value as number}`
    case 'decimal':
      return decimalText(value as bigint, shape.scale)
    case 'bytes':
    case 'fixed':
      return `"${toBase64(value as Uint8Array)}"`
    case 'date':
    case 'time':
    case 'timestamp': {
      const text = timeText(shape, value as bigint)
      return text === null ? `${value as bigint}` : `"${text}"`
    }
    case 'string':
    case 'uuid':
    case 'enum':
      if (shape.kind === 'enum') spend((value as string).length >> 2)
      return JSON.stringify(value)
    case 'null':
    case 'boolean':
    case 'int':
    case 'long':
    case 'json':
      return `${value as string}`
  }
}
