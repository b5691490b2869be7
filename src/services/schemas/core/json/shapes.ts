// Derives a shape from a JSON Schema. The plain value of each shape is parsed JSON.
//
// Some subschemas apply to every value, as those of allOf do, and others only to some, as those of
// oneOf do. An object has the properties of both kinds. Where no subschema of the first kind fixes
// a type, the others do, and a valid value of another type is odd. Several types make a union.
import { spend } from '../codec/budget.ts'
import { Digits, isObject, stringify } from '../codec/exact-json.ts'
import { Odd, TOO_NARROW, meaning, unusedName, type Meaning } from '../codec/meaning.ts'
import { optional, type Field, type Shape, type Value } from '../shape.ts'
import { scalarMeaning } from './scalars.ts'
import type { JsonObject, JsonSchema } from './types.ts'

/** The types as bits. A number may be an integer. */
const BITS = { null: 1, boolean: 2, integer: 4, number: 12, string: 16, array: 32, object: 64 }
const ALL = 127
const TYPES = ['boolean', 'integer', 'number', 'string', 'array', 'object'] as const
/** Limits the subschemas that all shapes together merge. Further values are JSON text. */
const PARTS_MAX = 1_000_000

type Type = keyof typeof BITS
/** Subschemas, each with whether it applies to every value. */
type Parts = ReadonlyMap<JsonObject, boolean>

const parsed = (meant: Meaning): Shape => meaning({ kind: 'json' }, meant)
const TEXT: Meaning = { shape: { kind: 'json' }, convert: (json: unknown) => stringify(json) }
const ANY = optional(parsed(TEXT))

const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])
const membersOf = (value: unknown): JsonObject => (isObject(value) ? value : {})
const either = (masks: readonly number[]): number => masks.reduce((a, b) => a | b, 0)

function typeOf(json: unknown): Type {
  if (json === null) return 'null'
  if (json instanceof Digits) return 'number'
  return Array.isArray(json) ? 'array' : (typeof json as Type)
}

function add(parts: Map<JsonObject, boolean>, node: unknown, isCertain: boolean): void {
  if (!isObject(node) || parts.get(node) === true || parts.get(node) === isCertain) return
  // A loop over the map visits the node again.
  parts.delete(node)
  parts.set(node, isCertain)
}

function entriesOf(members: readonly [string, unknown][]): Map<Value, Value> | null {
  const isText = members.every(([name]) => name.isWellFormed())
  return isText ? new Map(members as [string, Value][]) : null
}

class Shapes {
  readonly #schema: JsonSchema
  readonly #masks = new Map<JsonObject, number>()
  readonly #numbers = new Map<JsonObject, number>()
  /** Subschemas that are being visited have the shape ANY, which ends a recursion. */
  readonly #known = new Map<string, Shape>()
  #work = 0

  constructor(schema: JsonSchema) {
    this.#schema = schema
  }

