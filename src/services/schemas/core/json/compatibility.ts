// Decides whether a reader's JSON Schema accepts every value that a writer's allows. The general
// question is too hard, so a keyword that it cannot reason about must stay the same. As in
// Confluent's registry, `oneOf` counts as `anyOf`, and a required property may have a default.
// Each side has the keywords that validator.ts applies in its draft.
//
// Unless the comparison is strict, it assumes that producers write only declared properties. An
// optional property can then be added to an open object.
import { FormatError } from '../../../../base/errors.ts'
import { compileSearch } from '../../../../base/regex/search.ts'
import { Findings, Pairs, pathTo, type Sides } from '../findings.ts'
import { isObject, keyOf, shown } from '../json-text.ts'
import { NESTING_MAX, SchemaError } from '../limits.ts'
import { lostMember } from './evaluated.ts'
import { JSON_TYPES } from './parse.ts'
import type { JsonNode, JsonObject, JsonSchema } from './types.ts'

/** The schemas that all apply to a value, and those of their alternatives that are decided. */
interface Writer {
  readonly parts: readonly JsonObject[]
  readonly decided: ReadonlySet<unknown>
  readonly types: readonly string[]
}

/** The keywords that must not change, by the type to which they apply. */
const FIXED: Readonly<Record<string, readonly string[]>> = {
  any: ['if', 'then', 'else', '$dynamicRef', '$recursiveRef'],
  string: ['pattern'],
  array: ['contains', 'unevaluatedItems', 'uniqueItems'],
  object: ['propertyNames', 'unevaluatedProperties'],
}
/** The keywords whose members may be removed. */
const DEPENDENCIES = ['dependencies', 'dependentRequired', 'dependentSchemas']
/** Beside these keywords, an `unevaluated` one does not simply apply to the remaining members. */
const APPLICATORS = '$ref allOf anyOf oneOf if contains dependencies dependentSchemas'.split(' ')
/** A pattern can build thousands of states before it is refused. */
const FAILED_PATTERN_STEPS = 5000
const COUNTED: Readonly<Record<string, string>> = {
  string: 'Length',
  array: 'Items',
  object: 'Properties',
}

const typeOf = (value: unknown): string => {
  if (Number.isInteger(value)) return 'integer'
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
}

const allowsType = ({ type }: JsonObject, wanted: string): boolean =>
  type === undefined ||
  [type].flat().some((name) => name === wanted || (name === 'number' && wanted === 'integer'))

function valuesOf(node: JsonObject): unknown[] | undefined {
  const listed = node['enum'] as unknown[] | undefined
  if (!('const' in node)) return listed
  const key = listed && keyOf(node['const'])
  return listed?.filter((value) => keyOf(value) === key) ?? [node['const']]
}

const membersOf = (node: JsonObject, key: string) => (node[key] ?? {}) as Record<string, JsonNode>
const listOf = (value: unknown): JsonNode[] => (Array.isArray(value) ? (value as JsonNode[]) : [])
const tupleOf = (node: JsonObject): JsonNode[] => listOf(node['prefixItems'] ?? node['items'])
const isPlain = (node: JsonObject): boolean => !APPLICATORS.some((key) => key in node)
const restOf = (node: JsonObject, key: string, kind: string): JsonNode =>
  (node[key] ?? (isPlain(node) ? node[`unevaluated${kind}`] : true) ?? true) as JsonNode
const additionalOf = (node: JsonObject): JsonNode =>
  restOf(node, 'additionalProperties', 'Properties')

const itemOf = (node: JsonObject, index: number): JsonNode =>
  tupleOf(node)[index] ??
  restOf(node, Array.isArray(node['items']) ? 'additionalItems' : 'items', 'Items')

/** Yields each subschema with keywords that its draft ignores, and a copy without those. */
function* applied({ draft, subschemas }: JsonSchema): Generator<[JsonObject, JsonObject]> {
  for (const node of subschemas) {
    const only = (keeps: (key: string) => boolean): JsonObject =>
      Object.fromEntries(Object.entries(node).filter(([key]) => keeps(key)))
    if (draft < 2019 && ('$ref' in node || node['$recursiveRef'] === '#'))
      yield [node, only((key) => key === '$ref' || key === '$recursiveRef')]
    else if ('prefixItems' in node && (draft < 2020 || Array.isArray(node['items'])))
      yield [node, only((key) => key !== 'prefixItems')]
  }
}

