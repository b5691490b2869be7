// The Produce request path. It parses a request in place and appends every batch before the next
// request is read. The response is sent once all partitions satisfy `acks`. Single-partition
// requests, the common case, use a pooled response slot and build no result lists. A large request
// is appended in slices. Each has a turn of its own, and is checked like a whole request.
//
// Any broker takes the batches of a topic whose records are remote, and gives them to the storage
// policy. Their uploads do not hold back later requests.
import { ErrorCode } from '../../base/error-codes.ts'
import { FormatError } from '../../base/errors.ts'
import { nextTurn } from '../../base/slices.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import type { AppendOutcome, Partition, Refusal } from '../../replication/partition.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Guard } from '../../security/acl/guard.ts'
import { ProduceRequestCursor, type Cut } from '../../wire/fast/produce-request.ts'
import type { ProducedPartition, ProducedTopic } from '../../wire/fast/produce-response.ts'
import { produceResponseBytes, writeProduceResponse } from '../../wire/fast/produce-response.ts'
import type { Admission } from '../append/admission.ts'
import type { RemoteStorage } from '../policies/storage.ts'
import type { BucketRequest } from '../policies/storage.ts'
import { needsCodec, type Candidate, type Prevalidation } from '../append/prevalidator.ts'
import type { ProduceFrame, RequestSource } from './connection-host.ts'
import type { Partitions, TopicEntry } from '../partitions/partitions.ts'
import type { ResponseSlot } from './response-queue.ts'
import { perResource, type DeclaredApi } from '../handlers/shared/access-rule.ts'
import { leaderEndpoints, type Reach } from './leader-endpoints.ts'

/**
 * The Produce API. It is advertised from version 0 because older librdkafka otherwise disables
 * compression (KAFKA-18659).
 */
export const produceApi: DeclaredApi = {
  key: 0,
  minVersion: 0,
  maxVersion: 13,
  access: perResource('Write on each topic, and on the transactional id'),
}
/** Oldest Produce version that the broker accepts. */
export const FIRST_PRODUCE_VERSION = 3

const FIRST_TOPIC_ID = 13
/** Maximum topics plus partitions per request. Even unknown ones need a response entry. */
export const PRODUCE_ENTRIES_MAX = 100_000
/** An upload gets this long, even if the request's timeout is shorter. Not so in a transaction. */
const UPLOAD_MS_MIN = 5000
const ADMIN_CLIENT = '__admin_client'
const decoder = new TextDecoder()

/** Counters for Produce requests. */
export interface ProduceMetrics {
  readonly requests: Counter
  readonly bytes: Counter
  readonly refused: Counter
}

/** Dependencies of ProducePath. */
export interface ProduceDeps {
  readonly partitions: Partitions
  readonly guard: Guard
  readonly clock: Clock
  readonly metrics: ProduceMetrics
  readonly reach: Reach
}

/** The prevalidation of one frame. */
interface FrameVerdicts extends Pick<Prevalidation, 'validated'> {
  /** The index of each candidate by its position in the frame. A deferred frame may move. */
  readonly indexes: ReadonlyMap<number, number>
}

/** A request for several partitions, until its response. */
interface Progress {
  readonly cuts: readonly Cut[]
  readonly topics: (ProducedTopic & { readonly partitions: ProducedPartition[] })[]
  /** The index of the next slice. */
  slice: number
  /** The partitions without a result, plus one until the last slice has run. */
  left: number
  hasFailed: boolean
  uploads: BucketRequest | null
  slot: ResponseSlot | null
}

const progressOf = ({ cuts, partitionCount }: ProduceRequestCursor): Progress => ({
  cuts: cuts ?? [],
  topics: [],
  slice: 0,
  left: partitionCount + 1,
  hasFailed: false,
  uploads: null,
  slot: null,
})

/** Handles produce requests of all connections. */
export class ProducePath {
  readonly #partitions: Partitions
  readonly #guard: Guard
  readonly #clock: Clock
  readonly #metrics: ProduceMetrics
  readonly #reach: Reach
  readonly #admission: Admission
  readonly #cursor = new ProduceRequestCursor()
  /** Caches the last topic, since consecutive requests usually share it. */
  #lastTopic: TopicEntry | null = null
  /** The transactional id of the cursor's request. */
  #transactionalId: string | null = null
  /** The verdicts of the cursor's request. */
  #verdicts: FrameVerdicts | undefined
  /** The verdicts of each connection's deferred frame, which is the next that it delivers. */
  readonly #deferred = new WeakMap<RequestSource, FrameVerdicts>()
  /** The progress of that frame, if it has several slices. */
  readonly #sliced = new WeakMap<RequestSource, Progress>()
  /** Whether the cursor's request has a compressed batch. `#prepare` finds out. */
  #needsCodec = false
  /** Set if the cursor's request has a batch to upload. */
  #remote: RemoteStorage | null = null

