// The leader of one partition as requests see it. It validates and de-duplicates produced batches,
// appends them to the local log, and completes requests when the high watermark passes them. Its
// replica runs the replication protocol, and a PartitionView serves the reads.
//
//   taking over ◀──▶ open        either ──▶ resigned (deleted or deposed; all waiters fail)
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { isClosed } from '../base/errors.ts'
import type { LeaderEpoch, Offset } from '../base/units.ts'
import { MiB, leaderEpoch, offset } from '../base/units.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import { gapEnd } from '../log/partition/transactions.ts'
import type { ProducerMarker } from '../log/state/producers.ts'
import type { LogStore } from '../log/store/log-store.ts'
import { recompress } from '../record/builder.ts'
import { endTransactionMarker } from '../record/control.ts'
import * as header from '../record/header.ts'
import { followsLog } from '../record/named-producers.ts'
import { isPlaceholder, realLength } from '../record/placeholder.ts'
import type { RecordTools } from '../record/section.ts'
import { BatchVerdict, validateBatch } from '../record/validate.ts'
import { GAP_OFFSETS_MIN } from '../tier/bucket/offset-gap.ts'
import type { PartitionTier } from '../tier/partition-tier.ts'
import { countMembers, heldBy } from './core/quorum.ts'
import type { Core, Frozen } from './core/state.ts'
import type { ReplicaHost } from './host.ts'
import type { PartitionView } from './read/partition-view.ts'
import type {
  AppendOutcome,
  FetchLimits,
  Isolation,
  Partition,
  PartitionOffsets,
  ReadOutcome,
  Refusal,
  TimestampHit,
  TopicRules,
  Validated,
} from './partition.ts'
import { ConditionWaiters, Waiters } from './waiters.ts'

const NONE = offset(-1)
/** The first Produce version whose transactions each have their own epoch (KIP-890). */
const BUMPS_FROM = 12
const NO_INDEXES: readonly number[] = []
/** Maximum time that an offset lookup waits for a pending sync. */
const READABLE_WAIT_MS = 5000
/** Maximum time that a read waits for its `read.quorum`. */
const CONFIRM_WAIT_MS = 1000
/** Maximum time that DeleteRecords waits for the write quorum. */
const DELETE_WAIT_MS = 10_000

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** A gateway acknowledges no larger request. */
const ACKNOWLEDGED_BYTES_MAX = 16 * MiB

/** The rules for an acknowledged batch. It has aged since, and any limit may have fallen. */
const lenient = (rules: TopicRules): Mutable<TopicRules> => {
  const maxBytes = Math.max(rules.maxBytes, ACKNOWLEDGED_BYTES_MAX)
  return {
    ...rules,
    maxBytes,
    recordBytesMax: Infinity,
    beforeMaxMs: Infinity,
    afterMaxMs: Infinity,
  }
}

const NOT_LEADER: Refusal = { code: ErrorCode.NOT_LEADER_OR_FOLLOWER, message: null }
const NOT_OPEN: Refusal = {
  code: ErrorCode.NOT_ENOUGH_REPLICAS,
  message: 'The partition waits for its replicas; "stratalog cluster status" shows which',
}

/** The replica that leads. */
export interface LeadingReplica {
  readonly host: ReplicaHost
  readonly core: Frozen<Core>
  readonly view: PartitionView
  /** The leader has appended a batch. */
  appended(): void
  /** The leader has advanced the log start offset. */
  trimmed(): void
  /** A request has a deadline to enforce. */
  activate(): void
}

