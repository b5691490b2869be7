// One replica of one partition of a table. Operations get it from the router, and use three things:
//
//   read(attempt, use)   runs `use` on the index, once that is as fresh as the attempt demands
//   writeQueue.submit(…) decides and appends a write, on the leader
//   applier              the position of the index, and its rebuild
//
// A read omits a key only after its tombstone is committed, so no other clock or time to live can
// bring it back (INV-127). A follower sends such a read to the leader. A read-only table cannot
// write tombstones. It hides keys by its own clock, and its users cannot extend its time to live.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { writeRefusal } from '../../../cluster/links/state.ts'
import type { Replica } from '../../../replication/replica.ts'
import { merged } from '../core/conflicts/shared.ts'
import type { Decision, Situation } from '../core/decide.ts'
import type { Table } from '../core/entry.ts'
import { expiryOf, partitionOf } from '../core/record.ts'
import { sizeOf } from '../core/sizes.ts'
import type { Found, IndexSettings, Row, TableIndex } from '../ports/table-index.ts'
import { Applier, type ApplierDeps } from './applier.ts'
import { Barrier, notLeading } from './barrier.ts'
import { timeUp, type Attempt } from './context.ts'
import { WriteQueue } from './writers/write-queue.ts'

/** The most keys that one write expires. */
const EXPIRED_KEYS_MAX = 500
/** How long a row of another cluster waits for a lock or for the index. */
const MERGE_MS = 1000
const NOTHING = { rows: [], result: undefined }

/** The description of a replica. */
export interface TableReplicaOptions {
  readonly replica: Replica
  readonly table: Table
  readonly settings: IndexSettings
  readonly open: () => Promise<TableIndex>
}

/** A replica with its index. */
export class TableReplica {
  readonly replica: Replica
  readonly applier: Applier
  readonly barrier: Barrier
  readonly writeQueue: WriteQueue
  /** The current settings. */
  table: Table
  readonly #deps: ApplierDeps

  constructor(deps: ApplierDeps, options: TableReplicaOptions) {
    this.#deps = deps
    this.replica = options.replica
    this.table = options.table
    this.applier = new Applier(deps, this.replica, options)
    this.barrier = new Barrier(deps.ports.clock, this.replica, this.applier)
    this.writeQueue = new WriteQueue(deps, this)
  }

  get partition(): number {
    return this.replica.identity.index
  }

  /** Whether a link decides the records. Reads then append no expiry and wait for no marker. */
  get isReadOnly(): boolean {
    return writeRefusal(this.#deps.partitions.image(), this.table.id) !== null
  }

  /**
   * Runs `use` once the index has `minRevision` and, for a linearizable attempt, all completed
   * writes. Throws an error that the router understands if this replica cannot serve.
   */
  async read<T>(
    attempt: Attempt,
    use: (index: TableIndex) => Promise<T>,
    minRevision = -1,
  ): Promise<T> {
    await this.catchUp(attempt, minRevision)
    return this.applier.read(use)
  }

  /** The barrier of `read`. */
  async catchUp(attempt: Attempt, minRevision = -1): Promise<void> {
    const { applier, replica } = this
    let end = Math.max(replica.view.offsets.highWatermark, minRevision + 1)
    // Only a confirmed leader knows that a revision does not exist.
    const isUnknown = replica.view.isOpen && minRevision >= replica.log.nextOffset
    if (attempt.consistency === 'linearizable' || isUnknown) {
      end = Math.max(await this.barrier.confirmedEnd(), minRevision + 1)
      if (end > replica.log.nextOffset) {
        const text = `Revision ${minRevision} does not exist in the partition of this key`
        throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, text)
      }
    } else if (!replica.view.isOpen && applier.progress < 1) throw notLeading()
    const reached = applier.reach(end, attempt.deadlineMs)
    if (reached === true || (await reached)) return
    if (replica.isClosed) throw notLeading()
    const state = applier.failure?.reason ?? `${Math.floor(applier.progress * 100)} % built`
    throw timeUp(
      attempt,
      `The index of ${this.table.name} is behind its log (${state}): retry later`,
    )
  }

