// One open index: its rows and what is derived from them. The host calls the methods of `reads`
// by their names in the port. A read that returns Steps runs between other calls.
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { Filter } from '../../ports/gateway/tables.ts'
import type { Sql } from '../../ports/sql.ts'
import type { IndexSettings, IndexStatus } from '../../ports/table-index.ts'
import type { RecordTools } from '../../record/section.ts'
import { pack, unpack, type Bodies } from './messages.ts'
import { RowStore } from './rows.ts'

/** The most bytes that one get returns. */
const GET_BYTES_MAX = 128 * MiB

/** An index in an open transaction. After an exception other than `refused`, it is discarded. */
export class Database {
  readonly rows: RowStore
  readonly reads: Readonly<Record<string, (...values: never[]) => unknown>>

  constructor(sql: Sql, tools: RecordTools) {
    const rows = (this.rows = new RowStore(sql, tools))
    const unindexed = (): never => {
      throw new OperatingError('refused', 'Cannot query a table that has no secondary index')
    }
    this.reads = {
      status: (): IndexStatus => {
        return { applied: rows.state.applied, keys: rows.state.keys, indexProgress: {} }
      },
      get: (keys: Uint8Array) => this.#get(unpack(keys) as Uint8Array[]),
      history: rows.history.bind(rows),
      scan: rows.scan.bind(rows),
      expired: rows.expired.bind(rows),
      count: (filter: Filter | null, nowMs: number) => (filter ? unindexed() : rows.count(nowMs)),
      query: unindexed,
    }
  }

  configure(settings: IndexSettings): void {
    this.rows.configure(settings)
  }

  /** Whether `step` has work to do. */
  get isBusy(): boolean {
    return this.rows.state.retimeFrom !== null
  }

  /** Does about a millisecond of background work. A rollback may undo it. */
  step(): void {
    this.rows.retime()
  }

  /** Stores what is only in memory, before a commit. */
  save(): void {
    this.rows.save()
  }

  #get(keys: readonly Uint8Array[]): Bodies {
    let bytes = 0
    const bodies = keys.map((key) => {
      const body = this.rows.body(key)
      if ((bytes += body?.length ?? 0) <= GET_BYTES_MAX) return body
      throw new OperatingError('refused', 'Cannot read more than 128 MiB at once: read fewer keys')
    })
    const locks = keys.map((key) => this.rows.lockedBy(key))
    return { packed: pack(bodies), locks: locks.some((id) => id >= 0) ? locks : [] }
  }
}
