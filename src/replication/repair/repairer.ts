// Repairs the damaged segments of one broker while it runs. Each lost range comes from the first
// source that has it: another replica, or else the bucket. A repair without a source is retried for
// as long as the segment exists.
//
// Records that no other member has ever held were never committed. If they are lost, the replica
// discards its log from there on. Otherwise every new leader would wait for them forever.
//
// A follower that may not mix its compacted batches with the leader's copies the whole log.
import { must } from '../../base/assert.ts'
import { KafkaError, OperatingError, isClosed, isDamage } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import { backoffMs, sleep } from '../../flow/backoff.ts'
import { REPAIR_RETRY } from '../../flow/retry-policies.ts'
import type { Copy, RebuildOptions, Wanted } from '../../log/repair/rebuild.ts'
import { isValidCopy, rebuildSegment } from '../../log/repair/rebuild.ts'
import { salvage } from '../../log/repair/salvage.ts'
import type { Segment } from '../../log/segment/segment.ts'
import type { Damage } from '../../log/store/damage.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { Peers } from '../../peer/peers.ts'
import type { ReplicaHost } from '../host.ts'
import type { Replica } from '../replica.ts'
import { COPY_BATCHES, NO_COPY, purgedToWith, readCopy, type CopyResponse } from './copies.ts'

/** Maximum concurrent repairs. A partition has at most one. */
const REPAIRS_MAX = 2
/** Compaction gets this many attempts' time to even out, before a whole log is copied. */
const MIX_ATTEMPTS_MAX = 6
const SEAL_CHECK_MS = 10
const CALL_MS = 10_000

/** A replica, or the bucket as that replica reads it. */
interface Source {
  readonly id: number
  readonly isArchived: boolean
}

/** What earlier attempts have found out about a file. */
interface Setback {
  readonly failures: number
  readonly retryAtMs: number
  /** The first offsets that no source had, or null if the attempt failed for another reason. */
  readonly missing: Wanted | null
}

/** Runs the repairs of one broker, and serves those of the others. */
export class Repairer {
  readonly #host: ReplicaHost
  readonly #find: (partition: PartitionIdentity) => Replica | undefined
  #peers: Peers | null = null
  #running = 0
  /** By path. */
  readonly #setbacks = new Map<string, Setback>()

  constructor(host: ReplicaHost, find: (partition: PartitionIdentity) => Replica | undefined) {
    this.#host = host
    this.#find = find
  }

