// Executes one fetch. The task checks its partitions, reads if enough data is available, and
// otherwise waits for a change. Archive reads run concurrently with local reads and delay them only
// briefly.
//
// The completion conditions match Kafka's ReplicaManager and DelayedFetch. A partition that is
// unknown when the request arrives does not end the wait. Otherwise a consumer that still lists a
// deleted topic would poll thousands of times a second. The same holds for a refused topic.
import { ErrorCode } from '../../../base/error-codes.ts'
import { offset } from '../../../base/units.ts'
import { firstEpoch } from '../../../cluster/decide/first-epochs.ts'
import type { Cancel, Clock } from '../../../ports/clock.ts'
import type { Client, ZoneRoutes } from '../../policies/storage.ts'
import { checkedPart, isArchived, isDecided, isSegmentBehind, partOf } from './fetch-part.ts'
import type { FetchTarget, PartitionFetch } from './fetch-part.ts'
import { preferredReplica } from './read-replica.ts'
import type { Isolation, ReadOutcome } from '../../../replication/partition.ts'
import { CLUSTER_NAME, Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Guard } from '../../../security/acl/guard.ts'
import type { Partitions, TopicEntry } from '../../partitions/partitions.ts'
import type { RequestSource } from '../connection-host.ts'
import type { SessionFetch } from './fetch-session.ts'
import type { LateReads } from './late-reads.ts'
import type { ResponseMemory } from '../response-memory.ts'
import type { ResponseSlot } from '../response-queue.ts'

/** First version that names topics by their ids. */
export const FIRST_TOPIC_ID = 13
/** First version whose response redirects the client to the current leader (KIP-951). */
const FIRST_LEADER = 16
/** Maximum archived partitions read per fetch. The rest are left to later fetches. */
const ARCHIVE_READS_MAX = 16
/** The same for partitions whose records are in packs, which are mostly in memory. */
const PACKED_READS_MAX = 64
/** How long available local records wait for archive reads, which may hit the cache. */
const RECORDS_WAIT_MS = 50

/** Dependencies of FetchTask. */
export interface FetchTaskDeps {
  readonly partitions: Partitions
  readonly guard: Guard
  readonly clock: Clock
  readonly memory: ResponseMemory
  /** Maximum wait for archive reads: `remote.fetch.max.wait.ms`. */
  archivedWaitMs(): number
  readonly late: LateReads
}

/** Request-wide fetch parameters. */
export interface FetchLimits {
  readonly version: number
  readonly isolation: Isolation
  readonly minBytes: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /** The client's rack, or ''. */
  readonly rack: string
  readonly client: Client
  /** The request has a replica id. As in Kafka, it then needs ClusterAction instead of Read. */
  readonly isReplica: boolean
  /** The client inspects this replica, whether or not it leads. It needs Read, like a consumer. */
  readonly isDebugging: boolean
}

/** The bytes left in a response, and whether it is still empty. */
interface Budget {
  readonly left: number
  readonly empty: boolean
}

/** One fetch in flight. */
export class FetchTask {
  readonly #deps: FetchTaskDeps
  readonly #source: RequestSource
  readonly #slot: ResponseSlot
  readonly #session: SessionFetch
  readonly #limits: FetchLimits
  /** Partitions that existed when the request arrived. */
  #targets: readonly FetchTarget[]
  /** Results for unknown and refused partitions. They come last in the response. */
  #absent: readonly PartitionFetch[] = []
  /** Partitions whose replicas did not confirm this leader. */
  #unconfirmed: Set<FetchTarget> | null = null
  /** Partitions whose leader has found the fetch offset beyond its end. */
  #beyond: Set<FetchTarget> | null = null
  #hint: string | null | undefined
  /** The client as the routes know it. A `client.rack` counts as a hint, unless it has one. */
  #client: Client
  /** Bytes reserved in ResponseMemory. The caller of `run` must release them. */
  reservedBytes = 0

  constructor(
    deps: FetchTaskDeps,
    source: RequestSource,
    slot: ResponseSlot,
    session: SessionFetch,
    limits: FetchLimits,
  ) {
    this.#deps = deps
    this.#source = source
    this.#slot = slot
    this.#session = session
    this.#targets = session.targets
    this.#limits = limits
    this.#client = limits.client
  }

