// Chooses the version for JSON that names no schema. A broker has validated such a value against
// the version that was the latest then, but nothing records which one that was.
//
// The version that changes the text least wins, and of equal ones the newest. If another version
// rounds no more and gives a field another value, that field is in doubt. A version that declares
// more of the members comes before all that, so a dropped property keeps its column.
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

/** A text as one version reads it. */
interface Fit extends Typed {
  readonly source: SchemaSource
  readonly loss: number
  readonly undeclared: number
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

const differing = (a: Paths, b: Paths): string[] =>
  [...a].flatMap(([path, text]) => ((b.get(path) ?? text) === text ? [] : path))

/** Reads the plain JSON of one conversion. */
export class PlainJson {
  /** The readings so far, apart from the first of each text. */
  retries = 0
  readonly #versions: readonly SchemaSource[]
  readonly #codecOf: (source: SchemaSource) => Codec
  readonly #rivals = [0, 1].map(() => new Map<SchemaSource, SchemaSource[]>())
  readonly #types = new Map<SchemaSource, Paths>()

  /** `versions` come from `lastVersions`. `codecOf` throws PayloadError. */
  constructor(versions: readonly SchemaSource[], codecOf: (source: SchemaSource) => Codec) {
    this.#versions = versions
    this.#codecOf = codecOf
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
    const rivals = this.#rivalsOf(first.source, first.undeclared > 0)
    if (rivals.length === 0) return [first, []]
    this.retries += rivals.length
    const others = rivals.map((source) => this.#fit(source, text))
    const fits = [first, ...others.flatMap((fit) => (fit instanceof PayloadError ? [] : fit))]
    const best = fits.reduce((a, b) =>
      (b.undeclared - a.undeclared || b.loss - a.loss) < 0 ? b : a,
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
      const isJson = source.type === 'JSON'
      if (!isJson) checkMembers(text, JSON.parse(text))
      return { shape, value, source, loss, undeclared: isJson ? undeclaredIn(shape, value) : 0 }
    })
  }

  /** Returns the later entries of the versions that give a field another value, or add a field. */
  #rivalsOf(source: SchemaSource, wantsFields: boolean): SchemaSource[] {
    const [own, known] = [this.#typesOf(source), this.#rivals[Number(wantsFields)]]
    const isRival = (other: Paths): boolean =>
      differing(own, other).length > 0 ||
      (wantsFields && [...other.keys()].some((at) => !own.has(at)))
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
