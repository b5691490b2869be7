// Runs a LogStore on a simulated disk under virtual time. A model records every appended batch and
// acknowledgement, so that tests can verify reads and recovery against it.
import { Prng } from '../../src/base/prng.ts'
import { leaderEpoch, offset } from '../../src/base/units.ts'
import type { Offset } from '../../src/base/units.ts'
import { openingSettings } from '../../src/broker/partitions/topic-rules.ts'
import type { AckAfter, LogSettings, PartitionIdentity } from '../../src/log/store/log-host.ts'
import { LogStore } from '../../src/log/store/log-store.ts'
import type { LogStoreOptions } from '../../src/log/store/log-store.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import { PartitionReader } from '../../src/log/partition/partition-reader.ts'
import type { PreviousRun } from '../../src/log/recovery/store-loss.ts'
import type { LogRead } from '../../src/log/cache/log-read.ts'
import type { Disk } from '../../src/ports/disk.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import type { SimDiskOptions } from '../sim/disk.ts'
import { simCrypto } from '../sim/crypto.ts'
import { SimTelemetry } from '../sim/telemetry.ts'
import { crypto as real, joined, makeBatch } from './batches.ts'
import { encrypted, encryptsFixtures } from './encrypted/support.ts'

const KIB = 1024

/** The options of a store, and whether its disk is encrypted in any case. */
export interface FixtureOptions extends LogStoreOptions {
  readonly isEncrypted?: boolean
}

/** Small sizes, so that tests reach every limit quickly. */
export const TINY: LogStoreOptions = {
  cacheBytes: 1024 * KIB,
  readCacheBytes: 4096 * KIB,
  indexCacheBytes: 64 * KIB,
  journal: { fileBytes: 64 * KIB, filesTarget: 2, filesMax: 4 },
  diskReserveBytes: 0,
}

/** Default log settings with `change` applied. */
export const settings = (change: Partial<LogSettings> = {}): LogSettings => ({
  ackAfter: 'fsync',
  segmentBytes: 256 * KIB,
  segmentMs: 3_600_000,
  retentionBytes: -1,
  retentionMs: -1,
  deletes: true,
  archive: null,
  stores: [],
  ackStores: 1,
  compaction: null,
  flushMs: 100,
  flushBytes: 64 * KIB,
  producerExpirationMs: 86_400_000,
  ...change,
})

/** Partition `index` of the one topic of these tests. */
export const partition = (index: number): PartitionIdentity => ({
  topicId: '00000000-0000-4000-8000-0000000000aa',
  index,
})

/** One batch as it was appended. */
export interface Appended {
  readonly base: number
  readonly end: number
  readonly bytes: Uint8Array
  readonly producerId: number
  readonly sequence: number
}

/** The expected state of one partition. */
export class Model {
  readonly index: number
  settings: LogSettings
  batches: Appended[] = []
  /** Exclusive end of the offsets acknowledged at the topic's `ackAfter` level. */
  acked = 0
  /** The offset from which the current `ackAfter` applies, and the end that `fsync` gave before. */
  ackAfterFrom = 0
  durable = 0
  /** Whether `ackAfter` has changed since the last recovery. A broker records that in a file. */
  mayBeTorn = false
  written = 0
  end = 0
  epoch = 0
  /** Number of turns that waited for disk space. */
  delays = 0
  /** The acknowledged log start, and the highest one requested. */
  logStart = 0
  logStartAsked = 0
  /** The acknowledged local start, and the highest one requested. */
  localStart = 0
  localStartAsked = 0
  sequences = new Map<number, number>()

  constructor(index: number, logSettings: LogSettings) {
    this.index = index
    this.settings = logSettings
  }

  /** The settings with which a broker would open the log. */
  get opening(): LogSettings {
    return openingSettings(this.settings, this.mayBeTorn)
  }

  /** Like `acked`, or 0 if nothing has been acknowledged since `ackAfter` changed. */
  get promised(): number {
    return this.acked > this.ackAfterFrom ? this.acked : 0
  }

  /** A copy that later appends do not change. */
  copy(): Model {
    const copy = new Model(this.index, this.settings)
    Object.assign(copy, this)
    copy.batches = [...this.batches]
    copy.sequences = new Map(this.sequences)
    return copy
  }

  /** Drops the batches from `end` on, which a crash lost. */
  cutTo(end: number): void {
    this.batches = this.batches.filter((batch) => batch.end <= end)
    this.end = end
    this.acked = Math.min(this.acked, end)
    this.ackAfterFrom = Math.min(this.ackAfterFrom, end)
    this.mayBeTorn = false
    this.written = Math.min(this.written, end)
    this.sequences.clear()
    for (const batch of this.batches) {
      if (batch.producerId >= 0) this.sequences.set(batch.producerId, batch.sequence)
    }
  }
}