  /**
   * Returns the live row of each key, after `catchUp`. A linearizable attempt waits for open
   * transactions on these keys. Every attempt commits the expiries that it reports.
   */
  async liveRows(
    attempt: Attempt,
    keys: readonly Uint8Array[],
    awaitsLocks = false,
  ): Promise<(Row | null)[]> {
    const isLinearizable = attempt.consistency === 'linearizable'
    for (;;) {
      const { offset } = this.applier
      const found = await this.applier.get(keys)
      const nowMs = this.#deps.ports.clock.wallMs()
      const isExpired = ({ row }: Found): boolean =>
        row !== null && (expiryOf(row, this.table.ttlMs) ?? Infinity) <= nowMs
      const isLocked = found.some(({ lockedBy }) => lockedBy !== -1)
      if ((isLinearizable || awaitsLocks) && isLocked && !this.isReadOnly) {
        await this.#await(attempt, offset + 1, 'An open transaction has locked a key')
      } else if (found.some(isExpired) && !this.isReadOnly) {
        await this.#expire(
          attempt,
          found.filter(isExpired).flatMap(({ row }) => row?.key ?? []),
        )
      } else {
        return found.map((one) => (one.row?.value === null || isExpired(one) ? null : one.row))
      }
    }
  }

  /** Like `liveRows`, but returns undefined for a key that is locked or has expired. */
  async settledRows(keys: readonly Uint8Array[]): Promise<(Row | null | undefined)[]> {
    const found = await this.applier.get(keys)
    const nowMs = this.#deps.ports.clock.wallMs()
    return found.map(({ row, lockedBy }) => {
      if (lockedBy !== -1) return undefined
      if (row === null || row.value === null) return null
      return (expiryOf(row, this.table.ttlMs) ?? Infinity) <= nowMs ? undefined : row
    })
  }

  /**
   * Deletes all expired keys without a lock. Returns the `nowMs` of a scan, which hides no others.
   * Throws NOT_LEADER_OR_FOLLOWER if a follower has any.
   */
  async sweep(attempt: Attempt): Promise<number> {
    const { clock } = this.#deps.ports
    for (let nowMs = Infinity; ;) {
      nowMs = Math.min(nowMs, clock.wallMs())
      if (this.isReadOnly) return nowMs
      const keys = await this.applier.read((index) => index.expired(nowMs, EXPIRED_KEYS_MAX))
      if (keys.length === 0) return Number.MIN_SAFE_INTEGER
      await this.#expire(attempt, keys)
    }
  }

  /** Merges rows of the table `origin` in another cluster, on the leader. It can be repeated. */
  async merge(origin: string, rows: readonly Row[]): Promise<void> {
    const deadlineMs = this.#deps.ports.clock.monotonicMs() + MERGE_MS
    const attempt = { consistency: 'linearizable', deadlineMs, isLast: false } as const
    // The log may have misplaced keys from before it was a table.
    const placed = rows.filter(
      ({ key }) => partitionOf(key, this.table.partitions) === this.partition,
    )
    const writes = placed.map((row) => {
      const decide = ({ table, lastRows }: Situation): Decision<undefined> => {
        const next = merged(table, lastRows[0] ?? null, { origin, row })
        return next === null ? NOTHING : { rows: [next], result: undefined }
      }
      return this.writeQueue.submit(
        { keys: [row.key], isBlind: false, bytes: sizeOf(row), decide },
        attempt,
      )
    })
    await Promise.allSettled(writes)
    await Promise.all(writes)
  }

  /** The write queue writes the tombstone of each key that has still expired. */
  async #expire(attempt: Attempt, keys: readonly Uint8Array[]): Promise<void> {
    const proposal = { keys, isBlind: false, bytes: 0, decide: () => NOTHING }
    await this.writeQueue.submit(proposal, attempt)
    await this.#await(
      attempt,
      this.replica.view.offsets.highWatermark,
      'Expired keys are being deleted',
    )
  }

  async #await(attempt: Attempt, end: number, why: string): Promise<void> {
    const isLate = this.#deps.ports.clock.monotonicMs() >= attempt.deadlineMs
    if (!isLate && (await this.applier.reach(end, attempt.deadlineMs))) return
    throw this.replica.isClosed ? notLeading() : timeUp(attempt, `${why}: retry later`)
  }
}
