// A broker's membership in its cluster, which may be a cluster of one. It provides the metadata,
// the controller's methods and the connections to the other brokers. This file orders its parts:
//
//   open:      internal listener ▶ introduction ▶ Raft ▶ catch up with the committed log
//   register:  register ▶ unfence
//   leave:     ask to be fenced ▶ transfer Raft leadership
import { must } from '../../base/assert.ts'
import { KafkaError, OperatingError, asError, isDamage } from '../../base/errors.ts'
import { sleep } from '../../flow/backoff.ts'
import { FailureLog } from '../../flow/failure-log.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import { moveAside } from '../../log/store/set-aside.ts'
import type { FileDamage, ScrubPace } from '../../flow/inspection.ts'
import { listenInternal } from '../../peer/listen.ts'
import { PeerNetwork } from '../../peer/peer-network.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Address } from '../../ports/network.ts'
import type { Requester } from '../../ports/upstream.ts'
import { membership } from '../../raft/membership.ts'
import { isSoleVoter } from '../../raft/quorum.ts'
import type { ControllerApi } from '../controller-api.ts'
import { Controller } from '../controller.ts'
import { SUPPORTED_FEATURES, featureFault } from '../decide/features.ts'
import { FOUNDERS, regrowthOf } from '../decide/history.ts'
import type { BrokerIdentity } from '../decision.ts'
import type { ImageDelta } from '../image-delta.ts'
import { imageDelta } from '../image-delta.ts'
import { ClusterImage, type BrokerImage } from '../image.ts'
import type { StoredLog } from '../raft/stored-log.ts'
import { forceSoleVoter, lastIndexOf, membersOf, openStoredLog } from '../raft/stored-log.ts'
import { RAFT_DIRECTORY, raftIdOf, removeStoredLog, withFirstMembers } from '../raft/stored-log.ts'
import { authorOf } from '../security/revoked.ts'
import { AddressBook } from './address-book.ts'
import { Admission } from './admission.ts'
import { Conditions } from './conditions.ts'
import type { MemberContext, MemberOptions, MemberPorts } from './context.ts'
import { ControllerSearch } from './controller-search.ts'
import { awaitOtherController } from './damaged-log.ts'
import { Discovery, REMIND_MS } from './discovery.ts'
import { DiskWitness } from './disk-witness.ts'
import { ControllerService } from './forward/controller-service.ts'
import { Forwarder, isTransient } from './forward/forwarder.ts'
import type { QuorumStatus } from './methods.ts'
import { QUORUM_STATUS } from './methods.ts'
import { Quorum, voterIds } from './quorum.ts'
import type { BrokerProfile } from './registration.ts'
import { Registration, replacedError } from './registration.ts'
import { Steward } from './steward.ts'
import { VOTERS, votersExpected } from '../decide/voter-plan.ts'

/** The longest wait for each step of leaving. */
const LEAVE_STEP_MS = 1000
/** The longest wait for the other founders and their votes, so that a cluster starts complete. */
const FOUNDERS_WAIT_MS = 3000
/** A voter that hangs must not delay a stop for long. */
const LAST_REPORT_MS = 200
const NO_IMAGE = ClusterImage.empty()

/** The parts that exist once Raft runs. */
interface Parts {
  readonly quorum: Quorum
  readonly steward: Steward
  readonly forwarder: Forwarder
  readonly registration: Registration
  readonly witness: DiskWitness
}

/** This broker as a member of its cluster. Call `close` even if `open` has failed. */
export class ClusterMember {
  readonly #context: MemberContext
  readonly #network: PeerNetwork
  readonly #book: AddressBook
  readonly #discovery: Discovery
  readonly #diskFailures: FailureLog
  readonly #abort = new AbortController()
  readonly #subscribers = new Set<(delta: ImageDelta, isSnapshot: boolean) => void>()
  #log: StoredLog | null = null
  #parts: Parts | null = null
  /** When `open` caught up with the quorum, in monotonic time. */
  #caughtUpMs = -Infinity
  /** Whether this process has replaced a damaged metadata log. */
  isLogRebuilt = false

