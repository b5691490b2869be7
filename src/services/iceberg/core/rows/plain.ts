// Chooses the version for JSON that names no schema. A broker has validated such a value against
// the version that was the latest then, but nothing records which one that was.
//
// The version that changes the text least wins, and of equal ones the newest. If another version
// rounds no more and gives a field another value, that field is in doubt. A version that declares
// more of the members comes before all that, so a dropped property keeps its column.
//
// An Avro default is the smallest change, so a later field gives earlier records no value. It does
// not count in a subject with aliases, where an older version may mean another field by a name.
import { must } from '../../../../base/assert.ts'
import { budgeted } from '../../../schemas/core/codec/budget.ts'
import {
  PayloadError,
  orRefusal,
  type Codec,
  type Typed,
} from '../../../schemas/core/codec/codec.ts'
import { utf8Bytes } from '../../../schemas/core/codec/cursor.ts'
import { checkMembers, parseDigits, stringify } from '../../../schemas/core/codec/exact-json.ts'
import { CHANGED, withLoss } from '../../../schemas/core/codec/json-in.ts'
import { valueToJson } from '../../../schemas/core/codec/json-out.ts'
import type { Field, Shape, Value } from '../../../schemas/core/shape.ts'
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { hasAliases } from './versions.ts'

/** A text as one version reads it. */
interface Fit extends Typed {
  readonly source: SchemaSource
  readonly loss: number
  readonly undeclared: number
  /** The values that the text lacks. */
  readonly defaults: number
}

/** Texts by the path of their field. */
type Paths = Map<string, string>

const inside = (path: string, name: string): string => (path === '' ? name : `${path}.${name}`)

/** Adds a value. Equal values of different types give equal texts. */
function addValues(paths: Paths, shape: Shape, value: Value, path: string): Paths {
  const parts = value as Value[]
  const add = (text: string): Paths => paths.set(path, `${paths.get(path) ?? ''} ${text}`)
  if (value === null) return add('null')
  switch (shape.kind) {
    case 'optional':
      return addValues(paths, shape.of, value, path)
    case 'union':
      return addValues(
        paths,
        (shape.branches[Number(parts[0])] as Field).shape,
        parts[1] ?? null,
        path,
      )
    case 'record':
      for (const [at, field] of shape.fields.entries()) {
        addValues(paths, field.shape, parts[at] ?? null, inside(path, field.name))
      }
      return paths
    case 'list':
    case 'map':
      for (const item of parts.values()) addValues(paths, shape.of, item, path)
      return paths
    default: {
      const text = stringify(parseDigits(valueToJson(shape, value, () => undefined)), true)
      return add(value instanceof Uint8Array ? `base64 ${text}` : text)
    }
  }
}

/** Adds all that decides the value of each field: its type, its unit and its default. */
function addTypes(paths: Paths, shape: Shape, path: string, seen: Map<Shape, string>): Paths {
  const add = (at: string, text: string): Paths => paths.set(at, `${paths.get(at) ?? ''} ${text}`)
  if ('of' in shape) return addTypes(paths, shape.of, path, seen)
  if (shape.kind !== 'record' && shape.kind !== 'union') {
    return add(path, 'unit' in shape ? JSON.stringify(shape) : shape.kind.replace('int', 'long'))
  }
  if (seen.has(shape)) return add(path, `like ${seen.get(shape) ?? ''}`)
  seen.set(shape, path)
  for (const field of shape.kind === 'record' ? shape.fields : shape.branches) {
    const at = shape.kind === 'record' ? inside(path, field.name) : path
    addTypes(paths, field.shape, at, seen)
    const defaults = (): Paths => addValues(new Map(), field.shape, field.fallback?.() ?? null, '')
    const found = orRefusal(() => budgeted(defaults)(''))
    add(at, found instanceof PayloadError ? '' : [...found].join())
  }
  return paths
}

/** Counts the members of a value that its JSON Schema does not declare. */
function undeclaredIn(shape: Shape, value: Value): number {
  const parts = value as Value[]
  if (value === null) return 0
  if (shape.kind === 'optional') return undeclaredIn(shape.of, value)
  let count = 0
  if ('of' in shape) for (const item of parts.values()) count += undeclaredIn(shape.of, item)
  for (const [at, field] of shape.kind === 'record' ? shape.fields.entries() : []) {
    const own = parts[at] ?? null
    count += field.spillOf === '' && own instanceof Map ? own.size : undeclaredIn(field.shape, own)
  }
  return count
}