  run(): readonly PartitionFetch[] | Promise<readonly PartitionFetch[]> {
    this.#addWoken(this.#deps.clock.monotonicMs())
    const opening = this.#open()
    const absent = this.#absent
    if (absent.length > 0 && this.#targets.length === 0 && !this.#hasIdle) return absent
    const parts =
      opening === null
        ? this.#tryComplete(this.#deadline())
        : opening.then(() => this.#tryComplete(this.#deadline()))
    if (absent.length === 0) return parts
    return parts instanceof Promise
      ? parts.then((late) => [...late, ...absent])
      : [...parts, ...absent]
  }

  get #hasIdle(): boolean {
    return this.#session.partitions()?.hasIdle === true
  }

  /** Adds the session's partitions that are no longer idle. */
  #addWoken(nowMs: number): void {
    const woken = this.#session.partitions()?.takeWoken(this.#deps.partitions.image(), nowMs)
    if (woken !== undefined && woken.length > 0) this.#targets = this.#targets.concat(woken)
  }

  #deadline(): number {
    return this.#deps.clock.monotonicMs() + this.#limits.maxWaitMs
  }

  /**
   * Opens closed partitions, starts leadership checks and moves unknown partitions to `#absent`.
   * Returns null if there is nothing to wait for.
   */
  #open(): Promise<unknown> | null {
    const { partitions } = this.#deps
    let opening: Promise<unknown>[] | null = null
    let absent: Map<FetchTarget, PartitionFetch> | null = null
    for (const target of this.#targets) {
      const topic = this.#topic(target)
      const leader = topic?.leaders[target.partition]
      if (!this.#mayRead(target, topic)) {
        absent ??= new Map()
        absent.set(target, partOf(target, null, ErrorCode.TOPIC_AUTHORIZATION_FAILED))
      } else if (leader !== undefined) {
        // A new partition opens within milliseconds. Until then it has no offsets to report.
        const isNew =
          !leader.isOpen && leader.leaderEpoch <= firstEpoch(partitions.image(), topic?.name ?? '')
        if (isNew && leader.pending !== null) (opening ??= []).push(leader.pending)
        const confirming = leader.confirm(target.fetchOffset, target.lastFetchedEpoch)
        if (confirming === null) continue
        opening ??= []
        opening.push(this.#awaitConfirmation(target, confirming))
      } else if (topic === null || partitions.describe(topic.id, target.partition) === undefined) {
        absent ??= new Map()
        absent.set(target, partOf(target, null, this.#unknownCode(topic)))
      } else if (partitions.isClosed(topic, target.partition)) {
        opening ??= []
        opening.push(partitions.lead(topic, target.partition))
      } else {
        const asking = this.#askLeader(topic, target)
        if (asking !== null) (opening ??= []).push(asking)
      }
    }
    if (absent !== null) {
      const known = absent
      this.#targets = this.#targets.filter((target) => !known.has(target))
      this.#absent = [...absent.values()]
    }
    return opening === null ? null : Promise.all(opening)
  }

  /** The routes, if the client names a zone and so may depend on a follower's way to the store. */
  #zonesFor({ storage }: TopicEntry): ZoneRoutes | null {
    const { client, rack } = this.#limits
    const isRouted = storage === 'bucket' || (storage === 'mixed' && rack !== '')
    const zones = isRouted && this.#deps.partitions.diskless?.loaded()?.zones
    if (!zones) return null
    if (this.#hint === undefined) {
      const { identity, clientId } = client
      if (rack !== '' && zones.hintOf(client) === null)
        this.#client = { identity, clientId: `stratalog_az=${rack},${clientId}` }
      this.#hint = zones.hintOf(this.#client)
    }
    return this.#hint === null ? null : zones
  }

  /** A stand-in cannot tell an offset that it still lacks from one that does not exist. */
  #askLeader(topic: TopicEntry, target: FetchTarget): Promise<void> | null {
    const view = topic.replicas[target.partition]?.view
    if (view?.isFollowing !== true || target.fetchOffset <= view.log.nextOffset) return null
    const asking = this.#zonesFor(topic)?.isBeyondEnd(view.log.identity, target.fetchOffset)
    const note = (isBeyond: boolean): void => {
      if (isBeyond) (this.#beyond ??= new Set()).add(target)
    }
    return asking?.then(note) ?? null
  }

  async #awaitConfirmation(target: FetchTarget, confirming: Promise<boolean>): Promise<void> {
    if (!(await confirming)) (this.#unconfirmed ??= new Set()).add(target)
  }

  /** An unknown name is checked too, so its absence stays hidden. An unknown id has no ACLs. */
  #mayRead(target: FetchTarget, topic: TopicEntry | null): boolean {
    const { guard } = this.#deps
    if (!guard.isEnabled) return true
    const { identity } = this.#source
    if (this.#limits.isReplica) {
      return guard.check(
        identity,
        'Fetch',
        Operation.CLUSTER_ACTION,
        ResourceType.CLUSTER,
        CLUSTER_NAME,
      )
    }
    if (topic === null && this.#limits.version >= FIRST_TOPIC_ID) return true
    const name = topic?.name ?? target.topic
    return guard.check(identity, 'Fetch', Operation.READ, ResourceType.TOPIC, name)
  }

  /** Returns the error code for an unknown topic or partition. */
  #unknownCode(topic: TopicEntry | null): number {
    return topic === null && this.#limits.version >= FIRST_TOPIC_ID
      ? ErrorCode.UNKNOWN_TOPIC_ID
      : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
  }

  #topic(target: FetchTarget): TopicEntry | null {
    const { partitions } = this.#deps
    return this.#limits.version >= FIRST_TOPIC_ID
      ? partitions.byId(target.topicId)
      : partitions.byName(target.topic)
  }

  /** Reads if enough data is available. Otherwise waits for a change and tries again. */
  #tryComplete(deadlineMs: number): readonly PartitionFetch[] | Promise<readonly PartitionFetch[]> {
    const { clock, memory } = this.#deps
    const nowMs = clock.monotonicMs()
    this.#addWoken(nowMs)
    const parts = this.#targets.map((target) => this.#part(target))
    const last = nowMs >= deadlineMs
    const ready = last || this.#canComplete(parts)
    if (ready) {
      this.reservedBytes = memory.reserve(this.#limits.maxBytes)
      // Without memory, respond with no records at the deadline or if a partition has an error.
      if (this.reservedBytes > 0 || last || parts.some(({ code }) => code !== 0)) {
        return this.#read(parts, deadlineMs)
      }
    }
    const waiting = new Promise<void>((resolve) => {
      const cancels: Cancel[] = []
      let woken = false
      const wake = (): void => {
        if (woken) return
        woken = true
        for (const cancel of cancels) cancel()
        resolve()
      }
      // A closing connection releases its slots, which ends this wait.
      this.#slot.release = wake
      cancels.push(clock.after(deadlineMs - nowMs, wake))
      if (ready) {
        cancels.push(memory.onFreed(wake))
        return
      }
      const session = this.#session.partitions()
      if (session !== null) cancels.push(session.watch(wake))
      for (const part of parts) {
        if (part.view === null) continue
        // Cache the read position, so the read after the wake-up needs no search.
        this.#primeCursor(part)
        cancels.push(part.view.watch(wake))
        if (this.#isLate(part)) {
          cancels.push(this.#deps.late.watch(part.view, part.offset, wake))
        }
      }
    })
    return waiting.then(() => {
      this.#slot.release = null
      return this.#source.closed ? [] : this.#tryComplete(deadlineMs)
    })
  }

  #primeCursor(part: PartitionFetch): void {
    if (part.view === null) return
    const at = offset(part.offset)
    if (at !== part.view.offsets.highWatermark) return
    const read = part.view.read(at, { maxBytes: 0, atLeastOne: false, isolation: 0 })
    if (!(read instanceof Promise)) read.release()
  }

  #part(target: FetchTarget): PartitionFetch {
    const { partitions } = this.#deps
    const topic = this.#topic(target)
    // The ACLs may have changed while the fetch waited.
    if (!this.#mayRead(target, topic)) {
      return partOf(target, null, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    }
    // The topic was deleted during the fetch. Kafka uses this code in all versions.
    if (topic === null) return partOf(target, null, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    const replica = topic.replicas[target.partition]
    const zones = this.#zonesFor(topic)
    const refuse = (code: number): PartitionFetch => {
      const hasStandIn = zones !== null && this.#client === this.#limits.client
      if (hasStandIn) this.#reportRefusal(zones, topic, target.partition)
      else zones?.cannotServe(this.#client, false)
      const current = hasStandIn ? null : this.#leaderFor(code, topic, target.partition)
      return partOf(target, null, code, null, current)
    }
    if (replica === undefined) return refuse(partitions.whyNotLed(topic.id, target.partition))
    const { view, leader, placement } = replica
    const { rack, isDebugging } = this.#limits
    const { currentLeaderEpoch: epoch, fetchOffset } = target
    const isNear = rack !== '' || zones !== null
    const mayFollow = (isDebugging || (isNear && replica.allowsFollowerReads)) && view.isFollowing
    const hasOffset = fetchOffset >= view.log.localStart || topic.storage !== 'disk'
    // A full follower gets no records, and the client would take its end for the partition's.
    const isFull = zones !== null && partitions.store.full && !isDebugging
    const canServe = leader !== undefined || (mayFollow && hasOffset && !isFull)
    if (!canServe || this.#unconfirmed?.has(target) === true) {
      return refuse(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    }
    // Only an error makes the client of a stand-in ask for metadata.
    if (zones !== null && leader === undefined && this.#deps.late.isStuck(view, fetchOffset))
      return refuse(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    // A successor may have further records. This broker cannot name it.
    if (leader?.isCutOff === true && fetchOffset >= view.offsets.lastStable) {
      return partOf(target, null, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    }
    if (epoch >= 0 && epoch < placement.epoch) return refuse(ErrorCode.FENCED_LEADER_EPOCH)
    if (epoch > placement.epoch) return refuse(ErrorCode.UNKNOWN_LEADER_EPOCH)
    if (this.#beyond?.has(target)) return partOf(target, view, ErrorCode.OFFSET_OUT_OF_RANGE)
    const part = checkedPart(target, view)
    if (part.code === ErrorCode.NOT_LEADER_OR_FOLLOWER && zones !== null) return refuse(part.code)
    // With a `read.quorum`, every fetch must confirm the leader.
    part.mayIdle = replica.allowsFollowerReads
    if (rack === '' || part.code !== 0 || part.diverging !== null) return part
    // A follower has failed this client, and a redirect would lead back to it.
    if (zones?.zoneOf(this.#client) === null) return part
    return {
      ...part,
      readReplica: preferredReplica(partitions.image(), replica, rack, fetchOffset),
    }
  }

  /** The leader may reach a store that its stand-in cannot. */
  #reportFailure({ view }: PartitionFetch, { code }: ReadOutcome): void {
    if (code !== ErrorCode.KAFKA_STORAGE_ERROR || view?.isFollowing !== true) return
    this.#deps.partitions.diskless?.loaded()?.zones.cannotServe(this.#client, false)
  }

  /** No wait helps if the zone has no replica, or if reads need the leader. */
  #reportRefusal(zones: ZoneRoutes, topic: TopicEntry, index: number): void {
    const image = this.#deps.partitions.image()
    const isNear = (id: number): boolean =>
      image.isLive(id) && image.broker(id)?.rack === this.#hint
    const hasReplica = image.partition(topic.id, index)?.copyset.some(isNear) === true
    const needsLeader = topic.replicas[index]?.allowsFollowerReads === false
    zones.cannotServe(this.#limits.client, !hasReplica || needsLeader)
  }

  /** Returns the current leader if `code` indicates stale metadata and the version supports it. */
  #leaderFor(code: number, topic: TopicEntry, index: number): PartitionFetch['currentLeader'] {
    if (this.#limits.version < FIRST_LEADER) return null
    if (code !== ErrorCode.NOT_LEADER_OR_FOLLOWER && code !== ErrorCode.FENCED_LEADER_EPOCH) {
      return null
    }
    const known = this.#deps.partitions.describe(topic.id, index)
    if (known === undefined || known.leader < 0) return null
    return { leaderId: known.leader, leaderEpoch: known.leaderEpoch }
  }

  /**
   * Returns true if the fetch can complete: it has an error or enough bytes, it does not ask to
   * wait, or the consumer is at least one segment behind.
   */
  #canComplete(parts: readonly PartitionFetch[]): boolean {
    const { minBytes, maxBytes, maxWaitMs, isolation } = this.#limits
    const wanted = Math.min(minBytes, maxBytes)
    if (maxWaitMs <= 0 || wanted <= 0 || (parts.length === 0 && !this.#hasIdle)) return true
    let bytes = 0
    for (const part of parts) {
      if (part.view === null || isDecided(part)) return true
      if (this.#isLate(part)) continue
      const available = part.view.readableBytes(offset(part.offset), isolation)
      bytes += Math.min(available, Math.max(part.bytesMax, 1))
      if (bytes >= wanted && bytes > 0) return true
      if (available > 0 && isSegmentBehind(part.view, part.offset, isolation)) return true
    }
    return false
  }

  /** Returns true if an earlier fetch left an archive read in flight at this offset. */
  #isLate(part: PartitionFetch): boolean {
    return isArchived(part) && part.view !== null && this.#deps.late.has(part.view, part.offset)
  }

  /** Reads partitions in order until the response is full. */
  #read(
    parts: PartitionFetch[],
    deadlineMs: number,
  ): readonly PartitionFetch[] | Promise<readonly PartitionFetch[]> {
    if (parts.some(isArchived)) return this.#readArchived(parts, deadlineMs)
    let left = Math.min(this.#limits.maxBytes, this.reservedBytes)
    let empty = this.reservedBytes > 0
    for (let i = 0; i < parts.length; i++) {
      const part = parts[i] as PartitionFetch
      const outcome = this.#readOne(part, { left, empty })
      if (outcome instanceof Promise) return this.#readRest(parts, i, { left, empty }, outcome)
      part.read = outcome
      if (outcome !== null && outcome.bytes > 0) {
        left -= outcome.bytes
        empty = false
      }
    }
    return parts
  }

  /** Continues reading at index `from`. `pending` is that part's read, if already started. */
  async #readRest(
    parts: PartitionFetch[],
    from: number,
    budget: Budget,
    pending: Promise<ReadOutcome> | null = null,
  ): Promise<readonly PartitionFetch[]> {
    let { left, empty } = budget
    for (let i = from; i < parts.length; i++) {
      const part = parts[i] as PartitionFetch
      const started = i === from ? pending : null
      const outcome = await (started ?? this.#readOne(part, { left, empty }))
      part.read = outcome
      if (outcome !== null && outcome.bytes > 0) {
        left -= outcome.bytes
        empty = false
      }
    }
    return parts
  }

  /**
   * Reads archived partitions concurrently while reading local ones. The archive reads share one
   * deadline. A read that misses it continues and fills the cache for a later fetch. A disconnect
   * during the wait aborts the reads.
   */
  async #readArchived(
    parts: PartitionFetch[],
    deadlineMs: number,
  ): Promise<readonly PartitionFetch[]> {
    const { clock, memory, late } = this.#deps
    const disconnect = new AbortController()
    this.#slot.release = () => disconnect.abort()
    const budget = { left: Math.min(this.#limits.maxBytes, this.reservedBytes), empty: true }
    const archived = parts.filter(isArchived).filter((part) => !this.#isLate(part))
    const { packed = [], cold = [] } = Object.groupBy(archived, ({ view, offset: at }) =>
      at < (view?.log.localStart ?? 0) ? 'cold' : 'packed',
    )
    const near = this.#someOf(this.reservedBytes > 0 ? packed : [])
    // Each of these reads copies its records, so they share the budget.
    const share = { left: Math.floor(budget.left / near.length), empty: true }
    const remote = [...near, ...cold.slice(0, ARCHIVE_READS_MAX)]
    const inFlight = remote.map((part, i) =>
      this.#readOne(part, i < near.length ? share : budget, disconnect.signal),
    )
    const local = parts.filter((part) => !isArchived(part))
    await this.#readRest(local, 0, { ...budget, empty: this.reservedBytes > 0 })
    const mayWaitMs = this.#deps.archivedWaitMs()
    const isEmpty = local.every(({ read }) => read === null || read.bytes === 0)
    const untilMs =
      clock.monotonicMs() + (isEmpty ? mayWaitMs : Math.min(RECORDS_WAIT_MS, mayWaitMs))
    const reads = await Promise.all(
      remote.map(({ view, offset: at }, i) => {
        const extraMs = isEmpty && view !== null ? late.takeWaitMs(view, at) : 0
        return this.#awaitUntil(inFlight[i] ?? null, untilMs + extraMs)
      }),
    )
    let isNewlyLate = false
    for (const [i, part] of remote.entries()) {
      const read = reads[i] ?? null
      const outcome = inFlight[i] ?? null
      if (read !== null) this.#reportFailure(part, read)
      if (read === null && outcome instanceof Promise && part.view !== null) {
        late.add(part.view, part.offset, outcome)
        isNewlyLate = true
      }
      part.read = read
    }
    await this.#fit(parts, budget.left)
    this.#slot.release = null
    const hasResult = ({ code, diverging, read }: PartitionFetch): boolean =>
      code !== 0 || diverging !== null || (read !== null && (read.code !== 0 || read.bytes > 0))
    const isExpired = clock.monotonicMs() >= deadlineMs
    if (!isNewlyLate || isExpired || parts.some(hasResult)) return parts
    // Wait again, because other partitions may get records before the archive responds.
    for (const { read } of parts) read?.release()
    memory.release(this.reservedBytes)
    this.reservedBytes = 0
    return this.#tryComplete(deadlineMs)
  }

  /** Gives the response's bytes to local and archive reads alike, in the order of the request. */
  async #fit(parts: readonly PartitionFetch[], bytesMax: number): Promise<void> {
    let left = bytesMax
    for (const part of parts) {
      if (part.read !== null && part.read.bytes > Math.max(left, 0) && left < bytesMax) {
        part.read.release()
        part.read = null
        // The next fetch finds a dropped archive read in the cache.
        if (!isArchived(part)) part.read = await this.#readOne(part, { left, empty: false })
      }
      left -= part.read?.bytes ?? 0
    }
  }

  /** Chooses packed partitions with records, from a random start, so that none starves. */
  #someOf(packed: readonly PartitionFetch[]): PartitionFetch[] {
    const { isolation } = this.#limits
    const all = packed.filter(({ view, offset: at }) => view?.readableBytes(offset(at), isolation))
    if (all.length <= PACKED_READS_MAX) return all
    const start = Math.floor(this.#deps.partitions.store.crypto.random() * all.length)
    return [...all.slice(start), ...all].slice(0, PACKED_READS_MAX)
  }

  /** Awaits `outcome` until `untilMs`, then returns null without cancelling the read. */
  async #awaitUntil(
    outcome: ReadOutcome | Promise<ReadOutcome> | null,
    untilMs: number,
  ): Promise<ReadOutcome | null> {
    if (!(outcome instanceof Promise)) return outcome
    const { clock } = this.#deps
    let cancel: Cancel = () => undefined
    const timeout = new Promise<null>((resolve) => {
      cancel = clock.after(Math.max(untilMs - clock.monotonicMs(), 0), () => resolve(null))
    })
    const first = await Promise.race([outcome, timeout])
    cancel()
    return first
  }

  #readOne(
    part: PartitionFetch,
    { left, empty }: Budget,
    signal?: AbortSignal,
  ): ReadOutcome | Promise<ReadOutcome> | null {
    if (part.view === null || isDecided(part)) return null
    if (left <= 0 && !empty) return null
    return part.view.read(offset(part.offset), {
      maxBytes: Math.max(0, Math.min(left, part.bytesMax)),
      atLeastOne: empty,
      isolation: this.#limits.isolation,
      ...(signal === undefined ? {} : { signal }),
    })
  }
}