  start(peers: Peers): void {
    this.#peers = peers
    this.#host.store.damage.onChange = (partition) => this.#find(partition)?.damageChanged()
    peers.handle(COPY_BATCHES, (request, _, signal) =>
      readCopy(this.#find(request), request, signal),
    )
  }

  /** Starts the repairs that are due, the longest overdue first. */
  tick(nowMs: number): void {
    const { store } = this.#host
    const all = store.damage.list()
    if (all.length === 0) return this.#setbacks.clear()
    const retryAtMs = ({ path }: Damage): number => this.#setbacks.get(path)?.retryAtMs ?? 0
    for (const damage of all.sort((a, b) => retryAtMs(a) - retryAtMs(b))) {
      if (this.#running >= REPAIRS_MAX || retryAtMs(damage) > nowMs) return
      const replica = this.#find(damage)
      if (replica === undefined || replica.log.repairing !== null) continue
      if (!replica.log.isTruncating) this.#begin(replica, damage)
    }
  }

  #begin(replica: Replica, damage: Damage): void {
    const { log } = replica
    const { store } = this.#host
    const stopping = new AbortController()
    const work = this.#repair(replica, damage, stopping.signal)
      .catch((error: unknown) => {
        if (!(error instanceof OperatingError) && !isDamage(error)) throw error
        this.#postpone(damage, null)
        if (!isClosed(error)) this.#giveUp(log, damage, { ...damage, reason: error.message })
      })
      .finally(() => {
        this.#running--
        log.repairing = null
      })
    this.#running++
    log.repairing = {
      abort: () => {
        stopping.abort(new OperatingError('closed', 'Cannot repair a log: it is closed'))
        return work.catch(() => undefined)
      },
    }
    store.background('repair a segment', work)
  }

  /** Stops the repairs of these replicas. The log store waits for them when it closes. */
  close(replicas: Iterable<Replica>): void {
    this.#host.store.damage.onChange = null
    for (const { log } of replicas) void log.repairing?.abort()
  }

  async #repair(replica: Replica, damage: Damage, signal: AbortSignal): Promise<void> {
    const { log } = replica
    const { store, tools } = this.#host
    const segment = log.segments.find(({ path }) => path === damage.path)
    if (segment === undefined || segment.end === segment.base) {
      this.#setbacks.delete(damage.path)
      store.damage.forget(damage, damage.path)
      return
    }
    store.damage.repairing(damage)
    if (segment === log.active) log.roll()
    // The roll seals the segment in the background. A full disk can delay that for long.
    while (segment.finished && segment.sealed === null && !segment.removed)
      await sleep(store.clock, SEAL_CHECK_MS, signal)
    await log.compacting?.abort()
    if (segment.removed || segment.sealed === null) return
    const sources = new Sources(replica, must(this.#peers, 'A repairer has started'), signal)
    const options: RebuildOptions = {
      tools,
      signal,
      distrustsAll: damage.finder === 'digest',
      fetch: (wanted) => sources.fetch(wanted),
      archivedProducers: (base) => this.#host.archivedProducers(log, base),
      losesProducers: (below) => this.#host.store.damage.missedProducers(damage, below),
    }
    const missing =
      (await this.#stillMissing(replica, segment, damage, sources)) ??
      (await rebuildSegment(log, segment, options))
    if (missing === null) {
      this.#setbacks.delete(damage.path)
      store.damage.repaired(damage)
      return
    }
    this.#postpone(damage, missing)
    const { from, to } = missing
    const reason = `No reachable replica or bucket has offsets ${from} to ${to}`
    this.#giveUp(log, damage, { from, to, reason })
    if (segment.removed) return
    const { failures } = must(this.#setbacks.get(damage.path), 'A failure has been noted')
    if (sources.wasNeverShared) replica.abandonFrom(from)
    else if (sources.clashesWithLeader && failures >= MIX_ATTEMPTS_MAX) replica.startOver()
  }

  /** From now on the log accepts idempotent writes and evicts, even without hidden producers. */
  #giveUp(
    log: Replica['log'],
    damage: Damage,
    found: Pick<Damage, 'from' | 'to' | 'reason'>,
  ): void {
    const hiding = log.hidingSegment
    if (hiding?.path === damage.path) this.#host.store.damage.missedProducers(damage, hiding.end)
    this.#host.store.damage.unrepairable(damage, found)
  }

  /** Asks for what the last attempt lacked, which is much cheaper than another rewrite. */
  async #stillMissing(
    { log }: Replica,
    segment: Segment,
    { path, finder }: Damage,
    sources: Sources,
  ): Promise<Wanted | null> {
    const missing = this.#setbacks.get(path)?.missing ?? null
    if (missing === null || missing.from < log.logStart || missing.to > segment.end) return null
    if (log.state.lineage.epochAt(offset(missing.from)) !== missing.epoch) return null
    const own = finder === 'digest' ? null : (await salvage(log, segment, missing.from)).batches
    return own === null && (await sources.fetch(missing)) === null ? missing : null
  }

  #postpone({ path }: Damage, missing: Wanted | null): void {
    const failures = (this.#setbacks.get(path)?.failures ?? 0) + 1
    const retryAtMs = this.#host.store.clock.monotonicMs() + backoffMs(failures, REPAIR_RETRY)
    this.#setbacks.set(path, { failures, retryAtMs, missing })
  }
}

/** The sources of one repair. */
class Sources {
  /** Whether the last fetch failed because no other member has ever held the record. */
  wasNeverShared = false
  /** Whether the purge rule refused the last copy from a leader that knows of no damage. */
  clashesWithLeader = false
  /** Lowers the log's `cleanedTo` to what holds with the copies so far. */
  #cleanedTo = Infinity
  readonly #replica: Replica
  readonly #peers: Peers
  readonly #signal: AbortSignal

  constructor(replica: Replica, peers: Peers, signal: AbortSignal) {
    this.#replica = replica
    this.#peers = peers
    this.#signal = signal
  }

  async fetch(wanted: Wanted): Promise<Copy | null> {
    const { log, host, placement } = this.#replica
    const { copyset, sealing, learners, leader } = placement
    const members = new Set([...copyset, ...sealing.copyset].filter((id) => id !== host.selfId))
    const others = new Set([...members, ...learners].filter((id) => id !== host.selfId))
    // A follower comes first, because it has less to do.
    const sources = [...others]
      .sort((a, b) => Number(a === leader) - Number(b === leader))
      .map((id) => ({ id, isArchived: false }))
    let doubters = members.size
    this.clashesWithLeader = false
    for (const source of [...sources, { id: leader, isArchived: true }]) {
      const response = await this.#ask(source, wanted)
      if (isValidCopy(log, wanted, response)) {
        if (await this.#admit(wanted, response)) return response
        this.clashesWithLeader ||= source.id === leader && !source.isArchived && !response.isDamaged
      }
      if (response.neverHeld && members.has(source.id)) doubters--
    }
    this.wasNeverShared = members.size > 0 && doubters === 0
    return null
  }

  /** Applies the purge rule. Returns whether the copy may enter the log. */
  async #admit({ from }: Wanted, copy: CopyResponse): Promise<boolean> {
    const { purgeOffset } = this.#replica.log
    const { value } = purgeOffset
    const own = { purgedTo: value, cleanedTo: Math.min(purgeOffset.cleanedTo, this.#cleanedTo) }
    const purgedTo = purgedToWith(own, from, copy)
    if (purgedTo === null) return false
    if (purgedTo > value) await purgeOffset.raise(purgedTo)
    this.#cleanedTo = Math.min(this.#cleanedTo, Math.max(copy.cleanedTo, from))
    return true
  }

  async #ask({ id, isArchived }: Source, wanted: Wanted): Promise<CopyResponse> {
    const { host, identity } = this.#replica
    const request = { ...identity, ...wanted, isArchived }
    const signal = this.#signal
    try {
      if (id === host.selfId) return await readCopy(this.#replica, request, signal)
      if (host.channels.to(id) === undefined) return NO_COPY
      return await this.#peers.call(COPY_BATCHES, id, request, { timeoutMs: CALL_MS, signal })
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof OperatingError || error instanceof KafkaError) return NO_COPY
      throw error
    }
  }
}
