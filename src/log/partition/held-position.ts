// The position up to which a log counts for a write quorum. It normally follows the topic's
// `ackAfter` level. A transactional batch or marker is held only once it is synced, whatever the
// level, because its loss would also tear the transaction's other partitions. Later batches wait
// with it.
import type { Offset } from '../../base/units.ts'
import type { LogHost, LogSettings } from '../store/log-host.ts'

/** The log that owns the position. */
export interface HeldLog {
  readonly host: LogHost
  readonly settings: LogSettings
  readonly closed: boolean
  readonly listener: { held(end: Offset): void } | null
  persist(): Promise<void>
}

/** The held end and epoch of one log. They advance together. */
export class HeldPosition {
  end: Offset
  epoch: number
  /** Exclusive end of the newest transactional batch or marker. The log sets it. */
  transactionEnd = 0
  readonly #log: HeldLog
  /** The position that has reached the topic's level. */
  #reachedEnd: Offset
  #reachedEpoch: number
  #isSyncing = false
  #truncations = 0

  constructor(log: HeldLog, end: Offset, epoch: number) {
    this.#log = log
    this.end = this.#reachedEnd = end
    this.epoch = this.#reachedEpoch = epoch
  }

  /** Takes a position that has reached the topic's level. */
  advance(end: Offset, epoch: number): void {
    // After a change of `ackAfter`, a commit can overtake one that waits for its sync.
    if (end > this.#reachedEnd) this.#reachedEnd = end
    if (epoch > this.#reachedEpoch) this.#reachedEpoch = epoch
    if (this.#isSyncing) return
    if (this.#needsSync) return this.#log.host.background('sync a transaction', this.#sync())
    this.end = this.#reachedEnd
    this.epoch = this.#reachedEpoch
  }

  /** Takes the log's end after a truncation. */
  truncate(end: Offset, epoch: number): void {
    this.#truncations++
    this.#reachedEnd = end
    this.#reachedEpoch = epoch
    this.transactionEnd = Math.min(this.transactionEnd, end)
    if (this.#needsSync) return this.advance(end, epoch)
    this.end = end
    this.epoch = epoch
  }

  get #needsSync(): boolean {
    const isPending = this.transactionEnd > this.end && this.#reachedEnd > this.end
    return isPending && this.#log.settings.ackAfter !== 'fsync'
  }

  async #sync(): Promise<void> {
    const log = this.#log
    const [end, epoch, truncations] = [this.#reachedEnd, this.#reachedEpoch, this.#truncations]
    this.#isSyncing = true
    await log.host.retry(() => log.persist(), log)
    this.#isSyncing = false
    if (log.closed) return
    if (truncations === this.#truncations) {
      this.end = end
      this.epoch = epoch
    }
    this.advance(this.#reachedEnd, this.#reachedEpoch)
    log.listener?.held(this.end)
  }
}
