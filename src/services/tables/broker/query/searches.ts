// Scans, queries and counts across the partitions of a table. A page is made in rounds: each asks
// every partition for its share of rows after the same place, and merges them.
//
// A page is no snapshot. A key that does not change while a client pages appears exactly once. A
// linearizable page has every write that completed before the call, so it waits for the open
// transactions that could change it.
import { hex } from '../../../../base/bytes.ts'
import { KiB, MiB } from '../../../../base/units.ts'
import { sleep } from '../../../../flow/backoff.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import { Semaphore } from '../../../../flow/semaphore.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { Field } from '../../../../wire/schema.ts'
import { invalid } from '../../core/decide.ts'
import { entryOf, type Table } from '../../core/entry.ts'
import { countOrderOf, indexNamesOf, queryFault } from '../../core/query/condition.ts'
import { pageCursor, pagePosition } from '../../core/query/cursor.ts'
import { merge, rowBytes, type Stretch } from '../../core/query/order.ts'
import { TERMS_PER_KEY_MAX } from '../../core/query/terms.ts'
import { KEY_BYTES_MAX } from '../../core/record.ts'
import type { Row, Search, SortKey } from '../../ports/table-index.ts'
import type * as port from '../../ports/tables.ts'
import { timeUp, type Attempt } from '../context.ts'
import { ROW, bytesOf, packRow, unpackRow, type WireRow } from '../fields.ts'
import type { TableReplica } from '../replica.ts'
import type { Invoke, TableRouter } from '../router.ts'

/** The limits of a page. Its last row may exceed the size, and no round begins after the time. */
export const PAGE = { rowsMax: 1000, bytesMax: 4 * MiB, ms: 1000 }
/** The partitions that one call asks at once, and the least size of each one's share. */
const FAN_OUT = 16
const SHARE_BYTES_MIN = 256 * KiB
/** The pages that a broker makes at once. */
const RUNNING = { unitsMax: 32, waitersMax: 4096 }
/** A query waits this long for an index, so that a small table seems to build it at once. */
const BUILD_WAIT = { pauseMs: 50, pausesMax: 20 }
const ALL_KEYS: port.KeyRange = { from: null, to: null }
const NO_QUERY: port.Query = { filter: null, orderBy: null }

/** What a call looks for. */
interface Selection extends Pick<Search, 'query' | 'indexes' | 'range' | 'isDescending'> {
  readonly awaitsLocks: boolean
}

/** A place on the wire. Null is the beginning of a request, and the end in a response. */
interface Place {
  readonly term: Uint8Array | null
  readonly key: Uint8Array | null
}

interface Request extends port.KeyRange, Pick<Search, 'rowsMax' | 'bytesMax' | 'isCount'> {
  /** The query and its indexes, as JSON. */
  readonly json: Uint8Array
  readonly after: Place
  readonly isDescending: boolean
  readonly awaitsLocks: boolean
}

interface Response {
  readonly rows: readonly (WireRow & SortKey)[]
  readonly count: number
  readonly next: Place
}

const NULLABLE = { nullFrom: 0, default: null }
const PLACE: readonly Field[] = [
  ['term', 'bytes', NULLABLE],
  ['key', 'bytes', NULLABLE],
]
const NOWHERE: Place = { term: null, key: null }
const sortKeyOf = ({ term, key }: Place): SortKey | null => term && key && { term, key }
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Checks the bounds of a range, and returns a text that identifies it. */
export function describeRange({ from, to }: port.KeyRange): string {
  if (Math.max(from?.length ?? 0, to?.length ?? 0) > KEY_BYTES_MAX + 1) {
    throw invalid(`A key of a table has at most ${KEY_BYTES_MAX} bytes`)
  }
  return JSON.stringify([from && hex(from), to && hex(to)])
}

/** Reads many keys of a table. */
export class Searches {
  readonly #clock: Clock
  readonly #search: Invoke<Request, Response>
  readonly #running = new Semaphore(RUNNING)

