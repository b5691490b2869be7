// Atomic lists of changes. The changes of one partition are one proposal to its leader's lane.
import type { Change, TableCall, Written } from '../../ports/gateway/tables.ts'
import { checkChanges, decide, invalid, isBlind } from '../../table/decide.ts'
import type { Table } from '../../table/entry.ts'
import { partitionOf } from '../../table/record.ts'
import * as fields from './fields.ts'
import type { Invoke, TableRouter } from './router.ts'

interface WriteRequest {
  readonly changes: readonly fields.WireChange[]
}

/** Writes to tables. */
export class Writes {
  readonly #write: Invoke<WriteRequest, Written>

  constructor(router: TableRouter) {
    this.#write = router.define<WriteRequest, Written>({
      method: 'WriteTable',
      kind: 'write',
      request: [['changes', '[]struct', { fields: fields.CHANGE }]],
      response: fields.WRITTEN,
      sizes: { request: ({ changes }) => fields.bytesOf(changes), response: fields.writtenBytes },
      run({ lane }, request, attempt) {
        const changes = request.changes.map(fields.unpackChange)
        return lane.submit(
          {
            keys: changes.map(({ key }) => key),
            isBlind: isBlind(changes),
            bytes: fields.bytesOf(request.changes),
            decide: (situation) => decide(changes, situation),
          },
          attempt,
        )
      },
    })
  }

  /** See `Tables.write`. */
  async write(table: Table, call: TableCall, changes: readonly Change[]): Promise<Written> {
    checkChanges(changes)
    const [partition, other] = new Set(changes.map(({ key }) => partitionOf(key, table.partitions)))
    if (partition === undefined) return { isApplied: true, results: [] }
    if (other !== undefined) throw invalid('The keys of a batch must share a partition')
    return this.#write({ table, partition }, { changes: changes.map(fields.packChange) }, call)
  }
}
