// A small Kafka client on the simulated network. `call`, `produceTo` and `fetchFrom` send one
// request to a given broker. The other methods find the right broker and retry for a minute.
import { must } from '../../src/base/assert.ts'
import { ErrorCode, errorName } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Network } from '../../src/ports/network.ts'
import type { PartitionProduceResponse } from '../../src/wire/messages/00-produce.ts'
import type { PartitionData } from '../../src/wire/messages/01-fetch.ts'
import type { MetadataResponsePartition } from '../../src/wire/messages/03-metadata.ts'
import type { Input } from '../../src/wire/schema.ts'
import type { Pair } from '../broker/fixture.ts'
import { Api, fetchBody, produceBody } from '../broker/requests.ts'
import type { FetchOptions, TopicRef } from '../broker/requests.ts'
import { KafkaConnection } from './kafka-connection.ts'
import { hostOf } from './machine.ts'
import { decodeBatches, encodeBatch } from './records.ts'
import type { FetchedRecord } from './records.ts'

/** The error codes after which Kafka's clients retry. */
export const RETRIABLE: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.UNKNOWN_TOPIC_ID,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REPLICA_NOT_AVAILABLE,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
  ErrorCode.OFFSET_NOT_AVAILABLE,
  ErrorCode.NOT_CONTROLLER,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
])

/** Whether a client retries after `error`. */
export const isRetriable = (error: unknown): boolean =>
  error instanceof KafkaError ? RETRIABLE.has(error.code) : error instanceof OperatingError

interface Result {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Converts the error code of a response. */
export const errorOf = ({ errorCode, errorMessage }: Result): KafkaError =>
  new KafkaError(errorCode, `${errorName(errorCode)} ${errorMessage ?? ''}`.trim())

/** Returns `result`, or throws its error code as a KafkaError. */
export function succeeded<T extends Result>(result: T | undefined): T {
  const present = must(result, 'A response covers its request')
  if (present.errorCode !== ErrorCode.NONE) throw errorOf(present)
  return present
}

/** Options of a new topic. */
export interface TopicOptions {
  readonly partitions?: number
  /** The replication factor, or each partition's brokers. Defaults to at most 3. */
  readonly replicas?: number | readonly (readonly number[])[]
  readonly configs?: Readonly<Record<string, string>>
}

/** A client with one connection to each broker. */
export class SimClient {
  clientId = 'sim'
  /** A request without a response for this long closes its connection. */
  requestTimeoutMs = 10_000
  /** How long `retry` goes on, and how long it waits between attempts. */
  retries = { forMs: 60_000, backoffMs: 20 }
  readonly #network: Network
  readonly #clock: Clock
  readonly #bootstrap: () => readonly number[]
  readonly #connections = new Map<string, KafkaConnection>()
  readonly #hostOf: (broker: number) => string
  #turn = 0

  constructor(
    network: Network,
    clock: Clock,
    bootstrap: () => readonly number[],
    hostOfBroker: (broker: number) => string = hostOf,
  ) {
    this.#hostOf = hostOfBroker
    this.#network = network
    this.#clock = clock
    this.#bootstrap = bootstrap
  }

