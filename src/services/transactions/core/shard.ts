// The transactional ids of one partition of `__transaction_state`. A shard logs the transitions of
// state.ts, responds once they are durable, runs the timeouts and has the markers written. Each
// load creates a new shard, so a late callback finds only a closed one.
//
// A request that meets the markers of the previous transaction waits for them. Kafka responds with
// CONCURRENT_TRANSACTIONS, which costs the client a backoff in every transaction.
//
// A write proves that the broker still leads. A response without one asks a write quorum, because a
// deposed shard would take a new commit for a repeated one, or fence a healthy producer.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { KeyValue } from '../../../coordinator/batches.ts'
import type { StateMachine } from '../../../coordinator/options.ts'
import type { Writer } from '../../../coordinator/writer.ts'
import { RETRY_MS } from '../../../flow/retry-policies.ts'
import type { Cancel, Clock } from '../../../ports/clock.ts'
import { checkChange } from './invariants.ts'
import { decodeRecord, encodeRecord } from './records.ts'
import * as transitions from './state.ts'
import { isIdle, isPrepared } from './state.ts'
import type { Branch, Context, Producer, Step, Transaction } from './state.ts'

const { CONCURRENT_TRANSACTIONS, COORDINATOR_NOT_AVAILABLE, NONE } = ErrorCode
const { COORDINATOR_LOAD_IN_PROGRESS } = ErrorCode

/** Maximum time that a request waits for the markers of the previous transaction. */
const HOLD_MS = 1000
/**
 * Delay of a Complete* record. The next transaction usually supersedes it before then. Without it,
 * a new coordinator only writes the markers again.
 */
const COMPLETION_DELAY_MS = 100
/** The memory of an id beyond the size of its record, roughly. */
const ENTRY_BYTES = 300
/** Maximum size of a record. It bounds the partitions of one transaction. */
const RECORD_BYTES_MAX = 1_000_000

/** The limits of a shard. */
export interface ShardLimits {
  /** The highest epoch that a producer gets. */
  readonly epochMax: number
  /** Memory for ids. Beyond it, those that have been idle longest expire early. */
  readonly bytesMax: number
  /** Idle time after which an id expires, and the interval of that check. */
  readonly expirationMs: number
  readonly expirationCheckMs: number
}

/** Whether all partitions still have their part of a transaction, or the one that lacks it. */
export type Condition = 'whole' | 'unknown' | Branch

/** The ports that a broker gives a shard. */
export interface ShardPorts {
  readonly clock: Clock
  /** Resolves to an unused producer id, or to -1 if none is available now. */
  nextProducerId(): Promise<number>
  /** Asks the partitions of an open transaction. Resolves in bounded time. */
  checkParts(state: Transaction): Promise<Condition>
  /** Resolves once all markers of a decided transaction are durable, or `isOver` returns true. */
  writeMarkers(state: Transaction, isOver: () => boolean): Promise<void>
  background(work: Promise<unknown>): void
  /** Reports an event, for metrics and logs. */
  report(event: 'commit' | 'abort' | 'timeout' | 'eviction', transactionalId: string): void
  /** Reports the loss for which a commit has become an abort. */
  reportLoss(loss: Branch): void
}

interface Entry {
  readonly state: Transaction
  readonly bytes: number
  /** Resolves to 0 once the state is durable, or to an error code. */
  readonly written: Promise<number> | number
}

/** The requests of state.ts. */
type RequestOf<Name extends 'init' | 'add' | 'end'> = Parameters<(typeof transitions)[Name]>[1]

/** The resulting state, or an error code. */
export type Outcome = Transaction | number

/** One loaded partition of the transaction coordinator. */
export class Shard implements StateMachine {
  readonly #writer: Writer
  readonly #ports: ShardPorts
  readonly #limits: ShardLimits
  /** In the order of their last change. */
  readonly #entries = new Map<string, Entry>()
  /** The ids that are not idle, with the timer of an open transaction. */
  readonly #active = new Map<string, Cancel | null>()
  /** The requests that wait for the markers of an id. */
  readonly #held = new Map<string, Set<() => void>>()
  /** The ids whose completion is not logged yet. */
  readonly #unlogged = new Set<string>()
  #cancelLogging: Cancel | null = null
  #cancelExpiry: Cancel | null = null
  #bytes = 0
  /** The error code for requests, or 0 until the shard closes. */
  #code: number = NONE

