// Compiles the function that splits a decoded value into the leaves of a file. One function serves
// one writer's schema and one version of the table's columns.
import { PayloadError } from '../../../schemas/core/codec/codec.ts'
import type { Value } from '../../../schemas/core/shape.ts'
import { RECORD_COLUMNS, type Column, type ColumnType, type Schema } from '../format/columns.ts'
import type { Layout } from '../parquet/layout.ts'
import type { Leaf, LeafType } from '../parquet/leaf.ts'
import type { Feed } from './evolve.ts'

/** Adds a value's entries. `definition` is the level of its parent. It throws as a Feed does. */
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
  INT32: (leaf, value: number | bigint | boolean) => leaf.int32(Number(value)),
  INT64: (leaf, value: number | bigint | boolean) => leaf.int64(BigInt(value)),
  FLOAT: (leaf, value: number) => leaf.float32(value),
  DOUBLE: (leaf, value: number) => leaf.float64(value),
  FIXED_LEN_BYTE_ARRAY: (leaf, value: bigint) => leaf.fixed(value),
  BYTE_ARRAY: (leaf, value: string | Uint8Array) =>
    typeof value === 'string' ? leaf.text(value) : leaf.bytes(value),
}

/** Returns the shredder for all columns after the RECORD_COLUMNS. */
export function shredderOf(
  { schema, layout }: { readonly schema: Schema; readonly layout: Layout },
  top: Feed,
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
  const struct = (fields: readonly Column[], { members }: Feed, depth: number): Shredder => {
    const parts = fields.map(({ id, type }) => {
      const member = members?.get(id)
      if (member === undefined) return { pick: () => null, shred: absent(id) }
      return { pick: member.pick, shred: optional(id, type, member.feed, depth) }
    })
    return (leaves, value, repetition, definition) => {
      for (const { pick, shred } of parts) {
        shred(leaves, value === null ? null : pick(value), repetition, definition)
      }
    }
  }
  const optional = (id: number, type: ColumnType, feed: Feed, depth: number): Shredder => {
    const [ifNull, otherwise] = [absent(id), present(id, type, feed, depth)]
    const { convert } = feed
    return (leaves, given, repetition, definition) => {
      const value = given === null || convert === undefined ? given : convert(given)
      if (value === null) ifNull(leaves, value, repetition, definition)
      else otherwise(leaves, value, repetition, definition + 1)
    }
  }
  /** `depth` counts the lists and maps around the column. */
  const present = (id: number, type: ColumnType, feed: Feed, depth: number): Shredder => {
    if (typeof type === 'string') {
      const [at] = spanOf(id)
      const put = PUTS[(layout.leaves[at] as LeafType).element.type ?? ''] as Put
      return (leaves, value, repetition, definition) => {
        const leaf = leaves[at] as Leaf
        leaf.level(repetition, definition)
        put(leaf, value as never)
      }
    }
    if (type.type === 'struct') return struct(type.fields, feed, depth)
    const nested = feed as Required<Feed>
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
        shredKey(leaves, nested.key.convert?.(key) ?? key, level, definition + 1)
        shredValue(leaves, item, level, definition + 1)
        level = depth + 1
      }
    }
  }
  const row = struct(schema.fields.slice(RECORD_COLUMNS.length), top, 0)
  return (leaves, value, repetition, definition) => {
    entries = 0
    row(leaves, value, repetition, definition)
  }
}
