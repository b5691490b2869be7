// Atomic lists of changes. The changes of one partition are one proposal to its leader's lane.
import type { Change, TableCall, Written } from '../../ports/gateway/tables.ts'
import type { Appended } from '../../ports/upstream.ts'
import { isUnconditional } from '../../table/conflicts/modes.ts'
import { decodeWrite, producerOf } from '../../table/conflicts/stored-write.ts'
import { checkChanges, decide, isBlind } from '../../table/decide.ts'
import type { Table } from '../../table/entry.ts'
import { partitionOf } from '../../table/record.ts'
import type { TablesDeps } from './context.ts'
import * as fields from './fields.ts'
import type { Invoke, TableRouter } from './router.ts'
import { Batches } from './writers/batches.ts'
import { OnceWrites } from './writers/once.ts'

interface WriteRequest {
  readonly changes: readonly fields.WireChange[]
}

/** Writes to tables. */
export class Writes {
  readonly #write: Invoke<WriteRequest, Written>
  readonly #deps: TablesDeps
  readonly #batches: Batches
  readonly #once: OnceWrites

  constructor(deps: TablesDeps, router: TableRouter) {
    this.#deps = deps
    this.#batches = new Batches(deps, router)
    this.#once = new OnceWrites(router)
    this.#write = router.define<WriteRequest, Written>({
      method: 'WriteTable',
      kind: 'write',
      request: [['changes', '[]struct', { fields: fields.CHANGE }]],
      response: fields.WRITTEN,
      sizes: { request: ({ changes }) => fields.bytesOf(changes), response: fields.writtenBytes },
      run({ lane, table }, request, attempt) {
        const changes = request.changes.map(fields.unpackChange)
        return lane.submit(
          {
            keys: changes.map(({ key }) => key),
            isBlind: isBlind(changes, table),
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
    checkChanges(changes, table)
    const [only] = changes
    if (call.requestId !== undefined && changes.length === 1 && only && isUnconditional(only)) {
      const producerId = producerOf(this.#deps.ports.crypto, call.requestId, only)
      return this.#once.write(table, call, only, producerId)
    }
    const [partition, other] = new Set(changes.map(({ key }) => partitionOf(key, table.partitions)))
    if (partition === undefined) return { isApplied: true, results: [] }
    if (other !== undefined) return this.#batches.write(table, call, changes)
    return this.#write({ table, partition }, { changes: changes.map(fields.packChange) }, call)
  }

  /** Merges a put or delete from the intake. Returns null for a batch of produced records. */
  drain(table: Table, batch: Uint8Array): Promise<Appended> | null {
    const write = decodeWrite(batch, this.#deps.ports)
    return write && this.#once.drain(table, write)
  }
}