  constructor(ports: MemberPorts, options: MemberOptions) {
    this.#network = new PeerNetwork({
      ...ports,
      selfId: options.nodeId,
      key: options.key,
      clusterId: () => (this.#book.clusterId === '' ? null : this.#book.clusterId),
      restores: () => (this.#book.isMember ? this.#book.restores : -1),
      addressOf: (id) => this.#book.addressOf(id),
      process: () => ({
        incarnation: this.incarnation,
        brokerEpoch: this.#parts?.registration.identity.epoch ?? -1,
      }),
      onReplaced: () => this.#fail(replacedError(options.nodeId)),
    })
    this.#context = {
      ...ports,
      options,
      peers: this.#network,
      conditions: new Conditions(ports.clock),
      signal: this.#abort.signal,
      fail: (error) => this.#fail(error),
      background: (work) => void work.catch((error: unknown) => this.#onTaskFailed(asError(error))),
    }
    this.#book = new AddressBook(this.#context)
    this.#discovery = new Discovery(this.#context, this.#book)
    this.#diskFailures = new FailureLog(ports.telemetry, ports.clock, {
      failing: 'cannot write the metadata log',
      recovered: 'writing the metadata log again',
    })
  }

  get #running(): Parts {
    return must(this.#parts, 'The member is open')
  }

  get peers(): Peers {
    return this.#network
  }

  /** Whether `peers.onDown` may be about to report a broker. */
  get isProbing(): boolean {
    return this.#network.isProbing
  }

  /** The controller's methods. Each resolves once the local image shows its result. */
  get controller(): ControllerApi {
    return this.#running.forwarder.api
  }

  /** Like `controller`, for one request of a client. No change outlasts its login or its rights. */
  controllerFor(by: Requester): ControllerApi {
    const { identity, verify } = by
    const isKnown = identity.mechanism !== 'none'
    if (!isKnown && verify === undefined) return this.controller
    const author = isKnown ? authorOf(this.image().security, identity) : undefined
    return this.#running.forwarder.apiFor({ author, verify: verify?.bind(by) })
  }

  /** Always the same object. Its epoch is -1 before registration. */
  get identity(): BrokerIdentity {
    return this.#running.registration.identity
  }

  /** The random id under which this process registers. */
  get incarnation(): string {
    return this.#book.incarnation
  }

  /** The id of the metadata log. A new or rebuilt log has a new one. */
  get diskId(): number {
    return this.#book.disk
  }

  /** The advertised address of the internal listener. */
  get address(): Address {
    return this.#book.state.advertised
  }

  /** Whether this broker has ever had a peer. */
  get isClustered(): boolean {
    return this.#book.isClustered
  }

  get isController(): boolean {
    return this.#parts?.quorum.driver.leadership.leading ?? false
  }

  /** The leader of the metadata log, or -1 if none is in contact. */
  get controllerId(): number {
    return this.#parts?.quorum.leaderId ?? -1
  }

  /** The broker ids of the voters, as far as this broker knows. */
  get voters(): readonly number[] {
    return this.#parts === null ? [] : voterIds(this.#parts.quorum.driver.members)
  }

  /** Whether the local image does not show this process as live. */
  get isFenced(): boolean {
    return this.#parts?.registration.isFenced ?? true
  }

  /** Whether this broker is unfenced and has heard from the quorum within the session timeout. */
  get hasLease(): boolean {
    return !this.isClustered || (!this.isFenced && this.#running.quorum.isInContact)
  }

  /** Whether this broker has been out of contact with the quorum for `ms`. */
  isIsolatedFor(ms: number): boolean {
    // The catch-up is a contact too. The first heartbeat may come after the first client.
    if (this.hasLease || this.#caughtUpMs > this.#context.clock.monotonicMs() - ms) return false
    return this.#running.quorum.isIsolatedFor(ms)
  }

  get #isCaughtUp(): boolean {
    return this.#caughtUpMs > -Infinity
  }

  /** The committed metadata that this broker has applied. */
  image(): ClusterImage {
    return this.#parts?.quorum.node.image() ?? NO_IMAGE
  }

  /** Calls `listener` synchronously after each change of the image, by entry or by snapshot. */
  subscribe(listener: (delta: ImageDelta, isSnapshot: boolean) => void): Cancel {
    this.#subscribers.add(listener)
    return () => void this.#subscribers.delete(listener)
  }

  /**
   * Founds, joins or rejoins the cluster. Resolves once the image has caught up with the committed
   * log, and waits for as long as there is no quorum. Throws `refused` if the cluster rejects it.
   */
  async open(): Promise<void> {
    const { clock, options, signal } = this.#context
    const { restores } = this.#book
    const log = await this.#enter()
    // While it was blank, this broker may have met survivors of the cluster before the restore.
    if (this.#book.restores !== restores) this.#network.forgetPeers()
    await this.#startRaft(log)
    while (this.isClustered && !this.isController) {
      try {
        await this.catchUp(clock.monotonicMs() + options.sessionMs)
        break
      } catch (error) {
        signal.throwIfAborted()
        if (!isTransient(error)) throw error
      }
    }
    // A lone broker registers no features, so no controller would refuse it.
    const fault = this.isClustered ? null : featureFault(this.image(), SUPPORTED_FEATURES)
    if (fault !== null) throw new OperatingError('refused', `Cannot start: ${fault}`)
    this.#caughtUpMs = clock.monotonicMs()
    this.#running.quorum.driver.trustLog()
    if (this.#book.state.isLogUnproven === true) await this.#book.update({ isLogUnproven: false })
    this.#running.registration.retirePrevious()
    for (const broker of this.image().brokers()) this.#noteProcess(broker)
    for (const { id, internal } of this.image().liveBrokers()) {
      // The image is older than the introduction of a peer that has restarted as well.
      if (internal !== null) this.#book.putUnlessMet({ id, ...internal })
    }
  }

  /** Replaces `open` for a blank broker that only asks its peers. It does not touch the disk. */
  async wouldFound(): Promise<boolean> {
    await this.#listen(false)
    return this.#discovery.wouldFound()
  }

  /** Resolves once the image has all that was committed before the call. Throws `retry`. */
  async catchUp(deadlineMs: number): Promise<void> {
    if (!this.isClustered) return
    const { forwarder, quorum } = this.#running
    try {
      await forwarder.atController(() => quorum.driver.read(), deadlineMs)
    } catch (error) {
      throw error instanceof KafkaError ? new OperatingError('retry', error.message, error) : error
    }
  }

  /** Registers this process, opens new epochs for its partitions and unfences it. */
  async register(profile: BrokerProfile): Promise<void> {
    const { conditions, options, signal, telemetry } = this.#context
    const { hasRegistered, founders } = this.#book.state
    await this.#running.registration.register(profile)
    // New topics would get too few replicas.
    const hasFounders = (): boolean => !regrowthOf(this.image()).has(FOUNDERS)
    while (!hasFounders() && !(await conditions.wait(hasFounders, REMIND_MS))) {
      signal.throwIfAborted()
      const advice = 'start every listed broker; a restored cluster needs all of them'
      telemetry.log('warn', 'waiting for other brokers', { advice })
    }
    if (hasRegistered || founders.length === 0 || this.image().topicCount > 0) return
    const { finalizesFeatures, votersMax } = options.policy.cluster()
    const isComplete = (): boolean =>
      options.listed.every(({ id }) => this.image().isLive(id)) &&
      this.voters.length >= votersExpected(this.image(), finalizesFeatures ? votersMax : VOTERS)
    await conditions.wait(isComplete, FOUNDERS_WAIT_MS)
  }

  /** The controller's view of the quorum. Throws a KafkaError if there is no controller. */
  describeQuorum(
    deadlineMs: number = this.#context.clock.monotonicMs() + this.#context.options.sessionMs,
  ): Promise<QuorumStatus> {
    return this.#running.forwarder.atController(
      (id, limits) => this.peers.call(QUORUM_STATUS, id, {}, limits),
      deadlineMs,
    )
  }

  /** Verifies the files of the metadata log, and rewrites damaged ones. */
  scrub(pace: ScrubPace): Promise<FileDamage[]> {
    return this.#running.quorum.driver.scrub(pace)
  }

  /** Moves this broker's partitions and the controller role elsewhere, within two seconds. */
  async leave(): Promise<void> {
    const { conditions, signal } = this.#context
    if (this.#parts === null || !this.isClustered || signal.aborted) return
    const { registration, quorum, witness } = this.#parts
    await conditions.race(registration.leave(), () => false, LEAVE_STEP_MS)
    await conditions.race(witness.finish(), () => false, LAST_REPORT_MS)
    const hasSuccessor = (): boolean => ![-1, this.peers.selfId].includes(quorum.leaderId)
    if (quorum.handOver()) await conditions.wait(hasSuccessor, LEAVE_STEP_MS)
    // Requests that wait for a lost quorum must not delay the rest of the shutdown.
    this.interrupt()
  }

  /** Fails `open`, `register` and all calls that wait for the controller, now and later. */
  interrupt(reason: Error = new OperatingError('closed', 'The broker is stopping')): void {
    this.#abort.abort(reason)
    this.#context.conditions.close()
  }

  /** Closes the connections and the metadata log. Idempotent. */
  async close(): Promise<void> {
    this.interrupt()
    await Promise.all([
      this.#network.close(),
      (this.#parts?.quorum.node ?? this.#log?.storage)?.close(),
    ])
  }

  /** Opens the metadata log and introduces this broker. Replaces a log that is out of date. */
  async #enter(): Promise<StoredLog> {
    const { options, telemetry } = this.#context
    const book = this.#book
    let log = await this.#openLog()
    const expectsNoPeers = !book.isClustered && options.listed.length + options.join.length === 0
    await this.#listen(expectsNoPeers)
    if (expectsNoPeers) return log
    if (lastIndexOf(log) > 0 && options.forcedTerm === log.recovered.hardState.term) {
      telemetry.log('warn', 'forcing a quorum of this broker alone', {
        lastIndex: lastIndexOf(log),
      })
      return forceSoleVoter(log)
    }
    for (;;) {
      const { term } = log.recovered.hardState
      const members = membersOf(this.#withFounders(log))
      const needsPeers = !isSoleVoter(members, raftIdOf(options.nodeId), book.disk)
      const state = {
        voters: voterIds(members),
        term,
        lastIndex: lastIndexOf(log),
        isRunning: false,
      }
      if ((await this.#discovery.enter(state, needsPeers)) === 'accepted')
        return this.#withFounders(log)
      telemetry.log('warn', 'the data directory is an older copy')
      await book.update({ discardsLog: true })
      await log.storage.close()
      log = await this.#openLog()
    }
  }

  #withFounders(log: StoredLog): StoredLog {
    const voters = this.#book.state.founders.map(({ id, disk }) => ({ id: raftIdOf(id), disk }))
    return withFirstMembers(log, membership(voters))
  }

  async #openLog(): Promise<StoredLog> {
    const { disk, crypto, clock, options, signal } = this.#context
    const book = this.#book
    if (book.state.discardsLog) {
      await removeStoredLog(disk)
      await book.update({ discardsLog: false, isLogUnproven: false })
    }
    const awaitSpace = (error: Error): Promise<void> => {
      this.#diskFailures.report(this, error, { advice: 'free some disk space' })
      this.#parts?.quorum.handOver()
      return sleep(clock, RETRY_MS.write, signal)
    }
    const isStandalone = book.isMember && !book.isClustered
    // A new log would know no topics, and the start would delete their records.
    if (
      isStandalone &&
      (await disk.list(RAFT_DIRECTORY)).length === 0 &&
      (await disk.list('')).some((name) => name === 'topics/' || name === 'journal/')
    )
      await this.#discardDamagedLog(new Error(`Cannot recover ${RAFT_DIRECTORY}: it is missing`))
    const onTornTail = (): Promise<void> => book.update({ isLogUnproven: true })
    const open = (): Promise<StoredLog> =>
      openStoredLog({ disk, crypto, nodeId: options.nodeId, isStandalone, awaitSpace, onTornTail })
    const log = await open().catch(async (error: unknown) => {
      if (!isDamage(error)) throw error
      await this.#discardDamagedLog(asError(error))
      return open()
    })
    const isUnproven = book.state.isLogUnproven === true && book.isClustered
    this.#log = { ...log, recovered: { ...log.recovered, isUnproven } }
    book.disk = this.#log.recovered.diskId
    return this.#log
  }

  async #discardDamagedLog(damage: Error): Promise<void> {
    await awaitOtherController(this.#context, this.#book, damage)
    this.#context.telemetry.log('error', 'the metadata log is damaged and is copied again', {
      reason: damage.message,
    })
    await this.#book.update({ discardsLog: true })
    await moveAside(this.#context, [`${RAFT_DIRECTORY}/`])
    await this.#book.update({ discardsLog: false, isLogUnproven: false })
    this.isLogRebuilt = true
  }

  async #listen(mayMove: boolean): Promise<void> {
    const { options, telemetry } = this.#context
    let { listen } = options.listener
    const bind = async (address: Address): Promise<Address> => {
      const bound = await this.#network.listen(address)
      listen = { host: address.host, port: bound.port }
      return bound
    }
    const advertised = await listenInternal({ listen: bind }, telemetry, {
      ...options.listener,
      mayMove,
    })
    await this.#book.update({ listen, advertised })
    new Admission(this.#context, this.#book, {
      controllerId: () => this.controllerId,
      hasForgotten: (hello) =>
        !hello.isRunning && this.#parts?.steward.isBehindAcknowledged(hello) === true,
      admit: (hello) => this.#parts?.steward.admit(hello),
    }).start()
  }

  async #startRaft(log: StoredLog): Promise<void> {
    const context = this.#context
    const { conditions, clock, options, telemetry } = context
    const quorum = new Quorum(context, this.#book, log, {
      onApplied: (image, before, isSnapshot) =>
        this.#publish(imageDelta(before, image), isSnapshot),
      onChange: () => {
        steward.react()
        conditions.check()
      },
      onTick: () => {
        if (!this.isClustered || context.signal.aborted) return
        steward.tick()
        registration.review()
        search.tick(this.#isCaughtUp)
        witness.tick()
        conditions.check()
      },
    })
    const controller = new Controller(quorum.node, options.policy, () => sleep(clock, 0))
    const service = new ControllerService(context, quorum, controller)
    const forwarder = new Forwarder(context, quorum, service)
    const steward: Steward = new Steward(context, this.#book, quorum, controller)
    const registration: Registration = new Registration(context, this.#book, quorum, forwarder)
    const search: ControllerSearch = new ControllerSearch(
      context,
      this.#book,
      quorum,
      this.#discovery,
    )
    const witness: DiskWitness = new DiskWitness(context, this.#book, quorum)
    this.#parts = { quorum, steward, forwarder, registration, witness }
    this.#log = null
    await quorum.start()
    service.start()
    witness.start()
    this.peers.handle(QUORUM_STATUS, () => steward.status())
    telemetry.gauge(
      'stratalog_controller_id',
      'Id of the controller, or -1.',
      () => this.controllerId,
    )
    telemetry.gauge(
      'stratalog_metadata_voters',
      'Voters of the metadata quorum.',
      () => this.voters.length,
    )
    telemetry.gauge(
      'stratalog_metadata_applied_index',
      'Last applied metadata entry.',
      () => quorum.driver.applied,
    )
    telemetry.gauge(
      'stratalog_brokers_fenced',
      'Registered brokers that are fenced.',
      () => this.image().brokers().length - this.image().liveBrokers().length,
    )
  }

  #publish(delta: ImageDelta, isSnapshot: boolean): void {
    const { steward } = this.#running
    for (const id of delta.brokers) {
      const broker = delta.image.broker(id)
      const address = broker?.internal ?? null
      if (broker !== undefined) this.#noteProcess(broker)
      steward.brokerChanged(id, broker)
      if (!this.#isCaughtUp) {
        if (address !== null) this.#book.suggest({ id, ...address })
      } else if (broker === undefined) this.#book.forget(id)
      else if (address !== null && !broker.fenced) this.#book.put({ id, ...address })
    }
    if (delta.brokers.length > 0) steward.react()
    this.#diskFailures.clear(this)
    for (const subscriber of this.#subscribers) subscriber(delta, isSnapshot)
    this.#context.conditions.check()
  }

  #noteProcess({ id, incarnation, epoch }: BrokerImage): void {
    this.#network.registered(id, { incarnation, brokerEpoch: epoch })
  }

  #onTaskFailed(error: Error): void {
    if (error instanceof KafkaError || error instanceof OperatingError) {
      this.#context.telemetry.log('debug', 'cluster task failed', { reason: error.message })
    } else this.#fail(error)
  }

  #fail(error: Error): void {
    if (this.#abort.signal.aborted) return
    this.interrupt(error)
    this.#context.options.onFailure(error)
  }
}
