// One index on the test's thread, with a log that the test writes.
import { memoryFiles } from '../../../../../src/platform/tables/sqlite.ts'
import { buildBatch, type BatchOptions } from '../../../../../src/record/builder.ts'
import { endTransactionMarker } from '../../../../../src/record/control.ts'
import { Database } from '../../../../../src/services/tables/core/index/database.ts'
import { indexesOf } from '../../../../../src/services/tables/core/indexes.ts'
import { indexNamesOf } from '../../../../../src/services/tables/core/query/condition.ts'
import { search } from '../../../../../src/services/tables/core/query/search.ts'
import { Secondary } from '../../../../../src/services/tables/core/query/secondary.ts'
import { recordOf, type NewRow } from '../../../../../src/services/tables/core/record.ts'
import type { Sql } from '../../../../../src/services/tables/ports/sql.ts'
import type { Search, Searched } from '../../../../../src/services/tables/ports/table-index.ts'
import type { Query } from '../../../../../src/services/tables/ports/tables.ts'
import { TOOLS } from '../../../../simulator/records.ts'

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
export const text = (data: Uint8Array): string => new TextDecoder().decode(data)

export const row = (key: string, value: string | null, more: Partial<NewRow> = {}): NewRow => ({
  ...{ key: bytes(key), value: value === null ? null : bytes(value) },
  ...{ timestampMs: 0, expiresMs: null, contentType: null, causal: null, ...more },
})

export class TestIndex {
  readonly sql: Sql
  database: Database

  constructor(indexes: readonly string[], sql = memoryFiles().open('index')) {
    this.sql = sql
    this.database = new Database(sql, TOOLS)
    this.declare(indexes)
  }

  get offset(): number {
    return this.database.rows.state.applied.offset
  }

  declare(indexes: readonly string[]): void {
    this.database.configure({ ttlMs: 0, historyMs: 1, deletionsMs: 0, indexes: indexesOf(indexes) })
  }

  write(rows: readonly NewRow[], options: BatchOptions = {}): void {
    if (rows.length === 0) return
    const batch = buildBatch(rows.map(recordOf), { ...options, baseOffset: this.offset }, TOOLS)
    this.#apply(batch, rows.length)
  }

  commit(producerId: number): void {
    const marker = { producerId, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 0 }
    const batch = endTransactionMarker({ ...marker, outcome: 'commit' }, TOOLS)
    new DataView(batch.buffer, batch.byteOffset).setBigInt64(0, BigInt(this.offset))
    this.#apply(batch, 1)
  }

  #apply(batches: Uint8Array, count: number): void {
    const from = this.offset
    this.database.rows.apply({ batches, from, to: { offset: from + count, epoch: 0 } })
  }

  /** Finishes the background work, and returns the number of its steps. */
  settle(): number {
    let steps = 0
    for (; this.database.isBusy; steps++) this.database.step()
    return steps
  }

  reopen(): void {
    this.database.save()
    this.database = new Database(this.sql, TOOLS)
  }

  call<Result>(method: string, ...values: unknown[]): Result {
    return this.database.reads[method]?.(...(values as never[])) as Result
  }

  search(
    query: Query,
    more: Partial<Search> = {},
    budget?: Parameters<typeof search>[3],
  ): Searched {
    const { rows } = this.database
    const request: Search = {
      query,
      indexes: rows.state.settings.indexes.filter(({ name }) => indexNamesOf(query).has(name)),
      ...{ range: { from: null, to: null }, after: null, isCount: false, lockedBelow: 0 },
      ...{ rowsMax: 1000, bytesMax: 1e6, isDescending: false, nowMs: 100, ...more },
    }
    for (const steps = search(rows, new Secondary(rows), request, budget); ;) {
      const next = steps.next()
      if (next.done === true) return next.value
    }
  }
}
