// Rows and changes between brokers. The codec has no null numbers, so a negative one stands in.
import type { Field } from '../../../wire/schema.ts'
import type { Row } from '../ports/table-index.ts'
import type { Change, Written } from '../ports/tables.ts'

const NULLABLE = { nullFrom: 0, default: null }
const UNSET = -3

/** The decoded form of `ROW`. */
export interface WireRow extends Omit<Row, 'expiresMs'> {
  readonly expiresMs: number
}

/** The fields of a row. */
export const ROW: readonly Field[] = [
  ['key', 'bytes'],
  ['revision', 'int64'],
  ['timestampMs', 'float64'],
  ['expiresMs', 'float64'],
  ['contentType', 'string', NULLABLE],
  ['causal', 'bytes', NULLABLE],
  ['value', 'bytes', NULLABLE],
]

/** Prepares a row for the codec. */
export const packRow = (row: Row): WireRow => withExpiry(row, row.expiresMs ?? UNSET)

/** The inverse of `packRow`. */
export const unpackRow = (row: WireRow): Row =>
  withExpiry(row, row.expiresMs === UNSET ? null : row.expiresMs)

/** A literal is faster than a spread. */
function withExpiry<T>(row: Row, expiresMs: T): Omit<Row, 'expiresMs'> & { expiresMs: T } {
  const { key, revision, timestampMs, contentType, causal, value } = row
  return { key, revision, timestampMs, expiresMs, contentType, causal, value }
}

/** The approximate size of rows or changes. */
export const bytesOf = (items: readonly { key: Uint8Array; value?: Uint8Array | null }[]): number =>
  items.reduce((sum, { key, value }) => sum + 64 + key.length + (value?.length ?? 0), 0)

/** The decoded form of `CHANGE`. */
export interface WireChange {
  readonly kind: string
  readonly key: Uint8Array
  readonly value: Uint8Array | null
  readonly contentType: string | null
  readonly by: string | null
  readonly ifRevision: number
  readonly ttlMs: number
  readonly context: string | null
}

/** The fields of a change. */
export const CHANGE: readonly Field[] = [
  ['kind', 'string'],
  ['key', 'bytes'],
  ['value', 'bytes', NULLABLE],
  ['contentType', 'string', NULLABLE],
  ['by', 'string', NULLABLE],
  ['ifRevision', 'int64'],
  ['ttlMs', 'int64'],
  ['context', 'string', NULLABLE],
]

/** Prepares a change for the codec. */
export const packChange = (change: Change): WireChange => ({
  kind: change.kind,
  key: change.key,
  value: change.value?.bytes ?? null,
  contentType: change.value?.contentType ?? null,
  by: change.by ?? null,
  ifRevision: change.ifRevision ?? UNSET,
  ttlMs: change.ttlMs ?? UNSET,
  context: change.context ?? null,
})

/** The inverse of `packChange`. */
export const unpackChange = (change: WireChange): Change => ({
  kind: change.kind as Change['kind'],
  key: change.key,
  value:
    change.value === null ? undefined : { bytes: change.value, contentType: change.contentType },
  by: change.by ?? undefined,
  ifRevision: change.ifRevision === UNSET ? undefined : change.ifRevision,
  ttlMs: change.ttlMs === UNSET ? undefined : change.ttlMs,
  context: change.context ?? undefined,
})

const RESULT: readonly Field[] = [
  ['revision', 'int64'],
  ['isFailed', 'bool'],
  ['value', 'string', NULLABLE],
]

/** The fields of a `Written`. */
export const WRITTEN: readonly Field[] = [
  ['isApplied', 'bool'],
  ['results', '[]struct', { fields: RESULT }],
]

/** The approximate size of a `Written`. */
export const writtenBytes = ({ results }: Written): number => 32 * results.length
