// Fake ports for group coordinator tests: a manual clock, recording telemetry, and an in-memory log
// that can delay or fail appends and lose acknowledgements.
import { crc32c } from '../../../src/base/crc32c.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import type { OperatingErrorKind } from '../../../src/base/errors.ts'
import { groupSetting } from '../../../src/config/resources/group-settings.ts'
import { groupValues } from '../../../src/config/resources/group-values.ts'
import type { Marker, Producer } from '../../../src/coordinator/batches.ts'
import type { CoordinatorLog } from '../../../src/coordinator/options.ts'
import type { Cancel, Clock } from '../../../src/ports/clock.ts'
import { endTransactionMarker } from '../../../src/record/control.ts'
import { recordCount } from '../../../src/record/header.ts'
import { GroupCoordinator } from '../../../src/services/groups/core/coordinator.ts'
import type {
  GroupType,
  KnownTopic,
  ModernPorts,
  ModernSettings,
  ModernType,
} from '../../../src/services/groups/core/modern/types.ts'
import type { GroupLimits } from '../../../src/services/groups/core/options.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'

export const LIMITS: GroupLimits = {
  membersMax: 2000,
  pendingJoinsMax: 2000,
  initialDelayMs: 0,
  newMemberJoinTimeoutMs: 300_000,
  groupsMax: 10_000,
  pendingOffsetsMax: 10_000,
  metadataLengthMax: 4096,
  sessionTimeoutMinMs: 6000,
  sessionTimeoutMaxMs: 1_800_000,
  offsetsRetentionMs: 7 * 86_400_000,
  expiryIntervalMs: 600_000,
  batchBytesMax: 1_048_576,
  queuedRecordsMax: 100_000,
  rewriteRecordsMin: 1_000_000,
  reloadDelayMs: 1000,
  lateTimerMs: 1000,
}

/** Partitions of the offsets topic, unless a test wants others. */
export const PARTITIONS = 4

const same = (_codec: unknown, bytes: Uint8Array): Uint8Array => bytes
const COMPRESSION = { compress: same, decompress: same, decompressProduced: same }

interface Timer {
  readonly dueMs: number
  readonly run: () => void
}

export class ManualClock implements Clock {
  nowMs = 5000
  readonly timers = new Set<Timer>()
  #turns: (() => void)[] = []

  wallMs(): number {
    return 1_700_000_000_000 + this.nowMs
  }

  monotonicMs(): number {
    return this.nowMs
  }

  after(delayMs: number, run: () => void): Cancel {
    const timer = { dueMs: this.nowMs + delayMs, run }
    this.timers.add(timer)
    return () => void this.timers.delete(timer)
  }

  turn(run: () => void): void {
    this.#turns.push(run)
  }

  /** Runs all pending work without advancing the clock. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 3;) {
      const turns = this.#turns.splice(0)
      for (const run of turns) run()
      await new Promise((resolve) => setImmediate(resolve))
      quiet = turns.length > 0 || this.#turns.length > 0 ? 0 : quiet + 1
    }
  }

  async pass(ms: number): Promise<void> {
    const end = this.nowMs + ms
    await this.settle()
    for (;;) {
      let next: Timer | undefined
      for (const timer of this.timers) {
        if (timer.dueMs <= end && (next === undefined || timer.dueMs < next.dueMs)) next = timer
      }
      if (next === undefined) break
      this.nowMs = Math.max(this.nowMs, next.dueMs)
      this.timers.delete(next)
      next.run()
      await this.settle()
    }
    this.nowMs = end
  }
}

interface StoredBatch {
  readonly offset: number
  readonly bytes: Uint8Array
}

export class MemoryLog implements CoordinatorLog {
  readonly batches = new Map<number, StoredBatch[]>()
  /** All batches of all partitions in the order in which they were written. */
  readonly history: (readonly [partition: number, batch: Uint8Array])[] = []
  readonly #ends = new Map<number, number>()
  appends = 0
  bytesMax = 1_048_588
  /** While true, acknowledgements wait for `release`. */
  holds = false
  /** While true, readers wait for `release`. */
  holdsReads = false
  failure: OperatingErrorKind | null = null
  /** Whether a failing append still writes its batch. */
  failsAfterWriting = false
  #held: (() => void)[] = []

