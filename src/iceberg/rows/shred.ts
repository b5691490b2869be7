// Compiles the function that splits a decoded value into the leaves of a file. One function serves
// one writer's schema and one version of the table's columns.
import { PayloadError } from '../../schema/codec/codec.ts'
import type { Value } from '../../schema/shape.ts'
import { RECORD_COLUMNS, type Column, type ColumnType, type Schema } from '../format/columns.ts'
import type { Layout } from '../parquet/layout.ts'
import type { Leaf, LeafType } from '../parquet/leaf.ts'
import type { Binding } from './evolve.ts'
import type { Member, Source } from './source.ts'

/** Adds a value's entries. `definition` is the level of its parent. May throw PayloadError. */
export type Shredder = (
  leaves: readonly Leaf[],
  value: Value,
  repetition: number,
  definition: number,
) => void

/** The most entries of one row. A null item takes one byte, but an entry in each leaf. */
const ROW_ENTRIES_MAX = 1 << 24

type Put = (leaf: Leaf, value: never) => void

const PUTS: Readonly<Record<string, Put>> = {
  BOOLEAN: (leaf, value: boolean) => leaf.boolean(value),
  INT32: (leaf, value: number | bigint) => leaf.int32(Number(value)),
  INT64: (leaf, value: number | bigint) => leaf.int64(BigInt(value)),
  FLOAT: (leaf, value: number) => leaf.float32(value),
  DOUBLE: (leaf, value: number) => leaf.float64(value),
  FIXED_LEN_BYTE_ARRAY: (leaf, value: bigint) => leaf.fixed(value),
  BYTE_ARRAY: (leaf, value: string | Uint8Array) =>
    typeof value === 'string' ? leaf.text(value) : leaf.bytes(value),
}

/** Returns the shredder for all columns after the RECORD_COLUMNS. */
export function shredderOf(
  { schema, layout }: { readonly schema: Schema; readonly layout: Layout },
  members: readonly Member[],
  binding: Binding,
): Shredder {
  const spanOf = (id: number): readonly [number, number] => layout.spans.get(id) ?? [0, 0]
  let entries = 0
  const spend = (id: number, items: number): void => {
    const [from, to] = spanOf(id)
    entries += items * (to - from)
    if (entries > ROW_ENTRIES_MAX) throw new PayloadError('has too many nested values for one row')
  }
  const absent = (id: number): Shredder => {
    const [from, to] = spanOf(id)
    return (leaves, _, repetition, definition) => {
      for (let at = from; at < to; at++) (leaves[at] as Leaf).level(repetition, definition)
    }
  }
  const struct = (fields: readonly Column[], own: readonly Member[], depth: number): Shredder => {
    const byId = new Map(own.map((member) => [binding.get(member), member]))
    const parts = fields.map(({ id, type }) => {
      const member = byId.get(id)
      if (member === undefined) return { pick: () => null, shred: absent(id) }
      return { pick: member.pick, shred: optional(id, type, member.source, depth) }
    })
    return (leaves, value, repetition, definition) => {
      for (const { pick, shred } of parts) {
        shred(leaves, value === null ? null : pick(value as Value[]), repetition, definition)
      }
    }
  }
  const optional = (id: number, type: ColumnType, source: Source, depth: number): Shredder => {
    const [ifNull, otherwise] = [absent(id), present(id, type, source, depth)]
    return (leaves, value, repetition, definition) => {
      if (value === null) ifNull(leaves, value, repetition, definition)
      else otherwise(leaves, value, repetition, definition + 1)
    }
  }
  /** `depth` counts the lists and maps around the column. */
  const present = (id: number, type: ColumnType, source: Source, depth: number): Shredder => {
    if (typeof type === 'string') {
      const [at] = spanOf(id)
      const put = PUTS[(layout.leaves[at] as LeafType).element.type ?? ''] as Put
      const convert = 'convert' in source ? source.convert : undefined
      return (leaves, value, repetition, definition) => {
        const leaf = leaves[at] as Leaf
        leaf.level(repetition, definition)
        put(leaf, (convert === undefined ? value : convert(value)) as never)
      }
    }
    if (type.type === 'struct') {
      return struct(type.fields, (source as Extract<Source, { type: 'struct' }>).members, depth)
    }
    const nested = source as Extract<Source, { type: 'map' }>
    const ifEmpty = absent(id)
    if (type.type === 'list') {
      const element = optional(type['element-id'], type.element, nested.of, depth + 1)
      return (leaves, value, repetition, definition) => {
        const items = value as Value[]
        spend(id, items.length)
        if (items.length === 0) ifEmpty(leaves, null, repetition, definition)
        for (let at = 0; at < items.length; at++) {
          element(leaves, items[at] as Value, at === 0 ? repetition : depth + 1, definition + 1)
        }
      }
    }
    const shredKey = present(type['key-id'], type.key, nested.key, depth + 1)
    const shredValue = optional(type['value-id'], type.value, nested.of, depth + 1)
    return (leaves, value, repetition, definition) => {
      const map = value as ReadonlyMap<Value, Value>
      spend(id, map.size)
      if (map.size === 0) ifEmpty(leaves, null, repetition, definition)
      let level = repetition
      for (const [key, item] of map) {
        shredKey(leaves, key, level, definition + 1)
        shredValue(leaves, item, level, definition + 1)
        level = depth + 1
      }
    }
  }
  const row = struct(schema.fields.slice(RECORD_COLUMNS.length), members, 0)
  return (leaves, value, repetition, definition) => {
    entries = 0
    row(leaves, value, repetition, definition)
  }
}