/** A partition led by this broker. */
export class Leader implements Partition {
  readonly topicId: string
  readonly topic: string
  readonly index: number
  readonly log: PartitionLog
  readonly view: PartitionView
  leaderEpoch: LeaderEpoch = leaderEpoch(-1)
  readonly takeoverMs: number
  epochMs = 0
  pending: Promise<void> | null = null
  readonly #replica: LeadingReplica
  readonly #core: Frozen<Core>
  readonly #store: LogStore
  readonly #tools: RecordTools
  #rules: Mutable<TopicRules>
  /** End offset of the records written to the local journal. */
  #writtenEnd = 0
  /** End offset of the acks=1 appends that have been or are about to be acknowledged. */
  #leaderAckedEnd = NONE
  #resigned = false
  #refusal: Refusal | null = null
  #endPending: (() => void) | null = null
  /** Number of the latest leadership check. */
  #round = 0
  /** The streams at the time of the latest `confirm` messages. A new stream has no answer yet. */
  #askedStreams: unknown = null
  readonly #commitWaiters = new Waiters()
  readonly #writeWaiters = new Waiters()
  readonly #conditions = new ConditionWaiters()
  readonly #verdict = new BatchVerdict()
  readonly #outcome = newOutcome()

  constructor(replica: LeadingReplica, topicName: string, rules: TopicRules) {
    this.view = replica.view
    this.log = replica.view.log
    this.topicId = this.log.identity.topicId
    this.topic = topicName
    this.index = this.log.identity.index
    this.#replica = replica
    this.#core = replica.core
    this.#store = replica.host.store
    this.#tools = replica.host.tools
    this.#rules = { ...rules }
    const { copyset } = replica.core.state.assignment.sealing
    const hasPredecessor = copyset.some((id) => id !== replica.host.selfId)
    this.takeoverMs = hasPredecessor ? this.#store.clock.monotonicMs() : -Infinity
  }

  get isOpen(): boolean {
    return !this.#resigned && this.view.isOpen
  }

  get isIsolated(): boolean {
    return this.#refusal?.code === NOT_LEADER.code
  }

  get mayLoseRecords(): boolean {
    return this.#core.state.assignment.isAvailable
  }

  get tier(): PartitionTier | null {
    return this.view.tier
  }

  countFetched(bytes: number): void {
    this.view.countFetched(bytes)
  }

  get offsets(): PartitionOffsets {
    return this.view.offsets
  }

