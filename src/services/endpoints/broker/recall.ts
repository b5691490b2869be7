// Recalls the events of a partition from its checkpoints and its log, and writes those checkpoints.
// Both hold only committed records, so each event that it reports is durable.
//
// A checkpoint's key names the partition's history. Whatever takes committed records back changes
// that name, so the checkpoints no longer count and the log is read again. The same happens in
// another region and after a restore, which have no checkpoints.
//
// Records that are gone, or that stay unreadable, cause a warning and are passed over. A repeat is
// a smaller harm than an endpoint that refuses all events.
import { assert } from '../../../base/assert.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { FormatError, KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import { visitBatches } from '../../../broker/cluster-log/scan.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { EVENTS_TOPIC } from '../../../cluster/topic-name.ts'
import { DECOMPRESSED_MAX } from '../../../log/compaction/filter.ts'
import { UNCOMMITTED } from '../../../ports/upstream.ts'
import { buildBatch } from '../../../record/builder.ts'
import * as header from '../../../record/header.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../../record/named-producers.ts'
import { murmur2 } from '../../../record/partitioner.ts'
import { readBatch, type BatchRecord } from '../../../record/reader.ts'
import type { Partition } from '../../../replication/partition.ts'
import { GAP_OFFSETS_MIN } from '../../../tier/bucket/offset-gap.ts'
import { decodeCheckpoint, encodeCheckpoint } from '../core/checkpoint.ts'
import { PROMISED_MS, REMEMBERED_MS, markOf, type Sighting, MAY_REPEAT } from '../core/record.ts'

/** A checkpoint is due after this time, or this many offsets. A new leader reads the rest. */
const DUE_MS = 10_000
const DUE_OFFSETS = 1_000
/** Limits on the events of one checkpoint, and on the reads for it. */
const SIGHTINGS_MAX = 16_384
const READS_MAX = 64
/** After reads have failed for this long, events are stored without them. */
const PATIENCE_MS = 60_000

const encoder = new TextEncoder()

/** The parts of a broker that events use. */
export type EventDeps = Pick<Shared, 'log' | 'member' | 'ports' | 'creator'>

/** Takes an event that was read, and borrows its identity. Unless it `isNew`, it may be known. */
type Found = (sighting: Sighting, isNew: boolean) => void

/** The events of one partition in one leader epoch. */
export class Recall {
  readonly epoch: number
  readonly #deps: EventDeps
  readonly #leader: Partition
  readonly #target: Target
  readonly #found: Found
  readonly #key: Uint8Array
  /** The end of the checkpoints and the time of the last one, or null until they are read. */
  #saved: { readonly to: number; readonly atMs: number } | null = null
  /** The number of attempts to read them. */
  #attempts = 0
  /** The time of the first failed read since the last complete `catchUp`. */
  #failedMs = Infinity

  constructor(deps: EventDeps, leader: Partition, found: Found) {
    assert(leader.isOpen, 'A history is named after the takeover')
    const { topicId, index, offsets } = leader
    this.epoch = leader.leaderEpoch
    this.#deps = deps
    this.#leader = leader
    this.#target = { topicId, partition: index }
    this.#found = found
    const rewinds = rewindsOf(deps.member.image(), topicId, index).length
    // A loss skips offsets, except in an `available` topic, where any failover may be one.
    const gaps = Math.floor(offsets.logEnd / GAP_OFFSETS_MIN)
    const epoch = leader.mayLoseRecords ? this.epoch : ''
    this.#key = encoder.encode([topicId, index, rewinds, gaps, epoch].join('/'))
  }

  /** Whether the epoch is still open. */
  get isLeading(): boolean {
    return this.#leader.isOpen && this.#leader.leaderEpoch === this.epoch
  }

  /** Whether a read has failed since the last complete `catchUp`. */
  get hasFailed(): boolean {
    return this.#failedMs < Infinity
  }

