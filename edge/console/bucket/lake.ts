// Reads the figures of an Iceberg table from the metadata that the catalog returns.
import type { Bounds } from '../../../src/ports/upstream.ts'
import type { ColumnType } from '../../../src/services/iceberg/core/format/columns.ts'
import type { Snapshot } from '../../../src/services/iceberg/core/format/metadata.ts'

/** Returns a count from a snapshot's summary. A table without a snapshot has nothing. */
export const countOf = (snapshot: Snapshot | undefined, name: string): number =>
  Number(snapshot?.summary[name] ?? 0)

/** How far a table is behind its topic. */
export interface Lag {
  readonly offsets: number
  /** False if the end of some partition is unknown, so that the lag may be larger. */
  readonly isExact: boolean
}

/** Compares a table's next offsets with the partitions' bounds. Unknown bounds are null. */
export function lagOf(nextOffsets: readonly number[], bounds: readonly (Bounds | null)[]): Lag {
  const behind = bounds.map((own, at) =>
    own === null ? 0 : Math.max(own.end - Math.max(nextOffsets[at] ?? 0, own.start), 0),
  )
  return {
    offsets: behind.reduce((sum, offsets) => sum + offsets, 0),
    isExact: bounds.every((own) => own !== null && own.isArchiveEnd !== true),
  }
}

/** Writes a type on one line: `list<struct<key: string>>`. */
export function typeText(type: ColumnType): string {
  if (typeof type === 'string') return type
  if (type.type === 'list') return `list<${typeText(type.element)}>`
  if (type.type === 'map') return `map<${typeText(type.key)}, ${typeText(type.value)}>`
  return `struct<${type.fields.map((one) => `${one.name}: ${typeText(one.type)}`).join(', ')}>`
}