  constructor(writer: Writer, ports: ShardPorts, limits: ShardLimits) {
    this.#writer = writer
    this.#ports = ports
    this.#limits = limits
  }

  replay(record: KeyValue): void {
    const decoded = decodeRecord(record)
    if (decoded === null) return
    const { transactionalId: id, state } = decoded
    this.#set(id, state && { state, bytes: bytesOf(record), written: NONE })
  }

  *records(): Generator<KeyValue> {
    for (const id of [...this.#entries.keys()]) {
      const entry = this.#entries.get(id)
      if (entry !== undefined) yield encodeRecord(id, entry.state)
    }
  }

  get liveRecords(): number {
    return this.#entries.size
  }

  open(): void {
    for (const [id, entry] of this.#entries) this.#drive(id, entry)
    this.#expire()
  }

  close(code: number): void {
    this.#code = code
    for (const cancel of this.#active.values()) cancel?.()
    this.#cancelLogging?.()
    this.#cancelExpiry?.()
    for (const id of this.#held.keys()) this.#release(id)
  }

  /** The state of an id. It may not be durable yet. */
  get(id: string): Transaction | undefined {
    return this.#entries.get(id)?.state
  }

  /** All ids with their states. */
  *all(): Generator<readonly [string, Transaction]> {
    for (const [id, { state }] of this.#entries) yield [id, state]
  }

  /** The transactions that are open or await their markers. */
  active(): Transaction[] {
    return [...this.#active.keys()].flatMap((id) => this.get(id) ?? [])
  }

  /** The ids of the active transactions whose timeout was before wall time `beforeMs`. */
  dueBefore(beforeMs: number): string[] {
    return [...this.#active.keys()].filter((id) => {
      const state = this.get(id)
      return state !== undefined && state.startedMs + state.timeoutMs < beforeMs
    })
  }

  /** Resolves to 0 if the state is durable, and no other broker has taken the partition over. */
  confirm(): Promise<number> {
    return this.#writer.confirmed()
  }

  /** Gives a producer its id and epoch, and fences its predecessor. */
  async init(id: string, request: RequestOf<'init'>): Promise<Outcome> {
    const decide = (state: Transaction | undefined, context: Context): Step =>
      transitions.init(state, request, context)
    const isAborting = (outcome: Outcome): boolean =>
      typeof outcome !== 'number' && isPrepared(outcome)
    let outcome = await this.#run(id, decide)
    if (isAborting(outcome)) outcome = await this.#run(id, decide)
    return isAborting(outcome) ? CONCURRENT_TRANSACTIONS : outcome
  }

  /** Adds partitions, which must exist, to a transaction. */
  add(id: string, request: RequestOf<'add'>): Promise<Outcome> {
    const isGuarded = request.version >= 2
    return this.#run(id, (state, context) => transitions.add(state, request, context), {
      isGuarded,
    })
  }

  /** Returns the producer's open transaction. It never waits for the next one to begin. */
  verify(id: string, producer: Producer): Promise<Outcome> {
    return this.#run(id, (state) => transitions.verify(state, producer), {
      holdMs: 0,
      isGuarded: true,
    })
  }

  /** Decides a transaction. Its markers follow. A commit that lacks a part becomes an abort. */
  async end(id: string, request: RequestOf<'end'>): Promise<Outcome> {
    const commits = (state: Transaction | undefined): state is Transaction =>
      request.commit && state?.status === 'Ongoing' && transitions.isSame(state, request)
    const checked = this.get(id)
    const condition = commits(checked) ? await this.#ports.checkParts(checked) : 'unknown'
    const outcome = await this.#run(id, (state, context) => {
      if (!commits(state)) return transitions.end(state, request, context)
      // The check says nothing about a transaction that has grown or begun since.
      if (state !== checked || condition === 'unknown') return COORDINATOR_LOAD_IN_PROGRESS
      if (condition === 'whole') return transitions.end(state, request, context)
      return transitions.timeOut(state, context)
    })
    if (!request.commit || typeof outcome === 'number' || outcome.status !== 'PrepareAbort') {
      return outcome
    }
    // The check alone proves no loss: a transaction that has ended meanwhile fails it too.
    if (typeof condition === 'object') this.#ports.reportLoss(condition)
    return request.version >= 2 ? ErrorCode.TRANSACTION_ABORTABLE : ErrorCode.PRODUCER_FENCED
  }

  /** Fences `producer` if it is the current one, and aborts its undecided transaction. */
  revoke(id: string, producer: Producer): Promise<Outcome> {
    return this.#run(id, (state, context) => transitions.revoke(state, producer, context))
  }

  /** Aborts the undecided transaction that began at `startedMs`, and fences its producer. */
  abort(id: string, startedMs: number): Promise<Outcome> {
    return this.#run(id, (state, context) =>
      state?.status === 'Ongoing' && state.startedMs === startedMs
        ? transitions.init(state, { timeoutMs: state.timeoutMs, current: null }, context)
        : ErrorCode.INVALID_TXN_STATE,
    )
  }

  /** Resolves to true once the id awaits no markers, or to false after `waitMs`. */
  settled(id: string, waitMs: number = HOLD_MS): Promise<boolean> {
    const state = this.get(id)
    if (this.#code !== NONE || state === undefined || !isPrepared(state)) {
      return Promise.resolve(true)
    }
    const held = this.#held.get(id) ?? new Set()
    this.#held.set(id, held)
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        resolve(true)
      }
      const cancel = this.#ports.clock.after(waitMs, () => {
        held.delete(wake)
        resolve(false)
      })
      held.add(wake)
    })
  }

  /** With `isGuarded`, an outdated success is harmless: the partition's leader fences the write. */
  async #run(
    id: string,
    decide: (state: Transaction | undefined, context: Context) => Step,
    { holdMs = HOLD_MS, isGuarded = false } = {},
  ): Promise<Outcome> {
    const { clock } = this.#ports
    const deadlineMs = clock.monotonicMs() + holdMs
    for (let freshId = -1; ;) {
      if (this.#code !== NONE) return this.#code
      const state = this.get(id)
      const step = decide(state, {
        nowMs: clock.wallMs(),
        epochMax: this.#limits.epochMax,
        freshId,
      })
      const leftMs = deadlineMs - clock.monotonicMs()
      if (step === 'needs id') {
        freshId = await this.#ports.nextProducerId()
        if (freshId < 0) return COORDINATOR_LOAD_IN_PROGRESS
      } else if (step === CONCURRENT_TRANSACTIONS && leftMs > 0) {
        if (!(await this.settled(id, leftMs))) return step
      } else if (step === NONE || step === CONCURRENT_TRANSACTIONS) {
        return step
      } else if (typeof step === 'number' || (step === state && !isGuarded)) {
        return (await this.confirm()) || step
      } else {
        const refusal = step === state ? NONE : this.#store(id, step)
        return refusal || ((await this.#entries.get(id)?.written) ?? NONE) || step
      }
    }
  }

  /** Applies and logs a transition. Returns an error code if it does not fit. */
  #store(id: string, state: Transaction): number {
    checkChange(this.get(id), state)
    if (this.#writer.isFull) return COORDINATOR_NOT_AVAILABLE
    const record = encodeRecord(id, state)
    const bytes = bytesOf(record)
    // A decision needs no room, or a full shard could never drain.
    if (!isPrepared(state)) {
      if (bytes > RECORD_BYTES_MAX) return ErrorCode.INVALID_REQUEST
      if (!this.#makeRoom(id, bytes)) return COORDINATOR_NOT_AVAILABLE
    }
    this.#writer.append([record])
    const entry = { state, bytes, written: this.#writer.durable() }
    this.#set(id, entry)
    this.#drive(id, entry)
    return NONE
  }

  #set(id: string, entry: Entry | null): void {
    this.#bytes += (entry?.bytes ?? 0) - (this.#entries.get(id)?.bytes ?? 0)
    this.#unlogged.delete(id)
    this.#entries.delete(id)
    if (entry !== null) this.#entries.set(id, entry)
  }

  /** Starts the timer of an open transaction, or the markers of a decided one. */
  #drive(id: string, entry: Entry): void {
    const { status, startedMs, timeoutMs } = entry.state
    if (isPrepared(entry.state)) {
      this.#active.get(id)?.()
      this.#active.set(id, null)
      this.#ports.background(this.#complete(id, entry))
    } else if (status === 'Ongoing' && !this.#active.has(id)) {
      // The clock of an earlier coordinator may have been ahead.
      const elapsedMs = Math.max(0, this.#ports.clock.wallMs() - startedMs)
      this.#arm(id, Math.max(0, timeoutMs - elapsedMs))
    }
  }

  #arm(id: string, delayMs: number): void {
    const isDue = (): boolean => this.#code === NONE && this.#active.get(id) === cancel
    const abort = async (): Promise<void> => {
      const outcome = await this.#run(id, (state, context) =>
        state !== undefined && isDue() ? transitions.timeOut(state, context) : NONE,
      )
      if (typeof outcome !== 'number') this.#ports.report('timeout', id)
      else if (isDue()) this.#arm(id, RETRY_MS.step)
    }
    const cancel = this.#ports.clock.after(delayMs, () => this.#ports.background(abort()))
    this.#active.set(id, cancel)
  }

  async #complete(id: string, { state, written }: Entry): Promise<void> {
    const isOver = (): boolean => this.#code !== NONE
    if ((await written) === NONE) await this.#ports.writeMarkers(state, isOver)
    if (isOver()) return
    const next = transitions.complete(state)
    checkChange(this.get(id), next)
    this.#set(id, { state: next, bytes: bytesOf(encodeRecord(id, next)), written: NONE })
    this.#active.delete(id)
    this.#unlogged.add(id)
    this.#cancelLogging ??= this.#ports.clock.after(COMPLETION_DELAY_MS, () => this.#log())
    this.#ports.report(state.status === 'PrepareCommit' ? 'commit' : 'abort', id)
    this.#release(id)
  }

  #release(id: string): void {
    for (const wake of this.#held.get(id) ?? []) wake()
    this.#held.delete(id)
  }

  #log(): void {
    this.#cancelLogging = null
    this.#writer.append([...this.#unlogged].map((id) => encodeRecord(id, this.get(id) ?? null)))
    this.#unlogged.clear()
  }

  /** Evicts idle ids until `id` can grow to `bytes`. Returns false if too few are idle. */
  #makeRoom(id: string, bytes: number): boolean {
    const growth = bytes - (this.#entries.get(id)?.bytes ?? 0)
    const fits = (): boolean => growth <= 0 || this.#bytes + growth <= this.#limits.bytesMax
    if (fits()) return true
    for (const [other, { state }] of this.#entries) {
      if (other === id || !isIdle(state)) continue
      this.#remove(other)
      this.#ports.report('eviction', other)
      if (fits()) return true
    }
    return false
  }

  #remove(id: string): void {
    this.#set(id, null)
    this.#writer.append([encodeRecord(id, null)])
  }

  #expire(): void {
    const { clock } = this.#ports
    const { expirationMs, expirationCheckMs } = this.#limits
    const beforeMs = clock.wallMs() - expirationMs
    for (const [id, { state }] of this.#entries) {
      if (this.#writer.isFull) break
      if (isIdle(state) && state.updatedMs <= beforeMs) this.#remove(id)
    }
    this.#cancelExpiry = clock.after(expirationCheckMs, () => this.#expire())
  }
}

const bytesOf = ({ key, value }: KeyValue): number =>
  ENTRY_BYTES + key.length + (value?.length ?? 0)