  get archiveLimit(): Offset {
    // The repair may correct the transactions of later segments, and an upload is final.
    if (this.#awaitsProducers) return this.log.logStart
    const { copyset, isAvailable } = this.#core.state.assignment
    const held = isAvailable ? copyset.map((id) => heldBy(this.#core, id)) : []
    return offset(Math.max(Math.min(this.offsets.lastStable, ...held), 0))
  }

  get isLogStartHeld(): boolean {
    return this.log.logStart === 0 || this.#holdsLogStart(this.log.logStart)
  }

  #holdsLogStart(start: Offset): boolean {
    const holders = countMembers(this.#core, ({ ackedLogStart }) => ackedLogStart >= start)
    return this.isOpen && holders >= this.#core.state.assignment.write
  }

  get #highWatermark(): number {
    return this.#core.state.highWatermark
  }

  get sizeBytes(): number {
    return this.log.sizeBytes
  }

  get rules(): TopicRules {
    return this.#rules
  }

  /** Applies changed topic settings. */
  configure(rules: TopicRules): void {
    this.#rules = { ...rules }
  }

  forgetForeignProducers(): void {
    const { copied } = this.#rules
    const { producers } = this.log.state
    if (copied === undefined || copied === producers.forgotten || !this.isOpen) return
    producers.forgotten = copied
    producers.forget({ ...copied, end: copied.ends[this.index] ?? 0 })
  }

  /** Makes producers wait for `pending`. */
  hold(): void {
    this.pending ??= new Promise((resolve) => (this.#endPending = resolve))
  }

  /** Lets the waiting producers continue. */
  release(): void {
    this.pending = null
    this.#endPending?.()
  }

  /** Rejects appends until it is called with null. Sends clients away if the broker is isolated. */
  refuse(refusal: Refusal | null): void {
    this.#refusal = refusal
    if (refusal?.code === NOT_LEADER.code) this.#commitWaiters.fail(refusal.code)
  }

  #refusalFor(needsQuorum: boolean): Refusal | null {
    if (this.#resigned) return NOT_LEADER
    const refusal = this.#refusal
    if (refusal !== null && (needsQuorum || refusal.code === NOT_LEADER.code)) return refusal
    return this.view.isOpen ? null : NOT_OPEN
  }

  append(
    batch: Uint8Array,
    produceVersion: number,
    needsQuorum = true,
    validated?: Validated,
    isAcknowledged = false,
  ): AppendOutcome {
    const outcome = clearOutcome(this.#outcome)
    const refusal = this.#refusalFor(needsQuorum)
    if (refusal !== null) return this.#reject(refusal.code, refusal.message)
    const { readOnly } = this.#rules
    // A fenced topic first takes the records that the intake has acknowledged.
    if (readOnly !== undefined && !(readOnly.isDraining && isAcknowledged))
      return this.#reject(readOnly.code, readOnly.message)
    if (this.#store.failure !== null) {
      return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, 'The broker cannot write to its disk')
    }
    if (this.#store.full) {
      return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, 'The broker has too little free disk')
    }
    const foreign = this.view.tier?.work.refusal ?? null
    if (foreign !== null) return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, foreign)
    const rules = isAcknowledged ? lenient(this.#rules) : this.#rules
    const nowMs = this.#store.clock.wallMs()
    rules.nowMs = nowMs
    rules.produceVersion = produceVersion
    const holds = validated?.rules === this.#rules && !(isAcknowledged && validated.verdict.code)
    const verdict = holds ? validated.verdict : this.#verdict
    if (verdict === this.#verdict) validateBatch(batch, rules, this.#tools, verdict)
    if (verdict.code !== 0) {
      outcome.badRecordIndexes = verdict.badIndexes
      return this.#reject(verdict.code, verdict.message)
    }
    const maySkip = isAcknowledged && followsLog(batch)
    if (verdict.producerId >= 0 && this.#checkProducer(verdict, maySkip)) return outcome
    return this.#appendValid(batch, verdict, rules, isAcknowledged)
  }

  /** Checks producer state. For a duplicate or rejection, sets the outcome and returns true. */
  #checkProducer(verdict: BatchVerdict, maySkip = false): boolean {
    const outcome = this.#outcome
    if (this.#awaitsProducers) {
      this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, 'The broker is repairing the producer state')
      return true
    }
    const bumps = this.#rules.produceVersion >= BUMPS_FROM
    const found = this.log.state.producers.check(verdict, bumps, maySkip)
    if (found.code !== 0 || (verdict.transactional && this.#mayLackEarlier(verdict))) {
      this.#reject(found.code || ErrorCode.UNKNOWN_PRODUCER_ID, null)
      return true
    }
    if (!found.duplicate) return false
    outcome.baseOffset = found.baseOffset
    outcome.endOffset = found.endOffset
    outcome.isDuplicate = true
    if (this.#rules.timestampType === 'append') outcome.logAppendTimeMs = found.timestampMs
    else outcome.hasOtherTime = found.timestampMs !== verdict.maxTimestamp
    return true
  }

  /** An unknown producer may start at any sequence, unless a loss may have taken earlier ones. */
  #mayLackEarlier({ producerId, baseSequence }: BatchVerdict): boolean {
    if (baseSequence <= 0 || this.log.state.producers.has(producerId)) return false
    return gapEnd(this.log, GAP_OFFSETS_MIN) !== null
  }

  /** Whether a repair is about to restore producers. Until then a retry would be stored again. */
  get #awaitsProducers(): boolean {
    return this.log.hidingSegment !== undefined
  }

  #appendValid(
    batch: Uint8Array,
    verdict: BatchVerdict,
    rules: TopicRules,
    isAcknowledged: boolean,
  ): AppendOutcome {
    const outcome = this.#outcome
    const { nowMs } = rules
    let stored = batch
    const { compression } = rules
    if (compression !== 'producer' && compression !== verdict.codec && !isPlaceholder(batch, 0)) {
      stored =
        verdict.recompressed ?? recompress(batch, compression, this.#tools, rules.decompressedMax)
      if (stored.length > rules.maxBytes) {
        if (!isAcknowledged)
          return this.#reject(ErrorCode.MESSAGE_TOO_LARGE, 'Recompressed batch exceeds the limit')
        stored = batch
      }
    }
    if (rules.timestampType === 'append') {
      header.setLogAppendTime(stored, 0, nowMs)
      outcome.logAppendTimeMs = nowMs
    } else if (verdict.maxTimestampDiffers) {
      header.setMaxTimestamp(stored, 0, verdict.maxTimestamp)
    }
    const base = this.#appendToLog(
      stored,
      nowMs,
      isPlaceholder(batch, 0) ? Infinity : verdict.earlyMs,
    )
    const { traffic } = this.view
    this.view.meter.batches++
    traffic.producedBytes.value += realLength(batch, 0)
    traffic.producedRecords.value += this.log.nextOffset - base
    return this.#accept(base)
  }

  #appendToLog(batch: Uint8Array, nowMs: number, earlyMs: number): Offset {
    const { lead, assignment } = this.#core.state
    assert(lead?.stage === 'open', 'A leader appends only in an open epoch')
    assert(assignment.epoch === this.leaderEpoch, 'A leader appends only in its own epoch')
    const { meter } = this.view
    meter.produced += batch.length
    meter.real += realLength(batch, 0)
    const from = this.log.append(batch, nowMs)
    this.log.timeBounds.add({ from, to: this.log.nextOffset, earlyMs })
    return from
  }

  #accept(base: Offset): AppendOutcome {
    this.#outcome.baseOffset = base
    this.#outcome.endOffset = this.log.nextOffset
    assert(this.#outcome.endOffset > base, 'A batch takes at least one offset')
    this.#replica.appended()
    return this.#outcome
  }

  #reject(code: number, message: string | null): AppendOutcome {
    this.#outcome.code = code
    this.#outcome.message = message
    return this.#outcome
  }

