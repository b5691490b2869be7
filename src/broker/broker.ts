// Assembles one broker from its components and controls their startup and shutdown order. It also
// forwards metadata changes to them. All I/O goes through ports, which main.ts supplies.
//
//   open:  lock ▶ metadata ▶ log recovery ▶ listener ▶ leader epochs ▶ background work
//   close: gateway, listener ▶ groups ▶ background work ▶ log ▶ metadata ▶ lock
import { must } from '../base/assert.ts'
import { KafkaError, OperatingError, asError } from '../base/errors.ts'
import { MiB } from '../base/units.ts'
import { Controller } from '../cluster/controller.ts'
import type { ClusterImage } from '../cluster/image.ts'
import { MetadataNode } from '../cluster/metadata-node.ts'
import type { MetadataRecord } from '../cluster/records.ts'
import type { Settings } from '../config/settings.ts'
import { GroupCoordinator } from '../group/coordinator.ts'
import { LogStore } from '../log/store/log-store.ts'
import type { Cancel, Clock } from '../ports/clock.ts'
import type { Compression } from '../ports/compression.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { Disk } from '../ports/disk.ts'
import type { Network } from '../ports/network.ts'
import type { NamedStore } from '../tier/tier-store.ts'
import type { Telemetry } from '../ports/telemetry.ts'
import type { Upstream } from '../ports/upstream.ts'
import { servedApis } from './apis.ts'
import { controllerPolicy, warnInvalidSettings } from './metadata/config-view.ts'
import { DataDirectory } from './data-directory.ts'
import { Dispatch } from './kafka/dispatch.ts'
import { FetchPath } from './kafka/fetch-path.ts'
import { FetchSessions } from './kafka/fetch-session.ts'
import { FrameMemory } from './kafka/frame-memory.ts'
import { isDeletedTopic } from './groups/coordinators.ts'
import { groupLimits } from './groups/group-limits.ts'
import { KafkaListener } from './kafka/listener.ts'
import { offsetsLog } from './groups/offsets-log.ts'
import { withTopicNames } from './telemetry/topic-name-logger.ts'
import { leaderLookup } from './partitions/leader-lookup.ts'
import { Partitions } from './partitions/partitions.ts'
import { pathMetrics, produceMetrics } from './telemetry/path-metrics.ts'
import { ProducePath } from './kafka/produce-path.ts'
import { ProducerIds } from './metadata/producer-ids.ts'
import { ResponseMemory } from './kafka/response-memory.ts'
import { Tiering } from './tier/tiering.ts'
import { OFFSETS_TOPIC, TopicCreator } from './metadata/topic-creator.ts'
import { Maintenance } from './partitions/maintenance.ts'
import { ListenerView } from './metadata/topic-view.ts'
import { BrokerUpstream } from './upstream/broker-upstream.ts'

/** Interval between deadline checks of pending Produce requests. */
const EXPIRE_EVERY_MS = 100
const READ_CACHE_BYTES = 32 * MiB
const INDEX_CACHE_BYTES = 16 * MiB
const JOURNAL_FILES_TARGET = 4

/** The platform services that a broker needs. */
export interface BrokerPorts {
  readonly disk: Disk
  readonly network: Network
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression: Compression
  readonly telemetry: Telemetry
  /**
   * Opens the object stores, default store first. Null if tiering is off. Called only after the
   * data directory is locked, because a store may be located inside it.
   */
  readonly openStores: (() => Promise<readonly NamedStore[]>) | null
}

/** Options of `Broker.open`. */
export interface BrokerOptions {
  readonly settings: Settings
  /** Absolute path of the data directory, as reported by DescribeLogDirs. */
  readonly dataDirectory: string
  readonly hostName: string
  /** File descriptor budgets. Unlimited if absent. */
  readonly descriptors?: {
    /** Kafka connections. */
    readonly connections: number
    /** Segment files that are open at the same time. */
    readonly segments: number
  }
  /** Called at most once, on a fatal error. The process should then exit. */
  onFailure(error: Error): void
}

