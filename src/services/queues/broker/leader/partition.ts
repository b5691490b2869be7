// One queue partition on its leader, for one leader epoch. It connects the window (core/window.ts)
// to the log, the clock, the durable state and the dead-letter topic.
//
//   loading ──state read, start offset durable──▶ active
//   loading, active ──fenced, reset, deposed, idle──▶ closed     (a later request loads a new one)
//
// One write is in flight at a time and carries all changes since the previous one. While writes
// fail, nothing more is delivered, because no acknowledgement of it could be kept.
import { AssertionError } from '../../../../base/assert.ts'
import { concatBytes } from '../../../../base/bytes.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { offset, type LeaderEpoch } from '../../../../base/units.ts'
import { leaderOf } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { ResponseMemory } from '../../../../broker/kafka/response-memory.ts'
import { jobsFault } from '../../../../cluster/decide/internal-topics.ts'
import { isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import type { GroupSettings } from '../../../../config/resources/group-values.ts'
import type { TopicSettings } from '../../../../config/topic-values.ts'
import { backoffMs, sleep } from '../../../../flow/backoff.ts'
import type { FailureLog } from '../../../../flow/failure-log.ts'
import { SERVICE_RETRY } from '../../../../flow/retry-policies.ts'
import type { Cancel } from '../../../../ports/clock.ts'
import type { Counter } from '../../../../ports/telemetry.ts'
import type { Isolation, Partition } from '../../../../replication/partition.ts'
import { Waiters } from '../../../../replication/waiters.ts'
import { spansGap } from '../../../../tier/bucket/offset-gap.ts'
import { AcknowledgeType, type Acknowledgement, type Keyed } from '../../core/delivery.ts'
import { sizeOf, type Mark, type Span } from '../../core/spans.ts'
import { QueueWindow, limitOf } from '../../core/window.ts'
import type { Claim, Counts, Offer, OnLoss, Rules, Taken } from '../../core/window.ts'
import { DELAY_MS_MAX, type DeadJob, isBrokerGroup } from '../../ports/queues.ts'
import type { QueuePartitionKey, QueueState, StateBatch } from '../../ports/state.ts'
import {
  DONE,
  NOT_LEADER,
  NO_COORDINATOR,
  groupSettings,
  queueSettings,
  type Gone,
  type QueueLeaderDeps,
} from './context.ts'
import { writeDeadLetters } from './dead-letters.ts'
import type { Verdict } from './deliverer.ts'
import { FateLog } from './fates.ts'
import { ReadAhead } from './read-ahead.ts'

/** A broker without a lease trusts a confirmation of its leadership for this long. */
const CONFIRMED_MS = 250
/** Stored delays end at multiples of this. The jitter between two clocks would split runs. */
const DUE_STEP_MS = 100
/** A broker gives its jobs up long before this limit, unless they kill it. */
const BROKER_DELIVERIES_MAX = 1000

const NO_STATE: Verdict = {
  code: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  message: 'The share group has no state for this partition: subscribe to the topic first',
}
const NOT_HELD: Verdict = {
  code: ErrorCode.INVALID_RECORD_STATE,
  message: 'This consumer does not hold the record: it is settled, or its lock has ended',
}
const NOT_KEPT: Verdict = {
  code: ErrorCode.COORDINATOR_NOT_AVAILABLE,
  message: 'The job is not among the dead jobs yet: the leader keeps trying',
}

/** Translates an error of the state store. */
function stateError(code: number): Verdict {
  if (code === ErrorCode.GROUP_ID_NOT_FOUND || code === NO_STATE.code) return NO_STATE
  const isFenced = code === ErrorCode.FENCED_LEADER_EPOCH || code === ErrorCode.FENCED_STATE_EPOCH
  return isFenced ? NOT_LEADER : NO_COORDINATOR
}

/** Translates a failure to open or search the log. */
function loadError(error: unknown): Verdict {
  if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
  const code = ErrorCode.KAFKA_STORAGE_ERROR
  return error instanceof KafkaError && error.code !== code
    ? NOT_LEADER
    : { code, message: error.message }
}

/** Converts the ends of delays. Storage has wall times, which outlast a process. */
const withDue = (batches: readonly StateBatch[], convert: (ms: number) => number): StateBatch[] =>
  batches.map((batch) => {
    const { job } = batch
    return job && job.dueMs > 0 ? { ...batch, job: { ...job, dueMs: convert(job.dueMs) } } : batch
  })

/** Ends an offer at an offset. */
const below = (end: number, offer: Offer): Offer =>
  offer.to <= end
    ? offer
    : {
        from: offer.from,
        to: end,
        batches: offer.batches.flatMap((one) =>
          one.from < end ? { ...one, to: Math.min(one.to, end) } : [],
        ),
      }

/** Finds the offset from which an earlier leader's state may be about other records. */
const cutBy =
  (leader: Partition) =>
  ({ leaderEpoch, commonEnd = -1 }: QueueState) => {
    const { mayLoseRecords, offsets } = leader
    const found = leader.endOfEpoch(leaderEpoch as LeaderEpoch)
    if (found === null || (commonEnd < 0 && !mayLoseRecords)) return null
    // A log that lacks the epoch may have parted from its leader's log at any earlier point.
    const isForeign = found.epoch < leaderEpoch && commonEnd >= 0
    const end = isForeign ? Math.min(found.end, Math.max(commonEnd, offsets.logStart)) : found.end
    return { startOffset: end, commonEnd: mayLoseRecords ? Math.min(commonEnd, end) : -1 }
  }

/** The dependencies that all queue partitions of a broker use. */
export interface QueuePartitionDeps extends QueueLeaderDeps {
  readonly memory: ResponseMemory
  readonly counts: Counts & Readonly<Record<'deadLettered' | 'discarded', Counter>>
  readonly deadLetterFailures: FailureLog
  readonly onClosed: (queue: QueuePartition) => void
}

/** The parts that exist once the state is loaded. */
export interface Active {
  readonly leader: Partition
  readonly epochs: { readonly leaderEpoch: number; readonly stateEpoch: number }
  readonly window: QueueWindow
  readonly reader: ReadAhead
  readonly fates: FateLog
}

/** One group's progress in one partition. */
export class QueuePartition {
  readonly key: QueuePartitionKey
  /** Null while loading. */
  active: Active | null = null
  /** The error that callers get once the partition is closed. */
  closed: Verdict | null = null
  /** The same error if the partition was never active. */
  loadFailure: Verdict | null = null
  /** The time of the load, or of the latest delivery or acknowledgement. */
  usedMs: number
  readonly #deps: QueuePartitionDeps
  readonly #closing = new AbortController()
  readonly #watchers = new Set<() => void>()
  /** Callers that wait for a version of the window to be durable. */
  readonly #waiters = new Waiters()
  /** Callers that wait for the next attempt to write dead letters. */
  readonly #letterWaiters = new Waiters()
  /** The losses that `onGone` has yet to record. */
  readonly #gone: Gone[] = []
  #loading: Promise<void> = Promise.resolve()
  #durableVersion = 0
  /** The jobs below `end` that were sent back have been done since this time. */
  #done: { readonly end: number; readonly sinceMs: number } | null = null
  #isWriting = false
  #writeFailures = 0
  #isArchiving = false
  /** A discarded record below this offset may have its letter already. */
  #repeatedEnd = 0
  #confirming: Promise<void> | null = null
  #confirmedMs = -Infinity
  #timer: { readonly atMs: number; readonly cancel: Cancel } | null = null

  constructor(deps: QueuePartitionDeps, key: QueuePartitionKey) {
    this.#deps = deps
    this.key = key
    this.usedMs = deps.ports.clock.monotonicMs()
  }

  /** Starts loading. The first consumer's kind selects the default of the start offset. */
  open(isQueue: boolean): void {
    this.#loading = this.#load(isQueue)
      .catch(loadError)
      .then((failure) => {
        if (failure !== null) this.close(failure)
      })
    this.#deps.supervisor.watch('load share partition', this.#loading)
  }

  async #load(isQueue: boolean): Promise<Verdict | null> {
    const { partitions, store, ports, counts, supervisor, memory } = this.#deps
    const leader = await leaderOf(partitions, this.key)
    if (!leader.isOpen) return NOT_LEADER
    const { leaderEpoch } = leader
    const cut = leaderEpoch > 0 ? await store.cut(this.key, leaderEpoch, cutBy(leader)) : 0
    const stored = cut === ErrorCode.NONE ? await store.read(this.key, leaderEpoch) : cut
    if (typeof stored === 'number') return stateError(stored)
    const epochs = { leaderEpoch, stateEpoch: stored.stateEpoch }
    if (stored.startOffset < 0) {
      const startOffset = await this.#firstOffset(leader, isQueue)
      if (!this.#leads(leader, leaderEpoch)) return NOT_LEADER
      // The start must be durable before any delivery. Another leader would choose a later one.
      const first = { ...epochs, startOffset, deliveryCompleteCount: 0, stateBatches: [] }
      const code = await this.#store(leader, first, startOffset)
      const skipped = startOffset - leader.offsets.logStart
      if (code === ErrorCode.NONE && skipped > 0) {
        const fields = { ...this.#fieldsOf(leader), start: startOffset, skipped }
        ports.telemetry.log('info', 'share group starts after the first records', fields)
      }
      return code === ErrorCode.NONE ? this.#load(isQueue) : stateError(code)
    }
    if (this.closed !== null) return this.closed
    const fates = new FateLog(ports, this.#fieldsOf(leader))
    const onLoss: OnLoss = (cause, run) => {
      if (cause === 'deleted' || cause === 'absent') return this.#lose({ ...run, cause }, fates)
      counts.discarded.value += sizeOf(run)
      fates.add('discarded', run, cause)
    }
    const [nowMs, wallMs] = [ports.clock.monotonicMs(), ports.clock.wallMs()]
    const stateBatches = withDue(stored.stateBatches, (dueMs) =>
      dueMs <= wallMs ? 0 : nowMs + Math.min(dueMs - wallMs, DELAY_MS_MAX),
    )
    // Dead jobs leave their log only once they are done, which a restored state may not know.
    const floor = isDeadJobsTopic(leader.topic) ? leader.offsets.logStart : 0
    const progress = { startOffset: Math.max(stored.startOffset, floor), stateBatches }
    const window = new QueueWindow(progress, () => this.#rules(), counts, onLoss)
    if (window.start > leader.offsets.logEnd) {
      const fields = { ...this.#fieldsOf(leader), start: window.start, end: leader.offsets.logEnd }
      ports.telemetry.log('warn', 'share group starts beyond the end and skips new records', fields)
    }
    const isPatient = isBrokerGroup(this.key.groupId)
    const reading = { clock: ports.clock, supervisor, memory, isPatient }
    const reader = new ReadAhead(reading, leader, () => this.#wake(), this.#closing.signal)
    this.#repeatedEnd = window.archiving.at(-1)?.to ?? 0
    this.active = { leader, epochs, window, reader, fates }
    this.#changed(this.active)
    this.#wake()
    return null
  }

  #lose(gone: Gone, fates: FateLog): void {
    const isAbsent = gone.cause === 'absent'
    // A gap is no loss, but the holes that compaction leaves beside it look like a part of it.
    if (isAbsent && spansGap(sizeOf(gone)) && this.#topicSettings?.isCompacting !== true) return
    this.#gone.push(gone)
    // A broker's group tells its losses from a history that was compacted before it began.
    if (!isAbsent || !isBrokerGroup(this.key.groupId)) fates.add(gone.cause, gone)
  }

  /** Applies `share.auto.offset.reset`. */
  async #firstOffset(leader: Partition, isQueue: boolean): Promise<number> {
    const reset = this.#settings(isQueue).queueOffsetReset
    if (reset === 'earliest' || isDeadJobsTopic(leader.topic)) return leader.offsets.logStart
    await leader.readable()
    const { highWatermark } = leader.offsets
    if (reset === 'latest') return highWatermark
    const sinceMs = Math.max(0, Math.floor(this.#deps.ports.clock.wallMs() - reset))
    return (await leader.findTimestamp(sinceMs, 0))?.offset ?? highWatermark
  }

  #settings(isQueue = false): GroupSettings {
    return (isQueue ? queueSettings : groupSettings)(this.#deps, this.key.groupId)
  }

  #isolation(isQueue = false): Isolation {
    return this.#settings(isQueue).queueReadsCommitted ? 1 : 0
  }

  #rules(): Rules {
    const { queueDeliveriesMax, jobDeliveriesMax, queueLocksMax, deadLetterTopic } =
      this.#settings()
    const hasDeadLetters = deadLetterTopic !== ''
    const limits = { deliveriesMax: queueDeliveriesMax, jobDeliveriesMax, locksMax: queueLocksMax }
    if (isBrokerGroup(this.key.groupId)) limits.jobDeliveriesMax = BROKER_DELIVERIES_MAX
    return { ...limits, hasDeadLetters }
  }

  get #topicSettings(): TopicSettings | undefined {
    const topic = this.#deps.member.image().topicById(this.key.topicId)
    return topic && this.#deps.settings.topic(topic.configs)
  }

  /** Names the queue partition in the log. Jobs that were sent back go by their queue's topic. */
  #fieldsOf({ topic, index: partition }: Partition): Readonly<Record<string, unknown>> {
    const queueTopic = this.#topicSettings?.queueTopic ?? ''
    const place = queueTopic === '' ? { topic } : { topic: queueTopic, retriedFrom: topic }
    return { group: this.key.groupId, ...place, partition }
  }

  /** No record from this offset on may be delivered. It is finite for a topic of dead jobs. */
  get endOffset(): number {
    if (!isDeadJobsTopic(this.active?.leader.topic ?? '')) return Infinity
    return this.#topicSettings?.retryOffset ?? 0
  }

  /**
   * Deletes the dead jobs that were sent back and are done. An archived one stays for as long as a
   * restore can return to a time when it was not done.
   */
  dropDone(): void {
    if (this.active === null || this.endOffset === Infinity) return
    const { leader, window } = this.active
    if (leader.rules.readOnly !== undefined) return
    const end = Math.min(window.start, this.endOffset)
    if (end <= leader.offsets.logStart) this.#done = null
    if (end <= leader.offsets.logStart || window.version > this.#durableVersion) return
    const { ports, settings, supervisor } = this.#deps
    const keptMs = this.#topicSettings?.isArchiving ? settings.broker.tierRestoreWindowMs : 0
    const done = (this.#done ??= { end, sinceMs: ports.clock.monotonicMs() })
    if (ports.clock.monotonicMs() < done.sinceMs + keptMs) return
    this.#done = null
    supervisor.watch('delete retried jobs', leader.deleteRecords(offset(done.end)))
  }

  #leads(leader: Partition, epoch: number): boolean {
    const current = this.#deps.partitions.get(this.key.topicId, this.key.partition)
    return current === leader && leader.leaderEpoch === epoch && leader.isOpen
  }

  /** Closes the partition if its leader epoch has ended, and follows the log start. */
  refresh(): void {
    const { active } = this
    if (active === null) return
    if (!this.#leads(active.leader, active.epochs.leaderEpoch)) return this.close(NOT_LEADER)
    const { version } = active.window
    active.window.trim(active.leader.offsets.logStart)
    if (active.window.version !== version) this.#changed(active)
  }

  /** Whether records may appear within moments, without any new ones in the log. */
  get isBusy(): boolean {
    return this.active === null || this.active.reader.isReading || this.#confirming !== null
  }

  /** Whether closing would lose no lock and no work. */
  get isIdle(): boolean {
    const isWaiting = this.#timer !== null || this.#done !== null
    return !this.isBusy && !this.#isWriting && !this.#isArchiving && !isWaiting
  }

  /** Estimates the bytes from the next record to the end of the log. */
  get readableBytes(): number {
    const next = this.active?.window.next ?? Infinity
    const replica = this.#deps.partitions.byId(this.key.topicId)?.replicas[this.key.partition]
    return next < Infinity ? (replica?.view.readableBytes(offset(next), this.#isolation()) ?? 0) : 0
  }

  /** Calls `wake` when records may have become available, or when the partition closes. */
  watch(wake: () => void): Cancel {
    const cancel = this.active?.leader.watch(wake)
    this.#watchers.add(wake)
    return () => {
      cancel?.()
      this.#watchers.delete(wake)
    }
  }

  #wake(): void {
    for (const wake of [...this.#watchers]) wake()
  }

  /**
   * Locks records of one read, whose copy the caller owns. Returns null if there are none now, or
   * the error of the read.
   */
  take(claim: Claim): Taken | Verdict | null {
    const { active } = this
    if (active === null || this.#writeFailures > 0 || !this.#isConfirmed(active)) return null
    const { window, reader, leader } = active
    const { endOffset } = this
    for (;;) {
      const { next, version } = window
      const offer = next < endOffset ? reader.offer(next, this.#isolation(claim.isQueue)) : null
      if (offer === null || 'code' in offer) return offer
      const taken = window.acquire(below(endOffset, offer), claim)
      const batches = [concatBytes(taken.batches)]
      if (window.next >= offer.to && offer.to > offer.from && window.next < Infinity) reader.drop()
      if (window.version !== version) this.#changed(active)
      if (taken.records > 0) {
        this.usedMs = this.#deps.ports.clock.monotonicMs()
        this.#expireAt(active, claim.expiresMs)
        leader.countFetched(taken.bytes)
        return { ...taken, batches }
      }
      if (window.next === next) return null
    }
  }

  /** A broker that is isolated may have a successor, at which its records were acknowledged. */
  #isConfirmed({ leader }: Active): boolean {
    const { member, ports, supervisor } = this.#deps
    const nowMs = ports.clock.monotonicMs()
    if (member.hasLease || nowMs - this.#confirmedMs < CONFIRMED_MS) return true
    if (this.#confirming !== null) return false
    this.#confirming = leader.confirmEpoch().then((isLeader) => {
      this.#confirming = null
      if (!isLeader) return this.close(NOT_LEADER)
      this.#confirmedMs = ports.clock.monotonicMs()
      this.#wake()
    })
    supervisor.watch('confirm share leader', this.#confirming)
    return false
  }

  /**
   * Applies acknowledgements as `QueueWindow.acknowledge` does. Resolves once they are durable, and
   * the jobs that they give up are among the dead (INV-126).
   */
  async acknowledge(
    by: Parameters<QueueWindow['acknowledge']>[0],
    acknowledgements: readonly Acknowledgement[],
  ): Promise<Verdict> {
    if (this.active === null) await this.#loading
    this.refresh()
    const { active } = this
    if (active === null) return this.closed ?? NOT_LEADER
    if (!active.window.acknowledge(by, acknowledgements)) return NOT_HELD
    this.usedMs = this.#deps.ports.clock.monotonicMs()
    this.#changed(active)
    // A renewal writes nothing, so no fence would stop it on a former leader.
    const renews = acknowledgements.some(({ type }) => type === AcknowledgeType.RENEW)
    if (renews && !this.#isConfirmed(active)) await this.#confirming
    while (this.closed === null && this.#awaitsLetters(active, acknowledgements)) {
      const code = await new Promise<number>((done) => this.#letterWaiters.add(0, 0, done))
      if (code !== ErrorCode.NONE) return this.closed ?? NOT_KEPT
    }
    return this.closed ?? this.#durable(active)
  }

  #awaitsLetters({ window, leader }: Active, all: readonly Acknowledgement[]): boolean {
    const { member, settings } = this.#deps
    const isOwn = ({ from, to, mark }: Span): boolean =>
      all.some(({ firstOffset, lastOffset }) => firstOffset < to && lastOffset >= from) &&
      this.#isKept(leader, mark)
    // A cluster that is too old for dead jobs keeps them in the state until its upgrade.
    return (
      window.archiving.some(isOwn) &&
      jobsFault(member.image(), settings.broker.finalizesFeatures) === null
    )
  }

  /** Whether a discarded record becomes a dead job. */
  #isKept(leader: Partition, { isJob }: Mark): boolean {
    return isDeadJobsTopic(leader.topic) || (isJob && !this.#rules().hasDeadLetters)
  }

  /** See `Deliverer.admit`. */
  admit(holder: string, records: readonly Keyed[]): boolean[] {
    const { active } = this
    if (active === null) return []
    const nowMs = this.#deps.ports.clock.monotonicMs()
    const admitted = records.map((record) => active.window.admit(holder, record, nowMs))
    if (admitted.includes(false)) this.#changed(active)
    return admitted
  }

  /** See `QueueWindow.hurry`. */
  async hurry(): Promise<void> {
    await this.#loading
    if (this.active === null) return
    this.active.window.hurry()
    this.#changed(this.active)
  }

  /** Ends the locks of a holder. Unless `counts`, their deliveries are undone. */
  abandon(holder: string, counts: boolean): void {
    const { active } = this
    if (active === null || active.window.count((mark) => mark.holder === holder) === 0) return
    active.window.abandon(holder, counts)
    this.#changed(active)
  }

  /** Fails all waiters. The locks end without a trace, as after a crash. */
  close(verdict: Verdict): void {
    if (this.closed !== null) return
    this.closed = verdict
    if (this.active === null) this.loadFailure = verdict
    this.active?.reader.drop()
    this.active?.fates.flush()
    this.active = null
    this.#closing.abort()
    this.#timer?.cancel()
    this.#waiters.fail(verdict.code)
    this.#letterWaiters.fail(verdict.code)
    this.#deps.deadLetterFailures.clear(this)
    this.#deps.onClosed(this)
    this.#wake()
  }

  /** Starts the work that a change of the window calls for. */
  #changed(active: Active): void {
    const { supervisor, ports } = this.#deps
    const { window } = active
    const { expiresMs } = window
    if (expiresMs === Infinity) {
      this.#timer?.cancel()
      this.#timer = null
    } else this.#expireAt(active, expiresMs)
    if (!this.#isWriting && window.version > this.#durableVersion) {
      this.#isWriting = true
      ports.clock.turn(() => supervisor.watch('write share state', this.#write(active)))
    }
    if (!this.#isArchiving && window.archiving.length > 0) {
      this.#isArchiving = true
      supervisor.watch('write dead letters', this.#archive(active))
    }
    if (window.next < active.leader.offsets.highWatermark) this.#wake()
  }

  #expireAt(active: Active, atMs: number): void {
    if (this.#timer !== null && this.#timer.atMs <= atMs) return
    const { clock } = this.#deps.ports
    this.#timer?.cancel()
    const cancel = clock.after(Math.max(0, Math.ceil(atMs - clock.monotonicMs())), () => {
      this.#timer = null
      active.window.expire(clock.monotonicMs())
      this.#changed(active)
    })
    this.#timer = { atMs, cancel }
  }

  /** Resolves once the present state of the window is durable, or a write has failed. */
  async #durable({ window }: Active): Promise<Verdict> {
    if (window.version === this.#durableVersion) return DONE
    const code = await new Promise<number>((done) => this.#waiters.add(window.version, 0, done))
    return code === ErrorCode.NONE ? DONE : (this.closed ?? NO_COORDINATOR)
  }

  async #write(active: Active): Promise<void> {
    const { window, epochs } = active
    while (this.active === active && window.version > this.#durableVersion) {
      const { version } = window
      const { clock } = this.#deps.ports
      const wallAheadMs = clock.wallMs() - clock.monotonicMs()
      const change = window.takeChange(this.#writeFailures > 0)
      const stateBatches = withDue(
        change.stateBatches,
        (dueMs) => Math.ceil((dueMs + wallAheadMs) / DUE_STEP_MS) * DUE_STEP_MS,
      )
      const code = await this.#store(active.leader, { ...epochs, ...change, stateBatches })
      if (code === ErrorCode.NONE) {
        this.#durableVersion = version
        this.#waiters.completeUpTo(version)
        if (this.#writeFailures > 0) this.#wake()
        this.#writeFailures = 0
      } else if (stateError(code) === NO_COORDINATOR) {
        this.#waiters.fail(code)
        this.#letterWaiters.fail(code)
        await this.#backOff(++this.#writeFailures)
      } else this.close(stateError(code))
    }
    this.#isWriting = false
  }

  /** The state must not outlast its records, or it would settle new ones at the same offsets. */
  async #store(leader: Partition, change: QueueState, first = 0): Promise<number> {
    // All replicas hold the records below the archive's limit.
    const commonEnd = leader.mayLoseRecords ? Math.max(first, leader.archiveLimit) : -1
    const end = Math.max(change.startOffset, (change.stateBatches.at(-1)?.lastOffset ?? -1) + 1)
    if ((await leader.pinOffsets(end)) === false) return NO_COORDINATOR.code
    if (this.#gone.length > 0) {
      const gone = [...this.#gone]
      const floor = Math.min(change.startOffset, leader.offsets.logStart)
      if (!(await this.#deps.onGone(this.key, gone, floor))) return NO_COORDINATOR.code
      this.#gone.splice(0, gone.length)
    }
    return this.#deps.store.write(this.key, { ...change, commonEnd })
  }

  /** Archives discarded records once their letters are durable. It never gives one up. */
  async #archive(active: Active): Promise<void> {
    const { window, leader, fates } = active
    const { deadLetterFailures, counts } = this.#deps
    const { groupId } = this.key
    const reasonOf = (mark: Mark): DeadJob['reason'] => {
      if (mark.isRejected ?? mark.deliveries < limitOf(mark, this.#rules())) return 'rejected'
      return mark.timeouts > 0 ? 'timed out' : 'released'
    }
    const source = { groupId, leader, signal: this.#closing.signal, reasonOf }
    for (let failures = 0; this.active === active;) {
      const all = window.archiving
      if (all[0] === undefined) break
      // Otherwise the next leader could deliver a record that already has a letter.
      if ((await this.#durable(active)) !== DONE) continue
      const { hasDeadLetters } = this.#rules()
      const keeps = this.#isKept(leader, all[0].mark)
      const due = all.filter(({ mark }) => this.#isKept(leader, mark) === keeps)
      const options = { keeps, isRepeated: all[0].from < this.#repeatedEnd }
      const writes = keeps || hasDeadLetters
      try {
        const end = writes ? await writeDeadLetters(this.#deps, source, due, options) : Infinity
        for (const { from, to, mark } of due.filter((span) => span.from < end)) {
          const run = { from, to: Math.min(to, end) }
          window.archive(run)
          counts[writes ? 'deadLettered' : 'discarded'].value += sizeOf(run)
          const reason = reasonOf(mark) === 'rejected' ? 'rejected' : 'exhausted'
          fates.add(writes ? 'kept' : 'discarded', run, reason)
        }
        if (this.active !== active) fates.flush()
        failures = 0
        deadLetterFailures.clear(this)
        if (this.active === active) this.#changed(active)
        this.#letterWaiters.completeUpTo(0)
      } catch (error) {
        if (error instanceof AssertionError) throw error
        if (this.active !== active) break
        this.#repeatedEnd = Math.max(this.#repeatedEnd, due.at(-1)?.to ?? 0)
        this.#letterWaiters.fail(NOT_KEPT.code)
        deadLetterFailures.report(this, error, this.#fieldsOf(leader))
        await this.#backOff(++failures)
      }
    }
    this.#isArchiving = false
    this.#repeatedEnd = 0
  }

  /** Closing ends the delay. */
  #backOff(failures: number): Promise<void> {
    const { clock } = this.#deps.ports
    return sleep(clock, backoffMs(failures, SERVICE_RETRY), this.#closing.signal).catch(
      () => undefined,
    )
  }
}