  appendOwn(batch: Uint8Array): AppendOutcome {
    return this.#appendUnchecked(batch, this.#rules.readOnly ?? null)
  }

  appendCopy(batch: Uint8Array): AppendOutcome {
    return this.#appendUnchecked(batch, this.#rules.readOnly?.isCopy === true ? null : NOT_LEADER)
  }

  #appendUnchecked(
    batch: Uint8Array,
    objection: Refusal | null,
    earlyMs = Infinity,
  ): AppendOutcome {
    clearOutcome(this.#outcome)
    const refusal = this.#refusalFor(true) ?? objection
    if (refusal !== null) return this.#reject(refusal.code, refusal.message)
    const { failure, stalled } = this.#store
    if (failure !== null || stalled) return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, null)
    return this.#accept(this.#appendToLog(batch, this.#store.clock.wallMs(), earlyMs))
  }

  appendMarker(marker: ProducerMarker, transactionVersion: number): AppendOutcome {
    // The transactions of a copy belong to the coordinators of its original.
    if (this.#rules.readOnly?.isCopy === true) return clearOutcome(this.#outcome)
    this.forgetForeignProducers()
    const code = this.isOpen ? this.log.state.producers.checkMarker(marker, transactionVersion) : 0
    if (code !== 0) {
      clearOutcome(this.#outcome)
      return this.#reject(code, null)
    }
    const outcome = marker.commit ? 'commit' : 'abort'
    const timestampMs = this.#store.clock.wallMs()
    const batch = endTransactionMarker({ ...marker, outcome, timestampMs }, this.#tools)
    return this.#appendUnchecked(batch, null, 0)
  }

  acknowledged(end: Offset, deadlineMs: number, done: (code: number) => void): void {
    // After a resignation, the high watermark belongs to another leader's log.
    if (this.#resigned) done(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    else if (end <= this.#highWatermark) done(0)
    else this.#commitWaiters.add(end, deadlineMs, done)
  }

  appended(end: Offset, done: (code: number) => void): void {
    if (this.#resigned) return done(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    if (end <= this.#highWatermark) return done(0)
    if (end > this.#leaderAckedEnd) this.#leaderAckedEnd = end
    if (end <= this.#writtenEnd) done(0)
    else this.#writeWaiters.add(end, Infinity, done)
  }

  readable(): Promise<void> | null {
    const end = this.#leaderAckedEnd
    if (end <= this.#highWatermark || this.#resigned) return null
    if (this.#refusal !== null) return null
    const deadlineMs = this.#store.clock.monotonicMs() + READABLE_WAIT_MS
    return new Promise((resolve) => this.#commitWaiters.add(end, deadlineMs, () => resolve()))
  }

  /** Completes acks=1 requests. Called when the local journal has all records below `end`. */
  written(end: number): void {
    // Until the epoch opens, the log may still be truncated.
    if (this.isOpen) this.#writtenEnd = end
    this.#writeWaiters.completeUpTo(end)
  }

  /**
   * Fails waiting producers because the disk is full. Their batches keep their offsets and are
   * written once space is available, so an idempotent retry is recognized as a duplicate.
   */
  delayed(): void {
    this.#writeWaiters.fail(ErrorCode.KAFKA_STORAGE_ERROR)
    this.#commitWaiters.failAbove(this.#writtenEnd, ErrorCode.KAFKA_STORAGE_ERROR)
  }

  /** Completes the requests that the replicas' acknowledgements now satisfy. */
  update(): void {
    assert(!this.#resigned, 'A leader that has resigned acknowledges nothing')
    if (this.#commitWaiters.size > 0) this.#commitWaiters.completeUpTo(this.#highWatermark)
    this.#conditions.check()
    if (this.#conditions.size > 0 && this.#askedStreams !== this.#core.state.streams)
      this.#askMembers()
  }

  /** Whether a request waits, or could wait for uncommitted records. */
  get hasWaiters(): boolean {
    return this.#highWatermark < this.log.nextOffset || this.#conditions.size > 0
  }

  /** Fails the requests that are past their deadline. */
  expire(nowMs: number): void {
    if (this.#commitWaiters.size > 0) this.#commitWaiters.expire(nowMs, ErrorCode.REQUEST_TIMED_OUT)
    this.#conditions.expire(nowMs)
  }

  /** Stops leading and fails all waiters with `code`. */
  resign(code: number): void {
    assert(code !== ErrorCode.NONE, 'A resignation fails the waiting requests')
    this.#resigned = true
    this.#commitWaiters.fail(code)
    this.#writeWaiters.fail(code)
    this.#conditions.expire(Infinity)
    this.release()
    this.view.wake()
  }

  confirm(seenOffset = -1, seenEpoch = -1): Promise<boolean> | null {
    const { epoch, write } = this.#core.state.assignment
    const isAhead = seenOffset > this.log.nextOffset || seenEpoch > epoch
    const mayReset = isAhead && write > 1 && this.isOpen
    return this.#rules.readQuorum <= 1 && !mayReset ? null : this.#confirmOnce()
  }

  async confirmEpoch(untilMs = 0): Promise<boolean> {
    while (!(await this.#confirmOnce())) {
      if (this.#store.clock.monotonicMs() >= untilMs) return false
      await this.pending
      if (!this.isOpen || !this.#replica.host.hasLease()) return false
    }
    return true
  }

  /** The check spans this leader's consecutive epochs, and counts in the one that is open. */
  #confirmOnce(): Promise<boolean> {
    const core = this.#core
    const round = this.#round + 1
    const isConfirmed = (): boolean => {
      const { copyset, write } = core.state.assignment
      const needed = Math.min(Math.max(this.#rules.readQuorum, write), copyset.length)
      return this.isOpen && countMembers(core, ({ confirmed }) => confirmed >= round) >= needed
    }
    if (!this.isOpen || isConfirmed()) return Promise.resolve(this.isOpen)
    this.#replica.activate()
    this.#round = round
    this.#askMembers()
    return this.#conditions.wait(isConfirmed, this.#store.clock.monotonicMs() + CONFIRM_WAIT_MS)
  }

  #askMembers(): void {
    const core = this.#core
    const { epoch, copyset } = core.state.assignment
    this.#askedStreams = core.state.streams
    for (const id of copyset) core.send(id, { kind: 'confirm', epoch, round: this.#round })
  }

  pinOffsets(end: number): Promise<boolean> | null {
    const { log } = this
    const needed = Math.min(end, this.#highWatermark)
    // Several replicas skip offsets after a loss.
    const isAlone = this.#core.state.assignment.copyset.length === 1
    if (!isAlone || log.settings.ackAfter === 'fsync' || needed <= log.persistedEnd) return null
    const persisting = log.persist()
    this.#store.background('persist', persisting)
    const isPersisted = (): boolean => needed <= log.persistedEnd
    return persisting.then(isPersisted, isPersisted)
  }

  read(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    return this.view.read(from, limits)
  }

  expand(placeholder: Uint8Array): Promise<Uint8Array> {
    return this.#replica.host.remote.expand(placeholder, this.topicId)
  }

  watch(wake: () => void): () => void {
    return this.view.watch(wake)
  }

  findTimestamp(timestampMs: number, isolation: Isolation): Promise<TimestampHit | null> {
    return this.view.findTimestamp(timestampMs, isolation)
  }

  findMaxTimestamp(isolation: Isolation = 0): Promise<TimestampHit | null> {
    return this.view.findMaxTimestamp(isolation)
  }

  epochAt(at: number): LeaderEpoch {
    return this.view.epochAt(at)
  }

  endOfEpoch(epoch: LeaderEpoch): { readonly epoch: LeaderEpoch; readonly end: Offset } | null {
    return this.view.endOfEpoch(epoch)
  }

  /** Durably advances the local log start and returns an error code. Followers follow later. */
  async advanceLogStart(to: Offset, isEmpty = false): Promise<number> {
    if (!this.isOpen) return ErrorCode.NOT_LEADER_OR_FOLLOWER
    if (to < 0 || to > this.#highWatermark) return ErrorCode.OFFSET_OUT_OF_RANGE
    const destroys = to > this.log.logStart && !isEmpty
    if (destroys && this.log.settings.isPreserved) return ErrorCode.POLICY_VIOLATION
    try {
      await this.log.advanceLogStart(to)
    } catch (error) {
      if (!isClosed(error)) throw error
      return ErrorCode.NOT_LEADER_OR_FOLLOWER
    }
    this.#replica.trimmed()
    return ErrorCode.NONE
  }

  async deleteRecords(
    to: Offset,
    isEmpty = false,
  ): Promise<{ readonly code: number; readonly logStart: Offset }> {
    // Only retention moves the start of a locked log.
    if (this.log.settings.lockMode !== undefined && to > this.log.logStart && !isEmpty)
      return { code: ErrorCode.POLICY_VIOLATION, logStart: NONE }
    const code = await this.advanceLogStart(to, isEmpty)
    if (code !== 0) return { code, logStart: NONE }
    const isHeld = (): boolean => this.#holdsLogStart(to)
    this.#replica.activate()
    const deadlineMs = this.#store.clock.monotonicMs() + DELETE_WAIT_MS
    if (!this.#resigned && (await this.#conditions.wait(isHeld, deadlineMs)))
      return { code, logStart: this.log.logStart }
    return { code: this.#resigned ? NOT_LEADER.code : ErrorCode.REQUEST_TIMED_OUT, logStart: NONE }
  }
}

/** Each leader reuses one outcome object, so the append path does not allocate. */
const newOutcome = (): Mutable<AppendOutcome> => ({
  code: 0,
  baseOffset: NONE,
  endOffset: NONE,
  isDuplicate: false,
  hasOtherTime: false,
  logAppendTimeMs: -1,
  message: null,
  badRecordIndexes: NO_INDEXES,
})

/** Resets `outcome` for the next append and returns it. */
function clearOutcome(outcome: Mutable<AppendOutcome>): Mutable<AppendOutcome> {
  outcome.code = 0
  outcome.baseOffset = NONE
  outcome.endOffset = NONE
  outcome.isDuplicate = false
  outcome.hasOtherTime = false
  outcome.logAppendTimeMs = -1
  outcome.message = null
  outcome.badRecordIndexes = NO_INDEXES
  return outcome
}
