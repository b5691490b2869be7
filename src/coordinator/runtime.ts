// Runs a replicated service on the partitions of an internal topic, like Kafka's
// CoordinatorRuntime. The leader of a partition replays its log into a state machine and serves the
// keys that hash to it. The runtime knows nothing of records' contents or of requests.
//
//   not led ──lead──▶ loading ──▶ loaded ──migration, if any──▶ open
//   loading, loaded or open ──failed read or append──▶ waiting ──delay──▶ loading
//   any state ──resign──▶ not led
//
// Requests get NOT_COORDINATOR for a partition that is not led, COORDINATOR_LOAD_IN_PROGRESS until
// it is open, and COORDINATOR_NOT_AVAILABLE after a failure [G19].
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { OperatingError } from '../base/errors.ts'
import { sleep } from '../flow/backoff.ts'
import { RETRY_MS } from '../flow/retry-policies.ts'
import type { Cancel } from '../ports/clock.ts'
import { unpackBatches } from './batches.ts'
import { partitionFor } from './hash.ts'
import type { CoordinatorLimits, CoordinatorPorts, StateMachine } from './options.ts'
import { Rewrite } from './rewrite.ts'
import { Writer } from './writer.ts'

const { NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE } = ErrorCode

/** Failed loads of one partition after which a migration proceeds without it. */
const LOAD_ATTEMPTS_MAX = 10
/** Default wait of `awaitLoad`, below the request timeouts of clients, and its poll interval. */
const LOAD_WAIT_MS = 5_000
const LOAD_POLL_MS = 10

/** Work on loaded partitions that must end before they open. */
export interface Migration {
  /** The partitions that must not serve meanwhile. Open ones are reloaded first. */
  readonly targets: ReadonlySet<number>
  /** The runtime asks for the remaining work afterwards, also after a failure. */
  run(): Promise<void>
  onFailure(cause: unknown): void
}

/** The parts that a service adds to the runtime. */
export interface Coordinator<State> {
  /** The prefix of log events. */
  readonly name: string
  /** Returns the empty state of a partition. */
  create(writer: Writer, index: number): State
  /**
   * Returns the migration that the loaded partitions need, or null. With this method, a broker that
   * leads all partitions opens them together.
   */
  migration?(loaded: ReadonlyMap<number, State>): Migration | null
}

/** The metadata of a coordinator's topic. */
export interface Leaders {
  readonly id: string
  readonly partitions: {
    readonly size: number
    values(): Iterable<Readonly<Record<'index' | 'leader' | 'leaderEpoch', number>>>
  }
}

interface Loaded<State> {
  readonly state: State
  readonly writer: Writer
  readonly rewrite: Rewrite
  isOpen: boolean
}

/** One period of leadership of a partition. */
interface Slot<State> {
  readonly index: number
  /** The newest leader epoch of this period. */
  epoch: number
  loaded: Loaded<State> | null
  /** Number of consecutive failed loads. */
  failures: number
  /** The scheduled reload, and the error code for requests until then. */
  retry: { readonly cancel: Cancel; readonly code: number } | null
}

const kindOf = (cause: unknown): string => (cause instanceof OperatingError ? cause.kind : 'broken')

/** The partitions of one coordinator on this broker. */
export class CoordinatorRuntime<State extends StateMachine> {
  readonly #coordinator: Coordinator<State>
  readonly #ports: CoordinatorPorts
  readonly #limits: CoordinatorLimits
  readonly #slots = new Map<number, Slot<State>>()
  #topic: Leaders | undefined
  #partitionCount = 0
  #isMigrating = false
  #isClosed = false

  constructor(ports: CoordinatorPorts, limits: CoordinatorLimits, coordinator: Coordinator<State>) {
    this.#ports = ports
    this.#limits = limits
    this.#coordinator = coordinator
  }

