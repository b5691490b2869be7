// The scrubber verifies all archives periodically at a limited rate. It checks that every object
// exists with the right size and content, exports findings as metrics and deletes orphans. An
// unreachable store ends the round early and does not count as damage.
import { OperatingError } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import { sleep } from '../../flow/backoff.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import { parseKey } from '../keys.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import type { AuditFault, AuditFinding } from './audit-partition.ts'
import { isHarmful } from './report.ts'

/** The result of verifying one segment's bytes. */
export interface AuditedBytes {
  readonly finding: AuditFinding | null
  readonly bytes: number
  readonly next: Offset
}

/** The operations that the scrubber needs from an archive. */
export interface ScrubbedArchive {
  /** Name used in log messages. */
  readonly name: string
  /** True once this broker no longer leads the partition in the archive's epoch. */
  readonly isGone?: boolean
  /** Checks that every referenced object exists with the right size, and reports orphans. */
  audit(segment: (entry: SegmentEntry) => void): AsyncIterable<AuditFinding>
  /**
   * Verifies the segment that contains `at`. Returns any finding, the object's size and the next
   * segment's base offset, or null if there is no such segment.
   */
  auditBytes(at: Offset): Promise<AuditedBytes | null>
  /** Records orphans and deletes those past the grace period. Returns the count deleted. */
  collectOrphans(keys: readonly string[]): Promise<number>
  /** Queues a missing or corrupt object for repair from another store. */
  reportDamage?(key: string): void
}

/** Dependencies of Scrubber. */
export interface ScrubberDeps {
  readonly clock: Clock
  readonly telemetry: Telemetry
  /** The broker's archives. Called once per round. */
  archives(): Iterable<ScrubbedArchive>
  background(name: string, work: Promise<void>): void
  /** Whether the same failure has already been logged. */
  isKnown(error: OperatingError): boolean
}

/** The scrubber's rate limits. */
export interface ScrubberOptions {
  /** Pause between rounds in ms. */
  readonly intervalMs: number
  /** Read rate for content verification. 0 disables it. */
  readonly bytesPerSecond: number
}

const FAULTS: readonly AuditFault[] = ['missing', 'mismatched', 'orphaned', 'overlapping']
/** The longest delay of the first round. A broker may restart more often than the interval. */
const FIRST_MS = 3_600_000
/** Maximum size of the set of logged faults. The set is cleared when full. */
const LOGGED_MAX = 10_000
/** Maximum segments read per partition and round. The next round continues from there. */
const SEGMENTS_PER_ROUND = 10_000

const isGone = (archive: ScrubbedArchive): boolean => archive.isGone === true

/** Scrubs the archives of one broker. */
export class Scrubber {
  readonly #deps: ScrubberDeps
  readonly #options: ScrubberOptions
  readonly #segments: Counter
  readonly #bytes: Counter
  readonly #removed: Counter
  readonly #rounds: Counter
  #faultCounts = new Map<AuditFault, number>()
  /** Faults already logged, so that later rounds do not repeat them. */
  readonly #logged = new Set<string>()
  /** The orphan count of the previous round. */
  #lastOrphanCount = 0
  /** The offset at which content verification resumes, by archive name. */
  readonly #resumeOffsets = new Map<string, Offset>()
  #cancel: Cancel = () => undefined
  #running: Promise<void> | null = null
  #closed = false

