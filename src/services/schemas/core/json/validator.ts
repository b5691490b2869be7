// Validates JSON against a schema with Ajv, within the codec's budget.
//
// Ajv never sees a user's schema. It gets a translation to draft 2020-12 that has only known
// keywords and local references, and in which every subschema pays for its work. Patterns and
// comparisons use linear algorithms in place of Ajv's. `format` is an annotation.
// Ajv sees doubles, so the keywords that compare numbers look up their digits.
//
// The translation for reads is lenient. It has no pattern, and no keyword under which a subschema
// that accepts more could make the whole accept less.
import { Ajv2020, Name, _, type ErrorObject, type KeywordDefinition } from 'ajv/dist/2020.js'
import { FormatError } from '../../../../base/errors.ts'
import { compileSearch } from '../../../../base/regex/search.ts'
import { spend } from '../codec/budget.ts'
import { PayloadError, within } from '../codec/codec.ts'
import { Digits, hasLongNumber, isObject, parseExact, rounded } from '../codec/exact-json.ts'
import { stringify, type Twins } from '../codec/exact-json.ts'
import { compareExact, exactOf, isMultiple, type Exact } from '../codec/numbers.ts'
import { SchemaError } from '../limits.ts'
import { sparesContained } from './evaluated.ts'
import { mayBeText } from './scalars.ts'
import type { JsonNode, JsonObject, JsonSchema } from './types.ts'

const words = (text: string): ReadonlySet<string> => new Set(text.split(' '))
const COPIED = words(
  'type minLength maxLength pattern minItems maxItems minContains maxContains minProperties ' +
    'maxProperties required dependentRequired',
)
const SUBSCHEMAS = words(
  'not if then else contains propertyNames additionalProperties unevaluatedProperties ' +
    'unevaluatedItems items prefixItems allOf anyOf oneOf',
)
const NAMED_SUBSCHEMAS = words('properties patternProperties dependencies dependentSchemas')
/** The keywords that look at every character, item or member. */
const SCANNING = /(Length|Properties|[iI]tems|^propertyNames|^contains)$/
/** The keywords that reads ignore. */
const STRICT = words(
  'pattern patternProperties not if then else maxContains unevaluatedProperties unevaluatedItems',
)
const NUMERIC = {
  minimum: 'atLeast',
  maximum: 'atMost',
  exclusiveMinimum: 'above',
  exclusiveMaximum: 'below',
  multipleOf: 'step',
}
const SUBSCHEMA_STEPS = 4
const PATTERN_STATES_MAX = 200_000

/** Where a value is in its document. */
interface Place {
  readonly parentData: unknown
  readonly parentDataProperty: string | number
}

/** The document that is being validated, if it has long numbers. */
let current: { readonly root: unknown; readonly twins: Twins } | null = null

/** Returns a value of the current document with all its digits. */
function unrounded(json: unknown, place?: Place): unknown {
  if (current === null) return json
  if (typeof json !== 'number') return current.twins.get(json) ?? json
  const parent = current.twins.get(place?.parentData)
  return parent === undefined ? current.root : parent[place?.parentDataProperty ?? '']
}

function digitsOf(json: unknown): Exact {
  const text = json instanceof Digits ? json.text : String(json)
  spend(SUBSCHEMA_STEPS + text.length)
  return exactOf(text)
}

/** A keyword for numbers. Its value in a schema is a number's text. */
const numeric = (
  keyword: string,
  expected: string,
  test: (limit: Exact, double: number) => (value: number, place?: Place) => boolean,
): KeywordDefinition => ({
  keyword,
  type: 'number',
  errors: false,
  error: { message: ({ schema }) => `must be ${expected.replace('#', schema as string)}` },
  compile: (text: string) => test(exactOf(text), Number(text)),
})

const bound = (keyword: string, sign: string, test: (order: number) => boolean) =>
  numeric(keyword, `${sign} #`, (limit, double) => (value, place) => {
    // Rounding keeps the order of numbers, but can make them equal.
    const isClose = value === double || Math.abs(value) === Number.MAX_VALUE
    return test(isClose ? compareExact(digitsOf(unrounded(value, place)), limit) : value - double)
  })

