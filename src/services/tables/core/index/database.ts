// One open index: its rows and what is derived from them. The host calls the methods of `reads`
// by their names in the port. A read that returns Steps runs between other calls.
import { OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Sql } from '../../ports/sql.ts'
import type { IndexSettings, IndexStatus, Search } from '../../ports/table-index.ts'
import { Inspections } from '../query/inspection.ts'
import { search } from '../query/search.ts'
import { Secondary } from '../query/secondary.ts'
import { pack, unpack, type Bodies } from './messages.ts'
import { RowStore } from './rows.ts'

/** The most bytes that one get returns. */
const GET_BYTES_MAX = 128 * MiB

/** An index in an open transaction. After an exception other than `refused`, it is discarded. */
export class Database {
  readonly rows: RowStore
  readonly reads: Readonly<Record<string, (...values: never[]) => unknown>>
  readonly #secondary: Secondary

  constructor(sql: Sql, tools: RecordTools) {
    const rows = (this.rows = new RowStore(sql, tools))
    const secondary = (this.#secondary = new Secondary(rows))
    const inspections = new Inspections(rows, secondary, tools.crypto.crc32c)
    rows.onReplaced = (before, after) => {
      secondary.replace(before, after)
      inspections.replace(before, after)
    }
    rows.isObserved = () => rows.state.secondary.length > 0 || inspections.isRunning
    this.reads = {
      status: (): IndexStatus => {
        const { applied, keys, historyFrom } = rows.state
        return { applied, keys, historyFrom, indexProgress: secondary.progress }
      },
      get: (keys: Uint8Array) => this.#get(unpack(keys) as Uint8Array[]),
      history: rows.history.bind(rows),
      scan: rows.scan.bind(rows),
      expired: rows.expired.bind(rows),
      count: rows.count.bind(rows),
      search: (request: Search) => search(rows, secondary, request),
      inspect: inspections.run.bind(inspections),
    }
  }

  configure(settings: IndexSettings): void {
    this.rows.configure(settings)
    this.#secondary.configure(settings.indexes)
  }

  /** Whether `step` has work to do. */
  get isBusy(): boolean {
    return this.rows.state.retimeFrom !== null || this.#secondary.isBusy
  }

  /** Does about a millisecond of background work. A rollback may undo it. */
  step(): void {
    if (!this.rows.retime()) this.#secondary.step()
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