/** A running broker. */
export class Broker {
  readonly #ports: BrokerPorts
  readonly #options: BrokerOptions
  #directory: DataDirectory | null = null
  #metadata: MetadataNode | null = null
  #store: LogStore | null = null
  #groups: GroupCoordinator | null = null
  #listener: KafkaListener | null = null
  #upstream: BrokerUpstream | null = null
  #partitions: Partitions | null = null
  #cancelExpiry: Cancel = () => undefined
  #maintenance: Maintenance | null = null
  #tiering: Tiering | null = null
  #address = { host: '', port: 0 }
  #ready = false
  #failure: Error | null = null
  #closing: Promise<void> | null = null

  private constructor(ports: BrokerPorts, options: BrokerOptions) {
    const nameOf = (id: string): string | undefined => this.#metadata?.image().topicById(id)?.name
    this.#ports = { ...ports, telemetry: withTopicNames(ports.telemetry, nameOf) }
    this.#options = options
  }

  /** Starts a broker and resolves once it serves clients. Cleans up and throws on failure. */
  static async open(ports: BrokerPorts, options: BrokerOptions): Promise<Broker> {
    const broker = new Broker(ports, options)
    try {
      await broker.#open()
      return broker
    } catch (error) {
      broker.#failure ??= new OperatingError('closed', 'The broker did not start', error)
      await broker.close()
      throw error
    }
  }

