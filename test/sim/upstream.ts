// An in-memory Upstream for gateway tests. It validates real batches with the log's producer state.
// Appends are acknowledged at the end of the turn, or when a test releases them. Reads wait for new
// data.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { leaderEpoch, offset } from '../../src/base/units.ts'
import { isHiddenTopic, validateTopicName } from '../../src/cluster/topic-name.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type {
  Appended,
  AppendPlace,
  Batches,
  Bounds,
  Call,
  GroupOffset,
  GroupPosition,
  NewTopicInfo,
  Place,
  ReadRequest,
  TopicInfo,
  Upstream,
} from '../../src/ports/upstream.ts'
import { buildBatch } from '../../src/record/builder.ts'
import * as header from '../../src/record/header.ts'
import { findTimestampInBatch } from '../../src/record/reader.ts'
import type { RecordTools } from '../../src/record/section.ts'
import { BatchVerdict, validateBatch } from '../../src/record/validate.ts'
import { Producers } from '../../src/log/state/producers.ts'
import { GAP_OFFSETS_MIN } from '../../src/tier/bucket/offset-gap.ts'

const DECOMPRESSED_MAX = 1 << 26

/** Dependencies of a SimUpstream. */
export interface SimUpstreamOptions extends RecordTools {
  readonly clock: Clock
}

interface Partition {
  readonly batches: Uint8Array[]
  readonly producers: Producers
  readonly waiting: Set<() => void>
  start: number
  end: number
}

interface Topic {
  readonly info: TopicInfo
  readonly partitions: readonly Partition[]
}

/** Topics in memory. */
export class SimUpstream implements Upstream {
  readonly #options: SimUpstreamOptions
  readonly #topics = new Map<string, Topic>()
  /** Committed offsets by group, then by `topic/partition`. */
  readonly #groups = new Map<string, Map<string, GroupOffset>>()
  #topicsCreated = 0
  #isClosed = false
  /** Sizes, in records, of all batches that were appended, in order. */
  readonly appends: number[] = []
  /** Reads so far. */
  reads = 0
  /** The number of read results that have not been released. */
  lent = 0
  /** The equivalent of `auto.create.topics.enable`. */
  autoCreates = false
  /** If set, each append awaits it before validation. */
  gate: (() => Promise<void>) | null = null

  constructor(options: SimUpstreamOptions) {
    this.#options = options
  }

  async topics(): Promise<readonly TopicInfo[]> {
    await this.#checkOpen()
    const infos = Array.from(this.#topics.values(), ({ info }) => info)
    return infos.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async topic(name: string): Promise<TopicInfo | null> {
    await this.#checkOpen()
    return this.#topics.get(name)?.info ?? null
  }

  async autoCreateTopic(name: string): Promise<TopicInfo | null> {
    const existing = await this.topic(name)
    return existing === null && this.autoCreates
      ? this.createTopic({ name, settings: {} })
      : existing
  }

  async createTopic({ name, partitions = 1, settings }: NewTopicInfo): Promise<TopicInfo> {
    await this.#checkOpen()
    if (this.#topics.has(name)) {
      throw new KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, 'The topic exists')
    }
    if (validateTopicName(name) !== null || isHiddenTopic(name)) {
      throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, 'The name cannot be')
    }
    if (partitions < 1) throw new KafkaError(ErrorCode.INVALID_PARTITIONS, 'A topic has partitions')
    if (!/^(?:-1|\d+)$/.test(settings['retention.ms'] ?? '0')) {
      throw new KafkaError(ErrorCode.INVALID_CONFIG, 'A time is a number')
    }
    const id = `00000000-0000-4000-8000-${String(++this.#topicsCreated).padStart(12, '0')}`
    const info = { id, name, partitions, settings }
    const made = Array.from({ length: partitions }, newPartition)
    this.#topics.set(name, { info, partitions: made })
    return info
  }

