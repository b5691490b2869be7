// One partition on this broker. The replica passes events to the replication core and acts on the
// core's new state: it creates or deposes the Leader, wakes the feeds and wakes readers.
//
//   following ◀──▶ leading (one Leader for consecutive epochs)        either ──▶ closed
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { FormatError, asError, isClosed } from '../base/errors.ts'
import { leaderEpoch, offset, type Offset } from '../base/units.ts'
import { RETRY_MS } from '../flow/retry-policies.ts'
import type { LogListener, PartitionLog } from '../log/partition/partition-log.ts'
import { PartitionReader } from '../log/partition/partition-reader.ts'
import type { PartitionIdentity } from '../log/store/log-host.ts'
import type { Cancel } from '../ports/clock.ts'
import * as events from './core/events.ts'
import type { Begin, Behind, Message } from './core/messages.ts'
import type { Core, Frozen } from './core/state.ts'
import { hasOneReplica, hasStarted, initialState, streamTo } from './core/state.ts'
import { EpochMonitor } from './epoch-monitor.ts'
import { Feed } from './feed.ts'
import type { Placement, ReplicaHost } from './host.ts'
import { Leader } from './leader.ts'
import type { TopicRules } from './partition.ts'
import { PartitionView } from './read/partition-view.ts'
import { ReplicaLog } from './replica-log.ts'
import { isSeeded } from './repair/seed.ts'
import type { ConnectedEndpoint } from './transport/channels.ts'

const ARCHIVE_WAIT_MS = 100
const ARCHIVE_WAITS_MAX = 20
const NO_REPLICAS: readonly number[] = []

/** The partition that a replica holds. */
export interface ReplicaOptions {
  readonly topicName: string
  readonly log: PartitionLog
  readonly rules: TopicRules
  readonly placement: Placement
  /** Called when this broker starts or stops leading. */
  onLeader(leader: Leader | undefined): void
  /** Called when a peer knows a newer epoch. The broker may have metadata that it has held back. */
  onNewerEpoch(): void
}

/** A local replica that leads or follows. */
export class Replica implements ConnectedEndpoint, LogListener {
  readonly host: ReplicaHost
  readonly identity: PartitionIdentity
  readonly slot: number
  readonly log: PartitionLog
  readonly reader: PartitionReader
  readonly view: PartitionView
  readonly core: Frozen<Core>
  placement: Placement
  leader: Leader | undefined
  monitor: EpochMonitor | null = null
  isClosed = false
  /** Resolves when the last truncation or reset has ended. It may outlast `close`. */
  rewriting: Promise<void> | null = null
  /** The replicas that are known to have a damaged segment. Only a leader hears of the others. */
  damaged: readonly number[] = NO_REPLICAS
  readonly #options: ReplicaOptions
  readonly #replicaLog: ReplicaLog
  #rules: TopicRules
  #feeds: Feed[] = []
  /** Whether the next append is sampled for the lag metric. */
  #isSampling = false
  #isFailing = false
  #isUnready = false
  /** The epoch in which `startOver` has found the core busy. It applies if that work fails. */
  #startsOverIn: number | null = null
  /** The log end at which a received batch was last refused. */
  #refusedAt = -1
  #isTicking = false
  #archiveWaits = 0
  /** The newest epoch of a message that came before its metadata. */
  #heardEpoch = -1
  /** The log end at the last two calls of `sampleUse`. */
  #olderEnd: number
  #newerEnd: number
  #cancelRetry: Cancel | null = null