  append(partition: number, batch: Uint8Array): Promise<{ readonly offset: number }> {
    this.appends++
    const failure = this.failure
    if (failure !== null && !this.failsAfterWriting) {
      return Promise.reject(new OperatingError(failure, 'Cannot append: a test said so'))
    }
    const offset = this.#ends.get(partition) ?? 0
    const batches = this.batches.get(partition) ?? []
    this.batches.set(partition, batches)
    batches.push({ offset, bytes: batch })
    this.history.push([partition, batch])
    this.#ends.set(partition, offset + recordCount(batch, 0))
    if (failure !== null) {
      return Promise.reject(new OperatingError(failure, 'Cannot append: a test said so'))
    }
    if (!this.holds) return Promise.resolve({ offset })
    return new Promise((resolve) => this.#held.push(() => resolve({ offset })))
  }

  appendMarker(partition: number, marker: Marker): Promise<{ readonly offset: number }> {
    const outcome = marker.commit ? 'commit' : 'abort'
    const tools = { crypto: { crc32c }, compression: COMPRESSION }
    return this.append(
      partition,
      endTransactionMarker({ ...marker, outcome, timestampMs: 0 }, tools),
    )
  }

  /** Fences nothing. Tests on brokers cover the fences. */
  check(_partition: number, _write: Producer | Marker): number {
    return 0
  }

  confirm(): Promise<boolean> {
    return Promise.resolve(true)
  }

  async *read(partition: number): AsyncGenerator<Uint8Array, void, undefined> {
    if (this.holdsReads) await new Promise<void>((resolve) => this.#held.push(resolve))
    const batches = [...(this.batches.get(partition) ?? [])]
    for (const { bytes } of batches) yield bytes
  }

  trim(partition: number, before: number): Promise<void> {
    const batches = this.batches.get(partition) ?? []
    this.batches.set(
      partition,
      batches.filter(({ offset }) => offset >= before),
    )
    return Promise.resolve()
  }

  batchBytesMax(): number {
    return this.bytesMax
  }

  release(): void {
    this.holds = false
    this.holdsReads = false
    for (const run of this.#held.splice(0)) run()
  }

  /** Acknowledges the pending appends and keeps holding later ones. */
  releaseOnce(): void {
    for (const run of this.#held.splice(0)) run()
  }

  records(partition: number): number {
    let count = 0
    for (const { bytes } of this.batches.get(partition) ?? []) count += recordCount(bytes, 0)
    return count
  }
}

/** The topics, settings and code of modern groups. A test adds the types that it uses. */
export class FakeModern implements ModernPorts {
  readonly types: Partial<Record<ModernType, GroupType>> = {}
  values: ModernSettings = groupValues(
    (name) => groupSetting(name)?.default ?? '',
    () => false,
  )
  readonly #byName = new Map<string, KnownTopic>()
  readonly #byId = new Map<string, KnownTopic>()
  #version = 0
  readonly topics = {
    byName: (topic: string) => this.#byName.get(topic),
    byId: (topicId: string) => this.#byId.get(topicId),
    names: () => this.#byName.keys(),
    version: () => this.#version,
  }

  /** Creates or grows a topic, and returns its id. 0 partitions delete it. */
  setTopic(topic: string, partitions: number): string {
    const fresh = `00000000-0000-4000-8000-${String(++this.#version).padStart(12, '0')}`
    const known = { topic, topicId: this.#byName.get(topic)?.topicId ?? fresh, partitions }
    this.#byName.set(topic, known)
    this.#byId.set(known.topicId, known)
    if (partitions === 0) this.#byName.delete(topic)
    if (partitions === 0) this.#byId.delete(known.topicId)
    return known.topicId
  }

  settings(): ModernSettings {
    return this.values
  }

  load(type: ModernType): Promise<GroupType> {
    const code = this.types[type]
    return code ? Promise.resolve(code) : Promise.reject(new Error(`The test lacks ${type} groups`))
  }
}

/** A broker's coordinator over a log that may be shared with another's. */
export class Broker {
  readonly clock: ManualClock
  readonly log: MemoryLog
  readonly telemetry = new SimTelemetry()
  readonly coordinator: GroupCoordinator
  readonly partitions: number
  readonly deletedTopics = new Set<string>()
  readonly modern: FakeModern
  #uuids = 0

  constructor(
    { partitions = PARTITIONS, ...limits }: Partial<GroupLimits> & { partitions?: number } = {},
    shared: { clock?: ManualClock; log?: MemoryLog; name?: string; modern?: FakeModern } = {},
  ) {
    this.partitions = partitions
    this.clock = shared.clock ?? new ManualClock()
    this.log = shared.log ?? new MemoryLog()
    this.modern = shared.modern ?? new FakeModern()
    const name = shared.name ?? 'u'
    this.coordinator = new GroupCoordinator(
      { ...LIMITS, ...limits },
      {
        clock: this.clock,
        log: this.log,
        isDeleted: (topic) => this.deletedTopics.has(topic),
        telemetry: this.telemetry,
        crypto: { crc32c, uuid: () => `${name}${++this.#uuids}` },
        compression: COMPRESSION,
        modern: this.modern,
      },
    )
    this.coordinator.runtime.resize(partitions)
  }

  /** Leads every partition and waits until all are loaded. */
  async lead(): Promise<this> {
    for (let i = 0; i < this.partitions; i++) this.coordinator.runtime.lead(i)
    await this.clock.settle()
    return this
  }

  /** All live state in a canonical order. */
  state(): string[] {
    const records = this.coordinator.runtime.states().flatMap(({ shard }) => [...shard.records()])
    return records.map((record) => JSON.stringify(record)).sort()
  }
}
