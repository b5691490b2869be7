// Applies one replica's log to its index, up to the high watermark. Leaders and followers do the
// same, so a failover needs no replay. One update is in flight at a time. Without a waiting reader
// the records gather for a moment, because large updates are cheaper.
//
// The index is a cache. It starts again if it is damaged, if the log has been replaced, or if the
// log has purged tombstones that the index lacks. An index that is ahead of its log waits for it.
import { concatBytes } from '../../../base/bytes.ts'
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError, isClosed, isDamage } from '../../../base/errors.ts'
import { KiB, offset } from '../../../base/units.ts'
import { RETRY_MS } from '../../../flow/retry-policies.ts'
import type { Cancel } from '../../../ports/clock.ts'
import type { Replica } from '../../../replication/replica.ts'
import { Waiters } from '../../../replication/waiters.ts'
import type { Applied, Found, IndexSettings, TableIndex } from '../ports/table-index.ts'
import type { TablesDeps } from './context.ts'
import type { TableMetrics } from './metrics.ts'

/** The size of one update. Reads of the broker's other indexes wait behind it. */
const UPDATE_BYTES = 256 * KiB
/** How long records gather while no reader waits. */
const GATHER_MS = 100
/** The interval of deadline checks. */
const CHECK_MS = 50
/** An index that has failed for this long no longer delays a purge. */
const STUCK_MS = 60_000
const EMPTY: Applied = { offset: 0, epoch: -1 }

/** Dependencies of an Applier. */
export interface ApplierDeps extends Pick<
  TablesDeps,
  'ports' | 'supervisor' | 'log' | 'partitions'
> {
  readonly metrics: TableMetrics
}

/** Keeps one index up to date. */
export class Applier {
  /** Rises whenever the index is emptied. A result is valid only within one generation. */
  generation = 0
  /** Why the index makes no progress, or null. */
  failure: { readonly reason: string; readonly sinceMs: number } | null = null
  readonly #deps: ApplierDeps
  readonly #replica: Replica
  readonly #open: () => Promise<TableIndex>
  readonly #waiters = new Waiters()
  readonly #done: Promise<void>
  #index: TableIndex | null = null
  #applied = EMPTY
  /** The purge offset that the log had when the index was empty. */
  #purgedTo = 0
  /** The offset from which the index is more than a part of a build. */
  #builtAt = Infinity
  #settings: IndexSettings
  #configured: IndexSettings | null = null
  #resetReason: string | null = null
  #isUrged = false
  #isClosed = false
  #wake: (() => void) | null = null
  #cancelCheck: Cancel | null = null

