// Gives plain values the types that they stand for: a count becomes a date, bytes a decimal.
// A format marks its plain shapes with meanings. JSON input and output use the plain shapes.
//
// A valid payload can hold an odd value, which its natural type cannot: a birthday without a year,
// or an integer of 70 bits. The field then has the nearest value or null, and a further field,
// NAME_raw, has the exact text. Only the shapes of such payloads have that field.
import { optional, type Field, type RecordShape, type Shape, type Value } from '../shape.ts'
import { VALUE_STEPS, budgeted, spend, WIDE_STEPS_PER_BYTE } from './budget.ts'
import { PayloadError, type Codec, type Typed } from './codec.ts'

/** A value that a shape cannot hold. `text` is its exact form, if the plain one is obscure. */
export class Odd {
  readonly nearest: Value
  readonly text: string | undefined

  constructor(nearest: Value = null, text?: string) {
    this.nearest = nearest
    this.text = text
  }
}

/** Asks for the `wider` meaning. */
export const TOO_NARROW: Odd = new Odd()

/** The meaning of a plain shape. */
export interface Meaning {
  /** The parts of this shape may have meanings of their own. */
  readonly shape: Shape
  /** Converts a plain value that is not null. */
  readonly convert: (plain: never) => Value | Odd
  /** Takes over once a value is TOO_NARROW. */
  readonly wider?: Meaning
}

type Convert = (value: Value) => Value
type TextOf = (plain: Shape, value: Value) => string

interface Part {
  readonly shape: Shape
  readonly convert: Convert | null
}

const MEANINGS = new WeakMap<Shape, Meaning>()
const RAW: Shape = optional({ kind: 'string' })

/** Returns a copy of a plain shape that stands for `meaning`, if there is one. */
export function meaning<Plain extends Shape>(plain: Plain, meant: Meaning | undefined): Plain {
  if (meant === undefined) return plain
  const shape = { ...plain }
  MEANINGS.set(shape, meant)
  return shape
}

/** Returns `name`, with as many underscores after it as make it differ from all fields. */
export function unusedName(name: string, fields: readonly Field[]): string {
  const isTaken = fields.some((field) => field.name.toLowerCase() === name.toLowerCase())
  return isTaken ? unusedName(`${name}_`, fields) : name
}

/** Returns the shape of a payload that is odd as a whole: its nearest value, and its text. */
export function oddRoot(shape: Shape): Shape {
  const isRecord = (shape.kind === 'optional' ? shape.of : shape).kind === 'record'
  const fields: Field[] = [
    { name: 'value', shape: isRecord ? { kind: 'null' } : optional(shape) },
    { name: 'value_raw', shape: RAW, spillOf: 'value' },
  ]
  return { kind: 'record', name: '', fields }
}

/** The natural shape of a plain one, with room for the odd values at some places. */
class Plan {
  /** The fields and meanings that had an odd value, but no room for it. */
  readonly lacking = new Set<Field | Meaning>()
  readonly #plain: Shape
  readonly #textOf: TextOf
  readonly #roomy: ReadonlySet<Field | Meaning>
  readonly #parts = new Map<Shape, Part>()
  /** Completes records. A long chain of them must not recurse. */
  readonly #pending: (() => void)[] = []
  readonly #root: Part
  #hasMeanings = false
  /** The last odd value in the field that is being converted. */
  #odd: { readonly plain: Value; readonly text: string | undefined } | null = null
  #oddRoot: Shape | undefined

  constructor(plain: Shape, textOf: TextOf, roomy: ReadonlySet<Field | Meaning>) {
    this.#plain = plain
    this.#textOf = textOf
    this.#roomy = roomy
    const root = this.#part(plain)
    for (const complete of this.#pending) complete()
    this.#root = this.#hasMeanings ? root : { shape: plain, convert: null }
  }

  get shape(): Shape {
    return this.#root.shape
  }

  /** The result is incomplete if `lacking` has members afterwards. */
  apply(plain: Value): Typed {
    const { shape, convert } = this.#root
    if (convert === null || plain === null) return { shape, value: plain }
    if (this.lacking.size > 0) this.lacking.clear()
    this.#odd = null
    const value = convert(plain)
    const raw = this.#raw(this.#plain, plain)
    if (raw === null) return { shape, value }
    return { shape: (this.#oddRoot ??= oddRoot(shape)), value: [value, raw] }
  }

  /** Returns the exact text of a value that was just converted, or null unless it was odd. */
  #raw(shape: Shape, plain: Value): string | null {
    const odd = this.#odd
    if (odd === null) return null
    this.#odd = null
    return (odd.plain === plain ? odd.text : undefined) ?? this.#textOf(shape, plain)
  }

  #part(shape: Shape): Part {
    const part = this.#parts.get(shape) ?? this.#build(shape)
    this.#parts.set(shape, part)
    return part
  }

  #build(shape: Shape): Part {
    const meant = MEANINGS.get(shape)
    if (meant !== undefined) return this.#meant(meant)
    if (shape.kind === 'record') return this.#record(shape)
    if (shape.kind === 'union') return this.#union(shape.branches)
    if (!('of' in shape)) return { shape, convert: null }
    const { shape: of, convert } = this.#part(shape.of)
    if (convert === null) return { shape, convert }
    if (shape.kind === 'optional') return { shape: optional(of), convert }
    const item = (value: Value): Value => (value === null ? null : convert(value))
    const entries = (map: Value): Value =>
      new Map(Array.from(map as Map<Value, Value>, ([key, value]) => [key, item(value)]))
    return {
      shape: { ...shape, of },
      convert: shape.kind === 'map' ? entries : (list) => (list as Value[]).map(item),
    }
  }

