// Implements Peers over the Network port. It redials channels, opens one channel for calls per peer
// and kind on demand, and probes a peer whose channel was reset to learn whether its process is
// gone.
import { assert } from '../base/assert.ts'
import { KafkaError, OperatingError } from '../base/errors.ts'
import { backoffMs } from '../flow/backoff.ts'
import { PEER_RETRY } from '../flow/retry-policies.ts'
import type { Cancel } from '../ports/clock.ts'
import type { Address, Listener } from '../ports/network.ts'
import { Callee } from './callee.ts'
import { Caller } from './caller.ts'
import type { CallOptions, MethodHandler, Outcomes, PeerMethod } from './calls.ts'
import { CALL_MS, CallError } from './calls.ts'
import type { DialFailure, PeerNetworkOptions } from './channel-set.ts'
import { ChannelSet, targetText } from './channel-set.ts'
import { PeerLog } from './peer-log.ts'
import type { ChannelKind, OpenChannel, Peers } from './peers.ts'
import type { PeerProcess } from './processes.ts'

/** A channel that lasted this long resets the backoff. */
const STABLE_MS = 1000
/** A peer that stays unreachable for this long is logged. A normal restart is shorter. */
const UNREACHABLE_MS = 5000
/** The kernel closes a dead process's sockets one by one, so its port may still accept a probe. */
const PROBES_MAX = 3

/** The internal listener of a broker and its connections to the other brokers. */
export class PeerNetwork implements Peers {
  readonly selfId: number
  readonly #options: PeerNetworkOptions
  readonly #log: PeerLog
  readonly #channels: ChannelSet
  readonly #callee: Callee
  readonly #callers = new Map<string, Caller>()
  readonly #dials = new Set<Cancel>()
  /** The number of attempts left for each peer that is being probed. */
  readonly #probes = new Map<number, number>()
  readonly #downListeners = new Set<(peerId: number) => void>()
  #listener: Listener | null = null
  #closing: Promise<void> | null = null

