// Decides an atomic list of changes on the current rows of its keys. The result is plain rows, so
// replicas evaluate nothing and compaction cannot change an outcome.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { Row } from '../ports/table-index.ts'
import { ABSENT, PRESENT, type Change, type Written } from '../ports/tables.ts'
import { wins, writtenAt, writtenMsOf } from './conflicts/last-write.ts'
import { checkMode, isUnconditional, namesRevision, type Mode } from './conflicts/modes.ts'
import { expiredVersion, succeeding } from './conflicts/shared.ts'
import { contextOf, writeSibling } from './conflicts/siblings.ts'
import type { Table } from './entry.ts'
import { KEYS_PER_CALL_MAX, NEVER, contentTypeFault, expiryOf, keyFault, keyId } from './record.ts'
import type { NewRow } from './record.ts'

/** The longest time to live: a hundred years. */
const TTL_MS_MAX = 876_000 * 3_600_000
const INTEGER = /^-?\d{1,19}$/
const INTEGER_BYTES_MAX = 64
const encoder = new TextEncoder()

/** The state on which a write is decided. */
export interface Situation {
  readonly table: Table
  /** The live row of each key. Null if it is absent, deleted or expired, or was not read. */
  readonly rows: readonly (Row | null)[]
  /** Like `rows`, but with the deletions that the index still has. */
  readonly lastRows: readonly (Row | null)[]
  /** The revision of the first new row. The others follow without a gap. */
  readonly revision: number
  readonly nowMs: number
  /** The room for the key, value and headers of one record. */
  readonly bytesMax: number
  /** The time at which a gateway stored the write in the intake. */
  readonly acceptedMs?: number | undefined
  /** The time at which a gateway sent a direct write. */
  readonly sentMs?: number | undefined
}

/** The rows to append, and the result once they are committed. */
export interface Decision<T> {
  readonly rows: readonly NewRow[]
  readonly result: T
}

/** Builds the error for a request that can never succeed. */
export const invalid = (text: string): KafkaError => new KafkaError(ErrorCode.INVALID_RECORD, text)

/** Throws INVALID_RECORD unless a call may name these keys. */
export function checkKeys(items: readonly { readonly key: Uint8Array }[]): void {
  if (items.length > KEYS_PER_CALL_MAX) {
    throw invalid(`A request may name at most ${KEYS_PER_CALL_MAX} keys, not ${items.length}`)
  }
  for (const { key } of items) {
    const fault = keyFault(key)
    if (fault !== null) throw invalid(fault)
  }
}

/** Throws INVALID_RECORD unless the changes are well formed. */
export function checkChanges(changes: readonly Change[], table: Mode): void {
  checkKeys(changes)
  if (changes.length > 1 && new Set(changes.map(({ key }) => keyId(key))).size < changes.length) {
    throw invalid('A batch may name each key only once')
  }
  for (const change of changes) {
    const fault = changeFault(change)
    if (fault !== null) throw invalid(fault)
    checkMode(table, change)
  }
}

function changeFault({ kind, value, by = '1', ifRevision = 0, ttlMs = 0 }: Change): string | null {
  if (!Number.isSafeInteger(ifRevision) || ifRevision < PRESENT) return 'The revision is invalid'
  if (!Number.isInteger(ttlMs) || ttlMs < 0 || ttlMs > TTL_MS_MAX) {
    return `A time to live must be 0 to ${TTL_MS_MAX} milliseconds`
  }
  if (kind === 'increment' && integerOf(by) === null) return 'The step must be a 64-bit integer'
  if (kind !== 'put') return null
  if (value === undefined) return 'A put needs a value'
  return value.contentType === null ? null : contentTypeFault(value.contentType)
}

/** Whether the changes can be decided without the current rows. */
export const isBlind = (changes: readonly Change[], { conflicts, isShared }: Table): boolean =>
  conflicts !== 'siblings' && isShared !== true && changes.every(isUnconditional)

/** Decides all changes or none. Throws INVALID_RECORD if an increment is impossible. */
export function decide(changes: readonly Change[], situation: Situation): Decision<Written> {
  const { table } = situation
  if (table.isShared === true && !changes.every(isUnconditional)) {
    throw invalid(
      'A shared table takes no conditions and no increments, because another cluster may write ' +
        'the key at the same time: use an ordered table',
    )
  }
  const current = (at: number): number => situation.rows[at]?.revision ?? ABSENT
  const failures = changes.map(({ ifRevision }, at) => !holds(ifRevision, current(at)))
  const isApplied = !failures.includes(true)
  const rows: NewRow[] = []
  const results = changes.map((change, at) => {
    const last = situation.lastRows[at] ?? null
    if (!isApplied || change.kind === 'check' || hasLost(situation, last)) {
      return { revision: current(at), isFailed: failures[at] === true, value: null }
    }
    const revision = situation.revision + rows.length
    const plain = rowAfter(change, situation.rows[at] ?? null, situation)
    const row = resolved(change, { plain, last, revision }, situation)
    rows.push(table.isShared === true ? succeeding(table, { ...row, revision }, last) : row)
    const value = change.kind === 'increment' && row.value !== null ? keyId(row.value) : null
    return { revision, isFailed: false, value }
  })
  return { rows, result: { isApplied, results } }
}