  constructor(host: ReplicaHost, options: ReplicaOptions) {
    const { log } = options
    const state = initialState(host.selfId, log.logStart)
    this.host = host
    this.#options = options
    this.#rules = options.rules
    this.placement = options.placement
    this.log = log
    this.identity = log.identity
    this.#olderEnd = this.#newerEnd = log.nextOffset
    this.reader = new PartitionReader(log, host.store.diskReader, host.store.cursor)
    const traffic = host.metrics.trafficOf(options.topicName)
    this.view = new PartitionView(host, log, this.reader, state, traffic)
    this.#replicaLog = new ReplicaLog(host, this.view, this)
    const send = (to: number, message: Message): void =>
      host.channels.to(to)?.send(this, this.#limited(message))
    this.core = { state, log: this.#replicaLog, send }
    this.slot = host.channels.add(this)
    log.listener = this
    this.#setDamaged(host.selfId, host.store.damage.has(log.identity))
    this.assign(options.placement)
  }

  /** Whether the partition is open and has no other replica. It then has no timed duties. */
  get #servesUnreplicated(): boolean {
    return hasOneReplica(this.placement) && this.view.isOpen
  }

  /** An empty replica stays empty while its broker is fenced. The next process relies on that. */
  get #declinesStreams(): boolean {
    return this.core.log.lastEpoch < 0 && !this.placement.live.includes(this.host.selfId)
  }

  /** Whether the log has grown lately, so that a producer probably waits during a failover. */
  get isInUse(): boolean {
    return this.log.nextOffset !== this.#olderEnd
  }

  /** Whether new metadata is urgent, because this replica leads or a peer waits for it. */
  get needsMetadata(): boolean {
    return this.leader !== undefined || this.#heardEpoch > this.placement.epoch
  }

  /** Why this leader's writes do not commit and what to do, or null. */
  get blockage(): string | null {
    return !this.#isTicking || this.#servesUnreplicated ? null : (this.monitor?.blockage ?? null)
  }

  /** Whether followers may serve consumers. They cannot provide what `read.quorum` asks for. */
  get allowsFollowerReads(): boolean {
    return this.#rules.readQuorum <= 1 && !this.#needsAllMembers
  }