  /** Sends one request. Rejects with OperatingError `retry` if no response arrives. */
  call<Q, R>(broker: number, api: Pair<Q, R>, version: number, body: Input<Q>): Promise<R> {
    const host = this.#hostOf(broker)
    let connection = this.#connections.get(host)
    if (connection === undefined || connection.isClosed) {
      connection = new KafkaConnection(this.#network, this.#clock, host)
      this.#connections.set(host, connection)
    }
    return connection.call(api, version, body, this.requestTimeoutMs, this.clientId)
  }

  /** Returns the bootstrap brokers in turn. */
  anyBroker(): number {
    const ids = this.#bootstrap()
    return ids[this.#turn++ % ids.length] ?? 1
  }

  /** Repeats `attempt` while it fails with a retriable error. */
  async retry<T>(attempt: () => Promise<T>): Promise<T> {
    const deadlineMs = this.#clock.monotonicMs() + this.retries.forMs
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (!isRetriable(error) || this.#clock.monotonicMs() > deadlineMs) throw error
      }
      await new Promise<void>((resolve) => this.#clock.after(this.retries.backoffMs, resolve))
    }
  }

  /** Creates a topic. */
  createTopic(name: string, options: TopicOptions = {}): Promise<TopicRef> {
    const { partitions = 1, replicas = Math.min(3, this.#bootstrap().length) } = options
    const layout =
      typeof replicas === 'number'
        ? { numPartitions: partitions, replicationFactor: replicas }
        : {
            numPartitions: -1,
            replicationFactor: -1,
            assignments: replicas.map((brokerIds, partitionIndex) => ({
              partitionIndex,
              brokerIds,
            })),
          }
    const configs = Object.entries(options.configs ?? {}).map(([name, value]) => ({ name, value }))
    const body = { timeoutMs: 5000, topics: [{ name, configs, ...layout }] }
    return this.retry(async () => {
      const { topics } = await this.call(this.anyBroker(), Api.createTopics, 7, body)
      return { name, topicId: succeeded(topics[0]).topicId }
    })
  }

  /** Returns one broker's view of a partition. Throws if it knows no leader. */
  async describe(
    { name }: TopicRef,
    partition = 0,
    broker: number = this.anyBroker(),
  ): Promise<MetadataResponsePartition> {
    const body = { topics: [{ name }], allowAutoTopicCreation: false }
    const { topics } = await this.call(broker, Api.metadata, 12, body)
    const found = succeeded(topics[0]).partitions.find((one) => one.partitionIndex === partition)
    if (found !== undefined) return succeeded(found)
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `${name} lacks ${partition}`)
  }

  /** Returns the broker that considers itself the leader of a partition. */
  leaderOf(topic: TopicRef, partition = 0): Promise<number> {
    return this.retry(async () => {
      const { leaderId } = await this.describe(topic, partition)
      const isUp = this.#bootstrap().includes(leaderId)
      if (isUp && (await this.describe(topic, partition, leaderId)).leaderId === leaderId) {
        return leaderId
      }
      throw new OperatingError('retry', `Broker ${leaderId} no longer leads ${topic.name}`)
    })
  }

  /** Sends one Produce request with a batch, or with values that are also their keys. */
  async produceTo(
    broker: number,
    topic: TopicRef,
    values: readonly string[] | Uint8Array,
    options: Parameters<typeof produceBody>[2] = {},
  ): Promise<PartitionProduceResponse> {
    const toRecord = (value: string) => ({ key: value.slice(0, 64), value })
    const batch =
      values instanceof Uint8Array
        ? values
        : encodeBatch(values.map(toRecord), this.#clock.wallMs())
    const response = await this.call(broker, Api.produce, 13, produceBody(topic, batch, options))
    return must(response.responses[0]?.partitionResponses[0], 'A response covers its request')
  }

  /** Produces with acks=all and returns the base offset. A retry may duplicate the values. */
  produce(topic: TopicRef, values: readonly string[] | Uint8Array, partition = 0): Promise<number> {
    return this.retry(async () => {
      const leader = await this.leaderOf(topic, partition)
      return succeeded(await this.produceTo(leader, topic, values, { partition })).baseOffset
    })
  }

  /** Sends one Fetch request. `next` is the offset after the returned batches. */
  async fetchFrom(
    broker: number,
    topic: TopicRef,
    from: number,
    options: FetchOptions & { readonly rackId?: string } = {},
  ): Promise<Omit<PartitionData, 'records'> & { records: FetchedRecord[]; next: number }> {
    const body = { ...fetchBody(topic, from, options), rackId: options.rackId ?? '' }
    const { responses } = succeeded(await this.call(broker, Api.fetch, options.version ?? 16, body))
    const data = must(responses[0]?.partitions[0], 'A response covers its request')
    return { ...data, ...decodeBatches(data.records, from) }
  }

  /** Asks one broker for the log start offset or the high watermark. */
  async offsetFrom(
    broker: number,
    { name }: TopicRef,
    which: 'earliest' | 'latest',
    partitionIndex = 0,
  ): Promise<number> {
    const partitions = [{ partitionIndex, timestamp: which === 'latest' ? -1 : -2 }]
    const body = { replicaId: -1, topics: [{ name, partitions }] }
    const { topics } = await this.call(broker, Api.listOffsets, 7, body)
    return succeeded(topics[0]?.partitions[0]).offset
  }

  /** Reads a partition from its log start offset to its high watermark. */
  readAll(topic: TopicRef, partition = 0): Promise<FetchedRecord[]> {
    return this.retry(async () => {
      const leader = await this.leaderOf(topic, partition)
      const end = await this.offsetFrom(leader, topic, 'latest', partition)
      const records: FetchedRecord[] = []
      for (let at = await this.offsetFrom(leader, topic, 'earliest', partition); at < end;) {
        const page = await this.fetchFrom(leader, topic, at, { partition, maxWaitMs: 500 })
        records.push(...succeeded(page).records)
        at = page.next
      }
      return records
    })
  }

  /** Asks one broker for the coordinator of a group. */
  async coordinatorOf(key: string): Promise<number> {
    return succeeded(await this.call(this.anyBroker(), Api.findCoordinator, 3, { key })).nodeId
  }

  /** Closes all connections. The next request reconnects. */
  disconnect(): void {
    for (const connection of this.#connections.values()) connection.close('the client closed it')
  }
}