const holds = (condition: number | undefined, revision: number): boolean =>
  condition === undefined || (condition === PRESENT ? revision !== ABSENT : condition === revision)

/** Returns the row that deletes a key. */
export const tombstoneOf = (key: Uint8Array, timestampMs: number): NewRow => {
  return { key, timestampMs, expiresMs: null, contentType: null, causal: null, value: null }
}

/** Returns the row that deletes an expired one. It is no newer write than that one was. */
export function expiryTombstoneOf(row: Row, table: Table, nowMs: number): NewRow {
  const { conflicts, isShared } = table
  if (isShared === true)
    return { ...tombstoneOf(row.key, nowMs), causal: expiredVersion(table, row) }
  const causal =
    conflicts === 'last-write-wins' ? writtenAt(Math.min(writtenMsOf(row), nowMs)) : null
  return { ...tombstoneOf(row.key, nowMs), causal }
}

const hasLost = ({ table, acceptedMs }: Situation, last: Row | null): boolean =>
  table.conflicts === 'last-write-wins' && acceptedMs !== undefined && !wins(acceptedMs, last)

/** Adapts the row of a change to the table's conflict mode. */
function resolved(
  change: Change,
  { plain, last, revision }: { plain: NewRow; last: Row | null; revision: number },
  { table, nowMs, bytesMax, acceptedMs, sentMs }: Situation,
): NewRow {
  const writtenMs = acceptedMs === undefined ? sentMs : Math.min(acceptedMs, nowMs)
  if (table.conflicts === 'last-write-wins' && writtenMs !== undefined) {
    return { ...plain, causal: writtenAt(writtenMs) }
  }
  if (table.conflicts !== 'siblings') return plain
  // The mode may have changed since another broker checked the request.
  checkMode(table, change)
  const { key, kind } = change
  const context = namesRevision(change) && last ? contextOf(table.id, last) : change.context
  const value = kind === 'put' ? (change.value ?? null) : null
  const isDrained = acceptedMs !== undefined
  const write = { key, value, context, revision, isDrained, bytesMax }
  const row = { ...plain, ...writeSibling(table.id, last, write) }
  if (row.value === null || last === null) return row
  if (kind === 'put') {
    // Siblings live as long as the newest put says, and one from the intake may be older.
    const { timestampMs, expiresMs, value: newer } = last
    const isOlder = isDrained && newer !== null && timestampMs > row.timestampMs
    return isOlder ? { ...row, timestampMs, expiresMs } : row
  }
  return { ...row, expiresMs: expiryOf(last, table.ttlMs) ?? last.expiresMs }
}

function rowAfter(change: Change, before: Row | null, situation: Situation): NewRow {
  const { kind, key, value, ttlMs } = change
  const { nowMs, acceptedMs = nowMs } = situation
  // A tombstone's retention starts now, because older puts may still wait in another store.
  if (kind === 'delete') return tombstoneOf(key, nowMs)
  const writtenMs = Math.min(acceptedMs, nowMs)
  const empty = tombstoneOf(key, writtenMs)
  const expiresMs = ttlMs === undefined ? null : ttlMs === 0 ? NEVER : writtenMs + ttlMs
  if (kind === 'put' && value !== undefined) {
    return { ...empty, expiresMs, contentType: value.contentType, value: value.bytes }
  }
  // A counter stores its expiry, so it can count the requests of one window. The table's time to
  // live would start again with each increment.
  const tableMs = situation.table.ttlMs
  const kept = before && (before.expiresMs ?? expiryOf(before, tableMs))
  return {
    ...empty,
    expiresMs: kept ?? expiresMs ?? (tableMs > 0 ? writtenMs + tableMs : null),
    contentType: 'application/json',
    value: encoder.encode(sumOf(before?.value ?? null, change.by ?? '1')),
  }
}

function sumOf(value: Uint8Array | null, by: string): string {
  const start =
    value === null ? 0n : value.length > INTEGER_BYTES_MAX ? null : integerOf(keyId(value).trim())
  if (start === null) throw invalid('Cannot increment the key: its value is no 64-bit integer')
  const sum = start + BigInt(by)
  if (BigInt.asIntN(64, sum) === sum) return String(sum)
  throw invalid(`Cannot increment the key: ${start} + ${by} overflows a 64-bit integer`)
}

function integerOf(text: string): bigint | null {
  const integer = INTEGER.test(text) ? BigInt(text) : null
  return integer !== null && BigInt.asIntN(64, integer) === integer ? integer : null
}