  /**
   * An `available` topic can lose records below the high watermark. If such a record had replaced
   * an older one in a compaction, the key would have no value left.
   */
  get #needsAllMembers(): boolean {
    return this.placement.isAvailable && this.log.settings.compaction !== null
  }

  /** Exclusive end of the records that compaction and retention may act on. */
  get cleanupLimit(): Offset {
    if (this.isClosed) return offset(0)
    if (!this.#needsAllMembers) return this.view.offsets.highWatermark
    return this.leader?.archiveLimit ?? offset(this.#replicaLog.reportedHighWatermark)
  }

  /** Exclusive end of the tombstones that may go without making a running copy start again. */
  get purgeLimit(): number {
    return Math.min(...this.#feeds.map(({ purgeLimit }) => purgeLimit))
  }

  /** Followers of such a topic are told the cleanup limit in place of the high watermark. */
  get sharedHighWatermark(): number {
    return this.#needsAllMembers ? this.cleanupLimit : this.core.state.highWatermark
  }

  #limited(message: Message): Message {
    const isReport = message.kind === 'ack' || message.kind === 'promised'
    if (isReport && this.damaged.includes(this.host.selfId)) return { ...message, isDamaged: true }
    if (message.kind !== 'append' || !this.#needsAllMembers) return message
    return { ...message, highWatermark: this.sharedHighWatermark }
  }

  /** Applies the partition's current metadata. */
  assign(placement: Placement): void {
    const declinedStreams = this.#declinesStreams
    if (placement.epoch !== this.placement.epoch) this.#replicaLog.interrupt()
    this.placement = placement
    this.log.isShared = !hasOneReplica(placement)
    this.host.incomplete.lowerLevel(this.identity.topicId, this.log.settings.ackAfter)
    events.assign(this.core, placement)
    if (declinedStreams && !this.#declinesStreams) events.connect(this.core, placement.leader)
    this.#update()
    this.monitor?.plan(this.host.store.clock.monotonicMs())
  }

  /** Applies changed topic settings. The log must already have its own. */
  configure(rules: TopicRules): void {
    this.#rules = rules
    this.leader?.configure(rules)
    if (this.leader !== undefined && this.view.tier === null) this.#openTier()
  }

  receive(from: number, message: Message): void {
    if (message.epoch > this.placement.epoch && this.leader === undefined) {
      // The message is dropped as usual. This replica speaks first once it has the metadata.
      this.#heardEpoch = Math.max(this.#heardEpoch, message.epoch)
      return this.#options.onNewerEpoch()
    }
    if (message.epoch > this.placement.epoch) this.monitor?.supersede()
    if (message.kind === 'behind' && this.#defer(from, message)) return
    if (message.kind === 'begin' && this.#declinesStreams) return
    if (message.kind === 'begin' && this.#awaitsArchive(from, message)) return
    if (message.kind === 'begin' && message.epoch === this.placement.epoch) {
      const maySeed = from === this.placement.leader && isSeeded(this.log.settings)
      this.#replicaLog.begin = maySeed ? message : null
      this.#replicaLog.sender = message
    }
    if (message.kind === 'ack' || message.kind === 'promised')
      this.#setDamaged(from, message.isDamaged === true)
    if (message.kind === 'promised' && this.monitor?.declines(from, message) === true) return
    try {
      events.receive(this.core, from, message)
    } catch (error) {
      if (!(error instanceof FormatError) || message.kind !== 'append') throw error
      this.#refuse(from, error)
    }
    this.#update()
  }

  /**
   * Ends the stream that delivered a bad batch, and asks for a new one later. The channel stays.
   */
  #refuse(from: number, { message: reason }: FormatError): void {
    const { host, core, log } = this
    const { topicId, index: partition } = this.identity
    const fields = { topicId, partition, broker: from, reason }
    if (this.#refusedAt !== log.nextOffset)
      host.telemetry.log('warn', 'a replicated batch was refused', fields)
    this.#refusedAt = log.nextOffset
    events.refuse(core)
    host.store.clock.after(RETRY_MS.step, () => {
      if (this.isClosed || core.state.inbound !== null || hasStarted(core.state)) return
      this.connect(this.placement.leader)
      this.#update()
    })
  }

  /**
   * Postpones a copy from scratch until this broker has found the bucket, which takes a moment
   * after a start. The copy can then skip the archived records.
   */
  #awaitsArchive(from: number, { end, localStart }: Begin): boolean {
    const { log, host } = this
    const isBehind = end > 0 && log.nextOffset < Math.max(localStart, 1)
    const isFromScratch = isBehind || this.#replicaLog.missesProducers
    if (!isFromScratch || log.settings.archive === null || host.hasArchive()) return false
    if (from !== this.placement.leader || this.#archiveWaits++ >= ARCHIVE_WAITS_MAX) return false
    // The leader has replaced any earlier stream.
    events.disconnect(this.core, from)
    host.store.clock.after(ARCHIVE_WAIT_MS, () => {
      if (!this.isClosed && this.core.state.inbound === null) this.connect(from)
    })
    return true
  }

  /** Delays a request for a baseline until its start is located. Returns false if it is. */
  #defer(from: number, message: Behind): boolean {
    const { store } = this.host
    const stream = streamTo(this.core.state, from)
    if (stream === undefined) return false
    const locating =
      this.#replicaLog.locateFirstBatch(this.reader) ??
      this.#replicaLog.locateTransactions(message.hasArchive)
    const retry = (): void => {
      if (streamTo(this.core.state, from) === stream) this.receive(from, message)
    }
    locating?.then(retry, (error: unknown) => {
      if (this.isClosed) return
      store.reportReadError(error, this.identity, this.log.localStart)
      store.clock.after(RETRY_MS.step, retry)
    })
    return locating !== null
  }

  connect(peer: number): void {
    events.connect(this.core, peer)
    this.activate()
    this.monitor?.checkReach()
  }

  disconnect(peer: number): void {
    const { lead, inbound, streams } = this.core.state
    if (lead === null && inbound?.from !== peer && streams.length === 0) return
    const wasTicking = this.#isTicking
    events.disconnect(this.core, peer)
    this.activate()
    this.monitor?.checkReach()
    this.#update()
    if (!wasTicking) this.#rest()
  }

  held(): void {
    events.progress(this.core)
    this.#update()
  }

  written(end: number): void {
    this.leader?.written(end)
  }

  delayed(): void {
    this.leader?.delayed()
  }

  trimmed(): void {
    if (this.isClosed) return
    this.view.wake()
    this.held()
    this.#replicaLog.trim()
  }

  /** Lets a follower delete what it has had to keep so far. */
  trimAgain(): void {
    this.#replicaLog.trimAgain()
  }

  /** Tells the leader whether this replica is damaged. A damaged leader hands over. */
  damageChanged(): void {
    const { selfId, store } = this.host
    this.#setDamaged(selfId, this.#isUnready || store.damage.has(this.identity))
    // The finder may be in the middle of a change to the log.
    store.clock.turn(() => {
      if (this.isClosed) return
      this.held()
      this.monitor?.plan(store.clock.monotonicMs())
    })
  }

  /** A replica whose services could not answer yet avoids the leadership, like a damaged one. */
  setUnready(isUnready: boolean): void {
    if (isUnready === this.#isUnready) return
    this.#isUnready = isUnready
    this.damageChanged()
  }

  #setDamaged(id: number, isDamaged: boolean): void {
    if (this.damaged.includes(id) === isDamaged) return
    this.damaged = isDamaged ? [...this.damaged, id] : this.damaged.filter((other) => other !== id)
  }

  /** Gives up the records from `end` on. The first is lost, and no other member has held it. */
  abandonFrom(end: number): void {
    if (this.isClosed || end < this.core.state.highWatermark) return
    // A leader cannot take records back within its epoch. It comes here again as a follower.
    if (this.monitor !== null) return this.monitor.resign()
    events.discard(this.core, end)
    this.#update()
  }

  /** Empties the log of a follower, which then copies the leader's as an incomplete replica. */
  startOver(): void {
    if (this.isClosed) return
    // A truncation that waits for a repair keeps the core busy nearly all the time.
    if (this.core.state.isBusy) this.#startsOverIn = this.placement.epoch
    events.discard(this.core, -1)
    this.#update()
  }

  /** The leader has appended a batch. */
  appended(): void {
    this.activate()
    for (const feed of this.#feeds) {
      if (this.#isSampling) feed.sample(this.host.store.clock.monotonicMs())
      feed.wakeNow()
    }
    this.#isSampling = false
  }

  /** Resumes the ticks of an idle replica. */
  activate(): void {
    if (this.#isTicking || (this.monitor === null && this.#feeds.length === 0)) return
    this.#isTicking = true
    this.host.ticking.add(this)
    this.monitor?.resume()
  }

  /** Enforces deadlines, and stops the ticks once nothing is pending. It counts as `ticks`. */
  tick(nowMs: number, ticks = 1): void {
    this.leader?.expire(nowMs)
    if (!this.#servesUnreplicated && !this.isClosed) {
      this.#isSampling = true
      this.monitor?.tick(nowMs, ticks)
      for (const feed of this.#feeds) feed.relieve(this.monitor?.isShortOfMembers === true)
      this.#update()
    }
    this.#rest()
  }

  #rest(): void {
    if (this.leader?.hasWaiters === true || this.#feeds.some(({ isBehind }) => isBehind)) return
    if (this.monitor?.isIdle === false && !this.#servesUnreplicated) return
    this.#isTicking = false
    this.host.ticking.delete(this)
  }

  /** Starts the next period of `isInUse`. */
  sampleUse(): void {
    this.#olderEnd = this.#newerEnd
    this.#newerEnd = this.log.nextOffset
    this.sampleTraffic()
  }

  /** Brings the averages of `view.meter` up to date. */
  sampleTraffic(): void {
    const { store, selfId } = this.host
    this.view.meter.sample(store.clock.monotonicMs(), this.placement.leader === selfId)
  }

  /** Tells followers of rolls and local deletions, which the log does not announce. */
  publishOffsets(): void {
    for (const feed of this.#feeds) {
      feed.relieve(false)
      feed.wake()
    }
  }

  supervise(work: Promise<void>): void {
    this.rewriting = work.then(
      () => this.#resume(true),
      (error: unknown) => {
        if (this.isClosed) return
        const { topicId, index: partition } = this.identity
        const fields = { topicId, partition, reason: asError(error).message }
        if (!this.#isFailing && !isClosed(error))
          this.host.telemetry.log('warn', 'cannot update a replica', fields)
        events.fail(this.core)
        this.#cancelRetry = this.host.store.clock.after(RETRY_MS.step, () => this.#resume(false))
      },
    )
  }

  #resume(hasSucceeded: boolean): void {
    if (this.isClosed) return
    this.#isFailing = !hasSucceeded
    const startsOver = !hasSucceeded && this.#startsOverIn === this.placement.epoch
    this.#startsOverIn = null
    events.resume(this.core, hasSucceeded)
    if (startsOver) events.discard(this.core, -1)
    this.#update()
  }

  /** Stops replicating and fails the waiting requests with `code`. The log stays open. */
  close(code: number): void {
    this.isClosed = true
    this.#cancelRetry?.()
    this.#replicaLog.interrupt()
    this.log.listener = null
    this.host.channels.remove(this)
    events.stop(this.core)
    this.#feeds = []
    this.#endEpoch()
    this.#depose(code)
    this.view.wake()
  }

  #update(): void {
    if (this.core.state.lead !== (this.monitor?.lead ?? null)) this.#changeRole()
    assert((this.leader === undefined) === (this.monitor === null), 'A leader has a monitor')
    this.#updateFeeds()
    this.activate()
    this.monitor?.update()
    this.leader?.update()
    this.view.update()
  }

  #changeRole(): void {
    const { state } = this.core
    this.#endEpoch()
    // A leader that has to seal may truncate what its requests wait for.
    const continues = hasStarted(state) && this.leader?.leaderEpoch === state.assignment.epoch - 1
    if (!continues) this.#depose(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    if (state.lead === null) return
    assert(state.assignment.leader === state.self, 'A replica leads only by assignment')
    this.leader ??= new Leader(this, this.#options.topicName, this.#rules)
    this.leader.leaderEpoch = leaderEpoch(state.assignment.epoch)
    this.leader.epochMs = this.host.store.clock.monotonicMs()
    this.monitor = new EpochMonitor(this, this.leader, state.lead)
    this.#openTier()
    this.#options.onLeader(this.leader)
  }

  #endEpoch(): void {
    this.monitor = null
    this.view.attach(null)
  }

  #depose(code: number): void {
    const { leader } = this
    if (leader === undefined) return
    this.leader = undefined
    this.#options.onLeader(undefined)
    leader.resign(code)
  }

  #openTier(): void {
    this.view.attach(this.host.openTier(this.log, leaderEpoch(this.placement.epoch)))
  }

  /** Gives each flowing stream a feed and wakes it. */
  #updateFeeds(): void {
    if (!this.#feeds.every(isCurrent)) this.#feeds = this.#feeds.filter(isCurrent)
    const { streams } = this.core.state
    if (this.#feeds.length < streams.length) {
      for (const stream of streams) {
        const channel = this.host.channels.to(stream.to)
        if (stream.stage !== 'flowing' || channel === undefined) continue
        if (!this.#feeds.some((feed) => feed.stream === stream))
          this.#feeds.push(new Feed(this, stream, channel))
      }
    }
    for (const feed of this.#feeds) {
      feed.acknowledged()
      feed.wake()
    }
  }
}

const isCurrent = (feed: Feed): boolean => feed.isCurrent
