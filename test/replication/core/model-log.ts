// A partition log as plain data, for the search over the replication core. A record is a number and
// takes one offset. Records below the local start stay in the array so that checks can compare
// them. The log asserts the preconditions of the real one.
import { assert } from '../../../src/base/assert.ts'
import type {
  Append,
  Baseline,
  EpochStart,
  Position,
  Reset,
} from '../../../src/replication/core/messages.ts'
import type { CoreLog } from '../../../src/replication/core/state.ts'

type SlowOperation =
  | { kind: 'truncate'; to: Position }
  | { kind: 'reset'; logStart: number; starts: EpochStart[]; records: number[]; purgedTo: number }
  | { kind: 'prepare'; logStart: number }

/** The record that stands for the gap after a loss. Producers write positive numbers. */
const GAP = 0

/** The record at offset 1 is a tombstone for the one at offset 0. */
export const [VALUE, TOMBSTONE] = [0, 1] as const

/** A log whose fields survive a JSON round trip. */
export class ModelLog implements CoreLog {
  records: number[] = []
  starts: EpochStart[] = []
  /** The producer state: the records whose retry would be answered as a duplicate. */
  producers: number[] = []
  /** The offsets whose records compaction has removed, here or on a sender. */
  holes: number[] = []
  purgedTo = 0
  /** The end of this replica's own compaction. */
  compactedTo = 0
  logStart = 0
  localStart = 0
  /** The end of the archive as far as this replica knows. */
  archivedEnd = 0
  heldEnd = 0
  heldEpoch = -1
  isIncomplete = false
  isUnproven = false
  isFresh = true
  hasArchive = true
  pending: SlowOperation | null = null

  get end(): number {
    return this.records.length
  }

  get lastEpoch(): number {
    return this.starts.at(-1)?.epoch ?? -1
  }

  get cleanedTo(): number {
    return Math.max(this.compactedTo, this.purgedTo)
  }

  /** Runs one round of compaction. The first removes the value, and the second its tombstone. */
  compact(): void {
    const removed = this.compactedTo === 0 ? VALUE : TOMBSTONE
    if (!this.holes.includes(removed)) this.holes = [...this.holes, removed].sort()
    this.compactedTo = TOMBSTONE + 1
    if (removed === TOMBSTONE) this.purgedTo = TOMBSTONE + 1
  }

  lineage(): EpochStart[] {
    this.#assertIdle()
    return [...this.starts]
  }

  baseline(skipsArchived: boolean): Baseline {
    const base = Math.max(this.localStart, skipsArchived ? this.archivedEnd : 0)
    const lineage = this.lineage().filter(({ start }) => start < base)
    const producers = Uint8Array.from(this.records.slice(0, base))
    return { logStart: this.logStart, base, lineage, producers }
  }

  startEpoch(epoch: number): void {
    this.#assertIdle()
    assert(epoch > this.lastEpoch, 'Epochs rise')
    this.starts.push({ epoch, start: this.end })
  }

  /** The first part has the records. A second one says that they are holes. */
  append({ parts: [records = new Uint8Array(0), hole] }: Append): void {
    for (const record of records) {
      if (hole !== undefined) this.holes.push(this.end)
      this.write(record)
    }
  }

  appendGap(): void {
    this.write(GAP)
  }

  write(record: number): void {
    this.#assertIdle()
    assert(this.lastEpoch >= 0, 'A record follows an epoch start')
    this.records.push(record)
    this.producers.push(record)
  }

  markWhole(): void {
    this.#assertIdle()
    this.isIncomplete = false
    this.isUnproven = false
  }

  truncate(to: Position): void {
    this.#assertIdle()
    assert(to.end >= this.localStart, 'A truncation stays within the local log')
    this.pending = { kind: 'truncate', to }
  }

  reset({ logStart, lineage, producers, purgedTo }: Reset): void {
    this.#assertIdle()
    this.isIncomplete = true
    this.pending = {
      kind: 'reset',
      logStart,
      starts: [...lineage],
      records: [...producers],
      purgedTo,
    }
    this.isUnproven = false
  }

  prepare(logStart: number): void {
    this.#assertIdle()
    this.pending = { kind: 'prepare', logStart }
  }

  /** Completes the slow operation. */
  finish(): void {
    const { pending } = this
    this.pending = null
    if (pending?.kind === 'truncate') this.cut(pending.to)
    if (pending?.kind === 'prepare') this.trim(pending.logStart)
    if (pending?.kind !== 'reset') return
    this.records = pending.records
    this.holes = []
    this.compactedTo = 0
    this.purgedTo = pending.purgedTo
    this.producers = [...pending.records]
    this.starts = pending.starts
    this.logStart = pending.logStart
    this.localStart = this.end
    this.cut(this)
  }

  /** Drops everything after a position and holds the rest. */
  cut({ lastEpoch, end }: Position): void {
    this.records = this.records.slice(0, end)
    this.producers = this.producers.slice(0, end)
    this.holes = this.holes.filter((hole) => hole < end)
    if (end < this.compactedTo) this.compactedTo = 0
    this.starts = this.starts.filter(({ epoch }) => epoch <= lastEpoch)
    this.archivedEnd = Math.min(this.archivedEnd, end)
    this.hold(this)
  }

  hold({ lastEpoch, end }: Position): void {
    this.heldEpoch = lastEpoch
    this.heldEnd = end
  }

  /** Raises the log start and trims the lineage as `Lineage.truncateFromStart` does. */
  trim(logStart: number): void {
    if (logStart <= this.logStart) return
    this.logStart = logStart
    this.localStart = Math.max(this.localStart, logStart)
    const first = this.starts.findLast(({ start }) => start <= logStart)
    const later = this.starts.filter(({ start }) => start > logStart)
    if (first !== undefined) this.starts = [{ epoch: first.epoch, start: logStart }, ...later]
    // The journal is ordered, so a durable log start implies durable records before it.
    this.hold(this)
  }

  /** Every position from the local start to the end, in order. */
  positions(): Position[] {
    const all: Position[] = []
    if (this.heldEpoch < 0) all.push({ lastEpoch: -1, end: this.localStart })
    for (const [index, { epoch, start }] of this.starts.entries()) {
      const last = this.starts[index + 1]?.start ?? this.end
      for (let end = Math.max(start, this.localStart); end <= last; end++) {
        all.push({ lastEpoch: epoch, end })
      }
    }
    return all
  }

  /** The index of the held position among `positions()`. */
  heldIndex(): number {
    const { heldEpoch, heldEnd } = this
    return this.positions().findIndex((at) => at.lastEpoch === heldEpoch && at.end === heldEnd)
  }

  #assertIdle(): void {
    assert(this.pending === null, 'The log is not used during a slow operation')
  }
}