  /** Reports the events below the high watermark that it has not reported yet. */
  async catchUp(): Promise<void> {
    const end = this.#leader.offsets.highWatermark
    let { to } = (this.#saved ??= await this.#readCheckpoints())
    while (to < end) {
      const { localStart } = this.#leader.log
      const scanned = await this.#patiently(this.#scan(to, end))
      to = scanned?.to ?? (to < localStart ? localStart : end)
      // Later leaders take the offsets before `to` for expired.
      if (scanned === null) this.#saved = { to, atMs: 0 }
    }
    this.#failedMs = Infinity
  }

  /** Writes a checkpoint if one is due. Returns whether it has. Calls must not overlap. */
  async save(isLast: boolean): Promise<boolean> {
    const { log, ports } = this.#deps
    const [saved, end] = [this.#saved, this.#leader.offsets.highWatermark]
    if (saved === null || saved.to >= end) return false
    const atMs = ports.clock.wallMs()
    const isDue = end - saved.to >= DUE_OFFSETS || Math.abs(atMs - saved.atMs) >= DUE_MS
    if (!isDue && !isLast) return false
    const target = this.#checkpoints() ?? (await this.#createTopic())
    const { to, sightings, missing } = await this.#scan(saved.to, end)
    if ((await this.#leader.pinOffsets(to)) === false) return false
    const value = encodeCheckpoint({ from: saved.to, to, fromMs: saved.atMs, sightings })
    await log.append(target, buildBatch([{ timestampMs: atMs, key: this.#key, value }], {}, ports))
    this.#saved = { to, atMs }
    if (missing > 0)
      this.#warn(`up to ${missing} records were deleted before their identities were saved`)
    return true
  }

  #warn(why: string): void {
    const { topic, index: partition } = this.#leader
    this.#deps.ports.telemetry.log('warn', MAY_REPEAT, { topic, partition, why })
  }

  /** Returns null in place of a failure, once reads have failed for PATIENCE_MS. */
  async #patiently<T>(reading: Promise<T>): Promise<T | null> {
    try {
      return await reading
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      const nowMs = this.#deps.ports.clock.monotonicMs()
      this.#failedMs = Math.min(this.#failedMs, nowMs)
      if (nowMs - this.#failedMs < PATIENCE_MS || !this.isLeading) throw error
      this.#warn(`earlier events cannot be read: ${error.message}`)
      return null
    }
  }

  async #readCheckpoints(): Promise<{ readonly to: number; readonly atMs: number }> {
    const { log, ports } = this.#deps
    const oldestMs = ports.clock.wallMs() - REMEMBERED_MS
    const [target, isFirst] = [this.#checkpoints(), this.#attempts++ === 0]
    let saved = { to: -1, atMs: oldestMs }
    const visit = ({ key, value, timestampMs }: BatchRecord): void => {
      const own = key && value && equalBytes(key, this.#key) ? decodeCheckpoint(value) : null
      // A damaged sole replica can end earlier without a gap.
      if (own === null || own.to > this.#leader.offsets.logEnd) return
      for (const sighting of own.sightings) this.#found(sighting, isFirst)
      // The log is read from the first hole on, unless all events in it have expired.
      const follows = own.from <= saved.to || own.fromMs <= oldestMs
      if (follows && own.to > saved.to) saved = { to: own.to, atMs: timestampMs }
    }
    const readAll = async (target: Target): Promise<void> => {
      const { start, end } = await log.bounds(target, UNCOMMITTED)
      for (let at = start; at < end;) at = (await this.#read(target, at, visit)).to
    }
    if (target !== null) await this.#patiently(readAll(target))
    if (saved.to >= 0) return saved
    const to = await this.#patiently(this.#findStart(oldestMs))
    return { to: to ?? this.#leader.log.localStart, atMs: oldestMs }
  }

  /** Returns the first offset to read without checkpoints. Warns if the log may start too late. */
  async #findStart(oldestMs: number): Promise<number> {
    const { log, ports } = this.#deps
    const offsetAt = (atMs: number): Promise<number> =>
      log.offsetAt(this.#target, atMs, UNCOMMITTED)
    const promised = await offsetAt(ports.clock.wallMs() - PROMISED_MS)
    if (promised > 0 && promised === (await offsetAt(0)))
      this.#warn(`the records before offset ${promised} are gone, and no checkpoint lists them`)
    return offsetAt(oldestMs)
  }

  /** Reports the events of the next offsets. `missing` counts those that have no record. */
  async #scan(
    from: number,
    end: number,
  ): Promise<{ to: number; sightings: Sighting[]; missing: number }> {
    const sightings: Sighting[] = []
    const nowMs = this.#deps.ports.clock.wallMs()
    const visit = ({ headers, offset, timestampMs }: BatchRecord): void => {
      const mark = markOf(headers)
      if (mark === null || offset < from) return
      const sighting = { ...mark, offset, storedMs: Math.min(timestampMs, nowMs) }
      sightings.push(sighting)
      this.#found(sighting, false)
    }
    let [to, records] = [from, 0]
    for (let reads = 0; reads < READS_MAX && sightings.length < SIGHTINGS_MAX; reads++) {
      to = Math.max(to, this.#leader.offsets.logStart)
      if (to >= end) break
      const read = await this.#read(this.#target, to, visit)
      to = read.to
      records += read.records
    }
    return { to, sightings, missing: to - from < GAP_OFFSETS_MIN ? to - from - records : 0 }
  }

  /** Visits the records of one read that may be events. Counts all records. */
  async #read(
    target: Target,
    from: number,
    visit: (record: BatchRecord) => void,
  ): Promise<{ readonly to: number; readonly records: number }> {
    const { log, ports } = this.#deps
    const source = { compression: ports.compression, decompressedMax: DECOMPRESSED_MAX }
    let records = 0
    const to = await visitBatches({ log, clock: ports.clock }, target, from, (batchView) => {
      records += header.recordCount(batchView, 0)
      // Kafka's idempotent and transactional producers write no events.
      const producerId = header.producerId(batchView, 0)
      if (producerId >= 0 && producerId < NAMED_PRODUCER_ID_MIN) return
      try {
        for (const record of readBatch(batchView, 0, source)) visit(record)
      } catch (error) {
        // A link copies batches without reading them. No broker has built this one.
        if (!(error instanceof FormatError)) throw error
      }
    })
    if (this.isLeading) return { to, records }
    throw new OperatingError('retry', 'The leader has changed')
  }

  /** The partition of the checkpoints, or null while their topic does not exist. */
  #checkpoints(): Target | null {
    const topic = this.#deps.member.image().topicByName(EVENTS_TOPIC)
    if (topic === undefined) return null
    const hash = murmur2(encoder.encode(this.#target.topicId)) >>> 1
    return { topicId: topic.id, partition: (hash + this.#target.partition) % topic.partitions.size }
  }

  async #createTopic(): Promise<Target> {
    const outcome = await this.#deps.creator.createOne(EVENTS_TOPIC)
    await this.#deps.log.fresh.catchUp()
    const target = this.#checkpoints()
    if (target !== null) return target
    throw new OperatingError('retry', `Cannot create ${EVENTS_TOPIC}: ${outcome?.message}`)
  }
}
