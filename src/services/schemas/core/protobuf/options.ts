// Converts options between their text and their encoding in a descriptor. The declarations of the
// options come from descriptor.proto and from the extensions that a schema imports. An option
// without a declaration has no number, so a conversion omits it.
import { concatBytes } from '../../../../base/bytes.ts'
import { outwards } from './link.ts'
import { integerOf, isQuoted, joined, quote, unquote } from './literals.ts'
import type { OptionValue, ProtoField, ProtoOption, ProtoSchema } from './types.ts'
import { Cursor, Fields, encodeField, malformed, type Raw } from './wire.ts'

const DEPTH_MAX = 30
const NONE = new Uint8Array()
const STEP = /\([^)]+\)|\[[^\]]+\]|\w+/g
const NOT_FINITE: Readonly<Record<string, number>> = { inf: Infinity, '-inf': -Infinity }

function wireTypeOf({ type }: ProtoField): number {
  if (/fixed64|double/.test(type)) return 1
  if (/fixed32|float/.test(type)) return 5
  return /int|bool|enum/.test(type) ? 0 : 2
}

const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** The options of one schema. */
export class Options {
  readonly #extensions: ProtoSchema['extensions']
  /** Fields by `MESSAGE NAME` and `MESSAGE NUMBER`, each with its name in an option. */
  readonly #fields = new Map<string, readonly [ProtoField, string]>()
  /** The numbers and the symbols of enums, each by the other. */
  readonly #symbols = new Map<string, string>()

  /** `standard` is descriptor.proto. */
  constructor(standard: ProtoSchema, own: ProtoSchema) {
    this.#extensions = own.extensions
    for (const [name, type] of [...standard.types, ...own.types]) {
      for (const member of type.kind === 'enum' ? type.values : type.fields) {
        for (const [key, other] of [
          [member.name, String(member.number)],
          [String(member.number), member.name],
        ] as const) {
          if (type.kind === 'enum') this.#symbols.set(`${name} ${key}`, other)
          else this.#fields.set(`${name} ${key}`, [member as ProtoField, member.name])
        }
      }
    }
    for (const [name, field] of own.extensions) {
      this.#fields.set(`${field.extendee} ${field.number}`, [field, `(${name})`])
    }
  }

  /** Encodes options as a message of `type`. `scope` is where they are written. */
  encode(options: readonly ProtoOption[], type: string, scope: string): Uint8Array {
    const parts = options.map(({ name, value }) => {
      const [first = '', ...rest] = name.match(STEP) ?? []
      const field = this.#find(first, type, scope)
      if (field === undefined) return NONE
      const inner = rest.length === 0 ? value : [{ name: rest.join('.'), value }]
      const raw = this.#raw(field, inner, scope)
      return raw === null ? NONE : encodeField(field.number, raw, wireTypeOf(field))
    })
    return concatBytes(parts)
  }

  /** Decodes a message of `type`. Throws SchemaError. */
  decode({ all }: Fields, type: string, depth = 0): ProtoOption[] {
    if (depth > DEPTH_MAX) throw malformed()
    return [...all].flatMap(([number, values]) => {
      const [field, written = ''] = this.#fields.get(`${type} ${number}`) ?? []
      if (field === undefined || field.type === 'group') return []
      const name = depth === 0 ? written : written.replace(/\((.*)\)/, '[$1]')
      const raws = values.flatMap((value) => unpacked(field, value))
      return raws.map((raw) => ({ name, value: this.#value(field, raw, depth) }))
    })
  }

  #find(step: string, type: string, scope: string): ProtoField | undefined {
    if (/^\w/.test(step)) return this.#fields.get(`${type} ${step}`)?.[0]
    const name = step.slice(1, -1)
    for (const outer of name.startsWith('.') ? [''] : outwards(scope)) {
      const field = this.#extensions.get(joined(outer, name.replace(/^\./, '')))
      if (field?.extendee === type) return field
    }
    return undefined
  }

  /** Returns null if the value is not of the field's type. */
  #raw(field: ProtoField, value: OptionValue, scope: string): Raw | null {
    const { type, typeName } = field
    if (typeof value !== 'string')
      return type === 'message' ? this.encode(value, typeName, scope) : null
    if (type === 'string' || type === 'bytes') return isQuoted(value) ? unquote(value) : null
    if (type === 'bool') return /^(t|1)/i.test(value) ? 1n : 0n
    const bytes = new Uint8Array(8)
    const float = NOT_FINITE[value] ?? Number(value)
    const integer = integerOf(this.#symbols.get(`${typeName} ${value}`) ?? '') ?? integerOf(value)
    if (type === 'double') viewOf(bytes).setFloat64(0, float, true)
    else if (type === 'float') viewOf(bytes).setFloat32(0, float, true)
    else if (integer === null || wireTypeOf(field) === 2) return null
    else if (type.startsWith('sint')) return (integer << 1n) ^ (integer >> 63n)
    else if (wireTypeOf(field) === 0) return integer
    else viewOf(bytes).setBigInt64(0, integer, true)
    return bytes.subarray(0, wireTypeOf(field) === 1 ? 8 : 4)
  }

  #value({ type, typeName }: ProtoField, raw: Raw, depth: number): OptionValue {
    if (type === 'message') return this.decode(new Fields(raw), typeName, depth + 1)
    if (typeof raw === 'bigint') {
      if (type === 'bool') return String(raw !== 0n)
      if (type.startsWith('sint')) return String((raw >> 1n) ^ -(raw & 1n))
      const text = String(type.startsWith('uint') ? raw : BigInt.asIntN(64, raw))
      return this.#symbols.get(`${typeName} ${text}`) ?? text
    }
    if (type === 'string' || type === 'bytes') return quote(raw)
    if (type.includes('fixed')) {
      const value = raw.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
      return String(type.startsWith('s') ? BigInt.asIntN(8 * raw.length, value) : value)
    }
    const float =
      type === 'float' ? viewOf(raw).getFloat32(0, true) : viewOf(raw).getFloat64(0, true)
    const short = Number(float.toPrecision(7))
    const text = String(type === 'float' && Math.fround(short) === float ? short : float)
    return text.replace('Infinity', 'inf').replace('NaN', 'nan')
  }
}

/** Returns the values of one occurrence of a field, which may be packed. */
function unpacked(field: ProtoField, raw: Raw): Raw[] {
  const wireType = wireTypeOf(field)
  if (typeof raw === 'bigint') return wireType === 0 ? [raw] : []
  if (wireType === 2) return [raw]
  const values = []
  for (const cursor = new Cursor(raw); !cursor.isAtEnd;) values.push(cursor.value(wireType))
  return values
}
