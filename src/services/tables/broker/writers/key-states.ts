// The state of some keys at the end of a leader's log. It starts from the index, and adds the
// records that the index has yet to apply, committed or not.
import { concatBytes } from '../../../../base/bytes.ts'
import { OperatingError, isDamage } from '../../../../base/errors.ts'
import { MiB, offset } from '../../../../base/units.ts'
import type { LogRead } from '../../../../log/cache/log-read.ts'
import type { Compression } from '../../../../ports/compression.ts'
import * as header from '../../../../record/header.ts'
import type { Replica } from '../../../../replication/replica.ts'
import { keyId, recordsOf, rowOf, type NewRow } from '../../core/record.ts'
import type { Row } from '../../ports/table-index.ts'
import type { Applier } from '../applier.ts'

interface KeyState {
  row: Row | null
  lockedBy: number
}

/** The keys of one group of writes. */
export class KeyStates {
  /** The index had all records below this offset. */
  readonly from: number
  readonly #replica: Replica
  readonly #applier: Applier
  readonly #compression: Compression
  readonly #keys: Uint8Array[] = []
  readonly #states = new Map<string, KeyState>()
  readonly #purgedTo: number
  #end: number

  constructor(
    { replica, applier }: { readonly replica: Replica; readonly applier: Applier },
    compression: Compression,
    keys: readonly Uint8Array[],
  ) {
    this.#replica = replica
    this.#applier = applier
    this.#compression = compression
    this.#purgedTo = replica.log.purgeOffset.value
    this.from = this.#end = applier.offset
    for (const key of keys) {
      const id = keyId(key)
      if (!this.#states.has(id)) this.#keys.push(key)
      this.#states.set(id, { row: null, lockedBy: -1 })
    }
  }

  get isEmpty(): boolean {
    return this.#keys.length === 0
  }

  /** Call it once, in the turn of the constructor. */
  async readIndex(): Promise<void> {
    const found = await this.#applier.get(this.#keys)
    let at = 0
    for (const state of this.#states.values()) Object.assign(state, found[at++])
    // The next group has less to read from the log.
    this.#applier.urge()
  }

  /** Returns null if it has reached the log end in this turn. Otherwise await it and call again. */
  readLog(): Promise<void> | null {
    const { log, reader } = this.#replica
    while (!this.isEmpty && this.#end < log.nextOffset) {
      const end = log.nextOffset
      const read = reader.read(offset(this.#end), { end, maxBytes: MiB, atLeastOne: true })
      if (!(read instanceof Promise)) this.#add(read, end)
      else {
        return read.then(
          (found) => this.#add(found, end),
          (error: unknown) => {
            throw isDamage(error) ? new OperatingError('retry', error.message, error) : error
          },
        )
      }
    }
    return null
  }

  /** The key's row, or null if it is absent or deleted. */
  row(id: string): Row | null {
    const row = this.lastRow(id)
    return row?.value === null ? null : row
  }

  /** The key's row, which may be a deletion. */
  lastRow(id: string): Row | null {
    return this.#states.get(id)?.row ?? null
  }

  /** Whether an open transaction may have written the key. A producer waits for its own too. */
  isLocked(id: string): boolean {
    return (this.#states.get(id)?.lockedBy ?? -1) !== -1
  }

  /** Notes a row that is about to be appended. */
  set(row: NewRow, revision: number): void {
    const state = this.isEmpty ? undefined : this.#states.get(keyId(row.key))
    if (state !== undefined) state.row = { ...row, revision }
  }

  #add(read: LogRead, end: number): void {
    // The rows outlive the read.
    const bytes = concatBytes(read.parts)
    read.release()
    const { log } = this.#replica
    const isPurged = log.purgeOffset.value > Math.max(this.#end, this.#purgedTo)
    // Compaction may have left no batch in the last sealed segments.
    const next = bytes.length > 0 ? read.nextOffset : Math.min(end, log.active.base)
    if (next <= this.#end || isPurged) {
      throw new OperatingError('retry', `Cannot read the log at ${this.#end}: retry later`)
    }
    for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
      if (header.isControl(bytes, at)) continue
      const producerId = header.isTransactional(bytes, at) ? header.producerId(bytes, at) : -1
      for (const record of recordsOf(bytes, at, this.#compression)) {
        const state = record.key === null ? undefined : this.#states.get(keyId(record.key))
        if (state === undefined || record.offset < this.from) continue
        if (producerId >= 0) state.lockedBy = producerId
        else if (record.offset > (state.row?.revision ?? -1)) state.row = rowOf(record)
      }
    }
    this.#end = next
  }
}
