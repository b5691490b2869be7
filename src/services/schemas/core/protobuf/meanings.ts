// The natural types of Google's and Confluent's well-known messages. A message counts only if it
// has the usual fields, because a schema can bring its own file of that name.
import { spend } from '../codec/budget.ts'
import { decimalMeaning, fromBytes, fromText } from '../codec/decimals.ts'
import { Odd, type Meaning } from '../codec/meaning.ts'
import { timeValue } from '../codec/times.ts'
import type { Shape, Value } from '../shape.ts'
import { isQuoted, unquoteText } from './literals.ts'
import type { ProtoField, ProtoMessage, ProtoOption, ProtoSchema } from './types.ts'

const SECOND = 1_000_000_000n
/** Whole units of 64 bits, and billionths. */
const BILLIONTHS: Shape = { kind: 'decimal', precision: 28, scale: 9 }
const JSON_TEXT: Shape = { kind: 'json' }

const billionths = (units: bigint, nanos: number): bigint => units * SECOND + BigInt(nanos)
const pad = (value: number, length = 2): string => String(value).padStart(length, '0')

function structJson([fields]: readonly Value[]): string {
  const members = Array.from(
    fields as Map<string, Value[] | null>,
    ([name, value]) => `${JSON.stringify(name)}:${valueJson(value ?? [])}`,
  )
  return `{${members.join()}}`
}

const listJson = ([values]: readonly Value[]): string =>
  `[${(values as Value[][]).map(valueJson).join()}]`

function valueJson([, number, text, flag, struct, list]: readonly Value[]): string {
  spend(1)
  if (struct) return structJson(struct as Value[])
  if (list) return listJson(list as Value[])
  if (typeof number !== 'number') return JSON.stringify(text ?? flag ?? null)
  return Number.isFinite(number) ? String(number) : `"${number}"`
}

/** The types of each message's fields, and its meaning. */
const KNOWN: Readonly<Record<string, readonly [string, Meaning?]>> = {
  'google.protobuf.Duration': [
    'int64,int32',
    { shape: BILLIONTHS, convert: ([units, nanos]: [bigint, number]) => billionths(units, nanos) },
  ],
  'google.protobuf.Struct': [
    '*google.protobuf.Struct.FieldsEntry',
    { shape: JSON_TEXT, convert: structJson },
  ],
  'google.protobuf.Struct.FieldsEntry': ['string,google.protobuf.Value'],
  'google.protobuf.ListValue': ['*google.protobuf.Value', { shape: JSON_TEXT, convert: listJson }],
  'google.protobuf.Value': [
    'google.protobuf.NullValue,double,string,bool,google.protobuf.Struct,google.protobuf.ListValue',
    { shape: JSON_TEXT, convert: valueJson },
  ],
  'google.type.Date': [
    'int32,int32,int32',
    {
      shape: { kind: 'date' },
      // A part that is 0 is unknown, as the year of an anniversary is.
      convert([year, month, day]: [number, number, number]) {
        const digits = `${year < 0 ? '-' : year > 9999 ? '+' : ''}${pad(Math.abs(year), 4)}`
        const text = `${digits}-${pad(month)}-${pad(day)}`
        const days = year === 0 ? NaN : Number(timeValue({ kind: 'date' }, text) ?? NaN)
        return days === (days | 0) ? days : new Odd(null, text)
      },
    },
  ],
  'google.type.TimeOfDay': [
    'int32,int32,int32,int32',
    {
      shape: { kind: 'time', unit: 'ns' },
      convert: ([hours, minutes, seconds, nanos]: [number, number, number, number]) =>
        billionths(BigInt(hours * 3600 + minutes * 60 + seconds), nanos),
    },
  ],
  'google.type.Decimal': [
    'string',
    decimalMeaning({}, ([text]: [string]) => fromText(text || '0')),
  ],
  'google.type.Money': [
    'string,int64,int32',
    {
      shape: {
        kind: 'record',
        name: 'google.type.Money',
        fields: [
          { name: 'currency_code', number: 1, shape: { kind: 'string' } },
          { name: 'amount', shape: BILLIONTHS },
        ],
      },
      convert: ([code, units, nanos]: [string, bigint, number]) => [code, billionths(units, nanos)],
    },
  ],
  'confluent.type.Decimal': ['bytes,uint32,int32'],
}
const JSON_MESSAGES = Object.keys(KNOWN).filter((name) => /Struct|Value/.test(name))

function isUsual({ types, files }: ProtoSchema, name: string): boolean {
  const message = types.get(name)
  if (message?.kind !== 'message' || files.get(name)?.syntax !== 'proto3') return false
  const typeOf = (field: ProtoField, at: number): string => {
    const isPlain = (field.oneof !== null) === (name === 'google.protobuf.Value')
    if (field.number !== at + 1 || field.isProto3Optional || !isPlain) return '?'
    return `${field.label === 'repeated' ? '*' : ''}${field.typeName || field.type}`
  }
  const isEntry = name.endsWith('Entry')
  return message.isMapEntry === isEntry && message.fields.map(typeOf).join() === KNOWN[name]?.[0]
}

/** Returns the `params` that Connect's converter puts in a field's `confluent.field_meta`. */
function paramsOf(options: readonly ProtoOption[]): Record<string, string> {
  const text = (name: string): string | undefined => {
    const value = options.find((option) => option.name === name)?.value
    return typeof value === 'string' && isQuoted(value) ? unquoteText(value) : undefined
  }
  const [key, value] = [text('key'), text('value')]
  let params = key === undefined || value === undefined ? {} : { [key]: value }
  for (const option of options) {
    if (typeof option.value === 'string' || !/field_meta|^params$/.test(option.name)) continue
    params = { ...params, ...paramsOf(option.value) }
  }
  return params
}

/** Returns the meaning of a field's message, if it is a well-known one. */
export function meaningOf(
  schema: ProtoSchema,
  { fullName }: ProtoMessage,
  field: ProtoField,
): Meaning | undefined {
  if (!Object.hasOwn(KNOWN, fullName)) return undefined
  const needed = JSON_MESSAGES.includes(fullName) ? JSON_MESSAGES : [fullName]
  if (!needed.every((name) => isUsual(schema, name))) return undefined
  if (fullName !== 'confluent.type.Decimal') return KNOWN[fullName]?.[1]
  return decimalMeaning(paramsOf(field.options), ([bytes, , scale]: [Uint8Array, bigint, number]) =>
    fromBytes(bytes, scale),
  )
}