  constructor(deps: ScrubberDeps, options: ScrubberOptions) {
    this.#deps = deps
    this.#options = options
    const { telemetry } = deps
    this.#segments = telemetry.counter(
      'stratalog_tier_scrubbed_segments_total',
      'Archived segments of which every byte was verified.',
    )
    this.#bytes = telemetry.counter(
      'stratalog_tier_scrubbed_bytes_total',
      'Bytes of archived segments that were verified.',
    )
    this.#removed = telemetry.counter(
      'stratalog_tier_orphans_removed_total',
      'Orphaned objects deleted.',
    )
    this.#rounds = telemetry.counter(
      'stratalog_tier_scrub_rounds_total',
      'Completed scrub rounds over all archives of this broker.',
    )
    telemetry.gauge(
      'stratalog_tier_scrub_findings',
      'Missing, mismatched, orphaned and overlapping objects in the last scrub.',
      () => FAULTS.map((fault) => [{ fault }, this.#faultCounts.get(fault) ?? 0] as const),
    )
  }

  /** Schedules the first round. */
  start(): void {
    this.#schedule(Math.min(FIRST_MS, this.#options.intervalMs))
  }

  /** Stops the scrubber and waits for the current round to exit. */
  async close(): Promise<void> {
    this.#closed = true
    this.#cancel()
    await this.#running?.catch(() => undefined)
  }

  /** One round over all archives. */
  async round(): Promise<void> {
    const faultCounts = new Map<AuditFault, number>()
    for (const archive of this.#deps.archives()) {
      if (this.#closed) return
      if (isGone(archive)) continue
      try {
        await this.#scrub(archive, faultCounts)
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        if (isGone(archive)) continue
        if (!this.#deps.isKnown(error)) {
          // Uploads and reads already report transient outages and newer leaders.
          const level = error.kind === 'retry' || error.kind === 'fenced' ? 'info' : 'warn'
          this.#deps.telemetry.log(level, 'cannot scrub', {
            archive: archive.name,
            reason: error.message,
          })
        }
        if (error.kind === 'retry') return
      }
    }
    this.#faultCounts = faultCounts
    this.#rounds.value++
    this.#logSummary(faultCounts)
  }

  /** Logs a changed orphan count, and logs when all earlier damage has disappeared. */
  #logSummary(faultCounts: ReadonlyMap<AuditFault, number>): void {
    const { telemetry } = this.#deps
    const objects = faultCounts.get('orphaned') ?? 0
    if (objects > 0 && objects !== this.#lastOrphanCount) {
      telemetry.log('info', 'superseded objects wait to be removed', { objects })
    }
    this.#lastOrphanCount = objects
    const hasDamage = [...faultCounts.keys()].some((fault) => isHarmful({ fault }))
    if (hasDamage || this.#logged.size === 0) return
    telemetry.log('info', 'archive damage is resolved', { damagedBefore: this.#logged.size })
    this.#logged.clear()
  }

  #schedule(delayMs = this.#options.intervalMs): void {
    if (this.#closed) return
    this.#cancel = this.#deps.clock.after(delayMs, () => {
      this.#running = this.round().finally(() => this.#schedule())
      this.#deps.background('scrub archives', this.#running)
    })
  }

  async #scrub(archive: ScrubbedArchive, faultCounts: Map<AuditFault, number>): Promise<void> {
    const orphans: string[] = []
    let first: Offset | null = null
    const audit = archive.audit((entry) => {
      first ??= entry.base
    })
    for await (const finding of audit) {
      // The next leader may have deleted objects that the audited manifest references.
      if (isGone(archive)) return
      if (finding.fault === 'orphaned') orphans.push(finding.key)
      this.#report(archive, finding, faultCounts)
    }
    this.#removed.value += await archive.collectOrphans(orphans)
    if (first !== null && this.#options.bytesPerSecond > 0) {
      await this.#scrubBytes(archive, first, faultCounts)
    }
  }

  /** Verifies segment contents from where the last round stopped. Starts over after the end. */
  async #scrubBytes(
    archive: ScrubbedArchive,
    first: Offset,
    faultCounts: Map<AuditFault, number>,
  ): Promise<void> {
    const { clock } = this.#deps
    let at = offset(Math.max(this.#resumeOffsets.get(archive.name) ?? 0, first))
    for (let count = 0; count < SEGMENTS_PER_ROUND && !this.#closed; count++) {
      const beganMs = clock.monotonicMs()
      const audited = await archive.auditBytes(at)
      if (audited === null || isGone(archive)) {
        this.#resumeOffsets.delete(archive.name)
        return
      }
      const { finding, bytes, next } = audited
      if (finding !== null) this.#report(archive, finding, faultCounts)
      this.#segments.value++
      this.#bytes.value += bytes
      at = next
      this.#resumeOffsets.set(archive.name, at)
      await this.#pauseUntil(beganMs + (bytes / this.#options.bytesPerSecond) * 1000)
    }
  }

  #report(
    archive: ScrubbedArchive,
    finding: AuditFinding,
    faultCounts: Map<AuditFault, number>,
  ): void {
    faultCounts.set(finding.fault, (faultCounts.get(finding.fault) ?? 0) + 1)
    const isDamage = finding.fault === 'missing' || finding.fault === 'mismatched'
    if (isDamage) archive.reportDamage?.(finding.key)
    const { fault, key, text } = finding
    if (!isHarmful(finding) || this.#logged.has(`${fault} ${key}`)) return
    if (this.#logged.size >= LOGGED_MAX) this.#logged.clear()
    this.#logged.add(`${fault} ${key}`)
    const parsed = parseKey(key)
    this.#deps.telemetry.log('error', 'archive is damaged', {
      archive: archive.name,
      ...(parsed?.kind === 'segment' && { offset: parsed.name.base }),
      fault,
      key,
      text,
    })
  }

  async #pauseUntil(dueMs: number): Promise<void> {
    const { clock } = this.#deps
    while (!this.#closed && clock.monotonicMs() < dueMs) {
      await sleep(clock, Math.min(dueMs - clock.monotonicMs(), 1_000))
    }
  }
}
