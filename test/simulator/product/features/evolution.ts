// Random changes of a flat schema in each format. The thousands of a value are the number of its
// field, so a value shows by itself whether it has reached the right column.
import type { Prng } from '../../../../src/base/prng.ts'
import type { SchemaSource } from '../../../../src/services/schemas/ports/schemas.ts'
import { avro, type Row } from '../../../services/iceberg/support.ts'
import { pick } from '../../plan.ts'

/** The formats of the registry. */
export const FORMATS = ['AVRO', 'PROTOBUF', 'JSON'] as const
type Format = (typeof FORMATS)[number]

/** Each kind of value in each format. */
const TYPES = {
  int: { AVRO: 'int', PROTOBUF: 'int32', JSON: { type: 'integer' } },
  long: { AVRO: 'long', PROTOBUF: 'int64', JSON: { type: 'integer' } },
  double: { AVRO: 'double', PROTOBUF: 'double', JSON: { type: 'number' } },
  price: {
    AVRO: ['float', 'double'],
    PROTOBUF: 'double',
    JSON: { type: 'number', multipleOf: 0.01 },
  },
  text: { AVRO: 'string', PROTOBUF: 'string', JSON: { type: 'string' } },
}
const KINDS = Object.keys(TYPES) as (keyof typeof TYPES)[]

/** A field. It keeps its number through all changes. */
export interface Field {
  readonly number: number
  readonly name: string
  readonly formerNames: readonly string[]
  readonly kind: keyof typeof TYPES
}

/** The value of a record. */
export type Values = Readonly<Record<string, number | string>>

/** Adds the field `number`, or changes another. The registry may find that incompatible. */
export function change(
  prng: Prng,
  format: Format,
  fields: readonly Field[],
  number: number,
): Field[] {
  const added = { number, name: `f${number}`, formerNames: [], kind: pick(prng, KINDS) }
  if (fields.length < 2 || prng.chance(0.2)) return [...fields, added]
  const one = pick(prng, fields)
  const others = fields.filter((field) => field !== one)
  if (prng.chance(0.15)) return others
  if (format === 'JSON' || prng.chance(0.5)) {
    return [...others, { ...one, kind: pick(prng, ['long', 'double'] as const) }]
  }
  const renamed = { ...one, name: `r${number}`, formerNames: [...one.formerNames, one.name] }
  return [...others, renamed, ...(prng.chance(0.5) ? [{ ...added, name: one.name }] : [])]
}

/** Writes a schema. */
export function sourceOf(type: Format, fields: readonly Field[]): SchemaSource {
  if (type === 'AVRO') {
    return avro(
      ...fields.map(({ name, kind, formerNames: aliases }) => {
        return [name, TYPES[kind].AVRO, { aliases, default: kind === 'text' ? '' : 0 }] as const
      }),
    )
  }
  const lines = fields.map(
    ({ name, kind, number }) => `${TYPES[kind].PROTOBUF} ${name} = ${number};`,
  )
  const properties = Object.fromEntries(fields.map(({ name, kind }) => [name, TYPES[kind].JSON]))
  const text =
    type === 'JSON'
      ? JSON.stringify({ type: 'object', properties })
      : `syntax = "proto3"; message Click { ${lines.join(' ')} }`
  return { type, text, references: [] }
}

/** Draws a value for each field. */
export const valuesOf = (prng: Prng, fields: readonly Field[]): Values =>
  Object.fromEntries(
    fields.map(({ name, number, kind }) => {
      const whole = number * 1000 + prng.below(1000)
      if (kind === 'double' || kind === 'price')
        return [name, Number(`${whole}.${prng.below(100)}`)]
      return [name, kind === 'text' ? String(whole) : whole]
    }),
  )

/** A union is a struct with a member for each branch. */
const numbersIn = (cell: unknown): number[] => {
  if (cell === null || cell === undefined) return []
  return typeof cell === 'object' ? Object.values(cell).flatMap(numbersIn) : [Number(cell)]
}

/** Each row has the values of the record with its key, and no column has two fields. */
export function* columnProblems(
  rows: readonly Row[],
  sent: ReadonlyMap<string, Values>,
): Generator<string, void> {
  const owners = new Map<string, number>()
  for (const row of rows) {
    const cells = Object.entries(row).filter(([column]) => !column.startsWith('kafka_'))
    const key = Buffer.from(row['kafka_key'] as Uint8Array).toString()
    if (!sent.has(key)) continue
    const [found, wanted] = [Object.fromEntries(cells), sent.get(key)].map((all) =>
      numbersIn(all).sort().join(' '),
    )
    if (found !== wanted) yield `Wrong row: ${key} has ${found}, and its record ${wanted}`
    for (const [column, cell] of cells) {
      for (const field of numbersIn(cell).map((value) => Math.floor(value / 1000))) {
        const owner = owners.get(column) ?? field
        if (owner !== field) yield `Mixed column: ${column} has the fields ${owner} and ${field}`
        owners.set(column, owner)
      }
    }
  }
}