  async deleteTopic(name: string): Promise<void> {
    await this.#checkOpen()
    const topic = this.#topics.get(name)
    if (topic === undefined) throw unknown()
    this.#topics.delete(name)
    for (const known of this.#groups.values()) {
      for (const [key, commit] of known) if (commit.topic === name) known.delete(key)
    }
    for (const { waiting } of topic.partitions) for (const wake of waiting) wake()
  }

  async append(to: AppendPlace, batch: Uint8Array): Promise<Appended> {
    await (this.gate === null ? this.#turn() : this.gate())
    await this.#checkOpen()
    const topic = this.#topics.get(to.topic)
    const partition = this.#partition(to)
    if (to.expectedId !== undefined && to.expectedId !== topic?.info.id) throw unknown()
    const verdict = this.#validate(topic?.info.settings ?? {}, batch)
    const count = verdict.lastOffsetDelta + 1
    if (verdict.producerId >= 0) {
      const found = partition.producers.check(verdict, false)
      if (found.code !== 0) throw new KafkaError(found.code, 'The producer is refused')
      if (found.duplicate) {
        return { baseOffset: found.baseOffset, endOffset: found.endOffset, isDuplicate: true }
      }
    }
    const baseOffset = partition.end
    const stored = Uint8Array.from(batch)
    header.stamp(stored, 0, { baseOffset: offset(baseOffset), leaderEpoch: leaderEpoch(0) })
    if (verdict.producerId >= 0) {
      partition.producers.update(verdict, offset(baseOffset), this.#options.clock.wallMs())
    }
    partition.batches.push(stored)
    partition.end += count
    this.appends.push(count)
    for (const wake of [...partition.waiting]) wake()
    return { baseOffset, endOffset: partition.end, isDuplicate: false }
  }

  async read(from: Place, request: ReadRequest, call: Call = {}): Promise<Batches> {
    this.reads++
    await this.#checkOpen()
    const partition = this.#partition(from)
    if (request.from < partition.start || request.from > partition.end) {
      throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, 'There is no such offset')
    }
    if (request.from === partition.end && request.waitMs > 0) {
      await this.#wait(partition, request.waitMs, call.signal)
      await this.#checkOpen()
      this.#partition(from)
    }
    const parts: Uint8Array[] = []
    let bytes = 0
    let nextOffset = request.from
    for (const batch of partition.batches.slice(indexOf(partition, request.from))) {
      if (bytes > 0 && bytes + batch.length > request.bytesMax) break
      parts.push(batch)
      bytes += batch.length
      nextOffset = header.nextOffset(batch, 0)
    }
    this.lent++
    const { start, end } = partition
    return { parts, nextOffset, start, end, release: () => void this.lent-- }
  }

  /** Replaces the batches from `end` on with an offset gap, as a restore does. */
  restore(place: Place, end: number): void {
    const partition = this.#partition(place)
    const kept = partition.batches.filter((batch) => header.nextOffset(batch, 0) <= end)
    const producers = newPartition().producers
    for (const batch of kept) {
      const verdict = this.#validate({}, Uint8Array.from(batch).fill(0, 0, 8))
      const base = offset(header.baseOffset(batch, 0))
      if (verdict.producerId >= 0) producers.update(verdict, base, this.#options.clock.wallMs())
    }
    const gap = { baseOffset: end, lastOffsetDelta: GAP_OFFSETS_MIN - end - 1 }
    const batches = [...kept, buildBatch([], gap, this.#options)]
    Object.assign(partition, { batches, producers, end: GAP_OFFSETS_MIN })
    for (const wake of [...partition.waiting]) wake()
  }

  async bounds(of: Place): Promise<Bounds> {
    await this.#checkOpen()
    const { start, end } = this.#partition(of)
    return { start, end }
  }

  async offsetAt(of: Place, timestampMs: number): Promise<number> {
    await this.#checkOpen()
    const { batches, end } = this.#partition(of)
    const source = { ...this.#options, decompressedMax: DECOMPRESSED_MAX }
    for (const batch of batches) {
      const found = findTimestampInBatch(batch, 0, timestampMs, source)
      if (found !== null) return found.offset
    }
    return end
  }

  async groupOffsets(group: string, topic: string | null): Promise<readonly GroupPosition[]> {
    await this.#checkOpen()
    if (topic !== null && !this.#topics.has(topic)) throw unknown()
    return Array.from(this.#groups.get(group)?.values() ?? [])
      .filter((commit) => topic === null || commit.topic === topic)
      .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition)
      .map((commit) => ({ ...commit, end: this.#partition(commit).end }))
  }

  async commitOffsets(group: string, offsets: readonly GroupOffset[]): Promise<void> {
    await this.#checkOpen()
    for (const commit of offsets) this.#partition(commit)
    const known = this.#groups.get(group) ?? new Map<string, GroupOffset>()
    this.#groups.set(group, known)
    for (const commit of offsets) known.set(`${commit.topic}/${commit.partition}`, commit)
  }

  /** Shuts down like a broker. Notifies waiters and serves no further requests. */
  close(): void {
    this.#isClosed = true
    for (const { partitions } of this.#topics.values()) {
      for (const { waiting } of partitions) for (const wake of waiting) wake()
    }
  }

  /** Adds a partition to a topic. */
  grow(name: string): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) throw unknown()
    const partitions = [...topic.partitions, newPartition()]
    this.#topics.set(name, { info: { ...topic.info, partitions: partitions.length }, partitions })
  }

  /** Deletes the records before `start`, which must be a batch boundary. */
  trim(of: Place, start: number): void {
    const partition = this.#partition(of)
    partition.batches.splice(0, indexOf(partition, start))
    partition.start = start
  }

  async #checkOpen(): Promise<void> {
    await Promise.resolve()
    if (this.#isClosed) throw new OperatingError('closed', 'The brokers have stopped')
  }

  #validate(settings: TopicInfo['settings'], batch: Uint8Array): BatchVerdict {
    const verdict = new BatchVerdict()
    const rules = {
      maxBytes: Number(settings['max.message.bytes'] ?? 1_048_588),
      decompressedMax: DECOMPRESSED_MAX,
      compacted: settings['cleanup.policy'] === 'compact',
      timestampType: 'create' as const,
      beforeMaxMs: Infinity,
      afterMaxMs: 3_600_000,
      nowMs: this.#options.clock.wallMs(),
      produceVersion: 13,
    }
    if (!validateBatch(batch, rules, this.#options, verdict)) {
      throw new KafkaError(verdict.code, verdict.message ?? 'The batch is refused')
    }
    return verdict
  }

  #partition({ topic, partition }: Place): Partition {
    const found = this.#topics.get(topic)?.partitions[partition]
    if (found === undefined) throw unknown()
    return found
  }

  #turn(): Promise<void> {
    return new Promise((resolve) => this.#options.clock.turn(resolve))
  }

  #wait(partition: Partition, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        partition.waiting.delete(wake)
        signal?.removeEventListener('abort', abort)
        cancel()
        settle()
      }
      const wake = (): void => end(resolve)
      const abort = (): void =>
        end(() => reject(new OperatingError('closed', 'The read was aborted')))
      const cancel = this.#options.clock.after(waitMs, wake)
      partition.waiting.add(wake)
      signal?.addEventListener('abort', abort)
      if (signal?.aborted === true) abort()
    })
  }
}

const newPartition = (): Partition => ({
  batches: [],
  producers: new Producers({ producersMax: 1000, expirationMs: 86_400_000 }),
  waiting: new Set(),
  start: 0,
  end: 0,
})

/** Index of the first batch that contains or follows the offset. */
function indexOf({ batches }: Partition, at: number): number {
  let low = 0
  let high = batches.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (header.nextOffset(batches[middle] as Uint8Array, 0) <= at) low = middle + 1
    else high = middle
  }
  return low
}

const unknown = (): KafkaError =>
  new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'There is no such topic or partition')
