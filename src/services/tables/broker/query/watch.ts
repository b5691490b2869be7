// One watch. It notes the last stable offset of each partition, pages through the current values,
// and then follows the logs from those offsets:
//
//   values ──▶ catching-up ──▶ current
//
// The values omit each row at or after the noted offset, because the log delivers that one. A key
// therefore never goes back or repeats. The cursor holds the whole state, so any broker resumes it.
import { asError } from '../../../../base/errors.ts'
import { isCopy, roleOf } from '../../../../cluster/links/state.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import { UNCOMMITTED, type Call } from '../../../../ports/upstream.ts'
import { invalid } from '../../core/decide.ts'
import { entryOf, type Table } from '../../core/entry.ts'
import { watchCursor, watchPosition } from '../../core/query/cursor.ts'
import type { CursorScope, WatchPosition } from '../../core/query/cursor.ts'
import { NO_TERM, isInRange, rowBytes, type Stretch } from '../../core/query/order.ts'
import { partitionOf } from '../../core/record.ts'
import type { Row } from '../../ports/table-index.ts'
import type { KeyRange, TableCall, WatchStep } from '../../ports/tables.ts'
import type { TablesDeps } from '../context.ts'
import type { TableReplicas } from '../replicas.ts'
import type { Feeds } from './feeds.ts'
import { describeRange, type Searches } from './searches.ts'

/** With more partitions, a cursor could exceed the 16 KiB that HTTP servers allow for headers. */
const PARTITIONS_MAX = 1024
/** The limits of a step of changes. Its last row may exceed the size. */
const STEP = { rowsMax: 1000, bytesMax: 256 * 1024 }
/** The least time between steps that only move the cursor past other keys. */
const PROGRESS_MS = 1000
const IDLE_MS = 60_000
const FAN_OUT = 16

/** The parts that all watches of a broker share. */
export interface WatchDeps extends Pick<TablesDeps, 'ports' | 'log' | 'member'> {
  readonly replicas: TableReplicas
  readonly searches: Searches
  readonly feeds: Feeds
}

/** See `Tables.watch`. */
export class Watch {
  readonly #deps: WatchDeps
  readonly #table: Table
  readonly #call: TableCall
  readonly #range: KeyRange
  readonly #scope: CursorScope
  /** The partitions that have no read in flight. */
  readonly #ready = new Set<number>()
  #offsets: number[] = []
  #phase: WatchPosition['phase'] = 'values'
  #key = NO_TERM
  #hasMoved = false
  #failure: Error | null = null
  #wake: (() => void) | null = null

  constructor(deps: WatchDeps, table: Table, call: TableCall, range: KeyRange) {
    if (table.partitions > PARTITIONS_MAX) {
      throw invalid(`A watch spans at most ${PARTITIONS_MAX} partitions: consume the topic instead`)
    }
    this.#deps = deps
    this.#table = table
    this.#call = call
    this.#range = range
    this.#scope = { topicId: table.id, request: describeRange(range) }
  }

  async *steps(cursor: string | null): AsyncGenerator<WatchStep> {
    const { log, ports } = this.#deps
    const { signal } = this.#call
    if (cursor === null) this.#offsets = await this.#ends({})
    else {
      const { offsets, phase, key } = watchPosition(this.#scope, cursor, this.#table.partitions)
      ;[this.#offsets, this.#phase, this.#key] = [[...offsets], phase, key]
    }
    while (this.#phase === 'values') yield this.#step(await this.#values())
    // The marker of a mirrored transaction may never arrive.
    const isMirror = isCopy(roleOf(this.#deps.member.image(), this.#table.id))
    const ends = this.#phase === 'current' ? [] : await this.#ends(isMirror ? {} : UNCOMMITTED)
    for (const partition of this.#offsets.keys()) this.#ready.add(partition)
    for (let sentMs = -Infinity; ;) {
      log.waits.check(signal)
      if (this.#failure !== null) throw this.#failure
      const rows = this.#changes()
      const hasArrived =
        this.#phase !== 'current' && this.#offsets.every((at, i) => at >= (ends[i] ?? 0))
      if (hasArrived) this.#phase = 'current'
      const nowMs = ports.clock.monotonicMs()
      const dueMs = this.#hasMoved ? sentMs + PROGRESS_MS : nowMs + IDLE_MS
      if (rows.length > 0 || hasArrived || nowMs >= dueMs) {
        sentMs = nowMs
        // A suspended generator would keep the rows, and their chunks.
        yield this.#step(rows.splice(0))
      } else {
        await log.waits.until(dueMs, signal, (wake) => {
          this.#wake = wake
          return () => (this.#wake = null)
        })
      }
    }
  }

  #step(rows: readonly Row[]): WatchStep {
    const table = this.#deps.replicas.table(this.#table.id) ?? this.#table
    const position = { offsets: this.#offsets, phase: this.#phase, key: this.#key }
    this.#hasMoved = false
    return {
      entries: rows.map((row) => entryOf(row, table)),
      isCurrent: this.#phase === 'current',
      cursor: watchCursor(this.#scope, position),
    }
  }

  async #ends(isolation: Call): Promise<number[]> {
    const { id: topicId, partitions } = this.#table
    const { signal } = this.#call
    const ends = Array<number>(partitions).fill(0)
    await forEachConcurrent(ends.keys(), FAN_OUT, async (partition) => {
      const call = { ...isolation, ...(signal && { signal }) }
      ends[partition] = (await this.#deps.log.bounds({ topicId, partition }, call)).end
    })
    return ends
  }

  async #values(): Promise<Row[]> {
    const table = this.#table
    const after = this.#key.length === 0 ? null : { term: NO_TERM, key: this.#key }
    const { searches } = this.#deps
    let { rows, next } = await searches.values(table, this.#call, this.#range, after)
    // A converted topic may have the empty key, which stands for the start in a cursor.
    while (next?.key.length === 0) {
      const more: Stretch = await searches.values(table, this.#call, this.#range, next)
      ;[rows, next] = [[...rows, ...more.rows], more.next]
    }
    this.#key = new Uint8Array(next?.key ?? NO_TERM)
    if (next === null) this.#phase = 'catching-up'
    return rows.filter(
      ({ key, revision }) => revision < (this.#offsets[partitionOf(key, table.partitions)] ?? 0),
    )
  }

  /** Takes cached changes from the partitions in turn, and asks for those that are not cached. */
  #changes(): Row[] {
    const rows: Row[] = []
    let bytes = 0
    for (const partition of this.#ready) {
      const at = this.#offsets[partition] as number
      const chunk = this.#deps.feeds.peek(this.#table, partition, at)
      this.#ready.delete(partition)
      if (chunk === undefined) {
        this.#fetch(partition, at)
        continue
      }
      // The loop reaches the partition again after the others.
      this.#ready.add(partition)
      this.#hasMoved = true
      for (const row of chunk.rows) {
        if (row.revision < at || !isInRange(this.#range, row.key)) continue
        this.#offsets[partition] = row.revision + 1
        if (rows.push(row) >= STEP.rowsMax || (bytes += rowBytes(row)) >= STEP.bytesMax) return rows
      }
      this.#offsets[partition] = chunk.to
    }
    return rows
  }

  #fetch(partition: number, at: number): void {
    void this.#deps.feeds
      .fetch(this.#table, partition, at)
      .catch((error: unknown) => (this.#failure ??= asError(error)))
      .then(() => {
        this.#ready.add(partition)
        this.#wake?.()
      })
  }
}