  constructor(deps: ProduceDeps) {
    this.#partitions = deps.partitions
    this.#guard = deps.guard
    this.#clock = deps.clock
    this.#metrics = deps.metrics
    this.#reach = deps.reach
    this.#admission = deps.partitions.admission
  }

  /**
   * Appends the frame's batches and returns null. If a partition or a verdict is not ready, or a
   * slice is left, it returns a promise. The caller then runs no later frame, and delivers this one
   * again after the promise resolves.
   */
  handle(source: RequestSource, frame: ProduceFrame): Promise<unknown> | null {
    const cursor = this.#cursor
    const sliced = this.#open(source, frame)
    this.#transactionalId = cursor.transactionalId()
    this.#needsCodec = false
    this.#remote = null
    const preparing = this.#prepare(source, frame) ?? this.#prevalidate(source, frame)
    if (preparing !== null) return preparing
    cursor.rewind()
    if (sliced !== undefined && sliced.slice < sliced.cuts.length) {
      this.#appendSlice(source, frame, sliced)
      return nextTurn(this.#clock)
    }
    if (sliced !== undefined) this.#sliced.delete(source)
    this.#metrics.requests.value++
    this.#metrics.bytes.value += frame.end - frame.at
    source.meter?.throttleBytes('produce', frame.end - frame.at)
    const isSingle = sliced === undefined && cursor.partitionCount === 1 && this.#remote === null
    if (isSingle) this.#appendSingle(source, frame)
    else this.#appendSlice(source, frame, sliced ?? progressOf(cursor))
    return null
  }

  /** Sets the cursor to the frame's next slice. Returns the progress if it has several. */
  #open(source: RequestSource, { bytes, body, end, version }: ProduceFrame): Progress | undefined {
    const cursor = this.#cursor
    let sliced = this.#sliced.get(source)
    if (sliced === undefined) {
      // Trailing bytes are ignored, as in Kafka.
      cursor.reset(bytes, body, end, version)
      if (cursor.topicCount + cursor.partitionCount > PRODUCE_ENTRIES_MAX)
        throw new FormatError('A produce request names too many partitions')
      if (cursor.cuts === null) return undefined
      this.#sliced.set(source, (sliced = progressOf(cursor)))
    } else cursor.reopen(bytes, body, end, version)
    cursor.select(sliced.cuts[sliced.slice - 1], sliced.cuts[sliced.slice])
    return sliced
  }

