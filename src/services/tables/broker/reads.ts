// Reads by key: current values, the version at a revision, and the kept history.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Field } from '../../../wire/schema.ts'
import { checkKeys, invalid, tombstoneOf } from '../core/decide.ts'
import { entryOf, type Table } from '../core/entry.ts'
import { partitionOf } from '../core/record.ts'
import type { Row } from '../ports/table-index.ts'
import { ABSENT } from '../ports/tables.ts'
import type { Entry, Lookup, Page, Paging, TableCall } from '../ports/tables.ts'
import type { Attempt } from './context.ts'
import { ROW, bytesOf, packRow, unpackRow, type WireRow } from './fields.ts'
import { Gathering } from './gathering.ts'
import type { TableMetrics } from './metrics.ts'
import type { TableReplica } from './replica.ts'
import type { Destination, Invoke, TableRouter } from './router.ts'

/** The values that one read may return from one partition. */
const READ_BYTES_MAX = 16 * MiB
/** The keys of one call to the index, which knows no limit in bytes. */
const CHUNK_KEYS = 64
/** Limits of a page of history. */
const PAGE_ROWS_MAX = 1000
const PAGE_BYTES_MAX = 4 * MiB
const END = Number.MAX_SAFE_INTEGER
const NO_ROW = packRow({ ...tombstoneOf(new Uint8Array(0), 0), revision: ABSENT })
/** The revision of a row that a joint get leaves open. */
const OPEN = -2
const OPEN_ROW = { ...NO_ROW, revision: OPEN }

interface GetRequest {
  /** Whether the lookups are current values for several callers. See `Gathering`. */
  readonly isJoint: boolean
  readonly minRevision: number
  /** `atRevision` is -1 for the current version. */
  readonly lookups: readonly { readonly key: Uint8Array; readonly atRevision: number }[]
}

interface HistoryRequest {
  readonly key: Uint8Array
  readonly from: number
  readonly to: number
  readonly rowsMax: number
  readonly isDescending: boolean
}

interface Found {
  readonly rows: readonly WireRow[]
  readonly hasMore: boolean
}

const LOOKUP: readonly Field[] = [
  ['key', 'bytes'],
  ['atRevision', 'int64'],
]
const FOUND: readonly Field[] = [
  ['rows', '[]struct', { fields: ROW }],
  ['hasMore', 'bool'],
]

/** Reads tables by key. */
export class Reads {
  readonly #clock: Clock
  readonly #get: Invoke<GetRequest, Found>
  readonly #history: Invoke<HistoryRequest, Found>
  readonly #gathering: Gathering<Lookup, (Entry | null)[]>