/** Returns a numeric bound, negated if it is an upper one, and 1 if it is exclusive. */
function boundOf(node: JsonObject, side: 'Minimum' | 'Maximum'): [number, number] {
  const signed = (value: unknown): number =>
    typeof value !== 'number' ? -Infinity : side === 'Minimum' ? value : -value
  const [bound, flag] = [signed(node[side.toLowerCase()]), node[`exclusive${side}`]]
  return signed(flag) >= bound && typeof flag === 'number'
    ? [signed(flag), 1]
    : [bound, Number(flag === true)]
}

/** Returns the text with which every match of a pattern starts, as far as that is obvious. */
const startOf = (pattern: string): string =>
  pattern.includes('|') ? '' : (/^\^([\w:/@-]*)(?![?*{])/.exec(pattern)?.[1] ?? '')

class Comparison {
  readonly findings = new Findings()
  readonly #targets: (node: JsonObject) => JsonNode | undefined
  readonly #applied: (node: JsonObject) => JsonObject
  readonly #sides: Sides
  readonly #isStrict: boolean
  readonly #ids = new Map<JsonNode, number>()
  /** The pairs that are compatible, or that are being compared. */
  readonly #assumed = new Set<string>()
  readonly #searches = new Map<string, (name: string) => boolean>()
  readonly #trail: string[] = []
  #found: [path: string, reason: string][] = []
  #depth = 0

  constructor(reader: JsonSchema, writer: JsonSchema, sides: Sides, isStrict: boolean) {
    this.#targets = (node) => reader.targets.get(node) ?? writer.targets.get(node)
    const reduced = new Map([...applied(reader), ...applied(writer)])
    this.#applied = (node) => reduced.get(node) ?? node
    this.#sides = sides
    this.#isStrict = isStrict
    this.#compare(reader.root, [writer.root], '')
    for (const found of this.#found) this.findings.add(...found)
  }

  #fail(path: string, written: string, read: string): void {
    const { reader, writer } = this.#sides
    this.#found.push([path, `${written} in ${writer}, but ${read} in ${reader}`])
  }

  /** Follows `$ref` and `allOf`. Returns null if no value fits. */
  #parts(nodes: readonly JsonNode[]): JsonObject[] | null {
    const all = new Set(nodes)
    for (const node of all) {
      if (typeof node === 'boolean') continue
      const inner = [this.#targets(node) ?? true, ...listOf(this.#applied(node)['allOf'])]
      this.findings.spend(inner.length)
      for (const part of inner) all.add(part)
    }
    if (all.has(false)) return null
    return [...new Set([...all].filter((node) => typeof node !== 'boolean').map(this.#applied))]
  }

  #compare(reader: JsonNode, writers: readonly JsonNode[], path: string): void {
    const id = (node: JsonNode): number =>
      this.#ids.get(node) ?? this.#ids.set(node, this.#ids.size).size - 1
    const key = [reader, ...writers].map(id).join()
    if (reader === true || this.#assumed.has(key)) return
    this.#assumed.add(key)
    this.#trail.push(key)
    const parts = this.#parts(writers)
    if (parts !== null) this.#cases(reader, { parts, decided: new Set(), types: JSON_TYPES }, path)
  }

  /** Splits the writer into cases of one type without alternatives. */
  #cases(reader: JsonNode, { parts, decided, types: possible }: Writer, path: string): void {
    if (++this.#depth > 2 * NESTING_MAX) throw new SchemaError('it is too deep to compare')
    this.findings.spend(1 + parts.length + decided.size)
    const choices = parts.flatMap(({ anyOf, oneOf }) => [anyOf, oneOf])
    const choice = choices.find((list) => list !== undefined && !decided.has(list))
    for (const branch of listOf(choice)) {
      const all = this.#parts([...parts, branch])
      const writer = { decided: new Set([...decided, choice]), types: possible }
      if (all !== null) this.#cases(reader, { ...writer, parts: all }, path)
    }
    const values = parts.map(valuesOf).find((list) => list !== undefined)
    this.findings.spend(values?.length)
    const types = possible.filter(
      (type) =>
        parts.every((part) => allowsType(part, type)) &&
        values?.some((value) => typeOf(value) === type) !== false,
    )
    const before = this.#found.length
    for (const type of choice === undefined ? types : []) {
      if (this.#found.length > before) break
      const own = values?.filter((value) => typeOf(value) === type)
      this.#accept(reader, { parts, decided, types: [type] }, path, own)
    }
    this.#depth--
  }

  /** Returns the findings of `work` instead of recording them. */
  #attempt(work: () => void): [string, string][] {
    const [outer, assumed] = [this.#found, this.#trail.length]
    const found = (this.#found = [])
    work()
    this.#found = outer
    if (found.length > 0) for (const key of this.#trail.splice(assumed)) this.#assumed.delete(key)
    return found
  }

  /** Compares one case. `values` lists all its values, if the writer does. */
  #accept(reader: JsonNode, writer: Writer, path: string, values: unknown[] | undefined): void {
    if (++this.#depth > 2 * NESTING_MAX) throw new SchemaError('it is too deep to compare')
    const [type = ''] = writer.types
    const parts = this.#parts([reader])
    if (parts === null) this.#fail(path, 'is allowed', 'not')
    for (const part of parts ?? []) {
      this.findings.spend(1 + writer.parts.length)
      if (!allowsType(part, type)) {
        this.#fail(path, `can be ${type}`, `must be ${[part['type']].flat().join(' or ')}`)
        break
      }
      for (const branches of [part['anyOf'], part['oneOf']].filter(Array.isArray)) {
        // Each listed value may fit another branch.
        for (const some of values?.map((value) => [value]) ?? [undefined]) {
          this.#any(listOf(branches), path, (branch) => this.#accept(branch, writer, path, some))
        }
      }
      this.#values(part, type, path, values)
      this.#limits(part, writer, path)
      if (type === 'object') this.#object(part, writer.parts, path)
      if (type !== 'array') continue
      const length = [part, ...writer.parts].reduce(
        (max, at) => Math.max(max, tupleOf(at).length),
        0,
      )
      for (let index = 0; index <= length; index++) {
        const items = writer.parts.map((node) => itemOf(node, index))
        this.findings.spend(1 + items.length)
        this.#compare(
          itemOf(part, index),
          items,
          pathTo(path, index < length ? `[${index}]` : '[]'),
        )
      }
    }
    this.#depth--
  }

  /** Requires one branch to fit. Otherwise it reports the branch that failed furthest inside. */
  #any(branches: readonly JsonNode[], path: string, work: (branch: JsonNode) => void): void {
    let best: [string, string] = [path, `fits no alternative in ${this.#sides.reader}`]
    for (const branch of branches) {
      const [first] = this.#attempt(() => work(branch))
      if (first === undefined) return
      if (first[0].length > best[0].length) best = first
    }
    this.#found.push(best)
  }

  #values(reader: JsonObject, type: string, path: string, values: unknown[] | undefined): void {
    const listed = valuesOf(reader)
    if (listed === undefined) return
    const written = values ?? { null: [null], boolean: [true, false] }[type]
    if (written === undefined) return this.#fail(path, `can be any ${type}`, 'only listed values')
    const known = new Set(listed.map(keyOf))
    for (const key of [...known, ...written.map(keyOf)]) this.findings.spend(1 + (key.length >> 4))
    const missing = written.find((value) => !known.has(keyOf(value)))
    if (missing !== undefined) this.#fail(path, `can be ${shown(missing)}`, 'not')
  }

  #limits(reader: JsonObject, { parts, types: [type = ''] }: Writer, path: string): void {
    const before = this.#found.length
    const demand = (key: string, holds: (writer: JsonObject) => boolean): void => {
      if (holds({}) || parts.some(holds)) return
      const written = parts.find((part) => key in part)?.[key]
      const had = written === undefined ? `has no ${key}` : `has ${key} ${shown(written)}`
      this.#fail(path, had, `has ${key} ${shown(reader[key])}`)
    }
    for (const key of [...(FIXED['any'] ?? []), ...(FIXED[type] ?? [])]) {
      if (!(key in reader) || (key === 'uniqueItems' && reader[key] === false)) continue
      if (key.startsWith('unevaluated') && isPlain(reader)) continue
      const isSame = (writer: JsonObject): boolean => this.#isSame(reader[key], writer[key])
      demand(key, isSame)
      if (key.startsWith('unevaluated')) this.#evaluated(reader, parts.find(isSame), key, path)
    }
    if ('not' in reader)
      demand('not', (writer) => this.#excludesNoMore(reader['not'], writer['not']))
    for (const key of type === 'object' ? DEPENDENCIES : []) {
      demand(key, (writer) =>
        Object.entries(membersOf(reader, key)).every(([name, needs]) => {
          const had = membersOf(writer, key)[name]
          if (!Array.isArray(needs)) return this.#isSame(needs, had)
          const known = new Set<unknown>(listOf(had))
          this.findings.spend(needs.length + known.size)
          return needs.every((other) => known.has(other))
        }),
      )
    }
    if (type === 'array' && 'contains' in reader && this.#found.length === before) {
      const [min, max] = ['minContains', 'maxContains']
      const holds = (writer: JsonObject): boolean =>
        this.#isSame(reader['contains'], writer['contains'])
      demand(min, (writer) => holds(writer) && Number(writer[min] ?? 1) >= Number(reader[min] ?? 1))
      demand(
        max,
        (writer) =>
          !(max in reader) || (holds(writer) && Number(writer[max]) <= Number(reader[max])),
      )
    }
    if (type in COUNTED) {
      const [min, max] = [`min${COUNTED[type] ?? ''}`, `max${COUNTED[type] ?? ''}`]
      demand(min, (writer) => Number(writer[min] ?? 0) >= Number(reader[min] ?? 0))
      demand(max, (writer) => Number(writer[max] ?? Infinity) <= Number(reader[max] ?? Infinity))
    }
    if (type !== 'number' && type !== 'integer') return
    for (const side of ['Minimum', 'Maximum'] as const) {
      const [bound, excludes] = boundOf(reader, side)
      const key =
        typeof reader[`exclusive${side}`] === 'number' ? `exclusive${side}` : side.toLowerCase()
      demand(key, (writer) => {
        const [own, ownExcludes] = boundOf(writer, side)
        return own > bound || (own === bound && ownExcludes >= excludes)
      })
    }
    const step = reader['multipleOf']
    if (typeof step !== 'number') return
    demand('multipleOf', ({ multipleOf = type === 'integer' ? 1 : NaN }) => {
      const ratio = Number(multipleOf) / step
      return Math.abs(ratio - Math.round(ratio)) < 1e-9 * ratio
    })
  }

  /** Both sides have the same `unevaluated` keyword, so the reader must spare as much from it. */
  #evaluated(
    reader: JsonObject,
    writer: JsonObject | undefined,
    keyword: string,
    path: string,
  ): void {
    if (writer === undefined || reader[keyword] === true) return
    const lost = lostMember(reader, writer, {
      keyword,
      partsOf: (node) => this.#parts([node]) ?? [],
      spend: (steps) => this.findings.spend(steps),
    })
    if (lost !== undefined) this.#fail(path, `declares ${lost}`, `leaves that to ${keyword}`)
  }

  #object(reader: JsonObject, writers: readonly JsonObject[], path: string): void {
    const read = new Map(Object.entries(membersOf(reader, 'properties')))
    const patterns = new Map(Object.entries(membersOf(reader, 'patternProperties')))
    const entries = (key: string) => writers.flatMap((node) => Object.entries(membersOf(node, key)))
    const written = new Map(entries('properties'))
    const writtenPatterns = new Map(entries('patternProperties'))
    const required = new Set<unknown>(writers.flatMap((node) => listOf(node['required'])))
    const needed = (reader['required'] ?? []) as string[]
    for (const { size } of [read, patterns, written, writtenPatterns, required])
      this.findings.spend(size)
    this.findings.spend(needed.length)
    for (const name of needed) {
      const property = read.get(name)
      if (required.has(name) || (isObject(property) && 'default' in property)) continue
      this.#fail(pathTo(path, name), 'can be missing', 'is required')
    }
    const others = writers.map(additionalOf)
    const isOpen = others.every((node) => node === true)
    const skipsUndeclared = isOpen && !this.#isStrict
    const isDeclared = (name: string): boolean =>
      written.has(name) ||
      required.has(name) ||
      writers.some((node) => this.#patternsOf(node, name).length > 0)
    for (const name of new Set([...read.keys(), ...written.keys()])) {
      if (skipsUndeclared && !isDeclared(name)) continue
      const nodes = writers.flatMap((node) => this.#propertyOf(node, name))
      for (const node of this.#propertyOf(reader, name))
        this.#compare(node, nodes, pathTo(path, name))
    }
    for (const [pattern, node] of writtenPatterns) {
      this.#compare(patterns.get(pattern) ?? additionalOf(reader), [node], pathTo(path, pattern))
    }
    const starts = Array.from(writtenPatterns, ([at, node]) => [startOf(at), node] as const)
    for (const [pattern, node] of patterns) {
      if (writtenPatterns.has(pattern)) continue
      const [at, start] = [pathTo(path, pattern), startOf(pattern)]
      if (!skipsUndeclared) this.#compare(node, others, at)
      this.findings.spend(starts.length)
      // A name can match two patterns, and then has to fit both.
      for (const [other, own] of starts)
        if (start.startsWith(other) || other.startsWith(start)) this.#compare(node, [own], at)
    }
    this.#compare(additionalOf(reader), others, pathTo(path, '*'))
  }

  /** Returns the subschemas of those patterns of `node` that match a name. */
  #patternsOf(node: JsonObject, name: string): JsonNode[] {
    const patterns = Object.entries(membersOf(node, 'patternProperties'))
    this.findings.spend((1 + patterns.length) / 8)
    return patterns.flatMap(([pattern, own]) => (this.#matches(pattern, name) ? [own] : []))
  }

  /** Returns the subschemas of `node` that apply to a property. */
  #propertyOf(node: JsonObject, name: string): JsonNode[] {
    const found = this.#patternsOf(node, name)
    const declared = membersOf(node, 'properties')
    if (Object.hasOwn(declared, name)) found.push(declared[name] as JsonNode)
    return found.length > 0 ? found : [additionalOf(node)]
  }

  /** An unsupported pattern matches nothing. */
  #matches(pattern: string, name: string): boolean {
    const spend = (steps: number): void => this.findings.spend(steps / 64)
    const keep = (states: number): void => this.findings.spend(states)
    try {
      if (!this.#searches.has(pattern))
        this.#searches.set(pattern, compileSearch(pattern, spend, keep))
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      this.findings.spend(FAILED_PATTERN_STEPS)
      this.#searches.set(pattern, () => false)
    }
    return this.#searches.get(pattern)?.(name) === true
  }

  /** Whether the writer's `not` covers the reader's. It reasons only about types and values. */
  #excludesNoMore(read: unknown, written: unknown): boolean {
    if (this.#isSame(read, written)) return true
    const isSimple = (node: unknown): node is JsonObject =>
      isObject(node) && Object.keys(node).every((key) => ['type', 'enum', 'const'].includes(key))
    if (!isSimple(read) || !isSimple(written)) return false
    return this.#attempt(() => this.#compare(written, [read], '')).length === 0
  }

  /** Whether two JSON values are equal, and so are the targets of their references. */
  #isSame(first: unknown, second: unknown): boolean {
    const seen = new Pairs()
    const work = [[first, second]]
    for (const [a, b] of work) {
      if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) {
        if (a !== b) return false
      } else if (seen.add(a, b)) {
        const [left, right] = [this.#applied(a as JsonObject), this.#applied(b as JsonObject)]
        const keys = new Set([...Object.keys(left), ...Object.keys(right)])
        this.findings.spend(1 + keys.size)
        for (const key of keys) work.push([left[key], right[key]])
        work.push([this.#targets(a as JsonObject), this.#targets(b as JsonObject)])
      }
    }
    return true
  }
}

/** Returns the reasons why `reader` cannot read `writer`. Throws SchemaError beyond the budget. */
export const compareJson = (
  reader: JsonSchema,
  writer: JsonSchema,
  sides: Sides,
  isStrict: boolean,
): string[] => new Comparison(reader, writer, sides, isStrict).findings.texts