  constructor(
    deps: ApplierDeps,
    replica: Replica,
    { open, settings }: { open: () => Promise<TableIndex>; settings: IndexSettings },
  ) {
    this.#deps = deps
    this.#replica = replica
    this.#open = open
    this.#settings = settings
    this.#done = this.#run()
    deps.supervisor.watch('apply a table', this.#done)
  }

  /** All records below this offset are applied. */
  get offset(): number {
    return Math.max(this.#applied.offset, this.#replica.log.logStart)
  }

  /** The committed offsets that the index lacks. */
  get lag(): number {
    return Math.max(0, this.#replica.view.offsets.highWatermark - this.offset)
  }

  /** Whether the index is a state that the log has had. */
  get isSound(): boolean {
    if (this.#isClosed || this.#configured !== this.#settings) return false
    return this.#fault() === null && this.offset <= this.#replica.log.nextOffset
  }

  /** The built share of the index, from 0 to 1. */
  get progress(): number {
    const { view, core, log } = this.#replica
    if (view.isOpen) this.#builtAt = Math.min(this.#builtAt, view.offsets.highWatermark)
    else this.#builtAt = Math.min(this.#builtAt, core.state.inbound?.wholeAt ?? Infinity)
    if (!this.isSound) return 0
    const { offset: at } = this
    return at >= this.#builtAt ? 1 : (at - log.logStart) / (this.#builtAt - log.logStart)
  }

  /** Exclusive end of the tombstones that compaction may purge. */
  get purgeLimit(): number {
    const failedMs = this.#deps.ports.clock.monotonicMs() - (this.failure?.sinceMs ?? Infinity)
    return failedMs >= STUCK_MS ? Infinity : this.offset
  }

  configure(settings: IndexSettings): void {
    this.#settings = settings
    this.urge()
  }

  /** Empties the index and builds it again. */
  rebuild(reason: string): void {
    this.#resetReason ??= reason
    this.generation++
    this.urge()
  }

  /** Applies the committed records without gathering more. */
  urge(): void {
    this.#isUrged = true
    this.#wake?.()
  }

  /** Resolves to true once the index is sound and has all records below `end`. */
  reach(end: number, deadlineMs: number): true | Promise<boolean> {
    if (end <= this.offset && this.isSound) return true
    if (this.#isClosed) return Promise.resolve(false)
    this.#armCheck()
    this.urge()
    return new Promise((resolve) =>
      this.#waiters.add(end, deadlineMs, (code) => resolve(code === 0)),
    )
  }

  /** Runs `use` on a sound index. Throws `retry` if the index starts again meanwhile. */
  async read<T>(use: (index: TableIndex) => Promise<T>): Promise<T> {
    const { generation } = this
    try {
      if (this.#index !== null && this.isSound) {
        const result = await use(this.#index)
        if (generation === this.generation) return result
      }
    } catch (error) {
      if (!isDamage(error) && !isClosed(error)) throw error
      if (isDamage(error) && generation === this.generation) this.rebuild(error.message)
    }
    throw new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, 'The index is being built: retry later')
  }

  /** Like `read`, for `TableIndex.get`. Throws MESSAGE_TOO_LARGE if no retry could succeed. */
  async get(keys: readonly Uint8Array[]): Promise<readonly Found[]> {
    try {
      return await this.read((index) => index.get(keys))
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error
      throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, error.message)
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.generation++
    this.#wake?.()
    this.#cancelCheck?.()
    this.#waiters.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    await this.#done.catch(() => undefined)
    await this.#index?.close()
  }

  #armCheck(): void {
    const { clock } = this.#deps.ports
    this.#cancelCheck ??= clock.after(CHECK_MS, () => {
      this.#cancelCheck = null
      this.#waiters.expire(clock.monotonicMs(), ErrorCode.REQUEST_TIMED_OUT)
      if (this.#waiters.size > 0) this.#armCheck()
    })
  }

  /** Returns why the index must start again, or null. */
  #fault(): string | null {
    const { log } = this.#replica
    const { offset: at, epoch } = this.#applied
    if (this.#resetReason !== null || at === 0) return this.#resetReason
    if (log.purgeOffset.value > Math.max(at, this.#purgedTo)) return 'the log has purged tombstones'
    const own = log.state.lineage.epochAt(offset(at - 1)) ?? -1
    const isReplaced = at > log.nextOffset ? own > epoch : own !== epoch
    return isReplaced ? 'the log has been replaced' : null
  }

  async #run(): Promise<void> {
    const { clock, telemetry } = this.#deps.ports
    while (!this.#isClosed && !this.#replica.isClosed) {
      try {
        const hasWork = await this.#step()
        this.failure = null
        if (this.isSound) this.#waiters.completeUpTo(this.offset)
        if (!hasWork) await this.#awaitRecords()
      } catch (error) {
        if (!(error instanceof OperatingError) && !isDamage(error)) throw error
        const { message: reason } = error
        if (this.failure === null)
          telemetry.log('warn', 'cannot update a table index', this.#fields(reason))
        this.failure = { reason, sinceMs: this.failure?.sinceMs ?? clock.monotonicMs() }
        if (isDamage(error) && this.#index !== null) this.rebuild(reason)
        await this.#pause(RETRY_MS.step, () => false)
      }
    }
    this.#waiters.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
  }

  #fields(reason: string): Record<string, unknown> {
    const { topicId, index: partition } = this.#replica.identity
    return { topicId, partition, reason }
  }

  /** Does one piece of work. Returns whether more should follow at once. */
  async #step(): Promise<boolean> {
    if (this.#index === null) {
      this.#index = await this.#open()
      await this.#load(this.#index)
    }
    const index = this.#index
    const fault = this.#fault()
    if (fault !== null) await this.#reset(index, fault)
    const settings = this.#settings
    if (this.#configured !== settings) await index.configure(settings)
    this.#configured = settings
    this.#isUrged = false
    return this.lag > 0 && this.#fault() === null && this.#apply(index)
  }

  async #load(index: TableIndex): Promise<void> {
    try {
      this.#applied = (await index.status()).applied
    } catch (error) {
      if (isDamage(error)) throw error
      this.#index = null
      await index.close()
      throw error
    }
    const { offset: at } = this.#applied
    // Below the compacted end, the index may lack keys whose later versions it has yet to apply.
    if (at > 0 && at >= this.#replica.log.purgeOffset.cleanedTo) this.#builtAt = at
  }

  async #reset(index: TableIndex, reason: string): Promise<void> {
    this.generation++
    this.#resetReason = reason
    this.#applied = EMPTY
    this.#builtAt = Infinity
    this.#configured = null
    await index.reset()
    this.#resetReason = null
    this.#deps.metrics.rebuilds.value++
    this.#deps.ports.telemetry.log('warn', 'rebuilding a table index', this.#fields(reason))
  }

  async #apply(index: TableIndex): Promise<boolean> {
    const { view, log } = this.#replica
    const from = this.offset
    const end = view.offsets.highWatermark
    const purgedTo = log.purgeOffset.value
    if (this.#applied.offset === 0) this.#purgedTo = purgedTo
    const read = await view.read(offset(from), {
      maxBytes: UPDATE_BYTES,
      atLeastOne: true,
      isolation: 0,
    })
    const batches = concatBytes(read.parts)
    read.release()
    if (read.code !== 0) {
      throw new OperatingError('retry', `Cannot read the log: ${read.why ?? errorName(read.code)}`)
    }
    const { highWatermark } = view.offsets
    // Compaction may have left no batch in the last sealed segments.
    const next = batches.length > 0 ? read.nextOffset : Math.min(end, log.active.base)
    if (purgedTo !== log.purgeOffset.value || end > highWatermark || next > highWatermark)
      return true
    if (next <= from) throw new OperatingError('retry', `The log has no batch at ${from}`)
    const to = { offset: next, epoch: log.state.lineage.epochAt(offset(next - 1)) ?? -1 }
    this.#deps.metrics.appliedBytes.value += batches.length
    await index.apply({ batches, from, to })
    this.#applied = to
    return to.offset < highWatermark
  }

  /** Waits until the log has more, and then until a reader needs it or enough has gathered. */
  async #awaitRecords(): Promise<void> {
    const isDue = (): boolean => this.#configured !== this.#settings || this.#fault() !== null
    await this.#pause(Infinity, () => isDue() || this.lag > 0)
    await this.#pause(GATHER_MS, () => isDue() || this.#isUrged || this.#waiters.size > 0)
  }

  /** Waits for `isOver`, or at most `ms`. */
  async #pause(ms: number, isOver: () => boolean): Promise<void> {
    const state = { isTimeUp: false }
    const isEnded = (): boolean =>
      state.isTimeUp || this.#isClosed || this.#replica.isClosed || isOver()
    if (isEnded()) return
    const timeUp = (): void => {
      state.isTimeUp = true
      this.#wake?.()
    }
    const cancel = ms === Infinity ? null : this.#deps.ports.clock.after(ms, timeUp)
    do {
      const { promise, resolve } = Promise.withResolvers<undefined>()
      this.#wake = () => resolve(undefined)
      const unwatch = ms === Infinity ? this.#replica.view.watch(this.#wake) : null
      await promise
      unwatch?.()
      // The log may have caught up with an index that was ahead of it.
      if (this.#waiters.size > 0 && this.isSound) this.#waiters.completeUpTo(this.offset)
    } while (!isEnded())
    this.#wake = null
    cancel?.()
  }
}
