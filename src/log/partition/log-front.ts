// Moves the start offsets of a log forward and deletes the segments below them. The offsets are
// saved first, because a power failure may restore deleted files, or leave the offsets as the only
// record of the next offset.
import { assert, must } from '../../base/assert.ts'
import { offset, type Offset } from '../../base/units.ts'
import { markedSeed } from '../ledger/seeds.ts'
import type { Segment } from '../segment/segment.ts'
import { maySpan, readSpanning, type SpannedLog } from '../truncation/spanning.ts'
import type { Leftovers } from './leftovers.ts'
import { LogBounds, type LogStarts } from './log-start.ts'
import { transactionSeedAt } from './transactions.ts'

/** The log whose front moves. */
export interface ShrinkingLog extends SpannedLog {
  readonly segments: Segment[]
  readonly localStart: Offset
  readonly nextOffset: Offset
  readonly closed: boolean
  readonly leftovers: Leftovers
  withSegmentLock(change: () => Promise<void>): Promise<void>
  removeSegment(segment: Segment): Promise<void>
}

/** The front of one log. */
export class LogFront {
  readonly bounds: LogBounds
  readonly #log: ShrinkingLog

  constructor(log: ShrinkingLog, starts: LogStarts) {
    this.#log = log
    this.bounds = new LogBounds(starts, (to) => this.#write(to))
  }

  /**
   * The start offsets may be ahead of the durable batches. A crash then leaves an empty log at the
   * new start, which needs the epochs up to there.
   */
  #write(starts: LogStarts): Promise<void> {
    const { host, identity } = this.#log
    return host.makingRoom(async () => {
      if (!host.ledger.isSaved(identity)) await host.ledger.save()
      await host.saveLogStart(identity, starts)
    })
  }

  #raise(starts: LogStarts): void {
    this.bounds.raise(starts)
    this.#log.state.truncateFront(this.bounds.log)
  }

  /** Durably advances both start offsets to `to`, and deletes the segments entirely below it. */
  async advance(to: Offset): Promise<void> {
    const log = this.#log
    assert(to <= log.nextOffset, 'The log start stays at or below the end')
    if (to <= log.logStart) return
    await log.withSegmentLock(async () => {
      // A truncation may have run meanwhile.
      const start = offset(Math.min(to, log.nextOffset))
      await this.bounds.save({ log: start, local: start })
      this.#raise({ log: start, local: start })
    })
    await this.drop(log.logStart, (base) => ({ log: base, local: base }))
  }

  /** Deletes the segments entirely below `to`. `startsFor` gets the base of the first one left. */
  drop(to: Offset, startsFor: (base: Offset) => LogStarts): Promise<void> {
    const log = this.#log
    const { segments, identity, host } = log
    return log.withSegmentLock(async () => {
      const kept = segments.find((_, i) => (segments[i + 1]?.base ?? Infinity) > to)
      if (kept === undefined || kept === segments[0]) return
      const starts = startsFor(kept.base)
      const { ledger } = host
      // A truncation or repair of the first segment needs the transactions from the archive.
      const isArchived = starts.log < kept.base
      const stored = isArchived && maySpan(log, kept.base) ? await readSpanning(log, kept.base) : []
      const producers = isArchived ? transactionSeedAt(log, kept.base, stored) : null
      const { seed } = ledger.get(identity)
      if (producers !== null)
        ledger.update(identity, { seed: markedSeed('partial', kept.base, producers) })
      await this.bounds.save(starts).catch((error: unknown) => {
        // The first segment stays, and needs its own seed.
        if (producers !== null) ledger.update(identity, { seed })
        throw error
      })
      // If the log was closed meanwhile, the next open deletes the segments.
      if (log.closed) return
      this.#raise(starts)
      if (producers === null && ledger.get(identity).seed !== null)
        ledger.update(identity, { seed: null })
      const dropped: Segment[] = []
      while (segments[1] !== undefined && segments[1].base <= to) {
        dropped.push(must(segments.shift(), 'A first segment'))
      }
      try {
        for (const segment of dropped) await log.removeSegment(segment)
      } catch (error) {
        for (const segment of dropped) await segment.retire()
        log.leftovers.addSegments(dropped, error)
        throw error
      }
    })
  }
}