  constructor(router: TableRouter, clock: Clock) {
    this.#clock = clock
    this.#search = router.define<Request, Response>({
      method: ['SearchTable', 130, 'forward'],
      kind: 'query',
      request: [
        ['json', 'bytes'],
        ['from', 'bytes', NULLABLE],
        ['to', 'bytes', NULLABLE],
        ['after', 'struct', { fields: PLACE }],
        ['rowsMax', 'int32'],
        ['bytesMax', 'int32'],
        ['isDescending', 'bool'],
        ['isCount', 'bool'],
        ['awaitsLocks', 'bool'],
      ],
      response: [
        ['rows', '[]struct', { fields: [...ROW, ['term', 'bytes']] }],
        ['count', 'int64'],
        ['next', 'struct', { fields: PLACE }],
      ],
      sizes: { request: ({ json }) => json.length, response: ({ rows }) => bytesOf(rows) },
      run: (replica, request, attempt) => this.#serve(replica, request, attempt),
    })
  }

  /** See `Tables.scan`. */
  scan(
    table: Table,
    call: port.TableCall,
    range: port.KeyRange,
    paging: port.Paging,
  ): Promise<port.Page> {
    return this.#page(table, call, { ...select(table, NO_QUERY), range }, paging)
  }

  /** See `Tables.query`. */
  query(
    table: Table,
    call: port.TableCall,
    query: port.Query,
    paging: port.Paging,
  ): Promise<port.Page> {
    return this.#page(table, call, select(table, query), paging)
  }

  /** See `Tables.count`. */
  async count(table: Table, call: port.TableCall, filter: port.Filter | null): Promise<number> {
    const selection = select(table, { filter, orderBy: null })
    const query = { filter, orderBy: countOrderOf(filter) }
    const request = {
      ...requestOf({ ...selection, query }),
      isCount: true,
      rowsMax: 1,
      bytesMax: 0,
    }
    let total = 0
    await forEachConcurrent(Array(table.partitions).keys(), FAN_OUT, async (partition) => {
      let after = NOWHERE
      do {
        const { count, next } = await this.#search(
          { table, partition },
          { ...request, after },
          call,
        )
        total += count
        after = next
      } while (after.key !== null)
    })
    return total
  }

  /** Returns a linearizable page of a watch's first values. Open transactions do not delay it. */
  values(
    table: Table,
    call: port.TableCall,
    range: port.KeyRange,
    after: SortKey | null,
  ): Promise<Stretch> {
    const selection = { ...select(table, NO_QUERY), range, awaitsLocks: false }
    const linearizable = { ...call, consistency: 'linearizable' } as const
    return this.#collect(table, linearizable, selection, { after, limit: PAGE.rowsMax })
  }

  async #page(
    table: Table,
    call: port.TableCall,
    selected: Selection,
    { limit, cursor, isDescending }: port.Paging,
  ): Promise<port.Page> {
    if (!Number.isInteger(limit) || limit < 1) throw invalid('The limit must be a positive integer')
    const { query, indexes, range } = selected
    const request = JSON.stringify([
      conditionText(query),
      indexes,
      describeRange(range),
      isDescending,
    ])
    const scope = { topicId: table.id, request }
    const after = cursor === null ? null : pagePosition(scope, cursor)
    const wanted = { after, limit: Math.min(limit, PAGE.rowsMax) }
    const { rows, next } = await this.#collect(table, call, { ...selected, isDescending }, wanted)
    return {
      entries: rows.map((row) => entryOf(row, table)),
      cursor: next && pageCursor(scope, next),
    }
  }

  async #collect(
    table: Table,
    call: port.TableCall,
    selection: Selection,
    { after, limit }: { readonly after: SortKey | null; readonly limit: number },
  ): Promise<Stretch> {
    const release = await this.#running.acquire(1)
    const endMs = this.#clock.monotonicMs() + PAGE.ms
    const rows: (Row & SortKey)[] = []
    let [next, bytesMax] = [after, PAGE.bytesMax]
    try {
      do {
        const limits = { ...selection, rowsMax: limit - rows.length, bytesMax }
        const round = await this.#round(table, call, limits, next)
        rows.push(...round.rows)
        for (const row of round.rows) bytesMax -= rowBytes(row)
        next = round.next
      } while (
        next !== null &&
        rows.length < limit &&
        bytesMax > 0 &&
        this.#clock.monotonicMs() < endMs
      )
      return { rows, next }
    } finally {
      release()
    }
  }

  async #round(
    table: Table,
    call: port.TableCall,
    limits: Selection & Pick<Search, 'rowsMax' | 'bytesMax'>,
    after: SortKey | null,
  ): Promise<Stretch> {
    // Keys are spread by hash, so three standard deviations nearly always fill the page.
    const mean = limits.rowsMax / table.partitions
    const request = {
      ...requestOf(limits),
      after: after ?? NOWHERE,
      rowsMax: Math.min(limits.rowsMax, Math.ceil(mean + 3 * Math.sqrt(mean))) + 1,
      bytesMax: Math.max(SHARE_BYTES_MIN, Math.ceil(limits.bytesMax / table.partitions)),
    }
    let merged: Stretch = { rows: [], next: null }
    await forEachConcurrent(Array(table.partitions).keys(), FAN_OUT, async (partition) => {
      const found = await this.#search({ table, partition }, request, call)
      const rows = found.rows.map((row) => ({ ...unpackRow(row), term: row.term }))
      merged = merge(merged, { rows, next: sortKeyOf(found.next) }, limits)
    })
    return merged
  }

  /** Runs on the replica. */
  async #serve(replica: TableReplica, request: Request, attempt: Attempt): Promise<Response> {
    const { json, from, to, after, awaitsLocks, ...limits } = request
    const { applier } = replica
    const isLinearizable = attempt.consistency === 'linearizable'
    await replica.catchUp(attempt)
    const search = {
      ...limits,
      ...(JSON.parse(decoder.decode(json)) as Pick<Search, 'query' | 'indexes'>),
      range: { from, to },
      after: sortKeyOf(after),
      // Later transactions cannot have completed before the call, and might never leave a gap.
      lockedBelow: isLinearizable && awaitsLocks && !replica.isReadOnly ? applier.offset : 0,
    }
    for (let pauses = 0; ;) {
      // The end of a lock may leave an expired row.
      const nowMs = await replica.sweep(attempt)
      const { offset } = applier
      const found = await applier.read((index) => index.search({ ...search, nowMs }))
      if (found.overflow !== undefined) {
        const { index, key } = found.overflow
        throw invalid(
          `The key ${JSON.stringify(decoder.decode(key))} has more than ${TERMS_PER_KEY_MAX} ` +
            `terms for the index ${index}: shorten its value, or change the index`,
        )
      }
      if (found.unbuilt !== null) {
        if (pauses++ === BUILD_WAIT.pausesMax) {
          throw timeUp({ ...attempt, isLast: true }, await unbuilt(replica, found.unbuilt))
        }
        await sleep(this.#clock, BUILD_WAIT.pauseMs)
      } else if (found.isLocked) {
        const isLate = this.#clock.monotonicMs() >= attempt.deadlineMs
        if (!isLate && (await applier.reach(offset + 1, attempt.deadlineMs))) continue
        throw timeUp(attempt, 'An open transaction has locked a key: retry, or read any replica')
      } else {
        const rows = found.rows.map((row) => ({ ...packRow(row), term: row.term }))
        return { rows, count: found.count, next: found.next ?? NOWHERE }
      }
    }
  }
}

