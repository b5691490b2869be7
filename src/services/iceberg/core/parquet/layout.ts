// Maps an Iceberg schema to a Parquet schema, as Appendix A of the Iceberg specification requires.
import { column, decimalOf, type Column, type Primitive, type Struct } from '../format/columns.ts'
import type { LeafType, SchemaElement } from './leaf.ts'

type Physical = Omit<SchemaElement, 'name'>

const timestamp = (isAdjustedToUTC: boolean): Physical => ({
  type: 'INT64',
  logical_type: { type: 'TIMESTAMP', isAdjustedToUTC, unit: 'MICROS' },
})

const PHYSICAL: Readonly<Record<string, readonly [Physical, width: number]>> = {
  boolean: [{ type: 'BOOLEAN' }, 1],
  int: [{ type: 'INT32' }, 4],
  long: [{ type: 'INT64' }, 8],
  float: [{ type: 'FLOAT' }, 4],
  double: [{ type: 'DOUBLE' }, 8],
  date: [{ type: 'INT32', converted_type: 'DATE', logical_type: { type: 'DATE' } }, 4],
  timestamp: [timestamp(false), 8],
  timestamptz: [{ ...timestamp(true), converted_type: 'TIMESTAMP_MICROS' }, 8],
  string: [{ type: 'BYTE_ARRAY', converted_type: 'UTF8', logical_type: { type: 'STRING' } }, 0],
  binary: [{ type: 'BYTE_ARRAY' }, 0],
}

function physicalOf(type: Primitive): readonly [Physical, width: number] {
  const decimal = decimalOf(type)
  if (decimal === null) return PHYSICAL[type] as [Physical, number]
  const logical_type = { type: 'DECIMAL', ...decimal } as const
  const common = { ...decimal, converted_type: 'DECIMAL', logical_type } as const
  if (decimal.precision <= 9) return [{ ...common, type: 'INT32' }, 4]
  if (decimal.precision <= 18) return [{ ...common, type: 'INT64' }, 8]
  const width = Math.ceil((decimal.precision * Math.log2(10) + 1) / 8)
  return [{ ...common, type: 'FIXED_LEN_BYTE_ARRAY', type_length: width }, width]
}

/** A Parquet schema. */
export interface Layout {
  readonly elements: SchemaElement[]
  /** The primitive columns, depth first. */
  readonly leaves: readonly LeafType[]
  /** The leaves `[from, to)` of each column, by its id. */
  readonly spans: ReadonlyMap<number, readonly [from: number, to: number]>
}

/** Lays out a table's columns. */
export function layoutOf(schema: Struct): Layout {
  const elements: SchemaElement[] = [{ name: 'table', num_children: schema.fields.length }]
  const leaves: LeafType[] = []
  const spans = new Map<number, [number, number]>()
  type Place = Omit<LeafType, 'element' | 'width'>
  const add = ({ id, name, required, type }: Column, parent: Place): void => {
    const from = leaves.length
    const own = { name, field_id: id, repetition_type: required ? 'REQUIRED' : 'OPTIONAL' } as const
    const definitionMax = parent.definitionMax + (required ? 0 : 1)
    const place = { ...parent, path: [...parent.path, name], definitionMax }
    const repeat = (kind: 'LIST' | 'MAP', group: string, children: Column[]): void => {
      elements.push(
        { ...own, num_children: 1, converted_type: kind, logical_type: { type: kind } },
        { name: group, repetition_type: 'REPEATED', num_children: children.length },
      )
      const [path, repetitionMax] = [[...place.path, group], place.repetitionMax + 1]
      const inner = { path, repetitionMax, definitionMax: definitionMax + 1 }
      for (const child of children) add(child, inner)
    }
    if (typeof type === 'string') {
      const [physical, width] = physicalOf(type)
      const element = { ...own, ...physical }
      elements.push(element)
      leaves.push({ ...place, element, width })
    } else if (type.type === 'struct') {
      elements.push({ ...own, num_children: type.fields.length })
      for (const field of type.fields) add(field, place)
    } else if (type.type === 'list') {
      repeat('LIST', 'list', [column(type['element-id'], 'element', type.element)])
    } else {
      const key = { ...column(type['key-id'], 'key', type.key), required: true }
      repeat('MAP', 'key_value', [key, column(type['value-id'], 'value', type.value)])
    }
    spans.set(id, [from, leaves.length])
  }
  for (const field of schema.fields) add(field, { path: [], repetitionMax: 0, definitionMax: 0 })
  return { elements, leaves, spans }
}
