// Drives the pure Raft core. It feeds in ticks, messages and proposals, and processes one Ready at
// a time: persist, send, apply, advance. Proposals that arrive during a sync share the next sync.
// Callbacks provide the state machine and the transport. Heartbeats and their replies never wait
// for the disk. A node whose write stalls for long goes silent, so that the others replace it.
//
// Any failure in the storage, a callback or the core is permanent. The driver stops acknowledging,
// rejects all waiters and calls `onFailure` once, so that the owner can stop the process.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Term } from '../../base/units.ts'
import type { FileDamage, ScrubPace } from '../../flow/inspection.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Membership, NodeId } from '../../raft/membership.ts'
import type { Entry, HardState, Message, Snapshot } from '../../raft/messages.ts'
import { NO_NODE, entryBytes } from '../../raft/messages.ts'
import type { ProposeOutcome } from '../../raft/raft.ts'
import { Raft } from '../../raft/raft.ts'
import type { Ready } from '../../raft/ready.ts'
import type { RaftOptions } from '../../raft/state.ts'
import { checkRaftFiles } from './raft-check.ts'
import type { RaftStorage, Recovered } from './raft-storage.ts'
import { RaftWaiters } from './raft-waiters.ts'

/** Election timeouts that one write may take before the node goes silent. */
const STALL_ELECTIONS = 4
/** Attempts to rewrite damaged files, and the pause between them. */
const REWRITES_MAX = 100
const REWRITE_PAUSE_MS = 100

/** This node's view of the current leadership. */
export interface Leadership {
  /** Whether this node leads and has applied all entries of earlier terms. */
  readonly leading: boolean
  /** 0 when unknown. */
  readonly leader: NodeId
  readonly term: Term
}

/** The driver's settings and callbacks. Callbacks are synchronous and never nested. */
export interface RaftDriverOptions {
  /** `id` and `disk` are those of `recovered`. */
  readonly raft: Omit<RaftOptions, 'id' | 'disk'>
  readonly storage: RaftStorage
  readonly recovered: Recovered
  readonly clock: Pick<Clock, 'after' | 'turn'>
  readonly tickMs: number
  /** Bytes of applied entries that trigger a snapshot and log compaction. */
  readonly snapshotAfterBytes: number
  /** Entries to keep before a snapshot, so that a slow follower can catch up from the log. */
  readonly keepEntries: number
  /** Sends a message to a peer. The transport may drop or reorder messages. */
  send(message: Message): void
  /** Applies a committed `data` entry. Called once per entry, in log order. */
  apply(entry: Entry): void
  /** Replaces the state machine with the snapshot's content. */
  restore(snapshot: Snapshot): void
  /** Serializes the current state machine. The driver takes ownership of the bytes. */
  takeSnapshot(): Uint8Array
  /** Called when the leader, the term or this node's leadership changes. */
  onLeadership(leadership: Leadership): void
  /** Called after each tick. */
  onTick?(): void
  /** Called at most once, with the error that stopped the node. */
  onFailure(error: unknown): void
}

/** A running Raft node. Call `start`, then pass peer messages to `receive`. */
export class RaftDriver {
  readonly #options: RaftDriverOptions
  readonly #raft: Raft
  readonly #waiters = new RaftWaiters()
  #nextRead: number
  /** Ticks spent on the current Ready. */
  #busyTicks = 0
  #applied: number
  #bytesSinceSnapshot = 0
  #leadership: Leadership
  /** The term whose first entry this node applied as its leader. */
  #leadingTerm: Term | null = null
  #cancelTick: Cancel | null = null
  #scheduled = false
  /** Work that needs the storage for itself. It runs between two Readies. */
  readonly #chores: Chore[] = []
  #busy = false
  #running: Promise<void> = Promise.resolve()
  #closing: Promise<void> | null = null
  #persisted: HardState
  #failed = false

  constructor(options: RaftDriverOptions) {
    const { recovered } = options
    assert(options.tickMs > 0, 'tickMs must be positive')
    const identity = { id: recovered.nodeId, disk: recovered.diskId }
    this.#options = options
    this.#raft = new Raft({ ...options.raft, ...identity }, recovered)
    this.#applied = recovered.snapshot.index
    this.#persisted = recovered.hardState
    // A late reply to an earlier process must not confirm a read of this one.
    this.#nextRead = (options.raft.seed >>> 0) * 2 ** 16
    this.#leadership = { leading: false, leader: this.#raft.leader, term: this.#raft.term }
  }