  constructor(router: TableRouter, metrics: TableMetrics, clock: Clock) {
    this.#clock = clock
    this.#get = router.define<GetRequest, Found>({
      method: ['GetFromTable', 120, 'forward'],
      kind: 'query',
      request: [
        ['isJoint', 'bool'],
        ['minRevision', 'int64'],
        ['lookups', '[]struct', { fields: LOOKUP }],
      ],
      response: FOUND,
      sizes: { request: ({ lookups }) => bytesOf(lookups), response: ({ rows }) => bytesOf(rows) },
      run: (replica, request, attempt) => {
        metrics.reads.value += request.lookups.length
        if (request.isJoint) return lookUpSettled(replica, request, attempt)
        return this.#lookUp(replica, request, attempt)
      },
    })
    this.#gathering = new Gathering(clock, {
      together: (to, lookups) => this.#getJointly(to, lookups),
      alone: (to, lookup) => this.#getFrom(to, {}, [lookup]),
      isWrite: false,
    })
    this.#history = router.define<HistoryRequest, Found>({
      method: ['ReadTableHistory', 122, 'forward'],
      kind: 'query',
      request: [
        ['key', 'bytes'],
        ['from', 'int64'],
        ['to', 'int64'],
        ['rowsMax', 'int32'],
        ['isDescending', 'bool'],
      ],
      response: FOUND,
      async run(replica, { key, from, to, rowsMax, isDescending }, attempt) {
        // A get waits for the key's lock, and deletes it if it has expired.
        await replica.catchUp(attempt)
        await replica.liveRows(attempt, [key])
        const limits = { rowsMax, isDescending, bytesMax: PAGE_BYTES_MAX, nowMs: 0 }
        const found = await replica.applier.read((index) =>
          index.history(key, { from, to }, limits),
        )
        return { rows: found.rows.map(packRow), hasMore: found.hasMore }
      },
    })
  }

  /** See `Tables.get`. It may throw instead of rejecting. */
  get(table: Table, call: TableCall, lookups: readonly Lookup[]): Promise<(Entry | null)[]> {
    checkKeys(lookups)
    const only = lookups.length === 1 ? lookups[0] : undefined
    if (only === undefined) return this.#getMany(table, call, lookups)
    const partition = partitionOf(only.key, table.partitions)
    const isCurrent = only.atRevision === undefined && only.minRevision === undefined
    return isCurrent && call.consistency !== 'any' && call.signal === undefined
      ? this.#gathering.add(table, partition, only)
      : this.#getFrom({ table, partition }, call, lookups)
  }

  async #getMany(table: Table, call: TableCall, all: readonly Lookup[]): Promise<(Entry | null)[]> {
    const entries = all.map((): Entry | null => null)
    const groups = Map.groupBy(all.entries(), ([, { key }]) => partitionOf(key, table.partitions))
    const read = async ([partition, group]: [number, [number, Lookup][]]): Promise<void> => {
      const lookups = group.map(([, lookup]) => lookup)
      const found = await this.#getFrom({ table, partition }, call, lookups)
      for (const [at, [place]] of group.entries()) entries[place] = found[at] ?? null
    }
    await Promise.all(Array.from(groups, read))
    return entries
  }

  async #getFrom(
    to: Destination,
    call: Omit<TableCall, 'table'>,
    wanted: readonly Lookup[],
  ): Promise<(Entry | null)[]> {
    let minRevision = -1
    const lookups = wanted.map((lookup) => {
      const atRevision = revisionOf(lookup.atRevision)
      minRevision = Math.max(minRevision, atRevision, revisionOf(lookup.minRevision))
      return { key: lookup.key, atRevision }
    })
    const { rows } = await this.#get(to, { isJoint: false, minRevision, lookups }, call)
    return rows.map((row) => liveEntry(row, to.table))
  }

  async #getJointly(
    to: Destination,
    wanted: readonly Lookup[],
  ): Promise<([Entry | null] | undefined)[]> {
    const lookups = wanted.map(({ key }) => ({ key, atRevision: -1 }))
    const request = { isJoint: true, minRevision: -1, lookups }
    const { rows } = await this.#get(to, request, { isOnce: true })
    return rows.map((row) => (row.revision === OPEN ? undefined : [liveEntry(row, to.table)]))
  }

  /** See `Tables.history`. The cursor is the last revision of the previous page. */
  async history(table: Table, call: TableCall, key: Uint8Array, paging: Paging): Promise<Page> {
    const { cursor, isDescending } = paging
    checkKeys([{ key }])
    if (cursor !== null && !/^\d{1,15}$/.test(cursor)) throw invalid('The cursor is invalid')
    const { rows, hasMore } = await this.#history(
      { table, partition: partitionOf(key, table.partitions) },
      {
        key,
        from: cursor === null || isDescending ? 0 : Number(cursor) + 1,
        to: cursor === null || !isDescending ? END : Number(cursor),
        rowsMax: Math.max(1, Math.min(paging.limit, PAGE_ROWS_MAX)),
        isDescending,
      },
      call,
    )
    const entries = rows.map((row) => entryOf(unpackRow(row), table))
    return { entries, cursor: hasMore ? String(entries.at(-1)?.revision) : null }
  }

  async #lookUp(replica: TableReplica, request: GetRequest, attempt: Attempt): Promise<Found> {
    const { lookups, minRevision } = request
    const rows: WireRow[] = []
    await replica.catchUp(attempt, minRevision)
    for (let from = 0; from < lookups.length; from += CHUNK_KEYS) {
      const chunk = lookups.slice(from, from + CHUNK_KEYS)
      const keys = chunk.map(({ key }) => key)
      const current = await replica.liveRows(attempt, keys, minRevision >= 0)
      for (const [at, { key, atRevision }] of chunk.entries()) {
        let row = current[at] ?? null
        const isCurrent = atRevision < 0 || (row !== null && row.revision <= atRevision)
        if (!isCurrent) row = await this.#rowAt(replica, key, atRevision)
        rows.push(row === null ? NO_ROW : packRow(row))
      }
      if (bytesOf(rows) > READ_BYTES_MAX && lookups.length > 1) {
        const text = `The values exceed ${READ_BYTES_MAX} bytes: ask for fewer keys`
        throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, text)
      }
    }
    return { rows, hasMore: false }
  }

  /** Returns the version that was current at a revision. Versions are dropped oldest first. */
  async #rowAt(replica: TableReplica, key: Uint8Array, revision: number): Promise<Row | null> {
    const { applier, table } = replica
    const nearest = async (from: number, to: number): Promise<Row | undefined> => {
      const limits = { rowsMax: 1, bytesMax: 0, isDescending: from === 0, nowMs: 0 }
      return (await applier.read((index) => index.history(key, { from, to }, limits))).rows[0]
    }
    const [row, next] = await Promise.all([nearest(0, revision + 1), nearest(revision + 1, END)])
    // Compaction may have removed versions below an old one before this index got them.
    const isKept = next === undefined || next.timestampMs + table.historyMs > this.#clock.wallMs()
    if (row !== undefined && (isKept || row.revision === revision)) return row
    // The key was absent only if no version of that time has been dropped.
    const { historyFrom } = await applier.read((index) => index.status())
    const { cleanedTo } = replica.replica.log.purgeOffset
    if (isKept && revision >= Math.max(historyFrom, cleanedTo - 1)) return null
    const text = `Revision ${revision} is older than the kept history: see table.history.ms`
    throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, text)
  }
}

/** Leaves the keys open that would need a wait, or would make the response too large. */
async function lookUpSettled(
  replica: TableReplica,
  { lookups }: GetRequest,
  attempt: Attempt,
): Promise<Found> {
  await replica.catchUp(attempt)
  let bytes = 0
  const rows = (await replica.settledRows(lookups.map(({ key }) => key))).map((row) => {
    if (row === undefined || (bytes += row?.value?.length ?? 0) > READ_BYTES_MAX) return OPEN_ROW
    return row === null ? NO_ROW : packRow(row)
  })
  return { rows, hasMore: false }
}

const liveEntry = (row: WireRow, table: Table): Entry | null =>
  row.value === null ? null : entryOf(unpackRow(row), table)

function revisionOf(given: number | undefined): number {
  if (given === undefined) return -1
  if (Number.isSafeInteger(given) && given >= 0 && given < END) return given
  throw invalid('The revision is invalid')
}
