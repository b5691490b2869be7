// Assembles one broker from its components and controls their startup and shutdown order. It also
// forwards metadata changes to them. All I/O goes through ports, which main.ts supplies.
//
//   open:  lock ▶ metadata, caught up ▶ log recovery ▶ registration ▶ background work ▶ clients
//   close: leave the cluster ▶ clients ▶ groups ▶ background work ▶ log ▶ metadata ▶ lock
//   halt:  a bug cuts off the network, the disk and the bucket at once (supervision.ts)
import { must, watchAssertions } from '../base/assert.ts'
import { OperatingError, asError } from '../base/errors.ts'
import type { ImageDelta } from '../cluster/image-delta.ts'
import { imageDelta } from '../cluster/image-delta.ts'
import type { ClusterImage } from '../cluster/image.ts'
import { ClusterMember } from '../cluster/member/cluster-member.ts'
import { newClusterId } from '../cluster/member/discovery.ts'
import type { Supervisor } from '../flow/supervisor.ts'
import { GroupCoordinator } from '../group/coordinator.ts'
import { LogStore } from '../log/store/log-store.ts'
import type { Address } from '../ports/network.ts'
import type { Upstream } from '../ports/upstream.ts'
import { NO_AUDIT } from '../security/audit/audit-event.ts'
import type { Diagnostics } from '../wire/diagnostics.ts'
import { servedApis } from './apis.ts'
import { openAudit, type BrokerAudit } from './audit/broker-audit.ts'
import { watchAddresses } from './metadata/address-conflicts.ts'
import { warnInvalidSettings } from './metadata/config-view.ts'
import { kafkaListener, logStoreOptions } from './components.ts'
import { DataDirectory } from './data-directory.ts'
import { hasPeers, memberOptions } from './member-options.ts'
import type { BrokerOptions, BrokerPorts } from './options.ts'
import { Dispatch } from './kafka/dispatch.ts'
import { Coordinators, isDeletedTopic } from './groups/coordinators.ts'
import { groupLimits } from './groups/group-limits.ts'
import type { KafkaListener } from './kafka/listener.ts'
import { offsetsLog } from './groups/offsets-log.ts'
import { registerBrokerGauges, registerStateGauges } from './telemetry/state-gauges.ts'
import { serveDiagnostics } from './telemetry/diagnostics.ts'
import { withTopicNames } from './telemetry/topic-name-logger.ts'
import { leaderLookup } from './partitions/leader-lookup.ts'
import { HealthProbes } from './health/probes.ts'
import { RestartMarks, removeOrphans } from './partitions/startup.ts'
import { openingSettings } from './partitions/topic-rules.ts'
import { Partitions } from './partitions/partitions.ts'
import { forwardedMetric, pathMetrics, produceMetrics } from './telemetry/path-metrics.ts'
import { watchFailovers } from './metadata/failovers.ts'
import { ProducerIds } from './metadata/producer-ids.ts'
import { ResponseMemory } from './kafka/response-memory.ts'
import { Scrubber } from './scrub/scrubber.ts'
import { sharedFileChecks } from './scrub/shared-files.ts'
import { createSecurity, type Security } from './security/security.ts'
import { createSupervisor, supervisedPorts } from './supervision.ts'
import { Tiering } from './tier/tiering.ts'
import { OFFSETS_TOPIC, TopicCreator } from './metadata/topic-creator.ts'
import { FreshPartitions } from './partitions/fresh-partitions.ts'
import { Maintenance } from './partitions/maintenance.ts'
import { ClusterUpstream } from './upstream/cluster-upstream.ts'

export type { BrokerOptions, BrokerPorts }

/** The time that a halted broker gives each component to close. A bug may have left it stuck. */
const HALTED_CLOSE_MS = 500