function canonical(json: unknown): string {
  const text = stringify(json, true)
  spend(text.length * (typeof json === 'object' ? 4 : 1))
  return text
}

function spendOnScan(json: unknown, times: number): void {
  if (typeof json === 'string') spend(json.length >> 2)
  else if (Array.isArray(json)) spend(json.length)
  else if (isObject(json)) spend(Object.keys(json).length * 4 * times)
}

const KEYWORDS: KeywordDefinition[] = [
  bound('atLeast', '>=', (order) => order >= 0),
  bound('atMost', '<=', (order) => order <= 0),
  bound('above', '>', (order) => order > 0),
  bound('below', '<', (order) => order < 0),
  numeric('step', 'multiple of #', (step) => (value, place) => {
    return isMultiple(digitsOf(unrounded(value, place)), step)
  }),
  numeric('whole', 'integer', () => (value, place) => {
    return current === null || digitsOf(unrounded(value, place)).exponent >= 0
  }),
  {
    keyword: 'work',
    before: '$ref',
    code({ gen, data, schema, it }) {
      const { steps, scans } = schema as { steps: number; scans: number }
      // Ajv would declare its lists of evaluated members in a branch that may not run.
      if (it.opts.unevaluated === true) {
        it.props = gen.var('props', _`Object.create(null)`)
        it.items = gen.var('items', 0)
      }
      // Ajv copies its list of errors after each failed reference.
      gen.code(_`${gen.scopeValue('func', { ref: spend })}(${steps} + (errors >> 3))`)
      if (scans > 0) gen.code(_`${gen.scopeValue('func', { ref: spendOnScan })}(${data}, ${scans})`)
    },
  },
  {
    // Ajv notes all items as `true`, and then compares that with the length.
    keyword: 'countItems',
    type: 'array',
    before: 'unevaluatedItems',
    code({ gen, it: { items } }) {
      if (items instanceof Name) gen.if(_`${items} === true`, () => gen.assign(items, _`Infinity`))
    },
  },
  ...['oneOfValues', 'onlyValue'].map((keyword): KeywordDefinition => ({
    keyword,
    errors: false,
    error: { message: ({ schema }) => `must be one of ${stringify(schema).slice(0, 200)}` },
    compile(values: unknown[]) {
      const texts = new Set(values.map((value) => stringify(value, true)))
      return (json, place) => texts.has(canonical(unrounded(json, place)))
    },
  })),
  {
    keyword: 'distinct',
    type: 'array',
    schema: false,
    errors: false,
    error: { message: 'must not have duplicate items' },
    validate: (items: unknown[]) =>
      new Set((unrounded(items) as unknown[]).map(canonical)).size === items.length,
  },
]

interface Pattern {
  test(text: string): boolean
  toString(): string
}

/** The patterns of one schema. Seven characters, as in `a{4000}`, can take thousands of states. */
class Patterns {
  states = 0
  readonly #known = new Map<string, Pattern>()

  compile(source: string): Pattern {
    const pattern = this.#known.get(source) ?? {
      test: this.#search(source),
      toString: () => source,
    }
    this.#known.set(source, pattern)
    if (this.states > PATTERN_STATES_MAX) throw new SchemaError('its patterns repeat too much')
    return pattern
  }

  #search(source: string): Pattern['test'] {
    try {
      return compileSearch(source, spend, (states) => (this.states += states))
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause
      const start = source.slice(0, 100)
      throw new SchemaError(`the pattern ${start} is not supported: ${cause.message}`)
    }
  }
}

type Keywords = Record<string, unknown>

class Translator {
  /** Whether Ajv must note the members that each subschema has evaluated. */
  readonly tracks: boolean
  readonly #schema: JsonSchema
  /** The targets of references, with their numbers. */
  readonly #targets = new Map<JsonNode, number>()
  readonly #isStrict: boolean

