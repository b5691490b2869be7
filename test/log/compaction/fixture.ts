// Test fixture for compaction: a LogStore with real records on a simulated disk under virtual time.
// A model tracks the records that must survive. Tests run a Compactor or step a job manually.
import { must } from '../../../src/base/assert.ts'
import { Cleaner, viewOf } from '../../../src/log/compaction/cleaner.ts'
import type { CleanOptions, CleanStats } from '../../../src/log/compaction/cleaner.ts'
import { Compactor } from '../../../src/log/compaction/compactor.ts'
import type { CompactorOptions } from '../../../src/log/compaction/compactor.ts'
import { PURGE_OFFSET_FILE } from '../../../src/log/compaction/purge-offset.ts'
import { CompactionJob } from '../../../src/log/compaction/job.ts'
import { planCompaction } from '../../../src/log/compaction/plan.ts'
import type { CompactionPlan } from '../../../src/log/compaction/plan.ts'
import type { CompactionSettings, LogSettings } from '../../../src/log/store/log-host.ts'
import type { PartitionLog } from '../../../src/log/partition/partition-log.ts'
import type { BatchOptions, NewRecord } from '../../../src/record/builder.ts'
import type { BatchRecord } from '../../../src/record/reader.ts'
import * as header from '../../../src/record/header.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import type { Scheduler } from '../../sim/clock.ts'
import type { SimDisk } from '../../sim/disk.ts'
import { build, readAll, utf8 } from '../../record/support.ts'
import { crypto } from '../batches.ts'
import { LogFixture, Model, partition, settings, TINY } from '../fixture.ts'

/** The Cleaner's dependencies in these tests. */
export const cleanerTools = { crypto, compression: createCompression() }

/** Default compaction settings with `change` applied. */
export const rules = (change: Partial<CompactionSettings> = {}): CompactionSettings => ({
  deleteRetentionMs: 1_000,
  lagMinMs: 0,
  lagMaxMs: Number.MAX_SAFE_INTEGER,
  dirtyRatioMin: 0,
  ...change,
})

/** Settings of a compacted log. */
export const compacted = (
  change: Partial<LogSettings> = {},
  how: Partial<CompactionSettings> = {},
): LogSettings => settings({ deletes: false, compaction: rules(how), ...change })

const text = new TextDecoder()

/** A decoded record. */
export interface DecodedRecord {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
  readonly timestampMs: number
}

const seen = (record: BatchRecord): DecodedRecord => ({
  offset: record.offset,
  key: record.key === null ? null : text.decode(record.key),
  value: record.value === null ? null : text.decode(record.value),
  timestampMs: record.timestampMs,
})

/** Splits `bytes` into copies of its batches. */
export function split(bytes: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = []
  for (let at = 0; at < bytes.length;) {
    const length = header.batchLength(bytes, at)
    batches.push(Uint8Array.from(bytes.subarray(at, at + length)))
    at += length
  }
  return batches
}

/** All records in `bytes`. */
export const recordsOf = (bytes: Uint8Array): DecodedRecord[] =>
  split(bytes).flatMap((batch) => readAll(batch).map(seen))

/** One compacted partition. */
export class CompactedFixture {
  readonly harness: LogFixture
  /** Everything that was ever appended. */
  readonly all: DecodedRecord[]

  private constructor(harness: LogFixture, all: DecodedRecord[] = []) {
    this.harness = harness
    this.all = all
  }

  static async fresh(logSettings: LogSettings = compacted()): Promise<CompactedFixture> {
    const harness = await LogFixture.fresh({ settings: [logSettings] })
    return new CompactedFixture(harness)
  }

  /** Opens a store on `disk`, expecting the records of an earlier fixture. */
  static async on(
    at: { readonly scheduler: Scheduler; readonly disk: SimDisk },
    logSettings: LogSettings,
    all: DecodedRecord[],
    clean = false,
  ): Promise<CompactedFixture> {
    const harness = await LogFixture.open(at, [new Model(0, logSettings)], TINY, clean)
    return new CompactedFixture(harness, all)
  }

  get log(): PartitionLog {
    return this.harness.at(0)
  }

  get disk(): SimDisk {
    return this.harness.disk as SimDisk
  }

  /** Appends one batch; keys and values as text, null for none. Returns its base offset. */
  append(
    pairs: readonly (readonly [string | null, string | null])[],
    options: BatchOptions & { readonly timestampMs?: number } = {},
  ): number {
    const { timestampMs = this.harness.clock.wallMs(), ...rest } = options
    const records = pairs.map(([key, value]): NewRecord => ({
      timestampMs,
      key: key === null ? null : utf8(key),
      value: value === null ? null : utf8(value),
    }))
    const base = this.log.append(build(records, rest), this.harness.clock.wallMs())
    for (const [i, [key, value]] of pairs.entries()) {
      const time = rest.logAppendTimeMs ?? timestampMs
      this.all.push({ offset: base + i, key, value, timestampMs: time })
    }
    return base
  }

