// The codec of JSON Schema, whose payloads are JSON already.
//
// The shape keeps what every valid payload has in common. An object with `properties` is a record,
// which omits further members. A subschema that allows several types has the shape `json`.
import { budgeted } from '../codec/budget.ts'
import type { Codec } from '../codec/codec.ts'
import { utf8Bytes, utf8Of } from '../codec/cursor.ts'
import { hasLongNumber, isObject, parseExact, parseRounded } from '../codec/exact-json.ts'
import { valueFromJson } from '../codec/json-in.ts'
import { optional, type Field, type Shape } from '../shape.ts'
import type { JsonNode, JsonObject, JsonSchema } from './types.ts'
import { compileValidator } from './validator.ts'

const ANY: Shape = { kind: 'optional', of: { kind: 'json' } }
const SCALARS: ReadonlyMap<unknown, Shape> = new Map<unknown, Shape>([
  ['null', { kind: 'null' }],
  ['boolean', { kind: 'boolean' }],
  ['integer', { kind: 'long' }],
  ['number', { kind: 'double' }],
  ['string', { kind: 'string' }],
])
/** Limits the subschemas that one shape merges. */
const PARTS_MAX = 100

const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

class Shapes {
  readonly #schema: JsonSchema
  /** A node that is being visited has the shape ANY, which ends a recursion. */
  readonly #known = new Map<JsonObject, Shape>()

  constructor(schema: JsonSchema) {
    this.#schema = schema
  }

  of(node: unknown): Shape {
    if (!isObject(node)) return ANY
    const known = this.#known.get(node)
    if (known !== undefined) return known
    this.#known.set(node, ANY)
    const target = this.#schema.targets.get(node)
    const isAlias = target !== undefined && (this.#schema.draft < 2019 || !('properties' in node))
    const shape = isAlias ? this.of(target) : this.#merge(this.#parts(node))
    this.#known.set(node, shape)
    return shape
  }

  /** Returns the subschemas that all apply to a value of `node`. */
  #parts(node: JsonObject): JsonObject[] {
    const parts = new Set<JsonNode | undefined>([node])
    for (const part of parts) {
      if (!isObject(part) || parts.size > PARTS_MAX) continue
      parts.add(this.#schema.targets.get(part))
      for (const other of listOf(part['allOf'])) parts.add(other as JsonNode)
    }
    return [...parts].filter(isObject)
  }

  #merge(parts: readonly JsonObject[]): Shape {
    const first = (keyword: string): unknown => parts.find((part) => keyword in part)?.[keyword]
    const values = first('const') === undefined ? listOf(first('enum')) : [first('const')]
    const valueTypes = new Set(values.map((value) => (value === null ? 'null' : typeof value)))
    const implied = first('properties') === undefined ? [...valueTypes] : ['object']
    const types = [first('type') ?? implied].flat()
    if (types.length === 0) {
      const branches = listOf(first('oneOf') ?? first('anyOf')).map((branch) => this.of(branch))
      const [only, second] = branches.filter(({ kind }) => kind !== 'null')
      if (only === undefined || second !== undefined) return ANY
      return branches.length > 1 ? optional(only) : only
    }
    const [type = 'null', other] = types.filter((name) => name !== 'null')
    const isTyped = first('type') !== undefined || values.length === 0
    if (other !== undefined || (type === 'object' && !isTyped)) return ANY
    let shape = SCALARS.get(type) ?? this.#object(parts, first('additionalProperties'))
    if (type === 'array') {
      shape = {
        kind: 'list',
        of: first('prefixItems') === undefined ? this.of(first('items')) : ANY,
      }
    }
    return types.includes('null') ? optional(shape) : shape
  }

  #object(parts: readonly JsonObject[], additional: unknown): Shape {
    const required = new Set(parts.flatMap((part) => listOf(part['required'])))
    const fields = new Map<string, Field>()
    for (const { properties } of parts) {
      for (const [name, node] of Object.entries(isObject(properties) ? properties : {})) {
        if (fields.has(name)) continue
        const shape = required.has(name) ? this.of(node) : optional(this.of(node))
        const doc = isObject(node) && node['description']
        fields.set(name, { name, shape, ...(typeof doc === 'string' && { doc }) })
      }
    }
    if (fields.size > 0) return { kind: 'record', name: '', fields: [...fields.values()] }
    if (!isObject(additional) || parts.some((part) => 'patternProperties' in part)) {
      return { kind: 'json' }
    }
    return { kind: 'map', key: { kind: 'string' }, of: this.of(additional) }
  }
}

/** Returns the codec of a parsed schema. Throws SchemaError. */
export function jsonCodec(schema: JsonSchema): Codec {
  const { validate, patternStates } = compileValidator(schema)
  const shape = new Shapes(schema).of(schema.root)
  const checked = budgeted((text: string) => {
    validate(parseRounded(text))
    return text
  })
  const toJson = (payload: Uint8Array): string => checked(utf8Of(payload))
  const decode = budgeted((payload: Uint8Array) => {
    const text = utf8Of(payload)
    const json = parseRounded(text)
    validate(json)
    return valueFromJson(shape, hasLongNumber(text) ? parseExact(text) : json)
  })
  const fromJson = (text: string): Uint8Array => utf8Bytes(checked(text))
  const title = isObject(schema.root) && schema.root['title']
  return {
    shape,
    decode,
    toJson,
    check: toJson,
    fromJson,
    patternStates,
    ...(typeof title === 'string' && { title }),
  }
}