  /** The bound address of the Kafka listener. */
  get address(): { readonly host: string; readonly port: number } {
    return this.#address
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
      notReady: this.#ready ? null : closing,
      diskFull: this.#store?.full ?? false,
    }
  }

  get partitions(): Partitions | null {
    return this.#partitions
  }

  get store(): LogStore | null {
    return this.#store
  }

  /** The upstream for a gateway in the same process. */
  get upstream(): Upstream {
    return must(this.#upstream, 'A broker that serves has an upstream')
  }

  async #open(): Promise<void> {
    const { disk, clock, crypto, compression, telemetry } = this.#ports
    const { settings } = this.#options
    const { nodeId, clusterId } = settings.broker
    const directory = await DataDirectory.open(disk, {
      nodeId,
      clusterId,
      newClusterId: () => newClusterId(crypto),
    })
    this.#directory = directory
    const metadata = await MetadataNode.open({
      disk,
      clock,
      crypto,
      nodeId,
      onApplied: (records, image, before) => this.#onMetadataApplied(records, image, before),
      onFailure: (error) => this.#fail(error),
    })
    this.#metadata = metadata
    const tools = { crypto, compression }
    const values = settings.broker
    const store = await LogStore.open(
      { disk, clock, crypto, telemetry },
      {
        cacheBytes: values.cacheBytes,
        readCacheBytes: READ_CACHE_BYTES,
        indexCacheBytes: INDEX_CACHE_BYTES,
        diskReserveBytes: values.diskReserveBytes,
        openFilesMax: this.#options.descriptors?.segments ?? Infinity,
        journal: {
          fileBytes: values.journalFileBytes,
          filesTarget: Math.min(JOURNAL_FILES_TARGET, values.journalFilesMax),
          filesMax: values.journalFilesMax,
          reserveBytes: values.diskReserveBytes,
        },
      },
      {
        clean: directory.wasClean,
        settingsOf: ({ topicId, index }) =>
          Partitions.logSettingsOf(metadata.image(), settings, topicId, index),
        topicName: (topicId) => metadata.image().topicById(topicId)?.name ?? topicId,
      },
      (error) => this.#fail(error),
    )
    this.#store = store
    const background = (name: string, work: Promise<void>): void => this.#background(name, work)
    const stores = (await this.#ports.openStores?.()) ?? []
    const ports = { ...this.#ports, stores }
    this.#tiering = await Tiering.open(ports, settings, directory.clusterId, background)
    const partitions = new Partitions({
      store,
      tier: this.#tiering?.tier ?? null,
      tools,
      settings,
      nodeId,
      image: () => metadata.image(),
    })
    this.#partitions = partitions
    await partitions.removeOrphanedTopics()
    const controller = new Controller(
      metadata,
      controllerPolicy(settings, () => crypto.uuid()),
      () => new Promise((resolve) => void clock.after(0, resolve)),
    )
    this.#applyBrokerSettings(metadata.image())
    warnInvalidSettings(metadata.image(), settings, telemetry)
    await this.#serve(directory, metadata, controller, partitions)
  }

  async #serve(
    directory: DataDirectory,
    metadata: MetadataNode,
    controller: Controller,
    partitions: Partitions,
  ): Promise<void> {
    const { clock, crypto, compression, telemetry, network, disk } = this.#ports
    const { settings, hostName, dataDirectory } = this.#options
    const { nodeId } = settings.broker
    const groups = new GroupCoordinator(groupLimits(settings), {
      clock,
      crypto,
      compression,
      telemetry,
      isDeleted: (topic, topicId) => isDeletedTopic(metadata.image(), topic, topicId),
      log: offsetsLog(partitions, clock, {
        timeoutMs: () => settings.broker.offsetsCommitTimeoutMs,
        batchBytesMax: () => {
          const configs = metadata.image().topicByName(OFFSETS_TOPIC)?.configs ?? new Map()
          return settings.topic(configs).messageBytesMax
        },
      }),
    })
    this.#groups = groups
    await controller.formatCluster(directory.clusterId)
    const identity = { id: nodeId, epoch: -1 }
    const creator = new TopicCreator({
      controller,
      settings: () => settings.broker,
      liveBrokers: () => metadata.image().liveBrokers().length,
      background: (name, work) => this.#background(name, work),
    })
    this.#upstream = new BrokerUpstream({
      partitions,
      clock,
      controller,
      creator,
      groups,
      memory: new ResponseMemory(settings.broker.queuedResponseBytesMax),
      produced: produceMetrics(telemetry),
      fetched: pathMetrics(telemetry, 'fetch'),
      mayBeBehind: () => this.#tiering?.mayBeBehind ?? false,
      image: () => metadata.image(),
      settings: () => settings.broker,
      inherited: () => settings.inheritedByTopics(),
    })
    const listener = this.#makeListener(partitions, {
      dispatch: new Dispatch(
        servedApis({
          selfId: nodeId,
          settings,
          controller,
          partitions,
          groups,
          producerIds: new ProducerIds(() => controller.allocateProducerIds(identity)),
          creator,
          leaders: leaderLookup(partitions),
          directory: dataDirectory,
          image: () => metadata.image(),
          nowMs: () => clock.wallMs(),
          volume: async () => ({ totalBytes: -1, usableBytes: await disk.freeBytes() }),
          archivingError: (topic) => this.#tiering?.errorOf(topic, partitions) ?? null,
        }),
        clock,
        telemetry,
      ),
    })
    this.#listener = listener
    const { address, endpoints } = await listener.open(network, settings.broker, hostName)
    this.#address = address
    const registration = {
      id: nodeId,
      clusterId: directory.clusterId,
      incarnation: crypto.uuid(),
      endpoints,
      rack: settings.broker.rack,
      host: settings.broker.hostLabel ?? hostName,
    }
    identity.epoch = (await controller.registerBroker(registration)).epoch
    await controller.setFenced(identity, false)
    groups.start()
    this.#leadGroups(metadata.image())
    this.#expire(partitions)
    const tools = { crypto, compression }
    this.#maintenance = new Maintenance(partitions, { clock, telemetry, tools }, () =>
      metadata.image(),
    )
    this.#background('upkeep', this.#maintenance.start(settings))
    this.#tiering?.start(partitions, {
      groups,
      upstream: this.#upstream,
      image: () => metadata.image(),
    })
    listener.serve()
    this.#ready = true
  }

  #makeListener(partitions: Partitions, paths: { readonly dispatch: Dispatch }): KafkaListener {
    const { clock, crypto, telemetry } = this.#ports
    const values = this.#options.settings.broker
    const responseMemory = new ResponseMemory(values.queuedResponseBytesMax)
    return new KafkaListener(
      {
        produce: new ProducePath({ partitions, clock, metrics: produceMetrics(telemetry) }),
        fetch: new FetchPath({
          partitions,
          sessions: new FetchSessions(crypto, values.fetchSessionsMax),
          clock,
          memory: responseMemory,
          bytesMax: values.fetchBytesMax,
          archivedWaitMs: () => this.#options.settings.broker.archivedFetchMaxWaitMs,
          metrics: pathMetrics(telemetry, 'fetch'),
          reach: (id, advertised) => {
            const image = this.#metadata?.image()
            const { nodeId } = values
            return image && new ListenerView(image, nodeId, advertised).reach(id)
          },
        }),
        dispatch: paths.dispatch,
        log: partitions.store,
        frames: new FrameMemory(values.queuedRequestBytesMax),
        responseMemory,
        limits: {
          requestBytesMax: values.requestBytesMax,
          requestsInFlightMax: values.connectionRequestsMax,
          queuedBytesMax: values.connectionResponseBytesMax,
        },
      },
      clock,
      telemetry,
      {
        connectionsMax: values.connectionsMax,
        connectionsPerIpMax: values.connectionsPerIpMax,
        descriptorsMax: this.#options.descriptors?.connections ?? Infinity,
        idleMaxMs: values.connectionIdleMaxMs,
      },
    )
  }

  /** Forwards committed metadata changes to the other components. */
  #onMetadataApplied(
    records: readonly MetadataRecord[],
    image: ClusterImage,
    before: ClusterImage,
  ): void {
    const partitions = this.#partitions
    if (partitions === null) return
    const deleted = new Set<string>()
    this.#tiering?.applied(records)
    for (const record of records) {
      if (record.kind === 'removeTopic') {
        const name = before.topicById(record.topicId)?.name
        if (partitions.wasTiered(before, record.topicId)) {
          this.#tiering?.topicRemoved(record.topicId)
        }
        this.#background('remove topic', partitions.topicRemoved(record.topicId))
        if (name !== undefined) deleted.add(name)
        if (name === OFFSETS_TOPIC) this.#leadGroups(image)
      } else if (record.kind === 'config' && record.owner === 'topic') {
        partitions.configChanged(record.ownerId)
      } else if (record.kind === 'config') {
        this.#applyBrokerSettings(image)
        partitions.defaultsChanged()
      } else if (record.kind === 'partition') {
        const topic = image.topicById(record.topicId)
        if (topic?.name === OFFSETS_TOPIC) this.#leadGroups(image)
      }
    }
    if (deleted.size > 0) this.#groups?.topicsDeleted(deleted)
  }

  #applyBrokerSettings(image: ClusterImage): void {
    const { settings } = this.#options
    settings.setDynamic({
      own: image.brokerConfigs(String(settings.broker.nodeId)),
      shared: image.brokerConfigs(''),
    })
  }

  /** Becomes coordinator for the offsets partitions that this broker leads. */
  #leadGroups(image: ClusterImage): void {
    const partitions = image.topicByName(OFFSETS_TOPIC)?.partitions
    const groups = this.#groups
    groups?.resize(partitions?.size ?? 0)
    for (const { index, leader } of partitions?.values() ?? []) {
      if (leader === this.#options.settings.broker.nodeId) groups?.lead(index)
    }
  }

  #expire(partitions: Partitions): void {
    const { clock } = this.#ports
    partitions.expire(clock.monotonicMs())
    this.#cancelExpiry = clock.after(EXPIRE_EVERY_MS, () => this.#expire(partitions))
  }

  #background(name: string, work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      const level = error instanceof KafkaError ? 'warn' : 'error'
      this.#ports.telemetry.log(level, 'background work failed', { name, error: String(error) })
    })
  }

  #fail(error: Error): void {
    if (this.#failure !== null || this.#closing !== null) return
    this.#failure = error
    this.#ready = false
    this.#options.onFailure(error)
  }

  /** Drains, flushes and closes. Idempotent. A failed broker is not marked as cleanly stopped. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#ready = false
    this.#cancelExpiry()
    let failure = this.#failure
    // Keep closing after an error, so that the process can exit.
    const attempt = async (close: () => Promise<void> | undefined): Promise<void> => {
      try {
        await close()
      } catch (error) {
        failure ??= asError(error)
      }
    }
    await attempt(() => this.#upstream?.close())
    await attempt(() => this.#listener?.close())
    await attempt(() => this.#tiering?.closeSnapshots(failure === null))
    this.#groups?.close()
    await attempt(() => this.#maintenance?.close())
    await attempt(() => this.#tiering?.close())
    await attempt(() => this.#store?.close())
    await attempt(() => this.#metadata?.close())
    await attempt(() => this.#directory?.close(failure === null, this.#store?.stopFile.exists))
    if (failure !== null && failure !== this.#failure) throw failure
  }
}

/** Generates 22 random alphanumeric characters, the length of a Kafka cluster id. */
function newClusterId(crypto: Crypto): string {
  const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789'
  let id = ''
  for (const byte of crypto.randomBytes(22)) id += alphabet.charAt(byte % alphabet.length)
  return id
}
