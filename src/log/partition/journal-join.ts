// Takes a log out of `memory` mode. The journal can take over only without a gap, so the log stays
// in that mode until its older segments are sealed and its active one is synced. The appends that
// arrive during the sync are still in the write cache, and the log journals them from there.
//
//   idle ──request──▶ pending ──▶ idle        (the log joins, or the request is cancelled)
import { crc32cRange } from '../../base/crc32c.ts'
import { sleep } from '../../flow/backoff.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import * as header from '../../record/header.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogHost, LogSettings } from '../store/log-host.ts'

/** The batches of the active segment that are not synced. They make the first frame. */
export interface UnsyncedRun {
  readonly position: number
  /** The base offset of the first batch, or null if there is none. */
  readonly base: number | null
  /** The CRC of the batches' prefixes. */
  readonly digest: number
}

/** The log that joins. */
export interface JoiningLog {
  readonly host: LogHost
  readonly segments: readonly Segment[]
  readonly active: Segment
  readonly closed: boolean
  readonly isTruncating: boolean
  persist(): Promise<void>
}

/** The private steps of that log. */
export interface JoinSteps {
  /** Resolves when the queued changes to the segments have finished. */
  changing(): Promise<void>
  /** Applies the settings and journals the log from `run` on. */
  join(settings: LogSettings, run: UnsyncedRun): void
}

/** The pending join of one log. */
export class JournalJoin {
  readonly #log: JoiningLog
  readonly #steps: JoinSteps
  #pending: LogSettings | null = null

  constructor(log: JoiningLog, steps: JoinSteps) {
    this.#log = log
    this.#steps = steps
  }

  /** Joins the journal in the background. `settings` replace those of an earlier request. */
  request(settings: LogSettings): void {
    const isRunning = this.#pending !== null
    this.#pending = settings
    if (!isRunning) this.#log.host.background('join the journal', this.#run())
  }

  /** Drops the pending request, if any. */
  cancel(): void {
    this.#pending = null
  }

  async #run(): Promise<void> {
    const log = this.#log
    while (this.#pending !== null && !log.closed) {
      if (log.isTruncating) await this.#steps.changing()
      // A truncation also waits outside the lock, for a compaction or for space.
      if (log.isTruncating) await sleep(log.host.clock, RETRY_MS.start)
      await log.host.retry(() => log.persist(), log)
      const settings = this.#pending
      if (settings === null || !mayJoin(log)) continue
      this.#pending = null
      this.#steps.join(settings, unsyncedRun(log))
    }
  }
}

/** Whether each byte of the log is either durable or in the write cache of the active segment. */
function mayJoin({ closed, isTruncating, segments, active }: JoiningLog): boolean {
  if (closed || isTruncating || active.bytes.cachedFrom > active.bytes.synced) return false
  return segments.every((segment) => segment === active || segment.sealed !== null)
}

function unsyncedRun({ host: { cursor }, active: { bytes } }: JoiningLog): UnsyncedRun {
  const prefix = new Uint8Array(header.CRC_EXCLUDED_BYTES)
  let digest = 0
  let more = cursor.seek(bytes, bytes.synced)
  const base = more ? cursor.baseOffset : null
  for (; more; more = cursor.next()) {
    bytes.copy(cursor.position, prefix)
    digest = crc32cRange(prefix, 0, header.CRC_EXCLUDED_BYTES, digest)
  }
  return { position: bytes.synced, base, digest }
}