/** Checks a query against the table. */
function select({ indexes }: Table, query: port.Query): Selection {
  const fault = queryFault(
    query,
    indexes.map(({ name }) => name),
  )
  if (fault !== null) throw invalid(fault)
  const names = indexNamesOf(query)
  const used = indexes.filter(({ name }) => names.has(name))
  return { query, indexes: used, range: ALL_KEYS, isDescending: false, awaitsLocks: true }
}

/** Describes a query whatever the order of its properties. */
const conditionText = (query: port.Query): string =>
  JSON.stringify(query, ['orderBy', 'filter', 'op', 'filters', 'index', 'term'])

function requestOf(selection: Selection): Omit<Request, 'after' | 'rowsMax' | 'bytesMax'> {
  const { query, indexes, range, isDescending, awaitsLocks } = selection
  const json = encoder.encode(JSON.stringify({ query, indexes }))
  return { json, from: range.from, to: range.to, isDescending, awaitsLocks, isCount: false }
}

async function unbuilt({ applier, partition }: TableReplica, name: string): Promise<string> {
  const { indexProgress } = await applier.read((index) => index.status())
  const share = Object.hasOwn(indexProgress, name) ? (indexProgress[name] as number) : 0
  const state = `${Math.floor(share * 100)} % of partition ${partition}`
  return `The index ${name} is being built (${state}): retry later`
}
