// The Kafka client of the command line and the operator. It tracks brokers and partition leaders
// and keeps one connection per broker. Leaders stay cached until a caller invalidates them. The
// files in admin/ and records/ build the requests.
//
// A hung broker closes no connection. If a response is late, the client asks another broker whether
// the cluster has dropped this one, and then fails its requests so that callers retry.
//
// The client uses the broker's message tables, so it needs no dependency and preserves every byte.
// It negotiates API versions and also works with other Kafka brokers.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, UsageError } from '../../base/errors.ts'
import type { MetadataResponse, MetadataResponseTopic } from '../../wire/messages/03-metadata.ts'
import type { Input } from '../../wire/schema.ts'
import { addressText, type Address } from '../../ports/network.ts'
import { findCoordinator, metadata } from './apis.ts'
import type { Dialer, Operation } from '../../kafka-connection/dialer.ts'
import { BrokerConnection } from '../../kafka-connection/connection.ts'
import { dialerOf, type ClientSecurity } from './dialer.ts'
import { commandLine } from '../shell.ts'
import { check, retrying } from './retry.ts'

const KEY_TYPES = { group: 0, transaction: 1 }
/** A response counts as late after this long. Also the interval between checks. */
const LATE_MS = 1_000

/** A broker of the cluster. */
export interface Broker extends Address {
  readonly nodeId: number
}

/** The leader of each partition, by partition index. -1 means no leader. */
export interface TopicLayout {
  readonly name: string
  readonly leaders: readonly number[]
}

/** A cluster client that opens connections on demand. The caller must close it. */
export class Client {
  /** Aborted when the user interrupts the command. Cancels long waits. */
  readonly stopped: AbortSignal
  /** How often `callAny` has given up on a broker, which may still have carried the request out. */
  resends = 0
  /** The address that last responded to `callAny`, at first a bootstrap address. */
  #preferred: Address
  readonly #bootstrap: readonly Address[]
  readonly #dialer: Dialer
  readonly #connections = new Map<string, Promise<BrokerConnection>>()
  /** The latest established connection to each address. */
  readonly #established = new Map<string, BrokerConnection>()
  readonly #topics = new Map<string, TopicLayout>()
  #brokers = new Map<number, Broker>()
  #brokersMax = 0
  #controllerId = -1
  /** The connections that are still opening. A hung broker would delay the exit. */
  readonly #opening = new Set<BrokerConnection>()
  #watchdog: NodeJS.Timeout | undefined
  #isClosed = false

  private constructor(
    bootstrap: readonly Address[],
    stopped: AbortSignal,
    security: ClientSecurity,
  ) {
    this.#preferred = must(bootstrap[0], 'A client needs a bootstrap address')
    this.#bootstrap = bootstrap
    this.#dialer = dialerOf(security)
    this.stopped = stopped
  }

  /** Connects to the first reachable address and discovers the other brokers. */
  static async connect(
    bootstrap: Address | readonly Address[],
    stopped: AbortSignal,
    security: ClientSecurity = {},
  ): Promise<Client> {
    const client = new Client([bootstrap].flat(), stopped, security)
    await client.metadata([])
    client.#watchdog = setInterval(() => client.#checkLate(), LATE_MS).unref()
    return client
  }

  /** Closes every connection for good; idempotent. */
  close(): void {
    this.#isClosed = true
    this.interrupt()
  }