  /** Waits for checks, and for partitions that are closed or changing epochs. Null if none wait. */
  #prepare(source: RequestSource, frame: ProduceFrame): Promise<unknown> | null {
    const cursor = this.#cursor
    const id = this.#transactionalId
    const { authorizer } = this.#guard
    const { identity } = source
    if (
      id !== null &&
      !authorizer.allows(identity, Operation.WRITE, ResourceType.TRANSACTIONAL_ID, id)
    )
      return null
    const hasChecks = id !== null || this.#partitions.policies.checks.length > 0
    let missing: Promise<unknown>[] | null = null
    while (cursor.nextTopic()) {
      const topic = this.#topic(frame)
      while (cursor.nextPartition()) {
        if (topic === null) continue
        if (topic.storage !== 'disk') {
          const waiting = this.#prepareUpload(source, topic)
          if (waiting) (missing ??= []).push(waiting)
          if (topic.storage === 'bucket') continue
        }
        const leader = topic.leaders[cursor.partition]
        if (leader !== undefined)
          this.#needsCodec ||= needsCodec(leader, frame.bytes, cursor.recordsAt, cursor.recordsEnd)
        const mustOpen =
          leader === undefined
            ? this.#partitions.isClosed(topic, cursor.partition)
            : leader.pending !== null
        if (!mustOpen && !hasChecks) continue
        // A refused request must not open a partition, and a wait would reveal that it exists.
        if (!authorizer.allows(identity, Operation.WRITE, ResourceType.TOPIC, topic.name)) continue
        const waiting = mustOpen
          ? this.#partitions.lead(topic, cursor.partition)
          : leader &&
            this.#validate(frame, topic, leader) === 0 &&
            this.#admission.prepare(leader, this.#batch(frame), frame.version, id)
        if (waiting) (missing ??= []).push(waiting)
      }
    }
    return missing === null ? null : Promise.all(missing)
  }

  /** An upload waits for memory, and a plain batch for the uploads that came before it. */
  #prepareUpload({ identity }: RequestSource, topic: TopicEntry): Promise<unknown> | null {
    const { storage } = this.#partitions.policies
    const { authorizer } = this.#guard
    if (!authorizer.allows(identity, Operation.WRITE, ResourceType.TOPIC, topic.name)) return null
    const loaded = storage.loaded()
    if (loaded === null) return storage.load()
    if (topic.storage === 'mixed')
      return loaded.writer.drained({ topicId: topic.id, index: this.#cursor.partition })
    this.#remote = loaded
    return loaded.writer.room()
  }

  /** Returns null if the cursor's request has no batch to upload. */
  #beginUploads(source: RequestSource, frame: ProduceFrame): BucketRequest | null {
    if (this.#remote === null) return null
    const { identity, software, advertised } = source
    const canReach = (id: number): boolean => this.#reach(id, advertised) !== undefined
    const sender = { clientId: clientIdOf(frame), identity, software, connection: source, canReach }
    return this.#remote.begin(sender, this.#cursor.acks !== 0)
  }

  /** Sends the cursor's batch to the bucket. Returns null if it takes the plain path. */
  #upload(
    source: RequestSource,
    frame: ProduceFrame,
    topic: TopicEntry | null,
    request: BucketRequest,
    hasMore: boolean,
  ): Promise<ProducedPartition> | null {
    const { acks, partition: index, timeoutMs, version } = this.#cursor
    if (topic?.storage !== 'bucket' || Math.abs(acks) > 1) return null
    const leastMs = this.#transactionalId === null ? UPLOAD_MS_MIN : 0
    const deadlineMs = this.#clock.monotonicMs() + Math.max(timeoutMs, leastMs)
    const patience = { deadlineMs, requester: acks === 0 ? null : source, hasMore }
    const write = { topicId: topic.id, index, batchView: this.#batch(frame), version, ...patience }
    return request.write(write, this.#transactionalId).then((result) => {
      if (!('code' in result)) return { ...partitionError(index, ErrorCode.NONE), ...result }
      // This must not excuse further gaps, or the batch before it would never hear of a real one.
      if (result.overtakes)
        return { ...partitionError(index, result.code), errorMessage: result.message }
      // A redirect would lead the client away from its stand-in.
      return { ...this.#rejection(source, topic, index, result), currentLeader: null }
    })
  }

  /** Validates the permitted batches that need a codec. Returns a promise if a thread does. */
  #prevalidate(source: RequestSource, frame: ProduceFrame): Promise<unknown> | null {
    this.#verdicts = this.#deferred.get(source)
    const { prevalidator } = this.#admission
    if (this.#verdicts !== undefined) this.#deferred.delete(source)
    if (this.#verdicts !== undefined || !this.#needsCodec || prevalidator === null) return null
    const cursor = this.#cursor
    const { authorizer } = this.#guard
    const candidates: Candidate[] = []
    const indexes = new Map<number, number>()
    cursor.rewind()
    while (cursor.nextTopic()) {
      const topic = this.#topic(frame)
      const mayWrite =
        topic !== null &&
        topic.storage !== 'bucket' &&
        authorizer.allows(source.identity, Operation.WRITE, ResourceType.TOPIC, topic.name)
      while (cursor.nextPartition()) {
        const to = mayWrite ? topic.leaders[cursor.partition] : undefined
        if (to === undefined || this.#validate(frame, topic, to) !== 0) continue
        if (!needsCodec(to, frame.bytes, cursor.recordsAt, cursor.recordsEnd)) continue
        indexes.set(cursor.recordsAt - frame.at, candidates.length)
        candidates.push({ to, batchView: this.#batch(frame) })
      }
    }
    const { validated, done } = prevalidator.validate(candidates, frame.version)
    this.#verdicts = { validated, indexes }
    if (done === null) return null
    this.#deferred.set(source, this.#verdicts)
    return done.then((busyMs) => source.meter?.chargeThread(busyMs))
  }

  /** A view of the cursor's batch. It is empty if the records are null. */
  #batch(frame: ProduceFrame): Uint8Array {
    return frame.bytes.subarray(this.#cursor.recordsAt, this.#cursor.recordsEnd)
  }

  #topic(frame: ProduceFrame): TopicEntry | null {
    const { topicAt, topicEnd, version } = this.#cursor
    const last = this.#lastTopic
    if (last !== null && !last.dead) {
      const key = version >= FIRST_TOPIC_ID ? last.idBytes : last.nameBytes
      if (key.length === topicEnd - topicAt && isSame(frame.bytes, topicAt, key)) return last
    }
    const found =
      version >= FIRST_TOPIC_ID
        ? this.#partitions.byIdBytes(frame.bytes, topicAt)
        : this.#partitions.byNameBytes(frame.bytes, topicAt, topicEnd)
    if (found !== null) this.#lastTopic = found
    return found
  }

  /** Returns an error code, or 0 if the client may use the request's transactional id. */
  #authorizeTransaction({ identity }: RequestSource): number {
    const id = this.#transactionalId
    if (id === null || !this.#guard.isEnabled) return 0
    return this.#guard.check(
      identity,
      'Produce',
      Operation.WRITE,
      ResourceType.TRANSACTIONAL_ID,
      id,
    )
      ? 0
      : ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
  }

  /** Returns an error code or 0. An unknown name is checked too, so its absence stays hidden. */
  #authorizeTopic(source: RequestSource, frame: ProduceFrame, topic: TopicEntry | null): number {
    if (!this.#guard.isEnabled || (topic === null && frame.version >= FIRST_TOPIC_ID)) return 0
    const { topicAt, topicEnd } = this.#cursor
    const name = topic?.name ?? decoder.decode(frame.bytes.subarray(topicAt, topicEnd))
    return this.#guard.check(source.identity, 'Produce', Operation.WRITE, ResourceType.TOPIC, name)
      ? 0
      : ErrorCode.TOPIC_AUTHORIZATION_FAILED
  }

  /** Appends the cursor's batch, unless `denied` is an error code. */
  #append(
    frame: ProduceFrame,
    topic: TopicEntry | null,
    leader: Partition | undefined,
    denied: number,
  ): AppendOutcome {
    const { acks, partition, recordsAt, version } = this.#cursor
    const batch = this.#batch(frame)
    const code = denied || this.#validate(frame, topic, leader)
    const admission = this.#admission
    if (code !== 0 || leader === undefined) return admission.reject(partition, batch, code, null)
    const index = this.#verdicts?.indexes.get(recordsAt - frame.at)
    const validated = index === undefined ? undefined : this.#verdicts?.validated[index]
    const id = this.#transactionalId
    return admission.append(leader, batch, version, acks === -1, id, false, validated)
  }

  /** Checks the request's fields for the cursor's batch. Returns an error code or 0. */
  #validate(frame: ProduceFrame, topic: TopicEntry | null, leader: Partition | undefined): number {
    const { acks, partition, recordsAt, version } = this.#cursor
    if (acks < -1 || acks > 1) return ErrorCode.INVALID_REQUIRED_ACKS
    if (topic === null) {
      if (version >= FIRST_TOPIC_ID) return ErrorCode.UNKNOWN_TOPIC_ID
      return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    }
    if (leader === undefined) return this.#partitions.whyNotLed(topic.id, partition)
    if (topic.name === AUDIT_TOPIC) return ErrorCode.INVALID_TOPIC_EXCEPTION
    if (topic.internal && clientIdOf(frame) !== ADMIN_CLIENT) {
      return ErrorCode.INVALID_TOPIC_EXCEPTION
    }
    if (topic.internal && this.#transactionalId !== null) return ErrorCode.INVALID_TOPIC_EXCEPTION
    return recordsAt < 0 ? ErrorCode.INVALID_RECORD : 0
  }

  #appendSingle(source: RequestSource, frame: ProduceFrame): void {
    const cursor = this.#cursor
    const refused = this.#authorizeTransaction(source)
    while (cursor.nextTopic()) {
      const topic = this.#topic(frame)
      const denied = refused || this.#authorizeTopic(source, frame, topic)
      if (!cursor.nextPartition()) continue
      const leader = topic?.leaders[cursor.partition]
      const outcome = this.#append(frame, topic, leader, denied)
      if (outcome.code !== 0 || leader === undefined || topic === null) {
        this.#rejectSingle(source, frame, this.#rejection(source, topic, cursor.partition, outcome))
        return
      }
      if (cursor.acks === 0) return
      this.#acknowledge(source, frame, topic, leader, outcome)
    }
  }

  #acknowledge(
    source: RequestSource,
    frame: ProduceFrame,
    topic: TopicEntry,
    leader: Partition,
    outcome: AppendOutcome,
  ): void {
    const { acks, timeoutMs, partition } = this.#cursor
    const slot = source.responses.take(frame.version, frame.correlationId)
    const key = frame.version >= FIRST_TOPIC_ID ? topic.idBytes : topic.nameBytes
    slot.source = key
    slot.start = 0
    slot.end = key.length
    slot.partition = partition
    slot.baseOffset = outcome.baseOffset
    slot.logAppendTimeMs = outcome.logAppendTimeMs
    slot.logStartOffset = leader.log.logStart
    slot.throttleTimeMs = source.meter?.throttleMs ?? 0
    const done = (code: number): void => {
      if (source.closed) return
      if (code === 0) slot.state = 1
      else this.#fillOne(source, slot, key, this.#error(source, topic, partition, code))
      source.responseReady()
    }
    if (outcome.isDuplicate) this.#acknowledgeAgain(frame, leader, outcome, done)
    else if (acks === 1) leader.appended(outcome.endOffset, done)
    else leader.acknowledged(outcome.endOffset, this.#clock.monotonicMs() + timeoutMs, done)
  }

  #acknowledgeAgain(
    frame: ProduceFrame,
    leader: Partition,
    outcome: AppendOutcome,
    done: (code: number) => void,
  ): void {
    const deadlineMs = this.#clock.monotonicMs() + this.#cursor.timeoutMs
    const retry = { batchView: this.#batch(frame), deadlineMs }
    this.#admission.duplicates.acknowledged(leader, outcome, retry, done)
  }

  /** An error result. It names the current leader if that is another broker. */
  #error(
    source: RequestSource,
    topic: TopicEntry | null,
    index: number,
    code: number,
  ): ProducedPartition {
    if (topic === null) return partitionError(index, code)
    const shown = this.#admission.order.codeFor(source.id, topic, index, code)
    const result = partitionError(index, shown)
    if (code !== ErrorCode.NOT_LEADER_OR_FOLLOWER) return result
    const known = this.#partitions.describe(topic.id, index)
    if (known === undefined || known.leader < 0 || topic.leaders[index] !== undefined) return result
    return { ...result, currentLeader: { leaderId: known.leader, leaderEpoch: known.leaderEpoch } }
  }

  /** The result of a batch that was not appended. */
  #rejection(
    source: RequestSource,
    topic: TopicEntry | null,
    index: number,
    { code, message, badRecordIndexes }: Required<Refusal>,
  ): ProducedPartition {
    const recordErrors = badRecordIndexes.map((batchIndex) => ({
      batchIndex,
      batchIndexErrorMessage: message,
    }))
    return { ...this.#error(source, topic, index, code), recordErrors, errorMessage: message }
  }

  /** Rejects a single-partition request. With acks=0 it closes the connection instead. */
  #rejectSingle(source: RequestSource, frame: ProduceFrame, partition: ProducedPartition): void {
    const { acks, topicAt, topicEnd } = this.#cursor
    this.#metrics.refused.value++
    if (acks === 0) {
      source.closeAfterResponses()
      return
    }
    const slot = source.responses.take(frame.version, frame.correlationId)
    this.#fillOne(source, slot, new Uint8Array(frame.bytes.subarray(topicAt, topicEnd)), partition)
    source.responseReady()
  }

  #fillOne(
    source: RequestSource,
    slot: ResponseSlot,
    key: Uint8Array,
    partition: ProducedPartition,
  ): void {
    this.#fill(source, slot, [{ source: key, start: 0, end: key.length, partitions: [partition] }])
  }

  #fill(source: RequestSource, slot: ResponseSlot, topics: readonly ProducedTopic[]): void {
    const results =
      topics.length === 1
        ? (topics[0]?.partitions ?? [])
        : topics.flatMap(({ partitions }) => partitions)
    const nodeEndpoints = leaderEndpoints(results, this.#reach, source.advertised)
    const produced = { topics, throttleTimeMs: source.meter?.throttleMs ?? 0, nodeEndpoints }
    const bytes = new Uint8Array(produceResponseBytes(slot.version, produced))
    writeProduceResponse(bytes, 0, slot, produced)
    slot.parts = [bytes]
    slot.state = 2
  }

  #appendSlice(source: RequestSource, frame: ProduceFrame, request: Progress): void {
    const cursor = this.#cursor
    const { acks, timeoutMs } = cursor
    const refused = this.#authorizeTransaction(source)
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    const uploads = this.#remote && (request.uploads ??= this.#beginUploads(source, frame))
    const hasMore = request.slice < request.cuts.length
    const settle = (): void => this.#settle(source, request)
    for (let continues = request.slice > 0; cursor.nextTopic(); continues = false) {
      const topic = this.#topic(frame)
      const denied = refused || this.#authorizeTopic(source, frame, topic)
      const continued = continues ? request.topics.at(-1) : undefined
      const partitions: ProducedPartition[] = continued?.partitions ?? []
      const key = new Uint8Array(frame.bytes.subarray(cursor.topicAt, cursor.topicEnd))
      if (!continues) request.topics.push({ source: key, start: 0, end: key.length, partitions })
      while (cursor.nextPartition()) {
        const index = cursor.partition
        const at = partitions.length
        const uploading =
          denied === 0 && uploads ? this.#upload(source, frame, topic, uploads, hasMore) : null
        if (uploading !== null) {
          partitions.push(partitionError(index, ErrorCode.REQUEST_TIMED_OUT))
          void uploading.then((result) => {
            partitions[at] = result
            request.hasFailed ||= result.errorCode !== 0
            settle()
          })
          continue
        }
        const leader = topic?.leaders[index]
        const outcome = this.#append(frame, topic, leader, denied)
        if (outcome.code !== 0 || leader === undefined) {
          partitions.push(this.#rejection(source, topic, index, outcome))
          request.hasFailed = true
          settle()
          continue
        }
        partitions.push(partitionResult(outcome, leader))
        const done = (ackCode: number): void => {
          if (ackCode !== 0) partitions[at] = this.#error(source, topic, index, ackCode)
          settle()
        }
        if (acks === 0) settle()
        else if (outcome.isDuplicate) this.#acknowledgeAgain(frame, leader, outcome, done)
        else if (acks === 1) leader.appended(outcome.endOffset, done)
        else leader.acknowledged(outcome.endOffset, deadlineMs, done)
      }
    }
    request.slice++
    if (hasMore) return
    if (acks !== 0) request.slot = source.responses.take(frame.version, frame.correlationId)
    settle()
  }

  /** Counts one result, and responds after the last. */
  #settle(source: RequestSource, request: Progress): void {
    if (--request.left > 0) return
    const { slot, hasFailed } = request
    request.uploads?.end()
    if (hasFailed) this.#metrics.refused.value++
    if (slot === null && hasFailed) source.closeAfterResponses()
    if (slot === null || source.closed) return
    this.#fill(source, slot, request.topics)
    source.responseReady()
  }
}

function isSame(bytes: Uint8Array, at: number, key: Uint8Array): boolean {
  for (let i = 0; i < key.length; i++) if (bytes[at + i] !== key[i]) return false
  return true
}

function clientIdOf(frame: ProduceFrame): string {
  const at = frame.at + 8
  const length = (((frame.bytes[at] as number) << 24) >> 16) | (frame.bytes[at + 1] as number)
  return length <= 0 ? '' : decoder.decode(frame.bytes.subarray(at + 2, at + 2 + length))
}

function partitionError(index: number, code: number): ProducedPartition {
  return {
    index,
    errorCode: code,
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset: -1,
    recordErrors: [],
    errorMessage: null,
    currentLeader: null,
  }
}

function partitionResult(outcome: AppendOutcome, leader: Partition): ProducedPartition {
  return {
    index: leader.index,
    errorCode: ErrorCode.NONE,
    baseOffset: outcome.baseOffset,
    logAppendTimeMs: outcome.logAppendTimeMs,
    logStartOffset: leader.log.logStart,
    recordErrors: [],
    errorMessage: null,
    currentLeader: null,
  }
}