  /** The value last passed to `onLeadership`. */
  get leadership(): Leadership {
    return this.#leadership
  }

  /** Index of the last entry in the state machine. */
  get applied(): number {
    return this.#applied
  }

  /** The latest membership in this node's log. */
  get members(): Membership {
    return this.#raft.members
  }

  /** The extent of this node's log. */
  get position(): { readonly lastIndex: number; readonly committed: number } {
    return { lastIndex: this.#raft.lastIndex, committed: this.#raft.committed }
  }

  /** Whether the node is silent because its disk is full or hangs. A sole voter never is. */
  get isStalled(): boolean {
    if (this.#busyTicks <= STALL_ELECTIONS * this.#options.raft.electionTicks) return false
    return this.members.voters.some(({ id }) => id !== this.#raft.id)
  }

  /** The core's view of each peer, for status pages; empty unless leading. */
  progress(): ReturnType<Raft['progress']> {
    return this.#raft.progress()
  }

  /**
   * Restores the snapshot, ticks once and processes the resulting work. When it resolves, a sole
   * voter is the leader and has applied its whole log. Throws `broken` if the node failed.
   */
  async start(): Promise<void> {
    assert(this.#cancelTick === null, 'A node is started twice')
    const { snapshot } = this.#options.recovered
    if (snapshot.index > 0) this.#options.restore(snapshot)
    this.#tick()
    this.#startLoop()
    await this.#running
    if (this.#failed) throw failedError()
  }

  /** Reports that the log has caught up with a leader since the start. */
  trustLog(): void {
    this.#raft.trustLog()
  }

  /** Processes a message from a peer. */
  receive(message: Message): void {
    this.#input(() => this.#raft.step(message))
  }

  /**
   * Whether a current leader's message conflicts with an entry committed here. Raft rules that out,
   * unless an operator has forced a quorum or restored old disks.
   */
  contradicts(message: Message): boolean {
    const raft = this.#raft
    if (message.type !== 'append' || message.term < raft.term) return false
    const committedTerm = raft.termAt(raft.committed) ?? 0
    return [{ index: message.prevIndex, term: message.prevTerm }, ...message.entries].some(
      ({ index, term }) =>
        index <= raft.committed && (term > committedTerm || (raft.termAt(index) ?? term) !== term),
    )
  }

  /** See `Raft.suspect`. */
  suspect(id: NodeId): void {
    this.#input(() => this.#raft.suspect(id))
  }

  /** See `Raft.reconnected`. */
  reconnected(id: NodeId): void {
    this.#input(() => this.#raft.reconnected(id))
  }

  /** See `Raft.forgetProgress`. */
  forgetProgress(id: NodeId): void {
    this.#raft.forgetProgress(id)
  }

  #input(work: () => void): void {
    if (this.#stopped || this.isStalled) return
    this.#guard(() => {
      work()
      this.#wake()
      // A leader that has committed its own removal applies that entry first.
      if (this.#busy || !this.#raft.hasReady) this.#updateLeadership()
    })
  }

  /**
   * Proposes `data` and takes ownership of it. Resolves once it is committed and applied locally.
   * Rejects with `retry` if this node is not the leader or too much is in flight. Rejects with
   * `fenced` if leadership is lost meanwhile. In that case the entry may still commit.
   */
  propose(data: Uint8Array): Promise<{ readonly index: number }> {
    return this.#submit(() => this.#raft.propose(data))
  }

  /** Proposes a membership like `propose`. Rejects with `refused` if several voters change. */
  changeMembership(next: Membership): Promise<{ readonly index: number }> {
    return this.#submit(() => this.#raft.proposeMembership(next))
  }

  /** Resolves with an index once everything committed before this call is applied here. */
  read(): Promise<number> {
    if (this.#stopped) return Promise.reject(closedError())
    const id = this.#nextRead
    this.#nextRead += 1
    if (!this.#raft.read(id)) {
      return Promise.reject(new OperatingError('retry', 'Cannot read metadata: no leader is known'))
    }
    const waiting = this.#waiters.read(id, 4 * this.#options.raft.electionTicks)
    this.#wake()
    return waiting
  }

  /** Starts a leadership transfer to a voter. Returns false if that is not possible. */
  transferLeadership(to: NodeId): boolean {
    const started = !this.#stopped && this.#raft.transferLeadership(to)
    this.#wake()
    return started
  }

  /**
   * Verifies the node's files, and rewrites them from memory if one is damaged. That succeeds only
   * while all entries are applied, so it is attempted several times.
   */
  async scrub(pace: ScrubPace): Promise<FileDamage[]> {
    const { storage } = this.#options
    if ((await checkRaftFiles(storage.files, pace)).length === 0) return []
    const found = await this.#exclusively(() => checkRaftFiles(storage.files, UNPACED))
    for (let attempts = 0; attempts < REWRITES_MAX && found.length > 0; attempts++) {
      if (await this.#exclusively(() => this.#rewrite())) {
        return found.map((file) => ({ ...file, isRepaired: true }))
      }
      await pace.pause(REWRITE_PAUSE_MS)
    }
    return found
  }

  async #rewrite(): Promise<boolean> {
    const { storage, takeSnapshot, keepEntries } = this.#options
    const raft = this.#raft
    if (raft.lastIndex !== this.#applied || raft.termAt(this.#applied) === null) return false
    const snapshot = raft.snapshotAt(this.#applied, takeSnapshot())
    try {
      if (!(await storage.rewrite(snapshot))) return false
    } catch (error) {
      this.#fail(error)
      throw error
    }
    this.#bytesSinceSnapshot = 0
    // A snapshot from the leader may have replaced the log meanwhile.
    if (raft.termAt(snapshot.index) !== null) raft.compact(snapshot, keepEntries)
    return true
  }

  #exclusively<T>(work: () => Promise<T>): Promise<T> {
    if (this.#stopped) return Promise.reject(closedError())
    return new Promise((resolve, reject) => {
      this.#chores.push({ run: () => work().then(resolve, reject), reject })
      this.#options.clock.turn(() => this.#startLoop())
    })
  }

  /** Stops ticking, finishes the write in flight, rejects all waiters and closes the storage. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  get #stopped(): boolean {
    return this.#failed || this.#closing !== null
  }

  async #close(): Promise<void> {
    this.#cancelTick?.()
    await this.#running
    this.#waiters.rejectAll(closedError())
    for (const { reject } of this.#chores.splice(0)) reject(closedError())
    // The core may be ahead of the disk. Save only the state that is known to be persisted.
    const { term, vote } = this.#persisted
    await this.#options.storage.close({ term, vote, commit: this.#applied })
  }

  #tick(): void {
    if (this.#stopped) return
    const { clock, tickMs } = this.#options
    this.#cancelTick = clock.after(tickMs, () => this.#tick())
    const unanswered = this.#waiters.tick()
    this.#input(() => {
      this.#raft.tick()
      for (const id of unanswered) this.#raft.read(id)
    })
    if (this.#busy) this.#busyTicks += 1
    this.#guard(() => {
      if (this.isStalled && this.#leadership.leader !== NO_NODE) {
        this.#raft.suspect(this.#leadership.leader)
        this.#updateLeadership()
      }
      this.#options.onTick?.()
    })
  }

  #submit(propose: () => ProposeOutcome | 'refused'): Promise<{ readonly index: number }> {
    if (this.#stopped) return Promise.reject(closedError())
    const outcome = propose()
    if (typeof outcome === 'string')
      return Promise.reject(proposalError(outcome, this.#raft.leader))
    this.#wake()
    return this.#waiters.proposal(outcome)
  }

  /** Runs the loop at the end of this turn, so that all of the turn's proposals share one sync. */
  #wake(): void {
    if (this.#stopped) return
    this.#sendImmediate()
    if (this.#scheduled || this.#busy || !this.#raft.hasReady) return
    this.#scheduled = true
    this.#options.clock.turn(() => this.#startLoop())
  }

  #sendImmediate(): void {
    for (const message of this.#raft.immediate()) this.#options.send(message)
  }

  #startLoop(): void {
    this.#scheduled = false
    if (this.#busy || this.#stopped) return
    this.#busy = true
    this.#running = this.#run()
  }

  /** Processes Readies until none is left. Never rejects, because errors go to `#fail`. */
  async #run(): Promise<void> {
    try {
      while (!this.#stopped) {
        this.#busyTicks = 0
        this.#sendImmediate()
        if (this.#chores.length > 0) await this.#chores.shift()?.run()
        const ready = this.#raft.ready()
        if (ready !== null) await this.#carryOut(ready)
        else if (this.#chores.length === 0) break
      }
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#busy = false
    }
  }

  async #carryOut(ready: Ready): Promise<void> {
    const { storage, send } = this.#options
    const appliedCount = this.#applyDurable(ready)
    if (ready.mustSync) await storage.persist(ready)
    if (ready.hardState !== null) this.#persisted = ready.hardState
    if (this.#failed) return
    for (const message of ready.messages) send(message)
    if (ready.snapshot !== null) this.#install(ready.snapshot)
    for (const entry of ready.committed.slice(appliedCount)) this.#apply(entry)
    this.#raft.advance()
    this.#sendImmediate()
    this.#updateLeadership()
    for (const read of ready.reads) this.#waiters.confirmed(read)
    this.#waiters.serve(this.#applied)
    if (this.#bytesSinceSnapshot >= this.#options.snapshotAfterBytes) await this.#compact()
  }

  /**
   * Applies the committed entries that are already durable and returns their count. Running before
   * this Ready's sync keeps their responses from waiting for later proposals.
   */
  #applyDurable(ready: Ready): number {
    if (ready.snapshot !== null) return 0
    const firstNew = ready.entries[0]?.index ?? Number.POSITIVE_INFINITY
    let count = 0
    for (const entry of ready.committed) {
      if (entry.index >= firstNew) break
      this.#apply(entry)
      count += 1
    }
    return count
  }

  #apply(entry: Entry): void {
    assert(entry.index === this.#applied + 1, 'Entries are applied out of order')
    if (entry.kind === 'data') this.#options.apply(entry)
    this.#applied = entry.index
    this.#bytesSinceSnapshot += entryBytes(entry)
    const isOwnTerm = this.#raft.role === 'leader' && entry.term === this.#raft.term
    if (isOwnTerm) this.#leadingTerm = entry.term
    this.#waiters.applied(entry)
  }

  #install(snapshot: Snapshot): void {
    assert(snapshot.index > this.#applied, 'Snapshot must be ahead of the applied index')
    this.#options.restore(snapshot)
    this.#applied = snapshot.index
    this.#bytesSinceSnapshot = 0
  }

  #updateLeadership(): void {
    const { role, leader, term } = this.#raft
    if (role !== 'leader') this.#waiters.leadershipLost()
    const before = this.#leadership
    // A new leader counts as leading only after it applies the first entry of its term.
    const leading = role === 'leader' && this.#leadingTerm === term
    if (before.leading === leading && before.leader === leader && before.term === term) return
    this.#leadership = { leading, leader, term }
    this.#options.onLeadership(this.#leadership)
  }

  async #compact(): Promise<void> {
    const { storage, takeSnapshot, keepEntries } = this.#options
    // A snapshot from the leader has replaced the log. The next Ready installs it.
    if (this.#raft.termAt(this.#applied) === null) return
    const snapshot = this.#raft.snapshotAt(this.#applied, takeSnapshot())
    assert(snapshot.index === this.#applied, 'Snapshot index must equal the applied index')
    this.#bytesSinceSnapshot = 0
    await storage.compact(snapshot, Math.max(0, snapshot.index - keepEntries))
    this.#raft.compact(snapshot, keepEntries)
  }

  /** Runs a call into the core. An exception is a bug and fails the node like a disk error. */
  #guard(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (this.#failed) return
    this.#failed = true
    this.#cancelTick?.()
    this.#waiters.rejectAll(failedError(error))
    for (const { reject } of this.#chores.splice(0)) reject(failedError(error))
    this.#options.onFailure(error)
  }
}

interface Chore {
  /** Never rejects. */
  readonly run: () => Promise<void>
  readonly reject: (error: Error) => void
}

const UNPACED: ScrubPace = { spend: () => Promise.resolve(), pause: () => Promise.resolve() }

const closedError = (): OperatingError =>
  new OperatingError('closed', 'Cannot use the metadata quorum: this node is closing')

const failedError = (cause?: unknown): OperatingError =>
  new OperatingError('broken', 'Cannot use the metadata quorum: this node has failed', cause)

function proposalError(reason: 'not-leader' | 'busy' | 'refused', leader: NodeId): OperatingError {
  const reasons = {
    refused: 'only one voter may be added or removed at a time',
    busy: 'too many proposals are pending',
    'not-leader': leader === 0 ? 'no leader is known' : `node ${leader} leads`,
  }
  const kind = reason === 'refused' ? 'refused' : 'retry'
  return new OperatingError(kind, `Cannot propose metadata: ${reasons[reason]}`)
}