  /** Loads and unloads partitions to match the metadata. The replicas must have seen it first. */
  follow(topic: Leaders | undefined, selfId: number): void {
    if (topic === this.#topic) return
    if (topic?.id !== this.#topic?.id) this.resize(0)
    this.#topic = topic
    this.resize(topic?.partitions.size ?? 0)
    for (const { index, leader, leaderEpoch } of topic?.partitions.values() ?? []) {
      if (leader === selfId) this.lead(index, leaderEpoch)
      else this.resign(index)
    }
  }

  /** Sets the topic's partition count, or 0 if it is absent. A change reloads all partitions. */
  resize(partitions: number): void {
    if (partitions === this.#partitionCount) return
    this.#partitionCount = partitions
    const led = [...this.#slots.values()]
    for (const { index } of led) this.#unload(index)
    for (const { index, epoch } of led) if (index < partitions) this.lead(index, epoch)
  }

  /**
   * Starts loading a partition that this broker leads in `epoch`. The loaded state stays if the
   * epochs are consecutive. Otherwise another broker may have written.
   */
  lead(index: number, epoch = 0): void {
    assert(index >= 0 && index < this.#partitionCount, 'The partition is out of range')
    if (this.#isClosed) return
    const current = this.#slots.get(index)
    if (current?.retry === null && epoch <= current.epoch + 1) {
      current.epoch = epoch
      return
    }
    this.#unload(index)
    const slot: Slot<State> = { index, epoch, loaded: null, failures: 0, retry: null }
    this.#slots.set(index, slot)
    void this.#load(slot)
  }

  /** Unloads a partition that this broker no longer leads. */
  resign(index: number): void {
    this.#unload(index)
    this.#openLoaded()
  }

  /** Loads a led partition again, so that a migration can run before it opens. */
  reopen(index: number): void {
    const slot = this.#slots.get(index)
    if (slot === undefined) return
    this.#unload(index)
    this.lead(index, slot.epoch)
  }

  /** Unloads all partitions and fails pending requests. */
  close(): void {
    this.#isClosed = true
    for (const index of this.#slots.keys()) this.#unload(index)
  }

  /** The partition that keeps `key` [G18]. */
  partitionFor(key: string): number {
    return this.#partitionCount === 0 ? 0 : partitionFor(key, this.#partitionCount)
  }

  /** Returns the state that serves `key`, or an error code. It is valid until the next `await`. */
  locate(key: string): State | number {
    return this.at(this.partitionFor(key))
  }

  /** Like `locate`, by partition. */
  at(index: number): State | number {
    if (this.#isClosed) return COORDINATOR_NOT_AVAILABLE
    const slot = this.#slots.get(index)
    if (slot === undefined) return NOT_COORDINATOR
    if (this.#ports.log.isIsolated?.(index) === true) {
      // This also sends away the requests that wait, such as the joins of a rebalance.
      if (slot.loaded?.isOpen === true) this.reopen(index)
      return NOT_COORDINATOR
    }
    if (slot.loaded?.isOpen === true) return slot.loaded.state
    return slot.retry?.code ?? COORDINATOR_LOAD_IN_PROGRESS
  }

  /** The states of the open partitions. */
  states(): State[] {
    return [...this.#slots.values()].flatMap(({ loaded }) => (loaded?.isOpen ? [loaded.state] : []))
  }

  /** The states of the loaded partitions by index, including those that are not open yet. */
  loaded(): Map<number, State> {
    const states = new Map<number, State>()
    for (const [index, { loaded }] of this.#slots) if (loaded) states.set(index, loaded.state)
    return states
  }

  /** Returns 0 if all led partitions are open. Otherwise returns the error code for a listing. */
  get listingCode(): number {
    if (this.#isClosed) return COORDINATOR_NOT_AVAILABLE
    const slot = [...this.#slots.values()].find(({ loaded }) => loaded?.isOpen !== true)
    if (slot === undefined) return ErrorCode.NONE
    // Clients do not expect NOT_COORDINATOR from a listing.
    return slot.retry === null ? COORDINATOR_LOAD_IN_PROGRESS : COORDINATOR_NOT_AVAILABLE
  }

  /** Resolves once no partition of `indexes` has a code that `isPending`, or after `waitMs`. */
  async awaitLoad(
    indexes: readonly number[],
    isPending = (code: unknown): boolean => code === COORDINATOR_LOAD_IN_PROGRESS,
    waitMs = LOAD_WAIT_MS,
  ): Promise<void> {
    const { clock } = this.#ports
    const deadlineMs = clock.monotonicMs() + waitMs
    while (indexes.some((index) => isPending(this.at(index))) && clock.monotonicMs() < deadlineMs) {
      await sleep(clock, LOAD_POLL_MS)
    }
  }

  #unload(index: number): void {
    const slot = this.#slots.get(index)
    if (slot === undefined) return
    this.#slots.delete(index)
    slot.retry?.cancel()
    this.#drop(slot, NOT_COORDINATOR)
  }

  /** Drops the loaded state and fails its pending requests with `code`. */
  #drop(slot: Slot<State>, code: number): void {
    const { loaded } = slot
    slot.loaded = null
    loaded?.writer.close(code)
    loaded?.state.close?.(code)
  }

  /** Schedules a load. Until it starts, requests get `code`. */
  #reload(slot: Slot<State>, code: number): void {
    this.#drop(slot, code)
    const ms = code === COORDINATOR_NOT_AVAILABLE ? this.#limits.reloadDelayMs : RETRY_MS.request
    slot.retry = { code, cancel: this.#ports.clock.after(ms, () => void this.#load(slot)) }
  }

  async #load(slot: Slot<State>): Promise<void> {
    const { clock, compression, log } = this.#ports
    const isCurrent = (): boolean => this.#slots.get(slot.index) === slot
    const startMs = clock.monotonicMs()
    slot.retry = null
    const loaded = this.#create(slot)
    try {
      for await (const chunk of log.read(slot.index)) {
        if (!isCurrent()) return
        for (const entry of unpackBatches(chunk, compression)) {
          if ('commit' in entry) loaded.state.replayMarker?.(entry.producerId, entry.commit)
          else if (entry.producerId < 0) loaded.state.replay(entry)
          else loaded.state.replayPending?.(entry, entry.producerId)
          loaded.rewrite.replayed()
        }
      }
      const preparing = loaded.state.prepare?.()
      if (preparing) await preparing
      if (!isCurrent()) return
      loaded.state.loaded?.(Math.round(clock.monotonicMs() - startMs))
      slot.loaded = loaded
      slot.failures = 0
    } catch (cause) {
      if (!isCurrent()) return
      this.#onLoadFailed(slot, cause)
    }
    this.#openLoaded()
  }

  #create(slot: Slot<State>): Loaded<State> {
    const { index } = slot
    const ports = this.#ports
    const writer: Writer = new Writer({
      ports,
      limits: this.#limits,
      append: (write) =>
        write instanceof Uint8Array
          ? ports.log.append(index, write, slot.epoch)
          : ports.log.appendMarker(index, write, slot.epoch),
      check: (write) => ports.log.check(index, write),
      confirm: () => ports.log.confirm(index, slot.epoch),
      onFlush: () => rewrite.maybeStart(),
      onMarker: () => rewrite.onMarker(),
      onFailure: (cause) => this.#onAppendFailed(slot, cause),
    })
    const state = this.#coordinator.create(writer, index)
    const trim = (before: number): void => this.#trim(index, before, writer)
    const rewrite = new Rewrite({ state, writer, recordsMin: this.#limits.rewriteRecordsMin, trim })
    return { state, writer, rewrite, isOpen: false }
  }

  /** Opens the loaded partitions, after their migration if they need one. */
  #openLoaded(): void {
    if (this.#isClosed || this.#isMigrating) return
    const slots = [...this.#slots.values()]
    if (!slots.some(({ loaded }) => loaded?.isOpen === false) || this.#awaitsMigration(slots))
      return
    for (const { loaded } of slots) {
      if (loaded?.isOpen !== false) continue
      loaded.state.open?.()
      loaded.rewrite.maybeStartAfterLoad()
      loaded.isOpen = true
    }
  }

  /**
   * Starts the migration that is due, and returns whether partitions must stay closed. If other
   * brokers lead some partitions, none waits for the load of another: each has its own replicas.
   */
  #awaitsMigration(slots: readonly Slot<State>[]): boolean {
    if (this.#coordinator.migration === undefined) return false
    const isLoading = slots.some((slot) => !slot.loaded && slot.failures < LOAD_ATTEMPTS_MAX)
    if (isLoading && slots.length === this.#partitionCount) return true
    const migration = this.#coordinator.migration(this.loaded())
    if (migration === null) return false
    const serving = slots.filter(
      ({ index, loaded }) => loaded?.isOpen && migration.targets.has(index),
    )
    for (const { index } of serving) this.reopen(index)
    if (serving.length > 0) return true
    this.#isMigrating = true
    const finish = (): void => {
      this.#isMigrating = false
      this.#openLoaded()
    }
    migration.run().then(finish, (cause: unknown) => {
      if (!this.#isClosed) migration.onFailure(cause)
      finish()
    })
    return true
  }

  #onLoadFailed(slot: Slot<State>, cause: unknown): void {
    const { name } = this.#coordinator
    const kind = kindOf(cause)
    if (kind !== 'fenced' && slot.failures % LOAD_ATTEMPTS_MAX === 0) {
      const level = kind === 'retry' ? 'warn' : 'error'
      const fields = { partition: slot.index, cause: loggable(cause) }
      this.#ports.telemetry.log(level, `${name}.load-failed`, fields)
    }
    slot.failures++
    this.#reload(slot, kind === 'fenced' ? COORDINATOR_LOAD_IN_PROGRESS : COORDINATOR_NOT_AVAILABLE)
  }

  #onAppendFailed(slot: Slot<State>, cause: unknown): void {
    const { name } = this.#coordinator
    const kind = kindOf(cause)
    // A fenced partition is reloaded too, unless `resign` follows. A handover can be abandoned.
    if (kind === 'fenced' || kind === 'closed') return this.#reload(slot, NOT_COORDINATOR)
    const fields = { partition: slot.index, kind, cause: loggable(cause) }
    this.#ports.telemetry.log('warn', `${name}.append-failed`, fields)
    this.#reload(slot, COORDINATOR_NOT_AVAILABLE)
  }

  #trim(partition: number, before: number, writer: Writer): void {
    const { name } = this.#coordinator
    const { log, telemetry } = this.#ports
    log.trim(partition, before).then(
      () => telemetry.log('info', `${name}.log.trimmed`, { partition, before }),
      // A failed trim only wastes disk space until the next rewrite.
      (cause: unknown) => {
        if (!writer.isClosed) telemetry.log('warn', `${name}.log.trim-failed`, { partition, cause })
      },
    )
  }
}

/** An outage passes, and its stack would make it look like a bug. */
const loggable = (cause: unknown): unknown =>
  cause instanceof OperatingError && cause.kind === 'retry' ? cause.message : cause