  /** Ends the active segment and waits until it is sealed. */
  async roll(): Promise<void> {
    this.log.roll()
    await this.harness.run(this.log.persist())
  }

  plan(nowMs: number = this.harness.clock.wallMs()): CompactionPlan {
    const how = must(this.log.settings.compaction, 'a compacted log')
    const limit = this.log.state.lastStable(this.log.nextOffset)
    return planCompaction(this.log.segments.map(viewOf), how, { nowMs, limit })
  }

  /** Creates a compaction job without running it. */
  job(change: Partial<CleanOptions> = {}): CompactionJob {
    const nowMs = this.harness.clock.wallMs()
    const options = {
      mapBytesMax: 1 << 20,
      mapLoadFactor: 0.9,
      nowMs,
      wallMs: nowMs,
      ...change,
    }
    return new CompactionJob(
      this.log,
      new Cleaner(this.log, this.plan(nowMs), cleanerTools, options),
    )
  }

  /** Runs one complete round and propagates its errors. */
  async compact(change: Partial<CleanOptions> = {}): Promise<CleanStats> {
    const job = this.job(change)
    try {
      await this.harness.run(runToEnd(job))
    } finally {
      await this.harness.run(job.abort())
    }
    return job.stats
  }

  compactor(change: Partial<CompactorOptions> = {}): Compactor {
    const { clock, telemetry, store } = this.harness
    return new Compactor(
      {
        clock,
        telemetry,
        tools: cleanerTools,
        partitions: () => [...store.logs()].map((log) => ({ log, limit: () => log.nextOffset })),
        isFull: () => store.full,
        background: (name, work) => store.background(name, work),
      },
      {
        backoffMs: 1_000,
        mapBytesMax: 1 << 20,
        mapLoadFactor: 0.9,
        bytesPerSecondMax: Number.MAX_VALUE,
        ...change,
      },
    )
  }

  /** Everything that can be read, from `from` on. */
  async bytes(from: number = this.log.logStart, maxBytes?: number): Promise<Uint8Array> {
    return this.harness.readAll(0, from, maxBytes)
  }

  async records(from: number = this.log.logStart): Promise<DecodedRecord[]> {
    return recordsOf(await this.bytes(from))
  }

  /** Names in the partition's directory, without the purge offset. */
  async files(): Promise<readonly string[]> {
    const { topicId, index } = partition(0)
    const names = await this.harness.run(this.harness.disk.list(`topics/${topicId}/${index}`))
    return names.filter((name) => !name.startsWith(PURGE_OFFSET_FILE))
  }

  /**
   * Throws unless the log is a legal result of compaction below `cleanEnd`. It must hold only
   * appended records, in order, including each key's last value and all records from `cleanEnd` on.
   * No record may outlive the tombstone that deleted it.
   */
  async check(cleanEnd: number = this.log.active.base): Promise<void> {
    checkOutcome(this.all, await this.records(), { start: this.log.logStart, cleanEnd })
  }
}

/** Throws unless `read` is a legal result of compacting `appended` below `cleanEnd`. */
export function checkOutcome(
  appended: readonly DecodedRecord[],
  read: readonly DecodedRecord[],
  at: { readonly start: number; readonly cleanEnd: number },
): void {
  const byOffset = new Map(appended.map((record) => [record.offset, record]))
  let last = -1
  for (const record of read) {
    if (record.offset <= last) throw new Error(`Offset ${record.offset} is out of order`)
    last = record.offset
    const known = byOffset.get(record.offset)
    if (JSON.stringify(known) !== JSON.stringify(record)) {
      throw new Error(`${JSON.stringify(record)} was appended as ${JSON.stringify(known)}`)
    }
  }
  const there = new Set(read.map((record) => record.offset))
  const newest = new Map<string | null, DecodedRecord>()
  for (const record of appended) if (record.offset >= at.start) newest.set(record.key, record)
  for (const record of read) {
    const last = newest.get(record.key)
    // A tombstone must outlive the records that it deletes.
    if (record.key !== null && last !== undefined && !there.has(last.offset)) {
      throw new Error(`Offset ${record.offset} of key ${record.key} outlives its tombstone`)
    }
  }
  for (const record of appended) {
    if (record.offset < at.start) continue
    const isTail = record.offset >= at.cleanEnd
    const isLast = record.key !== null && newest.get(record.key) === record && record.value !== null
    if ((isTail || isLast) && !there.has(record.offset)) {
      throw new Error(`Offset ${record.offset} of key ${String(record.key)} is missing`)
    }
  }
}

/** Runs a job to completion. */
export async function runToEnd(job: CompactionJob): Promise<void> {
  while (await job.step());
}