/** One random source per simulation, so that its broker runs get different values. */
const entropy = new WeakMap<Scheduler, Prng>()

function entropyOf(scheduler: Scheduler): Prng {
  const known = entropy.get(scheduler) ?? new Prng(1)
  entropy.set(scheduler, known)
  return known
}

/** A store, its disk and its clock. */
export class LogFixture {
  readonly scheduler: Scheduler
  readonly clock: SimClock
  readonly disk: Disk
  readonly telemetry = new SimTelemetry()
  readonly models: Model[]
  readonly failures: Error[] = []
  store: LogStore
  readonly #readers = new Map<PartitionLog, PartitionReader>()

  private constructor(parts: {
    readonly scheduler: Scheduler
    readonly clock: SimClock
    readonly disk: Disk
    readonly models: Model[]
    readonly store: LogStore
    readonly telemetry: SimTelemetry
    readonly failures: Error[]
  }) {
    this.scheduler = parts.scheduler
    this.clock = parts.clock
    this.disk = parts.disk
    this.models = parts.models
    this.store = parts.store
    this.telemetry = parts.telemetry
    this.failures = parts.failures
  }

  /** Opens a store on `disk` for the partitions of `models`; those in `left` stay closed. */
  static async open(
    at: Omit<PreviousRun, 'clean'> & {
      readonly scheduler: Scheduler
      readonly disk: Disk
      readonly telemetry?: SimTelemetry
    },
    models: Model[],
    options: FixtureOptions = TINY,
    clean = false,
    left: readonly number[] = [],
  ): Promise<LogFixture> {
    const { scheduler, disk, telemetry = new SimTelemetry(), ...run } = at
    const clock = new SimClock(scheduler)
    const failures: Error[] = []
    const isEncrypted = options.isEncrypted === true || encryptsFixtures()
    const view = isEncrypted ? encrypted(disk, entropyOf(scheduler)) : disk
    const opening = LogStore.open(
      { disk: view, clock, crypto: simCrypto(entropyOf(at.scheduler), real), telemetry },
      options,
      {
        onStopFile: () => Promise.resolve(),
        ...run,
        clean,
        settingsOf: (identity) =>
          models.find((model) => model.index === identity.index)?.opening ?? null,
        topicName: () => 'orders',
      },
      (error) => failures.push(error),
    )
    const store = await scheduler.settle(opening).catch((error: unknown) => {
      clock.kill()
      throw error
    })
    const harness = new LogFixture({ scheduler, clock, disk, models, store, telemetry, failures })
    for (const model of models) if (!left.includes(model.index)) await harness.log(model)
    return harness
  }

  /** A new store on a new simulated disk. */
  static async fresh(
    shape: {
      readonly settings?: readonly Partial<LogSettings>[]
      readonly options?: Partial<LogStoreOptions>
      readonly disk?: SimDiskOptions
      readonly seed?: number
    } = {},
  ): Promise<LogFixture & { readonly disk: SimDisk }> {
    const scheduler = new Scheduler()
    const disk = new SimDisk(scheduler, new Prng(shape.seed ?? 1), shape.disk ?? {})
    const models = (shape.settings ?? [{}]).map(
      (logSettings, i) => new Model(i, settings(logSettings)),
    )
    const options = { ...TINY, ...shape.options }
    const harness = await LogFixture.open({ scheduler, disk }, models, options)
    return harness as LogFixture & { readonly disk: SimDisk }
  }

  /** Runs virtual time until `promise` settles. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.settle(promise)
  }

  /** Opens the log of a model's partition if needed and routes acknowledgements to the model. */
  async log(model: Model): Promise<PartitionLog> {
    const log = await this.run(this.store.open(partition(model.index), model.opening))
    if (model.mayBeTorn) log.configure(model.settings)
    log.listener = {
      held: (end) => {
        model.acked = Math.max(model.acked, end)
      },
      written: (end) => {
        model.written = Math.max(model.written, end)
      },
      delayed: () => {
        model.delays++
      },
    }
    return log
  }

  /** The open log of partition `index`. */
  at(index: number): PartitionLog {
    const log = this.store.get(partition(index))
    if (log === undefined) throw new Error('The partition is not open')
    return log
  }