  #meant(first: Meaning): Part {
    this.#hasMeanings = true
    const meant = (this.#roomy.has(first) ? first.wider : undefined) ?? first
    const inner = this.#part(meant.shape)
    const convert = (plain: Value): Value => {
      const value = meant.convert(plain as never)
      if (!(value instanceof Odd)) return inner.convert === null ? value : inner.convert(value)
      if (value === TOO_NARROW) this.lacking.add(meant)
      else this.#odd = { plain, text: value.text }
      return value.nearest
    }
    return { shape: this.#roomy.size > 0 ? optional(inner.shape) : inner.shape, convert }
  }

  #union(plain: readonly Field[]): Part {
    const parts = plain.map(({ shape }) => this.#part(shape))
    const branches = plain.map((branch, at) => ({ ...branch, shape: (parts[at] as Part).shape }))
    const convert = (value: Value): Value => {
      const [at, inner] = value as [number, Value]
      const { convert } = parts[at] as Part
      return convert === null ? value : [at, convert(inner)]
    }
    return { shape: { kind: 'union', branches }, convert }
  }

  #record(plain: RecordShape): Part {
    const fields: Field[] = []
    const steps: { at: number; field: Field; convert: Convert; rawAt: number }[] = []
    const presets = [...plain.fields.entries()].filter(([, { preset }]) => preset !== undefined)
    this.#hasMeanings ||= presets.length > 0
    this.#pending.push(() => {
      for (const field of plain.fields)
        fields.push({ ...field, shape: this.#part(field.shape).shape })
      for (const [at, field] of plain.fields.entries()) {
        const { convert } = this.#part(field.shape)
        if (convert === null) continue
        const rawAt = this.#roomy.has(field) ? fields.length : -1
        if (rawAt >= 0) {
          const name = unusedName(`${field.name}_raw`, fields)
          fields.push({ name, shape: RAW, spillOf: field.name })
        }
        steps.push({ at, field, convert, rawAt })
      }
    })
    const convert = (value: Value): Value => {
      if (steps.length + presets.length === 0) return value
      spend(fields.length >> 1)
      const outer = this.#odd
      const values = (value as Value[]).slice()
      while (values.length < fields.length) values.push(null)
      for (const [at, { preset = null }] of presets) {
        if (values[at] !== null) continue
        // A default takes no bytes in the payload.
        spend(typeof preset === 'string' || preset instanceof Uint8Array ? preset.length >> 2 : 0)
        values[at] = preset
      }
      this.#odd = null
      for (const step of steps) {
        const member = values[step.at] as Value
        if (member === null) continue
        values[step.at] = step.convert(member)
        const raw = this.#raw(step.field.shape, member)
        if (raw === null) continue
        if (step.rawAt < 0) this.lacking.add(step.field)
        else values[step.rawAt] = raw
      }
      this.#odd = outer
      return values
    }
    return { shape: { ...plain, fields }, convert }
  }

  /** The steps that building this plan took. */
  get steps(): number {
    return this.#parts.size * VALUE_STEPS
  }
}

/** Completes a codec. `parse` returns a value of `plainShape`, and `textOf` a part's JSON. */
export function withMeanings(
  base: Omit<Codec, 'shape' | 'decode' | 'read'>,
  plainShape: Shape,
  parse: (payload: Uint8Array) => Value,
  textOf: TextOf,
): Codec {
  const roomy = new Set<Field | Meaning>()
  let narrow: Plan | undefined
  let wide: Plan | undefined
  const plan = (): Plan => (narrow ??= new Plan(plainShape, textOf, new Set()))
  const read = budgeted((payload: Uint8Array): Typed => {
    const plain = parse(payload)
    const typed = plan().apply(plain)
    if (plan().lacking.size === 0) return typed
    for (wide ??= plan(); ; wide = new Plan(plainShape, textOf, new Set(roomy))) {
      const widened = wide.apply(plain)
      if (wide.lacking.size === 0) return widened
      spend(wide.steps)
      for (const place of wide.lacking) roomy.add(place)
    }
  }, WIDE_STEPS_PER_BYTE)
  return {
    ...base,
    read,
    get shape() {
      return plan().shape
    },
    decode(payload) {
      const { shape, value } = read(payload)
      if (shape === plan().shape) return value
      throw new PayloadError('has a value that its type cannot hold')
    },
  }
}