  constructor(options: PeerNetworkOptions) {
    this.selfId = options.selfId
    this.#options = options
    this.#log = new PeerLog(options.telemetry, options.clock)
    this.#channels = new ChannelSet(options, this.#log, (peerId) => this.#onReset(peerId))
    this.#callee = new Callee(options.selfId, this.#log)
    this.serve('calls', (channel) => this.#callee.accept(channel))
    this.serve('forward', (channel) => this.#callee.accept(channel))
  }

  /** Starts the listener and returns its bound address. It may be called again after a failure. */
  async listen(address: Address): Promise<Address> {
    assert(this.#listener === null, 'A broker has one internal listener')
    const { network } = this.#options
    const listener = await network.listen(address, (connection) =>
      this.#channels.accept(connection),
    )
    this.#listener = listener
    if (this.#closing !== null) await listener.close()
    return { host: listener.host, port: listener.port }
  }

  serve(kind: ChannelKind, accept: OpenChannel): void {
    assert(!this.#channels.served.has(kind), 'A kind of channel has one acceptor')
    this.#channels.served.set(kind, accept)
  }

  dial(kind: ChannelKind, peerId: number, open: OpenChannel): Cancel {
    if (this.#closing !== null) return () => undefined
    const { clock, crypto } = this.#options
    let failures = 0
    let reachedMs = clock.monotonicMs()
    let attemptMs = reachedMs
    let cancelStep: Cancel
    const attempt = (): void => {
      attemptMs = clock.monotonicMs()
      cancelStep = this.#channels.connect({ to: peerId, kind, open, ended })
    }
    const ended = (failure: DialFailure | null): void => {
      if (!this.#dials.has(cancel)) return
      const nowMs = clock.monotonicMs()
      if (failure === null || failure.cause === 'unserved') reachedMs = nowMs
      else if (nowMs - reachedMs >= UNREACHABLE_MS) this.#log.unreachable(failure.error.message)
      failures = failure === null && nowMs - attemptMs >= STABLE_MS ? 1 : failures + 1
      const waitMs = backoffMs(failures, PEER_RETRY, () => (1 + crypto.random()) / 2)
      cancelStep = clock.after(waitMs, attempt)
    }
    const cancel = (): void => {
      if (this.#dials.delete(cancel)) cancelStep()
    }
    this.#dials.add(cancel)
    attempt()
    return cancel
  }

  handle<Q, R>(method: PeerMethod<Q, R>, handler: MethodHandler<Q, R>): void {
    this.#callee.handle(method, handler)
  }

  call<Q, R>(
    method: PeerMethod<Q, R>,
    to: number | Address,
    request: Q,
    options: CallOptions = {},
  ): Promise<R> {
    return to === this.selfId
      ? this.#callee.callHere(method, request, options.signal)
      : this.#send(method, to, request, options)
  }

  async #send<Q, R>(
    method: PeerMethod<Q, R>,
    to: number | Address,
    request: Q,
    { deadlineMs, timeoutMs = CALL_MS, signal }: CallOptions,
  ): Promise<R> {
    if (signal?.aborted === true) throw signal.reason as Error
    if (this.#closing !== null) throw stopping()
    const leftMs =
      deadlineMs === undefined ? timeoutMs : deadlineMs - this.#options.clock.monotonicMs()
    if (leftMs <= 0) {
      throw new CallError('unstarted', `Cannot call ${targetText(to)}: the deadline has passed`)
    }
    return this.#callerFor(method.channel ?? 'calls', to).call(method, request, leftMs, signal)
  }

  async tryCall<Q, R>(
    method: PeerMethod<Q, R>,
    to: number,
    request: Q,
    options?: CallOptions,
  ): Promise<R | null> {
    if (to < 0) return null
    try {
      return await this.call(method, to, request, options)
    } catch (error) {
      if (error instanceof OperatingError && to !== this.selfId) return null
      throw error
    }
  }

  async callAll<Q, R>(
    method: PeerMethod<Q, R>,
    to: readonly number[],
    request: Q,
    options?: CallOptions,
  ): Promise<Outcomes<R>> {
    const results = await Promise.allSettled(
      to.map((id) => this.call(method, id, request, options)),
    )
    const outcomes: Outcomes<R> = { responses: new Map(), errors: new Map() }
    for (const [at, result] of results.entries()) {
      const id = to[at] as number
      if (result.status === 'fulfilled') outcomes.responses.set(id, result.value)
      else if (result.reason instanceof OperatingError || result.reason instanceof KafkaError)
        outcomes.errors.set(id, result.reason)
      else throw result.reason as Error
    }
    return outcomes
  }

  onDown(listener: (peerId: number) => void): Cancel {
    this.#downListeners.add(listener)
    return () => void this.#downListeners.delete(listener)
  }

  /** Notes a broker's registration. Its earlier processes are refused from then on. */
  registered(id: number, process: PeerProcess): void {
    this.#channels.registered(id, process)
  }

  /** Closes all channels, and forgets the processes that they have shown. */
  forgetPeers(): void {
    this.#channels.forgetPeers()
  }

  /** Whether a channel was reset and it is not yet known if that peer's process is gone. */
  get isProbing(): boolean {
    return this.#probes.size > 0
  }

  /** Closes the listener and all channels. Pending calls fail with `closed`. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // The listener closes first, so that the probes of the peers find the port vacant.
    const unbound = this.#listener?.close()
    for (const cancel of this.#dials) cancel()
    for (const caller of this.#callers.values()) caller.fail(stopping())
    await Promise.all([unbound, this.#channels.close()])
  }

  #callerFor(kind: ChannelKind, to: number | Address): Caller {
    const target = targetText(to)
    const key = `${kind} ${target}`
    const existing = this.#callers.get(key)
    if (existing !== undefined) return existing
    const caller = new Caller(this.#options.clock, target)
    this.#callers.set(key, caller)
    const ended = (failure: DialFailure | null): void => {
      this.#callers.delete(key)
      if (failure !== null) caller.fail(failure.error)
    }
    this.#channels.connect({ to, kind, open: (channel) => caller.open(channel), ended })
    return caller
  }

  #onReset(peerId: number): void {
    if (this.#closing !== null || this.#downListeners.size === 0) return
    const isProbing = this.#probes.has(peerId)
    this.#probes.set(peerId, PROBES_MAX)
    if (!isProbing) this.#probe(peerId)
  }

  #probe(peerId: number): void {
    this.#probes.set(peerId, (this.#probes.get(peerId) ?? 1) - 1)
    const ended = (failure: DialFailure | null): void => {
      if (this.#closing !== null) return
      const left = this.#probes.get(peerId) ?? 0
      const isVacant = failure?.cause === 'vacant'
      // A full count means that another channel was reset during this probe.
      if (!isVacant && (left === PROBES_MAX || (left > 0 && failure?.cause === 'reset'))) {
        this.#probe(peerId)
        return
      }
      this.#probes.delete(peerId)
      if (isVacant) for (const listener of [...this.#downListeners]) listener(peerId)
    }
    this.#channels.connect({ to: peerId, kind: null, open: () => null, ended })
  }
}

const stopping = (): CallError =>
  new CallError('stopped', 'Cannot call another broker: this broker is stopping', 'closed')
