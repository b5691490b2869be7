// Telemetry for compaction: counters, gauges, and log lines for partitions that were compacted or
// failed to compact.
import { FailureLog } from '../../flow/failure-log.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import type { CompactionJob } from './job.ts'

/** Metrics of one compactor. */
export class CompactionMetrics {
  readonly #telemetry: Telemetry
  readonly #clock: Clock
  readonly #failures: FailureLog
  readonly #rounds: Counter
  readonly #partitions: Counter
  readonly #read: Counter
  readonly #written: Counter
  readonly #removed: Counter
  #dirtyRatioMax = 0
  #endedMs: number

  constructor(telemetry: Telemetry, clock: Clock, gauges: { uncleanable(): number }) {
    this.#telemetry = telemetry
    this.#clock = clock
    this.#failures = new FailureLog(telemetry, clock, {
      failing: 'partition cannot be compacted',
      recovered: 'partitions can be compacted again',
    })
    this.#endedMs = clock.monotonicMs()
    const counter = (name: string, help: string): Counter => telemetry.counter(name, help)
    this.#rounds = counter(
      'stratalog_compaction_rounds_total',
      'Completed compaction rounds over all partitions.',
    )
    this.#partitions = counter(
      'stratalog_compaction_partitions_total',
      'Completed partition compactions.',
    )
    this.#read = counter(
      'stratalog_compaction_read_bytes_total',
      'Bytes of segments that compaction has read.',
    )
    this.#written = counter(
      'stratalog_compaction_written_bytes_total',
      'Bytes of segments that compaction has written.',
    )
    this.#removed = counter(
      'stratalog_compaction_records_removed_total',
      'Records that compaction has removed.',
    )
    const gauge = (name: string, help: string, read: () => number): void =>
      telemetry.gauge(name, help, read)
    gauge(
      'stratalog_compaction_dirty_ratio_max',
      'Highest dirty ratio of any partition in the last round.',
      () => this.#dirtyRatioMax,
    )
    gauge(
      'stratalog_compaction_uncleanable_partitions',
      'Partitions that compaction skips after a full disk or damage.',
      () => gauges.uncleanable(),
    )
    gauge(
      'stratalog_compaction_last_round_seconds',
      'Seconds since the last compaction round ended.',
      () => (this.#clock.monotonicMs() - this.#endedMs) / 1000,
    )
  }

  /** Records a completed round and the highest dirty ratio that it found. */
  roundEnded(dirtyRatioMax: number): void {
    this.#rounds.value++
    this.#dirtyRatioMax = dirtyRatioMax
    this.#endedMs = this.#clock.monotonicMs()
  }

  /** Adds the job's progress since the previous call to the counters. */
  recordProgress(job: CompactionJob): void {
    const { bytesRead, bytesWritten, recordsRemoved } = job.takeCounts()
    this.#read.value += bytesRead
    this.#written.value += bytesWritten
    this.#removed.value += recordsRemoved
  }

  /** Counts and logs a successful compaction. */
  compacted(job: CompactionJob): void {
    this.#partitions.value++
    this.#failures.clear(job.log)
    const { cleanedTo, recordsRemoved, bytesBefore, bytesAfter } = job.stats
    this.#telemetry.log('info', 'partition compacted', {
      ...this.#logFields(job),
      cleanedTo,
      recordsRemoved,
      bytesBefore,
      bytesAfter,
    })
  }

  /** Logs a failed compaction. */
  failed(job: CompactionJob, error: unknown): void {
    this.#failures.report(job.log, error, this.#logFields(job))
  }

  #logFields({ log }: CompactionJob): { readonly topicId: string; readonly partition: number } {
    return { topicId: log.identity.topicId, partition: log.identity.index }
  }
}