/** A running broker. */
export class Broker {
  /** Watches all background tasks, and halts the broker on a bug. */
  readonly supervisor: Supervisor
  #ports: BrokerPorts
  readonly #options: BrokerOptions
  #directory: DataDirectory | null = null
  #member: ClusterMember | null = null
  #store: LogStore | null = null
  #groups: GroupCoordinator | null = null
  #coordinators: Coordinators | null = null
  #security: Security | null = null
  #listener: KafkaListener | null = null
  #upstream: ClusterUpstream | null = null
  #partitions: Partitions | null = null
  #probes: HealthProbes | null = null
  #maintenance: Maintenance | null = null
  #scrubber: Scrubber | null = null
  #tiering: Tiering | null = null
  #audit: BrokerAudit | null = null
  #address = { host: '', port: 0 }
  /** The start ended before log recovery, so the last shutdown is as clean as it was. */
  #isLogUntouched = false
  #ready = false
  #failure: Error | null = null
  #closing: Promise<void> | null = null
  #unwatchAssertions = (): void => undefined

  private constructor(ports: BrokerPorts, options: BrokerOptions) {
    const nameOf = (id: string): string | undefined => this.#member?.image().topicById(id)?.name
    const telemetry = withTopicNames(ports.telemetry, nameOf)
    this.supervisor = createSupervisor(telemetry)
    this.#ports = supervisedPorts({ ...ports, telemetry }, this.supervisor)
    this.#options = options
  }

  /** Starts a broker and resolves once it serves clients. Cleans up and throws on failure. */
  static async open(ports: BrokerPorts, options: BrokerOptions): Promise<Broker> {
    const broker = new Broker(ports, options)
    const interrupt = (): void => broker.#member?.interrupt()
    options.signal?.addEventListener('abort', interrupt)
    const { supervisor } = broker
    const watch = ports.watchAssertions ?? watchAssertions
    broker.#unwatchAssertions = watch((error) => supervisor.halt(error))
    supervisor.onHalt((bug) => {
      broker.#member?.interrupt()
      broker.#fail(bug)
    })
    try {
      await broker.#open()
      if (supervisor.bug !== null) throw supervisor.bug
      return broker
    } catch (error) {
      broker.#failure ??= new OperatingError('closed', 'The broker did not start', error)
      const cause = supervisor.bug ?? error
      await broker.close()
      throw cause
    } finally {
      options.signal?.removeEventListener('abort', interrupt)
    }
  }

  /** The bound address of the Kafka listener. */
  get address(): { readonly host: string; readonly port: number } {
    return this.#address
  }

  /** The advertised address of the internal listener. */
  get internalAddress(): Address {
    return this.member.address
  }