/** Counts the fields of a value that are not null, although `json` lacks them. */
function defaultsIn(shape: Shape, value: Value, json: unknown): number {
  if (value === null || typeof json !== 'object' || json === null) return 0
  const [parts, given] = [value as Value[], json as Record<string, unknown>]
  if (shape.kind === 'optional' || shape.kind === 'union') {
    const own = 'of' in shape ? shape.of : (shape.branches[Number(parts[0])] as Field).shape
    const inner = 'of' in shape ? value : (parts[1] ?? null)
    // Avro's JSON may wrap a branch in its name.
    const [name = '', ...others] = Object.keys(given)
    const isBare =
      own.kind === 'record'
        ? own.fields.some((field) => field.name === name)
        : !/^(array|map)$/.test(name)
    return defaultsIn(own, inner, isBare || name === '' || others.length > 0 ? json : given[name])
  }
  let count = 0
  if ('of' in shape)
    for (const [key, item] of parts.entries()) count += defaultsIn(shape.of, item, given[key])
  for (const [at, { name, shape: of }] of shape.kind === 'record' ? shape.fields.entries() : []) {
    const own = parts[at] ?? null
    count += Object.hasOwn(given, name) ? defaultsIn(of, own, given[name]) : Number(own !== null)
  }
  return count
}

const differing = (a: Paths, b: Paths): string[] =>
  [...a].flatMap(([path, text]) => ((b.get(path) ?? text) === text ? [] : path))

const exceeds = (a: Paths, b: Paths): boolean => [...a.keys()].some((path) => !b.has(path))

/** Reads the plain JSON of one conversion. */
export class PlainJson {
  /** The readings so far, apart from the first of each text. */
  retries = 0
  readonly #versions: readonly SchemaSource[]
  readonly #codecOf: (source: SchemaSource) => Codec
  readonly #countsDefaults: boolean
  readonly #rivals = [0, 1].map(() => new Map<SchemaSource, SchemaSource[]>())
  readonly #types = new Map<SchemaSource, Paths>()

  /** `versions` come from `lastVersions`. `codecOf` throws PayloadError. */
  constructor(versions: readonly SchemaSource[], codecOf: (source: SchemaSource) => Codec) {
    this.#versions = versions
    this.#codecOf = codecOf
    this.#countsDefaults =
      versions.length > 1 && versions.every((one) => one.type === 'AVRO' && !hasAliases(one))
  }

  /** Returns the best fit and the fields in doubt. Throws the latest version's PayloadError. */
  read(text: string): readonly [Fit, string[]] {
    let refusal: PayloadError | undefined
    for (const source of this.#versions) {
      const first = this.#fit(source, text)
      if (!(first instanceof PayloadError)) return this.#choose(first, text)
      refusal ??= first
      this.retries++
    }
    throw must(refusal, 'The subject has a version')
  }

  #choose(first: Fit, text: string): readonly [Fit, string[]] {
    const rivals = this.#rivalsOf(first.source, first.undeclared + first.defaults > 0)
    if (rivals.length === 0) return [first, []]
    this.retries += rivals.length
    const others = rivals.map((source) => this.#fit(source, text))
    const fits = [first, ...others.flatMap((fit) => (fit instanceof PayloadError ? [] : fit))]
    const best = fits.reduce((a, b) =>
      (b.undeclared - a.undeclared || b.loss - a.loss || b.defaults - a.defaults) < 0 ? b : a,
    )
    const valuesOf = ({ shape, value }: Fit): Paths => addValues(new Map(), shape, value, '')
    const roundings = ({ loss }: Fit): number => Math.floor(loss / CHANGED)
    const close = fits.filter((fit) => fit !== best && roundings(fit) === roundings(best))
    const own = valuesOf(best)
    return [best, close.flatMap((fit) => differing(own, valuesOf(fit)))]
  }

  #fit(source: SchemaSource, text: string): Fit | PayloadError {
    return orRefusal(() => {
      const codec = this.#codecOf(source)
      const [payload, loss] = withLoss(() =>
        source.type === 'JSON' ? utf8Bytes(text) : codec.fromJson(text),
      )
      const { shape, value } = codec.read(payload)
      const fit = { shape, value, source, loss, undeclared: 0, defaults: 0 }
      if (source.type === 'JSON') return { ...fit, undeclared: undeclaredIn(shape, value) }
      const json: unknown = JSON.parse(text)
      checkMembers(text, json)
      if (this.#countsDefaults) fit.defaults = defaultsIn(shape, value, json)
      return fit
    })
  }

  /** Returns the later entries of the versions that give another value, or may fit better. */
  #rivalsOf(source: SchemaSource, wantsFields: boolean): SchemaSource[] {
    const [own, known] = [this.#typesOf(source), this.#rivals[Number(wantsFields)]]
    const isRival = (other: Paths): boolean =>
      differing(own, other).length > 0 ||
      (wantsFields && (source.type === 'JSON' ? exceeds(other, own) : exceeds(own, other)))
    const rivals =
      known?.get(source) ??
      this.#versions
        .slice(this.#versions.indexOf(source) + 1)
        .filter((other) => isRival(this.#typesOf(other)))
    known?.set(source, rivals)
    return rivals
  }

  #typesOf(source: SchemaSource): Paths {
    const types = this.#types.get(source) ?? new Map<string, string>()
    if (this.#types.has(source)) return types
    this.#types.set(source, types)
    orRefusal(() => addTypes(types, this.#codecOf(source).shape, '', new Map()))
    return types
  }
}
