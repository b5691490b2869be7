// Commits the appends of a busy log straight to its segment, so that the device writes them once.
// Each round writes what has accumulated, syncs it if the topic requires that, and acknowledges it.
// Recovery relies on this order:
//
//   enter   Sync the journaled bytes. Save the ledger with `skipsJournal` and a new generation, so
//           that no old frame is replayed over the bytes that follow.
//   round   Save new epochs in the ledger. Write, sync, put a mark in the journal, acknowledge.
//   leave   Finish the rounds, sync, and remove the old bytes of a recycled file. Only then may a
//           journal frame continue the log.
//
// Appends wait in the write cache while the log enters or leaves. It leaves before a truncation.
//
// Recovery takes bad bytes below the proven end for damage, and drops those beyond it as torn.
// After a crash of the process, the last mark is that end. Marks are not synced, so after a power
// failure it is the ledger's synced end, and a replica that drops bytes is unproven.
import { must } from '../../base/assert.ts'
import { OperatingError, asError } from '../../base/errors.ts'
import { MiB, type Offset } from '../../base/units.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Segment } from '../segment/segment.ts'
import { SpareSegment } from '../recycling/spare-segment.ts'
import { partitionDirectory } from '../store/log-host.ts'
import type { LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'

/** The ledger learns the synced end this often. A log that was idle for as long leaves. */
const TICK_MS = 1000
/** A checkpoint follows this many bytes. It bounds the scan after a crash. */
const CHECKPOINT_BYTES = 16 * MiB

/** The end of a log at the end of a turn. */
export interface Commit {
  readonly segment: Segment
  /** The length of that segment in bytes. */
  readonly position: number
  readonly end: Offset
  /** The newest epoch that has started, or -1. */
  readonly epoch: number
}

/** The size and the duration of a round. */
export interface Round {
  readonly bytes: number
  readonly ms: number
}

/** The log that commits. */
export interface CommittingLog {
  readonly host: LogHost
  readonly identity: PartitionIdentity
  readonly segments: readonly Segment[]
  readonly settings: LogSettings
  readonly closed: boolean
  readonly listener: { written(end: Offset): void; delayed(): void } | null
  persist(): Promise<void>
  /** Acknowledges the last commit of a round. */
  committed(commit: Commit, round: Round): void
  /** Hands the log back to the journal, or reports the error that ended the stay. */
  left(failure: Error | null): void
}

/** One stay of a log outside the journal. */
export class SegmentCommit {
  readonly #log: CommittingLog
  /** The commits that wait for the next round, at most one per segment. */
  #waiting: Commit[] = []
  #waitingBytes = 0
  /** The positions up to which earlier rounds have written, until those bytes are synced. */
  readonly #unsynced = new Map<Segment, number>()
  readonly #spare: SpareSegment
  /** The segment of the latest round, until it is released. */
  #current: Segment | null
  #end: Offset
  #uncheckedBytes = 0
  #wake: (() => void) | null = null
  #cancelTick: Cancel | null = null
  #wasUsed = true
  #isLeaving = false

  /** Starts after the journaled commit that ends at `end`, which is the end of the log. */
  constructor(log: CommittingLog, end: Offset) {
    this.#log = log
    this.#end = end
    this.#current = log.segments.at(-1) ?? null
    this.#spare = new SpareSegment(log.host, partitionDirectory(log.identity))
    for (const segment of log.segments) {
      if (segment.sealed === null) this.#unsynced.set(segment, segment.bytes.length)
    }
    log.host.background('commit to a segment', this.#run())
  }

  /** Whether new appends should wait for the journal. `add` still accepts them. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** Includes a commit of `bytes` new bytes in the next round. */
  add(commit: Commit, bytes: number): void {
    if (this.#waiting.at(-1)?.segment === commit.segment) this.#waiting.pop()
    this.#waiting.push(commit)
    this.#waitingBytes += bytes
    this.#wasUsed = true
    this.#wake?.()
  }

  /** Offers the file of a closed segment that is about to be removed. */
  async recycle(segment: Segment): Promise<void> {
    if (this.#isLeaving || segment.sealed === null || !this.#log.host.recyclesFiles) return
    await this.#spare.keep(segment)
  }

  /** Finishes the commits so far, and then calls `left`. */
  leave(): void {
    this.#isLeaving = true
    this.#wake?.()
  }

  async #run(): Promise<void> {
    const { host, identity } = this.#log
    let failure: Error | null = null
    try {
      await this.#retry(() => this.#sync())
      const generation = host.ledger.get(identity).generation + 1
      host.ledger.update(identity, { skipsJournal: true, generation, validEnds: [] })
      await this.#retry(() => host.ledger.save())
      this.#tick()
      for (;;) {
        if (this.#waiting.length > 0) await this.#round()
        else if (!this.#isLeaving) await new Promise<void>((resolve) => (this.#wake = resolve))
        else if (this.#unsynced.size > 0) await this.#retry(() => this.#sync())
        else if (this.#current !== null) await this.#retry(() => this.#release())
        else break
        this.#wake = null
      }
      host.ledger.update(identity, { skipsJournal: false })
      // No tick follows, and the next checkpoint may be hours away.
      host.background('save the ledger', host.ledger.save())
      // A torn mark would leave the broker's replicas unproven after a power failure.
      if (this.#log.settings.ackAfter === 'fsync') host.journal.requestSync()
    } catch (error) {
      failure = asError(error)
      throw error
    } finally {
      this.#cancelTick?.()
      this.#log.left(failure)
    }
  }

  async #round(): Promise<void> {
    const log = this.#log
    const { ledger, clock } = log.host
    const startedMs = clock.monotonicMs()
    const commits = this.#waiting
    const bytes = this.#waitingBytes
    const last = must(commits.at(-1), 'A round has a commit')
    this.#waiting = []
    this.#waitingBytes = 0
    if (!ledger.isSaved(log.identity)) await this.#retry(() => ledger.save())
    const isSynced = log.settings.ackAfter === 'fsync'
    for (const { segment, position } of commits) {
      this.#current = segment
      segment.bytes.file.spare = this.#spare
      segment.bytes.file.syncsEachWrite = isSynced
      this.#unsynced.set(segment, position)
      segment.bytes.allow(position)
      await this.#retry(() => unlessRemoved(segment, segment.bytes.flush(position)))
    }
    this.#end = last.end
    log.listener?.written(last.end)
    if (log.settings.ackAfter === 'fsync') await this.#retry(() => this.#sync())
    log.committed(last, { bytes, ms: clock.monotonicMs() - startedMs })
    this.#uncheckedBytes += bytes
    if (this.#uncheckedBytes < CHECKPOINT_BYTES) return
    this.#uncheckedBytes = 0
    log.host.background('checkpoint', log.persist())
    for (const segment of this.#unsynced.keys()) {
      if (segment.sealed !== null) this.#unsynced.delete(segment)
    }
  }

  /** Makes the log durable up to `#end`. */
  async #sync(): Promise<void> {
    for (const [segment, position] of this.#unsynced) {
      await unlessRemoved(segment, segment.bytes.sync(position))
      this.#unsynced.delete(segment)
    }
    if (!this.#log.closed) this.#log.host.ledger.notePersisted(this.#log.identity, this.#end)
  }

  /** Leaves the files as the journal expects them. */
  async #release(): Promise<void> {
    const segment = must(this.#current, 'A segment is released once')
    segment.bytes.file.syncsEachWrite = false
    await unlessRemoved(segment, segment.trim())
    await this.#spare.discard()
    this.#current = null
  }

  /** Waits out a full disk. Throws `closed` if nothing more may be acknowledged. */
  async #retry(write: () => Promise<void>): Promise<void> {
    const log = this.#log
    await log.host.retry(write, log, this.#onDelay)
    if (log.closed || log.host.failure !== null)
      throw new OperatingError('closed', 'Cannot commit: the log is closed')
  }

  readonly #onDelay = ({ kind }: OperatingError): void => {
    if (kind !== 'full') return
    this.#log.listener?.delayed()
    // The spare may hold the very space that the round waits for.
    this.leave()
    this.#log.host.background('remove a spare segment', this.#spare.discard())
  }

  /** All logs tick at the same time, so that they share the writes of the ledger. */
  #tick(): void {
    const { host } = this.#log
    this.#cancelTick = host.clock.after(TICK_MS - (host.clock.monotonicMs() % TICK_MS), () => {
      if (host.stopped || this.#log.closed) return
      host.background('save the ledger', host.ledger.save())
      if (!this.#wasUsed) this.leave()
      this.#wasUsed = false
      this.#tick()
    })
  }
}

/** Retention or a repair may remove a segment before its commit has finished. */
const unlessRemoved = (segment: Segment, work: Promise<void>): Promise<void> =>
  work.catch((error: unknown) => {
    if (!segment.removed) throw error
  })