  get member(): ClusterMember {
    return must(this.#member, 'A broker that serves is a member')
  }

  /** Null until the data directory is open. */
  get clusterId(): string | null {
    return this.#directory?.clusterId ?? null
  }

  /** The state reported by the health and readiness endpoints. */
  get health(): {
    readonly failure: string | null
    readonly notReady: string | null
    readonly diskFull: boolean
  } {
    const closing = this.#closing === null ? 'starting' : 'stopping'
    return {
      failure: this.#failure?.message ?? null,
      notReady: this.#ready ? (this.member.isFenced ? 'fenced' : null) : closing,
      diskFull: this.#store?.full ?? false,
    }
  }

  get probes(): HealthProbes {
    return must(this.#probes, 'A broker that serves has its probes')
  }

  get partitions(): Partitions | null {
    return this.#partitions
  }

  get store(): LogStore | null {
    return this.#store
  }

  get security(): Security {
    return must(this.#security, 'A broker that serves has its security components')
  }

  /** The upstream for a gateway in the same process. */
  get upstream(): Upstream {
    return must(this.#upstream, 'A broker that serves has an upstream')
  }

  async #open(): Promise<void> {
    const { clock, crypto, compression, telemetry } = this.#ports
    const { settings } = this.#options
    const { nodeId, clusterId } = settings.broker
    registerBrokerGauges(telemetry, nodeId, () => this.health.notReady === null)
    const directory = await DataDirectory.open(this.#ports.disk, {
      nodeId,
      clusterId,
      newClusterId: () => newClusterId(crypto),
      isJoining: hasPeers(settings.broker),
      encryption: this.#ports.diskEncryption,
    })
    this.#directory = directory
    const { disk } = directory
    this.#ports = { ...this.#ports, disk }
    const { member, fresh } = await this.#openMember(directory)
    // Recovery deletes what this image lacks, so it must have caught up and must not change.
    const image = member.image()
    this.#applyBrokerSettings(image)
    const tools = { crypto, compression }
    const marks = new RestartMarks(disk, { settings, telemetry, image })
    await marks.load({
      bootId: this.#options.bootId ?? null,
      diskId: member.diskId,
      isLogRebuilt: member.isLogRebuilt,
      wasClean: directory.wasClean,
      incarnation: member.incarnation,
    })
    const store = await LogStore.open(
      { disk, clock, crypto, telemetry },
      logStoreOptions(this.#options),
      {
        clean: directory.wasClean,
        hasProofs: directory.hasProofs,
        isSameBoot: marks.isSameBoot,
        onLoss: (loss) => marks.onLoss(loss),
        settingsOf: ({ topicId, index }) => {
          const isRecovering = this.#partitions === null
          const current = isRecovering ? image : member.image()
          const found = Partitions.logSettingsOf(current, settings, topicId, index)
          return (
            found && openingSettings(found, isRecovering && marks.mayBeTorn({ topicId, index }))
          )
        },
        topicName: (topicId) => member.image().topicById(topicId)?.name ?? topicId,
      },
      (error) => this.#fail(error),
    )
    this.#store = store
    await directory.recordProofs()
    const { supervisor } = this
    this.#audit = await openAudit(this.#ports, settings)
    const stores = (await this.#ports.openStores?.()) ?? []
    const ports = { ...this.#ports, stores, member }
    this.#tiering = await Tiering.open(ports, settings, directory.clusterId, supervisor)
    const startup = { store, settings, telemetry, image }
    await removeOrphans(startup)
    await marks.save(store.damage)
    for (const path of directory.repaired) store.damage.restored(path)
    const { incomplete } = marks
    const tier = this.#tiering?.tier ?? null
    const partitions = new Partitions({
      ...startup,
      supervisor,
      tier,
      tools,
      incomplete,
      fresh,
      member,
    })
    this.#partitions = partitions
    this.#onMetadata(imageDelta(image, member.image()), partitions)
    member.subscribe((delta) => this.#onMetadata(delta, partitions))
    warnInvalidSettings(member.image(), settings, telemetry)
    const fileChecks = sharedFileChecks({ store, member, directory, incomplete })
    const { peers } = member
    this.#scrubber = new Scrubber({ ...startup, partitions, peers, supervisor, fileChecks })
    await this.#serve(member, partitions)
  }

  async #openMember(
    directory: DataDirectory,
  ): Promise<{ readonly member: ClusterMember; readonly fresh: FreshPartitions }> {
    const { crypto, network, internalNetwork = network } = this.#ports
    const options = { ...this.#options, onFailure: (error: Error) => this.#fail(error) }
    const ports = { ...this.#ports, network: internalNetwork }
    const member = new ClusterMember(ports, memberOptions(options, directory, crypto))
    this.#member = member
    const { incarnation } = member
    const fresh = new FreshPartitions({ id: options.settings.broker.nodeId, incarnation })
    member.subscribe((delta, isSnapshot) => fresh.apply(delta, isSnapshot))
    try {
      options.signal?.throwIfAborted()
      await member.open()
      return { member, fresh }
    } catch (error) {
      this.#isLogUntouched = true
      throw error
    }
  }

  async #serve(member: ClusterMember, partitions: Partitions): Promise<void> {
    const { controller, identity } = member
    const { clock, crypto, compression, telemetry, disk } = this.#ports
    const { settings, hostName, dataDirectory } = this.#options
    const { nodeId } = settings.broker
    const security = createSecurity(this.#ports, {
      settings,
      member,
      audit: this.#audit?.log ?? NO_AUDIT,
      background: (name, work) => this.supervisor.watch(name, work),
    })
    this.#security = security
    const { authentication, guard, quotas, audit } = security
    const groups = new GroupCoordinator(groupLimits(settings), {
      clock,
      crypto,
      compression,
      telemetry,
      isDeleted: (topic, topicId) => isDeletedTopic(member.image(), topic, topicId),
      log: offsetsLog(partitions, clock, {
        timeoutMs: () => settings.broker.offsetsCommitTimeoutMs,
        batchBytesMax: () => {
          const configs = member.image().topicByName(OFFSETS_TOPIC)?.configs ?? new Map()
          return settings.topic(configs).messageBytesMax
        },
      }),
    })
    this.#groups = groups
    const seriesMax = settings.broker.metricsSeriesMax
    registerStateGauges(telemetry, { partitions, groups, seriesMax })
    const { peers } = member
    const coordinators = new Coordinators({ groups, peers, clock, image: () => member.image() })
    const creator = new TopicCreator({
      controller,
      settings: () => settings.broker,
      brokerCount: () => member.image().state.brokers.size,
      background: (name, work) => this.supervisor.watch(name, work),
    })
    this.#upstream = new ClusterUpstream({
      member,
      forwarded: forwardedMetric(telemetry),
      partitions,
      clock,
      controller,
      creator,
      groups,
      memory: new ResponseMemory(settings.broker.queuedResponseBytesMax),
      produced: produceMetrics(telemetry),
      fetched: pathMetrics(telemetry, 'fetch'),
      mayBeBehind: () => this.#tiering?.mayBeBehind ?? false,
      image: () => member.image(),
      settings: () => settings.broker,
      inherited: () => settings.inheritedByTopics(),
    })
    const listener = kafkaListener(this.#ports, this.#options, {
      partitions,
      quotas,
      guard,
      dispatch: new Dispatch(
        servedApis({
          clock,
          selfId: nodeId,
          settings,
          controller,
          partitions,
          groups,
          coordinators,
          guard,
          audit,
          telemetry,
          authentication,
          producerIds: new ProducerIds(() => controller.allocateProducerIds(identity)),
          creator,
          scrubber: must(this.#scrubber, 'A broker that serves has a scrubber'),
          failovers: watchFailovers(clock, member),
          leaders: leaderLookup(partitions),
          directory: dataDirectory,
          image: () => member.image(),
          nowMs: () => clock.wallMs(),
          describeQuorum: () => member.describeQuorum(),
          diagnose: this.#serveDiagnostics(member, partitions),
          volume: async () => ({ totalBytes: -1, usableBytes: await disk.freeBytes() }),
          archivingError: (topic) => this.#tiering?.errorOf(topic, partitions) ?? null,
        }),
        clock,
        telemetry,
      ),
    })
    this.#listener = listener
    const { address, endpoints } = await listener.open(
      security.listeners,
      settings.broker,
      hostName,
    )
    this.#address = address
    const { rack, hostLabel } = settings.broker
    await member.register({
      endpoints,
      rack,
      host: hostLabel ?? hostName,
      http: this.#options.http ?? null,
      predecessors: partitions.incarnations,
    })
    watchAddresses(member, settings, telemetry)
    partitions.start()
    this.#coordinators = coordinators
    coordinators.start()
    const tools = { crypto, compression }
    this.#maintenance = new Maintenance(partitions, { clock, telemetry, tools }, () =>
      member.image(),
    )
    this.supervisor.watch('upkeep', this.#maintenance.start(settings))
    this.#tiering?.start(partitions, {
      coordinators,
      security: security.http,
      upstream: this.#upstream.local,
    })
    this.#upstream.start()
    await authentication.start(this.#options.initialCredentials ?? [])
    this.#audit?.startShipping(controller, this.#upstream)
    this.#probes = new HealthProbes({ member, partitions, clock, settings })
    this.#probes.start(telemetry)
    this.#scrubber?.start()
    listener.serve()
    this.#ready = true
  }

  #serveDiagnostics(member: ClusterMember, partitions: Partitions): () => Promise<Diagnostics> {
    return serveDiagnostics({
      clock: this.#ports.clock,
      inspectMachine: this.#ports.inspectMachine,
      settings: this.#options.settings,
      peers: member.peers,
      image: () => member.image(),
      unarchivableTopics: () => this.#tiering?.failingTopics(partitions) ?? [],
    })
  }

  /** Forwards committed metadata changes to the other components. */
  #onMetadata(delta: ImageDelta, partitions: Partitions): void {
    const { image, before, removedTopics } = delta
    this.#tiering?.applied(delta)
    for (const { id } of removedTopics) {
      if (partitions.wasTiered(before, id)) this.#tiering?.topicRemoved(id)
    }
    if (delta.brokerConfigs) this.#applyBrokerSettings(image)
    partitions.apply(delta)
    this.#coordinators?.applied(delta)
  }