  /** Appends a batch of `count` records and `size` payload bytes. */
  append(
    index: number,
    shape: { size?: number; count?: number; producerId?: number; time?: number } = {},
  ): void {
    const model = this.models[index]
    if (model === undefined) throw new Error('No such partition')
    const count = shape.count ?? 1
    const producerId = shape.producerId ?? -1
    const sequence = producerId < 0 ? -1 : (model.sequences.get(producerId) ?? -1) + 1
    const batch = makeBatch({
      base: model.end,
      epoch: model.epoch,
      count,
      size: shape.size ?? 100,
      producerId,
      producerEpoch: producerId < 0 ? -1 : 0,
      sequence,
      time: shape.time ?? 1_000 + model.end,
    })
    const log = this.at(index)
    if (log.settings.ackAfter === model.settings.ackAfter)
      model.ackAfterFrom = Math.min(model.ackAfterFrom, model.end)
    const base = log.append(batch, this.clock.wallMs())
    if (base !== model.end) throw new Error(`Appended at ${base} instead of ${model.end}`)
    const last = sequence + count - 1
    if (producerId >= 0) model.sequences.set(producerId, last)
    const bytes = Uint8Array.from(batch)
    model.batches.push({ base, end: base + count, bytes, producerId, sequence: last })
    model.end += count
  }

  /** Changes `ackAfter`. A log may take a while to leave `memory` mode. */
  configure(model: Model, ackAfter: AckAfter): void {
    if (model.settings.ackAfter === 'fsync') model.durable = Math.max(model.durable, model.promised)
    model.ackAfterFrom = Infinity
    model.mayBeTorn = true
    model.settings = { ...model.settings, ackAfter }
    this.at(model.index).configure(model.settings)
  }

  /** Appends until nothing in the cache's memory can be evicted. */
  fillCache(index: number): void {
    const { arena } = this.store
    while (arena.heldBytes <= arena.capacityBytes) this.append(index, { size: 9_000 })
  }

  /** Opens the next epoch of a partition. */
  startEpoch(index: number): void {
    const model = this.models[index]
    if (model === undefined) throw new Error('No such partition')
    const latest = this.at(index).state.lineage.latestEpoch ?? 0
    model.epoch = Math.max(model.epoch, latest) + 1
    this.at(index).startEpoch(leaderEpoch(model.epoch))
  }

  reader(log: PartitionLog): PartitionReader {
    let reader = this.#readers.get(log)
    if (reader === undefined) {
      reader = new PartitionReader(log, this.store.diskReader, this.store.cursor)
      this.#readers.set(log, reader)
    }
    return reader
  }

  /** One read, copied. */
  async read(
    index: number,
    from: number,
    limits: { end?: number; maxBytes?: number; atLeastOne?: boolean } = {},
  ): Promise<{ bytes: Uint8Array; nextOffset: Offset; synchronous: boolean }> {
    const log = this.at(index)
    const got = this.reader(log).read(offset(from), {
      end: offset(limits.end ?? log.nextOffset),
      maxBytes: limits.maxBytes ?? 1 << 20,
      atLeastOne: limits.atLeastOne ?? true,
    })
    const synchronous = !(got instanceof Promise)
    const read: LogRead = got instanceof Promise ? await this.run(got) : got
    const bytes = joined(read.parts)
    read.release()
    if (bytes.length !== read.bytes) throw new Error('A read miscounts its bytes')
    return { bytes, nextOffset: read.nextOffset, synchronous }
  }

  /** Everything from `from` to the end, read in steps of `maxBytes`. */
  async readAll(index: number, from: number, maxBytes = 1 << 20): Promise<Uint8Array> {
    const parts: Uint8Array[] = []
    let at = from
    while (at < this.at(index).nextOffset) {
      const read = await this.read(index, at, { maxBytes })
      if (read.nextOffset <= at) throw new Error(`A read from ${at} does not move on`)
      parts.push(read.bytes)
      at = read.nextOffset
    }
    return joined(parts)
  }

  /** Compares everything that is readable with the model; throws at the first difference. */
  async verify(index: number, maxBytes?: number): Promise<void> {
    const model = this.models[index]
    if (model === undefined) throw new Error('No such partition')
    const log = this.at(index)
    const from = log.localStart
    if (log.nextOffset !== model.end) {
      throw new Error(`Partition ${index} ends at ${log.nextOffset} instead of ${model.end}`)
    }
    const expected = joined(model.batches.filter((b) => b.end > from).map((b) => b.bytes))
    const got = await this.readAll(index, from, maxBytes)
    if (Buffer.compare(expected, got) !== 0) {
      throw new Error(`Partition ${index} reads back other bytes than were appended`)
    }
  }

  /** Advances time until pending acknowledgements have arrived. */
  async settle(): Promise<void> {
    await this.scheduler.advance(50)
  }

  /** Closes cleanly. */
  close(): Promise<void> {
    return this.run(this.store.close())
  }
}

/** All `ackAfter` modes. */
export const MODES: readonly AckAfter[] = ['fsync', 'write', 'memory']