  /** Fails the pending requests. Later ones reconnect, so a stopped command can clean up. */
  interrupt(): void {
    for (const connection of [...this.#opening, ...this.#established.values()]) connection.close()
    clearInterval(this.#watchdog)
    this.#connections.clear()
  }

  /** The brokers in the latest Metadata response. */
  get brokers(): readonly Broker[] {
    return [...this.#brokers.values()]
  }

  /** Fetches metadata for `names`, or all topics if null. Caches the brokers and controller. */
  async metadata(names: readonly string[] | null): Promise<MetadataResponse> {
    const response = await this.callAny(metadata, {
      topics: names === null ? null : names.map((name) => ({ name })),
      allowAutoTopicCreation: false,
    })
    this.#remember(response)
    return response
  }

  #remember(response: MetadataResponse): void {
    this.#controllerId = response.controllerId
    this.#brokers = new Map(
      response.brokers.map(({ nodeId, host, port }) => [nodeId, { nodeId, host, port }]),
    )
    this.#brokersMax = Math.max(this.#brokersMax, this.#brokers.size)
  }

  #checkLate(): void {
    const late = [...this.#established.values()].filter(({ waitingMs }) => waitingMs > LATE_MS)
    if (late.length === 0 || this.#brokersMax < 2) return
    const addresses = new Set(late.map(({ address }) => addressText(address)))
    // Ask two, because the bootstrap address may be another name of the first.
    const others = this.brokers.filter((broker) => !addresses.has(addressText(broker)))
    for (const other of others.slice(0, 2)) {
      this.#closeDropped(late, other).catch(() => undefined) // the next check asks again
    }
  }

  /** Closes the late connections to brokers that `other` no longer lists. */
  async #closeDropped(late: readonly BrokerConnection[], other: Address): Promise<void> {
    const asked = await this.#connection(other)
    this.#remember(await asked.call(metadata, { topics: [], allowAutoTopicCreation: false }))
    if (this.#brokers.size === this.#brokersMax) return
    this.#preferred = other
    const live = new Set(this.brokers.map(addressText))
    for (const connection of late) {
      if (!live.has(addressText(connection.address))) connection.close('it does not respond')
    }
  }

  /** Returns a topic's leaders, cached until `invalidate`. Throws KafkaError if it is unknown. */
  async layout(name: string): Promise<TopicLayout> {
    const cached = this.#topics.get(name)
    if (cached !== undefined) return cached
    const topic = await retrying(this.stopped, async () => {
      const [found] = (await this.metadata([name])).topics
      checkTopic(found, name)
      return found
    })
    const leaders = new Array<number>(topic.partitions.length).fill(-1)
    for (const { partitionIndex, leaderId } of topic.partitions) leaders[partitionIndex] = leaderId
    const layout = { name, leaders }
    this.#topics.set(name, layout)
    return layout
  }

  /** Drops the cached leaders of a topic. */
  invalidate(name: string): void {
    this.#topics.delete(name)
  }

  /** Returns a connection to the partition leader. Throws `retry` if there is no leader. */
  async leaderOf(topic: string, partition: number): Promise<BrokerConnection> {
    const { leaders } = await this.layout(topic)
    const leader = leaders[partition]
    if (leader === undefined) {
      const last = String(leaders.length - 1)
      throw new UsageError(`${topic} has partitions 0 to ${last}, not ${String(partition)}`)
    }
    try {
      if (leader >= 0) return await this.node(leader)
    } catch (error) {
      this.invalidate(topic)
      throw error
    }
    this.invalidate(topic)
    throw new OperatingError('retry', `Partition ${topic}-${String(partition)} has no leader now`)
  }

  /** Returns a connection to a broker. Throws `retry` if the broker is unavailable. */
  async node(nodeId: number): Promise<BrokerConnection> {
    let broker = this.#brokers.get(nodeId)
    if (broker === undefined) {
      await this.metadata([])
      broker = this.#brokers.get(nodeId)
    }
    if (broker === undefined) {
      throw new OperatingError('retry', `Broker ${String(nodeId)} is not in the cluster now`)
    }
    return this.#connection(broker)
  }

  /** Sends a request to the first reachable broker. */
  async callAny<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<Response> {
    let failure: OperatingError | undefined
    for (const address of new Set([this.#preferred, ...this.brokers, ...this.#bootstrap])) {
      try {
        const connection = await this.#connection(address)
        const response = await connection.call(operation, body)
        this.#preferred = address
        return response
      } catch (error) {
        if (!(error instanceof OperatingError) || error.kind !== 'retry') throw error
        this.resends += 1
        // A broker that is down says less than one that rejects the client.
        if (failure === undefined || (isDown(failure) && !isDown(error))) failure = error
      }
    }
    throw failure ?? new OperatingError('retry', 'No broker is available')
  }

  /** Sends a request to the controller. If it is unreachable, any broker forwards the request. */
  async callController<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<Response> {
    if (!this.#brokers.has(this.#controllerId)) return this.callAny(operation, body)
    const connection = await this.node(this.#controllerId).catch(() => null)
    return connection?.call(operation, body) ?? this.callAny(operation, body)
  }

  /** Returns a connection to the coordinator of a group or a transactional id. */
  async coordinatorOf(
    key: string,
    kind: keyof typeof KEY_TYPES = 'group',
  ): Promise<BrokerConnection> {
    const response = await this.callAny(findCoordinator, {
      key,
      keyType: KEY_TYPES[kind],
      coordinatorKeys: [key],
    })
    const found = response.coordinators[0] ?? response
    check(found.errorCode, `Cannot find the coordinator of ${kind} ${key}`, found.errorMessage)
    return this.#connection({ host: found.host, port: found.port })
  }

  async #connection(address: Address): Promise<BrokerConnection> {
    // A request that `close` has failed would reconnect, and keep the process alive.
    if (this.#isClosed) throw new OperatingError('closed', 'The client is closed')
    const key = addressText(address)
    const cached = this.#connections.get(key)
    if (cached !== undefined) {
      const connection = await cached
      if (connection.isUsable) return connection
      // Another caller may have replaced the connection during the await.
      if (this.#connections.get(key) === cached) this.#connections.delete(key)
      return this.#connection(address)
    }
    const connection = new BrokerConnection(this.#dialer, address)
    this.#opening.add(connection)
    const opening = connection.open().then(() => connection)
    this.#connections.set(key, opening)
    try {
      await opening
      this.#established.set(key, connection)
      return connection
    } catch (error) {
      if (this.#connections.get(key) === opening) this.#connections.delete(key)
      throw error
    } finally {
      this.#opening.delete(connection)
    }
  }
}

const isDown = ({ cause }: Error): boolean =>
  (cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED'

/** Throws KafkaError if the topic is missing or its metadata has an error code. */
export function checkTopic(
  topic: MetadataResponseTopic | undefined,
  name: string,
): asserts topic is MetadataResponseTopic {
  if (topic === undefined || topic.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
    const create = commandLine('stratalog', 'topic', 'create', name)
    throw new KafkaError(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      `There is no topic ${name}; create it with: ${create}`,
    )
  }
  check(topic.errorCode, `Cannot describe topic ${name}`)
}