  #applyBrokerSettings(image: ClusterImage): void {
    const { settings } = this.#options
    settings.setDynamic({
      own: image.brokerConfigs(String(settings.broker.nodeId)),
      shared: image.brokerConfigs(''),
    })
  }

  #fail(error: Error): void {
    if (this.#failure !== null || this.#closing !== null) return
    this.#failure = this.supervisor.bug ?? error
    this.#ready = false
    this.#options.onFailure(this.#failure)
  }

  /** Drains, flushes and closes. Idempotent. A failed broker is not marked as cleanly stopped. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#ready = false
    let failure = this.#failure
    // Keep closing after an error, so that the process can exit.
    const attempt = async (close: () => Promise<void> | undefined): Promise<void> => {
      try {
        await this.#unlessStuck(close())
      } catch (error) {
        failure ??= this.supervisor.bug ?? asError(error)
      }
      failure ??= this.supervisor.bug
    }
    await attempt(() => this.#scrubber?.close())
    if (failure === null) await attempt(() => this.#audit?.stopShipping())
    await attempt(() => this.#tiering?.prepareToLeave(failure === null))
    if (failure === null) await attempt(() => this.#partitions?.handOver())
    await attempt(() => this.#member?.leave())
    await attempt(() => this.#upstream?.close())
    await attempt(() => this.#security?.authentication.close())
    await attempt(() => this.#listener?.close())
    await attempt(() => this.#tiering?.closeSnapshots(failure === null))
    this.supervisor.guard(() => this.#groups?.close())
    await attempt(() => this.#maintenance?.close())
    await attempt(() => this.#tiering?.close())
    await attempt(() => this.#partitions?.close())
    await attempt(() => this.#store?.close())
    await attempt(() => this.#member?.close())
    await attempt(() => this.#audit?.close())
    await attempt(() =>
      this.#isLogUntouched
        ? this.#directory?.closeUnused()
        : this.#directory?.close(failure === null, this.#store?.stopFile.exists),
    )
    this.#unwatchAssertions()
    if (failure !== null && failure !== this.#failure) throw failure
  }

  /** Waits for `closing`, but only briefly once the broker has halted. */
  async #unlessStuck(closing: Promise<void> | undefined): Promise<void> {
    const timeUp = Promise.withResolvers<undefined>()
    let cancel = this.supervisor.onHalt(() => {
      cancel = this.#ports.clock.after(HALTED_CLOSE_MS, () => timeUp.resolve(undefined))
    })
    await Promise.race([closing, timeUp.promise]).finally(() => cancel())
  }
}