  of(nodes: Parts): Shape {
    if (this.#work > PARTS_MAX) return ANY
    const parts = this.#expand(nodes)
    let mask = ALL
    for (const [node, isCertain] of nodes) if (isCertain) mask &= this.mask(node)
    const isNullable = (mask & BITS.null) !== 0
    if (mask === ALL) mask = this.#likely(parts)
    // References to one definition share its shape.
    const own = [...parts].filter(([node]) => Object.keys(node).some(isShaping))
    const key = `${mask} ${own.map(([node, is]) => `${this.#number(node)}${is ? '!' : ''}`).join()}`
    let shape = this.#known.get(key)
    if (shape === undefined) {
      this.#known.set(key, ANY)
      this.#known.set(key, (shape = mask === ALL ? ANY : this.#typed(mask, parts)))
    }
    return isNullable ? optional(shape) : shape
  }

  #number(node: JsonObject): number {
    if (!this.#numbers.has(node)) this.#numbers.set(node, this.#numbers.size)
    return this.#numbers.get(node) as number
  }

  /** Before 2019, a reference hides its siblings from validation. */
  #isHidden(node: JsonObject): boolean {
    return this.#schema.draft < 2019 && this.#schema.targets.has(node)
  }

  /** Returns all subschemas that can apply to the same value as `nodes`. */
  #expand(nodes: Parts): Parts {
    const parts = new Map(nodes)
    for (const [node, applies] of parts) {
      const isCertain = applies && !this.#isHidden(node)
      add(parts, this.#schema.targets.get(node), applies)
      for (const part of listOf(node['allOf'])) add(parts, part, isCertain)
      const dependent = [node['dependentSchemas'], node['dependencies']].map(membersOf)
      const branches = [node['oneOf'], node['anyOf'], node['if'], node['then'], node['else']].flat()
      for (const part of [...branches, ...dependent.flatMap(Object.values<unknown>)]) {
        this.#work++
        add(parts, part, false)
      }
    }
    return new Map([...parts].map(([node, applies]) => [node, applies && !this.#isHidden(node)]))
  }

  /** Returns the types that a subschema allows. */
  mask(node: unknown): number {
    if (!isObject(node)) return node === false ? 0 : ALL
    let mask = this.#masks.get(node)
    if (mask !== undefined) return mask
    this.#masks.set(node, ALL)
    mask = this.mask(this.#schema.targets.get(node))
    if (!this.#isHidden(node)) {
      const { type, enum: values, oneOf, anyOf } = node
      if (type !== undefined) mask &= either([type].flat().map((name) => BITS[name as Type]))
      for (const list of ['const' in node && [node['const']], values]) {
        if (Array.isArray(list)) mask &= either(list.map((value) => BITS[typeOf(value)]))
      }
      for (const part of listOf(node['allOf'])) mask &= this.mask(part)
      for (const list of [oneOf, anyOf, 'if' in node && [node['then'], node['else']]]) {
        if (Array.isArray(list)) mask &= either(list.map((branch) => this.mask(branch)))
      }
    }
    this.#masks.set(node, mask)
    return mask
  }

  /** Returns the types that any of the subschemas names or implies. */
  #likely(parts: Parts): number {
    const masks = [...parts.keys()].map((node) => {
      const mask = this.mask(node)
      return mask !== ALL ? mask : 'properties' in node ? BITS.object : 0
    })
    const mask = either(masks)
    return mask <= BITS.null ? ALL : mask
  }

  #typed(mask: number, all: Parts): Shape {
    const isNumber = (mask & BITS.number) === BITS.number
    const types = TYPES.filter((type) =>
      type === 'number' ? isNumber : (mask & BITS[type]) !== 0 && !(type === 'integer' && isNumber),
    )
    const branches = types.map((name) => {
      const parts = new Map([...all].filter(([node]) => (this.mask(node) & BITS[name]) !== 0))
      return { name, shape: parsed(this.#meaning(name, parts)) }
    })
    if (branches.length <= 1) return branches[0]?.shape ?? { kind: 'null' }
    const convert = (json: Value): Value | Odd => {
      const type = typeOf(json)
      const at = types.indexOf(type === 'number' && !isNumber ? 'integer' : (type as 'string'))
      return at < 0 ? new Odd() : [at, json]
    }
    return parsed({ shape: { kind: 'union', branches }, convert })
  }

  #meaning(type: Type, parts: Parts): Meaning {
    // Branches of one JSON type may differ in Connect's type. None of those applies then.
    const typed = [...parts.keys()].filter((node) => 'type' in node)
    const labels = typed.map((node) =>
      stringify([
        node['title'] ?? '',
        node['connect.type'] ?? '',
        node['connect.parameters'] ?? '',
      ]),
    )
    const scalar = scalarMeaning(type, (new Set(labels).size === 1 && typed[0]) || {})
    return scalar ?? (type === 'array' ? this.#array(parts) : this.#object(parts))
  }

  #array(parts: Parts): Meaning {
    const items = new Map<JsonObject, boolean>()
    for (const [node, isCertain] of parts) {
      const tuple = [...listOf(node['prefixItems']), ...listOf(node['items'])]
      add(items, node['items'], isCertain && tuple.length === 0)
      for (const item of [...tuple, node['additionalItems'], node['unevaluatedItems']]) {
        add(items, item, false)
      }
    }
    return {
      shape: { kind: 'list', of: this.of(items) },
      convert: (json: Value) => (Array.isArray(json) ? (json as Value[]) : new Odd()),
    }
  }

  #object(parts: Parts): Meaning {
    const properties = new Map<string, Map<JsonObject, boolean>>()
    const others = new Map<JsonObject, boolean>()
    const required = new Set<unknown>()
    for (const [node, isCertain] of parts) {
      for (const name of isCertain ? listOf(node['required']) : []) required.add(name)
      for (const [name, property] of Object.entries(membersOf(node['properties']))) {
        const nodes = properties.get(name) ?? new Map<JsonObject, boolean>()
        properties.set(name, nodes)
        add(nodes, property, isCertain)
        this.#work++
      }
      const patterns = Object.values(membersOf(node['patternProperties']))
      add(others, node['additionalProperties'], isCertain && patterns.length === 0)
      for (const other of [...patterns, node['unevaluatedProperties']]) add(others, other, false)
    }
    if (properties.size + others.size === 0) return TEXT
    const rest: Shape = { kind: 'map', key: { kind: 'string' }, of: this.of(others) }
    if (properties.size === 0) {
      const convert = (json: unknown): Value | Odd =>
        (isObject(json) ? entriesOf(Object.entries(json)) : null) ?? new Odd()
      return { shape: rest, convert }
    }
    const fields = Array.from(properties, ([name, nodes]): Field => {
      const shape = required.has(name) ? this.of(nodes) : optional(this.of(nodes))
      const doc = [...nodes.keys()][0]?.['description']
      return { name, shape, ...(typeof doc === 'string' && { doc }) }
    })
    const hasRest = [...others.keys()].some((node) => Object.keys(node).length > 0)
    return recordMeaning(fields, rest, hasRest)
  }
}

/** Further members go to the map `rest`. Without `hasRest`, only values with some have it. */
function recordMeaning(fields: readonly Field[], rest: Shape, hasRest: boolean): Meaning {
  const places = new Map(fields.map(({ name }, at) => [name, at]))
  const withRest = (isWide: boolean) => (json: unknown) => {
    if (!isObject(json)) return new Odd()
    spend(fields.length)
    const values = fields.map((): Value => null)
    const others: [string, unknown][] = []
    for (const name of Object.keys(json)) {
      const at = places.get(name)
      if (at !== undefined) values[at] = json[name] as Value
      else if (isWide) others.push([name, json[name]])
      else return TOO_NARROW
    }
    if (!isWide) return values
    const entries = entriesOf(others)
    return entries === null ? new Odd() : [...values, hasRest || entries.size > 0 ? entries : null]
  }
  const name = unusedName('additional_properties', fields)
  const all = [...fields, { name, shape: hasRest ? rest : optional(rest), spillOf: '' }]
  const wider: Meaning = {
    shape: { kind: 'record', name: '', fields: all },
    convert: withRest(true),
  }
  if (hasRest) return wider
  return { shape: { kind: 'record', name: '', fields }, convert: withRest(false), wider }
}

const isShaping = (keyword: string): boolean =>
  /^(type|required|connect\.(type|parameters))$|[pP]roperties$|[iI]tems$/.test(keyword)

/** Returns the plain shape of a schema's values, and whether all but null are strings. */
export function shapeOf(schema: JsonSchema): { plain: Shape; isText: boolean } {
  const shapes = new Shapes(schema)
  return {
    plain: shapes.of(new Map(isObject(schema.root) ? [[schema.root, true]] : [])),
    isText: (shapes.mask(schema.root) & ~BITS.null) === BITS.string,
  }
}