  constructor(schema: JsonSchema, isStrict: boolean) {
    this.#isStrict = isStrict
    this.#schema = schema
    const needs = (node: JsonObject) =>
      'unevaluatedProperties' in node || 'unevaluatedItems' in node
    this.tracks = isStrict && schema.subschemas.some(needs)
  }

  translate(): JsonObject {
    // Ajv takes `contains` to evaluate every item.
    if (this.tracks && sparesContained(this.#schema))
      throw new SchemaError('unevaluatedItems beside contains is not supported')
    const root = this.#reference(this.#schema.root)
    const $defs: Record<number, unknown> = {}
    for (const [node, number] of this.#targets) $defs[number] = this.#node(node)
    return { $ref: root, $defs }
  }

  #reference(target: JsonNode): string {
    const number = this.#targets.get(target) ?? this.#targets.size
    this.#targets.set(target, number)
    return `#/$defs/${number}`
  }

  /** Translates a subschema or a list of them. A list of names, as in `dependencies`, stays. */
  #node(node: unknown): unknown {
    if (Array.isArray(node)) return node.map((item) => this.#node(item))
    if (!isObject(node)) return node
    const target =
      node['$recursiveRef'] === '#' ? this.#schema.root : this.#schema.targets.get(node)
    if (this.#isStrict && '$dynamicRef' in node) {
      throw new SchemaError('$dynamicRef is not supported')
    }
    // Before 2019, a reference hides its siblings.
    const out = target !== undefined && this.#schema.draft < 2019 ? {} : this.#keywords(node)
    if (target !== undefined) out['$ref'] = this.#reference(target)
    const size = (value: unknown): number =>
      typeof value === 'object' && value !== null ? Object.keys(value).length + 1 : 1
    let steps = SUBSCHEMA_STEPS
    for (const [keyword, value] of Object.entries(out)) {
      if (keyword.startsWith('depend')) steps += stringify(node[keyword]).length >> 2
      else if (keyword !== 'oneOfValues') steps += size(value)
    }
    const scans = Object.keys(out).some((keyword) => SCANNING.test(keyword))
    return { ...out, work: { steps, scans: scans ? size(out['patternProperties']) : 0 } }
  }

  /** Unlike `true`, Ajv compiles this schema. */
  get #anything(): Keywords {
    return this.#node({}) as Keywords
  }

  #keywords(node: JsonObject): Keywords {
    const out: Keywords = {}
    for (const [keyword, value] of Object.entries(node)) {
      if (!this.#isStrict && STRICT.has(keyword)) continue
      if (COPIED.has(keyword)) out[keyword] = value
      else if (SUBSCHEMAS.has(keyword)) out[keyword] = this.#node(value)
      else if (NAMED_SUBSCHEMAS.has(keyword) && isObject(value)) {
        const entries = Object.entries(value).map(([name, item]) => [name, this.#node(item)])
        out[keyword] = Object.fromEntries(entries)
      }
    }
    // Ajv counts the members of an `if` that has failed, and none without a `then` to check.
    if (this.tracks && 'if' in out) {
      out['if'] = { anyOf: [out['if']], ...this.#anything }
      if ((out['then'] ?? true) === true) out['then'] = this.#anything
    }
    if ('unevaluatedItems' in out) out['countItems'] = true
    if (this.#schema.draft < 2020) delete out['prefixItems']
    if (Array.isArray(out['items'])) {
      out['prefixItems'] = out['items']
      out['items'] = this.#node(node['additionalItems'])
    }
    const exact = this.#schema.twins.get(node) ?? node
    if (node['enum'] !== undefined) out['oneOfValues'] = exact['enum']
    if (node['const'] !== undefined) out['onlyValue'] = [exact['const']]
    if (node['uniqueItems'] === true) out['distinct'] = true
    const types = [node['type']].flat()
    if (types.includes('integer') && !types.includes('number')) out['whole'] = '1'
    for (const [keyword, own] of Object.entries(NUMERIC)) {
      // In draft 4, a boolean makes the bound exclusive.
      const from = node[keyword] === true ? keyword.replace('exclusiveM', 'm') : keyword
      if (typeof node[from] === 'number') out[own] = stringify(exact[from])
    }
    if (!this.#isStrict) return loosened(out, node)
    // Ajv skips the keywords after a tuple unless it has checked one of its items.
    const tuple = out['prefixItems'] as unknown[] | undefined
    if (tuple?.[0] === true) tuple[0] = this.#anything
    // Ajv's result of `contains` for an empty array is that of the array before.
    if ('contains' in out && out['minContains'] !== 0)
      out['minItems'] = Math.max(Number(out['minItems'] ?? 0), 1)
    return out
  }
}

/** Completes the lenient translation of `node`. */
function loosened({ oneOf, ...out }: Keywords, node: JsonObject): Keywords {
  if ('patternProperties' in node) delete out['additionalProperties']
  if (mayBeText(node)) out['type'] = ['number', 'string']
  if (oneOf === undefined) return out
  if (!('anyOf' in out)) return { ...out, anyOf: oneOf }
  const both = { anyOf: oneOf, work: { steps: (oneOf as unknown[]).length, scans: 0 } }
  return { ...out, allOf: [...((out['allOf'] ?? []) as unknown[]), both] }
}

/** Returns the error with the longest path. Among the branches of a union, it came closest. */
function payloadError(errors: readonly ErrorObject[]): PayloadError {
  const memberOf = ({ params }: ErrorObject): unknown =>
    params['missingProperty'] ?? params['additionalProperty'] ?? params['unevaluatedProperty']
  const depth = (error: ErrorObject): number =>
    error.instancePath.length +
    (memberOf(error) === undefined ? 0 : 1) -
    (error.params['type'] === 'null' ? 0.5 : 0)
  const error = errors.reduce((best, next) => (depth(next) > depth(best) ? next : best))
  const member = memberOf(error)
  const absence = 'missingProperty' in error.params ? 'is missing' : 'is not in the schema'
  const message = (error.message ?? '').slice(0, 300).replace('must NOT', 'must not')
  const result = new PayloadError(typeof member === 'string' ? absence : message)
  if (typeof member === 'string') within(result, member)
  const steps = [
    ...error.instancePath.slice(0, 1000).matchAll(/\[(\d+)\]|\['(.*?)'\]|\.([^.[]+)/gs),
  ]
  for (const [, index, quoted, name] of steps.reverse())
    within(result, quoted ?? name ?? Number(index))
  return result
}

/** A compiled schema. */
export interface Validator {
  /** Returns the result of `parseExact`. Throws PayloadError for invalid JSON. */
  readonly parse: (text: string) => unknown
  readonly patternStates: number
}

/** If the schema has an unsupported part, the validator refuses every text with that reason. */
export function compileValidator(schema: JsonSchema, isStrict: boolean): Validator {
  const patterns = new Patterns()
  const search = (source: string): Pattern => patterns.compile(source)
  const ajv = new Ajv2020({
    strict: false,
    meta: false,
    validateSchema: false,
    logger: false,
    inlineRefs: false,
    strictNumbers: true,
    ownProperties: true,
    keywords: KEYWORDS,
    // The default syntax of paths scans each member's name again for every item below it.
    jsPropertySyntax: true,
    code: { optimize: false, regExp: Object.assign(search, { code: 'search' }) },
  })
  try {
    const translator = new Translator(schema, isStrict)
    ajv.opts.unevaluated = translator.tracks
    const isValid = ajv.compile(translator.translate())
    const parse = (text: string): unknown => {
      const root = parseExact(text)
      current = hasLongNumber(text) ? { root, twins: new Map() } : null
      try {
        if (isValid(current === null ? root : rounded(root, current.twins))) return root
      } finally {
        current = null
      }
      throw payloadError(isValid.errors ?? [])
    }
    return { parse, patternStates: patterns.states }
  } catch (cause) {
    const reason =
      cause instanceof RangeError ? 'it is too deep or too wide' : (cause as Error).message
    const parse = (): never => {
      throw new PayloadError(`has a schema that cannot be used: ${reason.slice(0, 300)}`)
    }
    return { parse, patternStates: 0 }
  }
}
