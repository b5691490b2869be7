// Rolls an active segment once its first batch is `tier.upload.max.lag.ms` old, so that it can be
// archived. Each roll costs a few PUTs. Quiet partitions that `mayLag` therefore take turns, the
// oldest first, and ten thousand of them cost no more than a hundred.
import { KiB } from '../../base/units.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'

/** The time between two turns on one broker. */
const TURN_MS = 6_000
/** A partition is quiet below this size of its placeholders, which is about 3,000 batches. */
const QUIET_BYTES_MAX = 256 * KiB

/** The longest time until a broker that leads these logs has rolled a new batch. */
export function rollDelayMs(logs: readonly PartitionLog[]): number {
  const archives = logs.flatMap(({ settings }) => settings.archive ?? [])
  const lagMs = archives.reduce((most, { lagMaxMs }) => Math.max(most, lagMaxMs), 0)
  return lagMs + TURN_MS * archives.filter(({ mayLag }) => mayLag === true).length
}

/** The rolls by time of one broker. */
export class Roller {
  #oldest: PartitionLog | null = null
  #nextTurnMs = -Infinity

  /** Call it for each partition of a round, and then `endRound` in the same turn. */
  visit(log: PartitionLog, wallMs: number): void {
    const { archive } = log.settings
    const { firstAppendMs, dataLength } = log.active
    if (archive === null || log.closed || firstAppendMs < 0 || dataLength === 0) return
    // A clock that has gone back must not stop the archive until it has caught up.
    if (Math.abs(wallMs - firstAppendMs) < archive.lagMaxMs) return
    if (archive.mayLag !== true || dataLength > QUIET_BYTES_MAX) log.roll()
    else if (firstAppendMs < (this.#oldest?.active.firstAppendMs ?? Infinity)) this.#oldest = log
  }

  endRound(monotonicMs: number): void {
    if (this.#oldest !== null && monotonicMs >= this.#nextTurnMs) {
      this.#nextTurnMs = monotonicMs + TURN_MS
      this.#oldest.roll()
    }
    this.#oldest = null
  }
}
