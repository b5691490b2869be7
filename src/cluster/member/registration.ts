// Keeps this broker's entry in the metadata current. It registers the process, and asks to be
// unfenced whenever it finds itself fenced and has caught up. It fails the member if the broker was
// removed or another process has taken its id.
import { OperatingError, asError } from '../../base/errors.ts'
import { sleep } from '../../flow/backoff.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Address } from '../../ports/network.ts'
import type { BrokerRegistration } from '../decide/brokers.ts'
import { SUPPORTED_FEATURES } from '../decide/features.ts'
import type { BrokerDetails } from '../records.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import type { Forwarder } from './forward/forwarder.ts'
import { isTransient } from './forward/forwarder.ts'
import type { Quorum } from './quorum.ts'
import { isMiss, reachAdvice } from './reach.ts'

/** How clients reach a broker, and where it stands. */
export interface BrokerProfile extends Pick<BrokerRegistration, 'endpoints' | 'rack' | 'host'> {
  readonly http: Address | null
  /** Earlier processes on this broker's disk. A registration of theirs may still commit. */
  readonly predecessors?: readonly string[]
}

/** The registration of this process. */
export class Registration {
  readonly #context: MemberContext
  readonly #book: AddressBook
  readonly #quorum: Quorum
  readonly #forwarder: Forwarder
  #http: Address | null = null
  #stage: 'starting' | 'serving' | 'leaving' = 'starting'
  #repair: Promise<unknown> | null = null
  #wasFenced = false
  /** The incarnation that was registered when the image had caught up, or ''. */
  #previous = ''
  /** The epoch is -1 until the broker has registered. */
  readonly identity: { readonly id: number; epoch: number }

  constructor(context: MemberContext, book: AddressBook, quorum: Quorum, forwarder: Forwarder) {
    this.#context = context
    this.#book = book
    this.#quorum = quorum
    this.#forwarder = forwarder
    this.identity = { id: context.options.nodeId, epoch: -1 }
  }

  /** Whether the local image does not show this process as live. */
  get isFenced(): boolean {
    const broker = this.#quorum.node.image().broker(this.identity.id)
    return broker?.epoch !== this.identity.epoch || broker.fenced
  }

  get #details(): BrokerDetails {
    return { internal: this.#book.state.advertised, http: this.#http, features: SUPPORTED_FEATURES }
  }

  /**
   * Fences this broker's previous process, whose session the new one keeps alive. Its partitions
   * then need not wait for log recovery. Throws `refused` if the broker was removed. The image must
   * have caught up.
   */
  retirePrevious(): void {
    const { id } = this.identity
    const previous = this.#quorum.node.image().broker(id)
    if (previous === undefined && this.#book.state.hasRegistered) throw removedError(id)
    this.#previous = previous?.incarnation ?? ''
    if (previous?.fenced !== false || !this.#book.isClustered) return
    this.#context.background(this.#forwarder.api.setFenced({ id, epoch: previous.epoch }, true))
  }

  /** Registers this process and unfences it. Waits for a quorum if there is none. */
  async register({ http, predecessors: onDisk = [], ...profile }: BrokerProfile): Promise<void> {
    const book = this.#book
    const { clusterId, incarnation } = book
    const { api } = this.#forwarder
    this.#http = http
    const predecessors = [this.#previous, ...onDisk]
    const details = book.isClustered ? { details: this.#details, predecessors } : {}
    const registration = { ...profile, ...details, id: this.identity.id, clusterId, incarnation }
    if (this.#quorum.node.image().clusterId !== clusterId)
      await this.#insist(() => api.formatCluster(clusterId))
    this.identity.epoch = (await this.#insist(() => api.registerBroker(registration))).epoch
    if (!book.state.hasRegistered) await book.update({ hasRegistered: true })
    await this.#insist(() => api.setFenced(this.identity, false))
    this.#stage = 'serving'
  }

  /** Compares the image with this process and repairs a difference. */
  review(): void {
    if (this.#stage !== 'serving' || !this.#book.isClustered) return
    const { id, epoch } = this.identity
    const broker = this.#quorum.node.image().broker(id)
    if (broker?.epoch !== epoch) {
      // A removed voter keeps voting until the quorum no longer needs it.
      if (broker !== undefined) this.#context.fail(replacedError(id))
      else if (!this.#quorum.isVoter) this.#context.fail(removedError(id))
      return
    }
    if (broker.fenced !== this.#wasFenced) {
      this.#wasFenced = broker.fenced
      if (broker.fenced) this.#context.telemetry.log('warn', 'this broker is fenced')
      else this.#context.telemetry.log('info', 'this broker is no longer fenced')
    }
    if (this.#repair !== null || (!broker.fenced && broker.internal !== null)) return
    const repair = broker.fenced
      ? this.#unfence()
      : this.#forwarder.api.updateBroker(this.identity, this.#details)
    this.#repair = repair.finally(() => (this.#repair = null))
    this.#context.background(this.#repair)
  }

  /** Asks to be fenced, so that the partitions move before the process ends. */
  async leave(): Promise<void> {
    this.#stage = 'leaving'
    if (this.isFenced || this.#quorum.leaderId === -1) return
    await this.#forwarder.api.setFenced(this.identity, true)
  }

  async #unfence(): Promise<void> {
    // The read proves that the Raft channel works in both directions and that the image is current.
    await this.#forwarder.atController(() => this.#quorum.driver.read())
    if (this.#stage === 'serving') await this.#forwarder.api.setFenced(this.identity, false)
  }

  async #insist<T>(call: () => Promise<T>): Promise<T> {
    const { clock, signal, telemetry } = this.#context
    for (;;) {
      try {
        return await call()
      } catch (error) {
        signal.throwIfAborted()
        const reason = asError(error).message
        if (!this.#book.isClustered) throw error
        if (!isTransient(error)) throw new OperatingError('refused', reason, error)
        const isMissed = isMiss(asError(error), this.identity.id)
        const advice = isMissed && { advice: reachAdvice(this.#context, this.#book.self) }
        telemetry.log('warn', 'cannot register with the controller', { reason, ...advice })
      }
      await sleep(clock, RETRY_MS.start, signal)
    }
  }
}

const removedError = (id: number): OperatingError =>
  new OperatingError(
    'refused',
    `Broker ${id} was removed from the cluster: to add it again, start it with an empty data ` +
      'directory and --join',
  )

/** The error of a process whose broker id another process has taken. */
export const replacedError = (id: number): OperatingError =>
  new OperatingError(
    'fenced',
    `Another process has registered as broker ${id}: give each broker its own --node-id. If ` +
      'that process runs from a copy of this disk, it may lack the last records, so keep this disk',
  )
