// A transactional producer for scenarios on a simulated cluster. Each method returns the error code
// of its request, after retrying what Kafka's clients retry.
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { markerOf } from '../../../src/log/state/marker.ts'
import * as header from '../../../src/record/header.ts'
import type { TransactionState } from '../../../src/wire/messages/65-describe-transactions.ts'
import { Api, fetchBody, produceBody, type TopicRef } from '../../broker/requests.ts'
import { errorOf, RETRIABLE, succeeded, type SimClient } from '../../simulator/client.ts'
import { SimCluster, type SimClusterOptions } from '../../simulator/cluster.ts'
import { decodeBatches, encodeBatch } from '../../simulator/records.ts'

/** One instance of a producer, with its own connections. */
export class Producer {
  readonly client: SimClient
  readonly transactionalId: string
  /** The transaction version that it speaks. */
  version: number
  producerId = -1
  producerEpoch = -1
  sequences = new Map<string, number>()
  readonly #cluster: SimCluster

  constructor(cluster: SimCluster, transactionalId: string, version: number) {
    this.#cluster = cluster
    this.client = cluster.newClient('client')
    this.transactionalId = transactionalId
    this.version = version
  }

  get session(): { transactionalId: string; producerId: number; producerEpoch: number } {
    const { transactionalId, producerId, producerEpoch } = this
    return { transactionalId, producerId, producerEpoch }
  }

  /** A copy that keeps the current epoch and sequences, to send late messages. */
  ghost(): Producer {
    const copy = new Producer(this.#cluster, this.transactionalId, this.version)
    return Object.assign(copy, this.session, { sequences: new Map(this.sequences) })
  }

  coordinator(): Promise<number> {
    const { client } = this
    const body = { keyType: 1, key: this.transactionalId }
    return client.retry(
      async () =>
        succeeded(await client.call(client.anyBroker(), Api.findCoordinator, 3, body)).nodeId,
    )
  }

  /** Sends a request to the coordinator, and returns the first response that is final. */
  ask<R extends { readonly errorCode: number }>(send: (broker: number) => Promise<R>): Promise<R> {
    return this.client.retry(async () => final(await send(await this.coordinator())))
  }

  async init(transactionTimeoutMs = 60_000, version = 5): Promise<number> {
    const body = { ...this.session, transactionTimeoutMs }
    return this.#adopt(
      await this.ask((to) => this.client.call(to, Api.initProducerId, version, body)),
    )
  }

  async add({ name }: TopicRef, partitions = [0], version = 3): Promise<number> {
    const { errorCode } = await this.ask(async (to) => {
      const response = await this.client.call(to, Api.addPartitionsToTxn, version, {
        v3AndBelowTransactionalId: this.transactionalId,
        v3AndBelowProducerId: this.producerId,
        v3AndBelowProducerEpoch: this.producerEpoch,
        v3AndBelowTopics: [{ name, partitions }],
      })
      const [result] = response.resultsByTopicV3AndBelow[0]?.resultsByPartition ?? []
      return { errorCode: must(result, 'A response covers its request').partitionErrorCode }
    })
    return errorCode
  }

  /** The producer's next batch for a partition. */
  batch(topic: TopicRef, value: string, partition = 0, transactional = true): Uint8Array {
    const baseSequence = this.sequences.get(`${topic.name}/${partition}`) ?? 0
    return encodeBatch([{ key: 'k', value }], 1000, {
      ...this.session,
      baseSequence,
      transactional,
    })
  }

  /** Produces one record without adding its partition. */
  async produce(topic: TopicRef, value: string, partition = 0, version?: number): Promise<number> {
    const { client, transactionalId } = this
    const records = this.batch(topic, value, partition)
    const body = { ...produceBody(topic, records, { partition }), transactionalId }
    const { errorCode } = await client.retry(async () => {
      const leader = await client.leaderOf(topic, partition)
      const used = version ?? (this.version === 2 ? 13 : 10)
      const { responses } = await client.call(leader, Api.produce, used, body)
      return final(must(responses[0]?.partitionResponses[0], 'A response covers its request'))
    })
    const next = header.baseSequence(records, 0) + 1
    if (errorCode === 0) this.sequences.set(`${topic.name}/${partition}`, next)
    return errorCode
  }

  /** Writes one record to each of the partitions. Throws on any error. */
  async send(topic: TopicRef, value: string, partitions = [0]): Promise<void> {
    if (this.version === 1) succeeded({ errorCode: await this.add(topic, partitions) })
    const codes = await Promise.all(partitions.map((one) => this.produce(topic, value, one)))
    for (const errorCode of codes) succeeded({ errorCode })
  }

  async end(committed: boolean, version = this.version === 2 ? 5 : 3): Promise<number> {
    const body = { ...this.session, committed }
    return this.#adopt(await this.ask((to) => this.client.call(to, Api.endTxn, version, body)))
  }

  describe(): Promise<TransactionState> {
    const body = { transactionalIds: [this.transactionalId] }
    return this.ask(async (to) => {
      const { transactionStates } = await this.client.call(to, Api.describeTransactions, 0, body)
      return must(transactionStates[0], 'A response covers its request')
    })
  }

  /** Waits until the markers are written. */
  settled(): Promise<void> {
    const isDone = async (): Promise<boolean> =>
      (await this.describe()).transactionState.startsWith('Complete')
    return this.#cluster.until(isDone)
  }

  #adopt(response: { errorCode: number; producerId: number; producerEpoch: number }): number {
    if (response.errorCode !== ErrorCode.NONE || response.producerId < 0) return response.errorCode
    this.producerId = response.producerId
    this.producerEpoch = response.producerEpoch
    this.sequences.clear()
    return ErrorCode.NONE
  }
}

function final<R extends { readonly errorCode: number }>(response: R): R {
  if (RETRIABLE.has(response.errorCode)) throw errorOf(response)
  return response
}

/** A cluster with the topic `orders`. Broker N leads its partition N − 1. */
export class TransactionFixture {
  readonly cluster: SimCluster
  readonly topic: TopicRef

  constructor(cluster: SimCluster, topic: TopicRef) {
    this.cluster = cluster
    this.topic = topic
  }

  /** Returns an initialized producer. */
  async producer(version: number, id = 'app', timeoutMs = 60_000): Promise<Producer> {
    const producer = new Producer(this.cluster, id, version)
    succeeded({ errorCode: await producer.init(timeoutMs) })
    return producer
  }

  /** The values that a `read_committed` consumer sees, and the offsets hidden from it. */
  async read(partition = 0, topic = this.topic): Promise<{ values: string[]; lag: number }> {
    const { client } = this.cluster
    const aborting = new Set<number>()
    const values: string[] = []
    for (let from = 0; ;) {
      const fetched = await client.retry(async () => {
        const leader = await client.leaderOf(topic, partition)
        const body = fetchBody(topic, from, { partition, isolationLevel: 1 })
        const { responses } = await client.call(leader, Api.fetch, 16, body)
        return succeeded(responses[0]?.partitions[0])
      })
      const bytes = fetched.records ?? new Uint8Array(0)
      for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
        const batch = bytes.subarray(at, at + header.batchLength(bytes, at))
        from = header.uncheckedNextOffset(batch, 0)
        const producerId = header.producerId(batch, 0)
        const starts = ({ firstOffset }: { firstOffset: number }): boolean =>
          firstOffset === header.baseOffset(batch, 0)
        const aborted = fetched.abortedTransactions?.find(starts)
        if (aborted !== undefined) aborting.add(aborted.producerId)
        if (header.isControl(batch, 0)) {
          if (markerOf(batch, 0, batch.length)?.commit === false) aborting.delete(producerId)
        } else if (!aborting.has(producerId)) {
          values.push(...decodeBatches(batch, 0).records.map(({ value }) => value))
        }
      }
      if (bytes.length > 0 && from < fetched.lastStableOffset) continue
      return { values, lag: fetched.highWatermark - fetched.lastStableOffset }
    }
  }

  /** The committed values of a partition, once no transaction is open on it. */
  async committed(partition = 0, topic = this.topic): Promise<string[]> {
    await this.cluster.until(async () => (await this.read(partition, topic)).lag === 0)
    return (await this.read(partition, topic)).values
  }
}

/** Returns a test body that creates the topic and then runs `steps`. */
export const world =
  (
    options: SimClusterOptions & { readonly configs?: Record<string, string> },
    steps: (it: TransactionFixture, cluster: SimCluster) => Promise<void>,
  ) =>
  (): Promise<void> =>
    SimCluster.run(options, async (cluster) => {
      await cluster.sleep(3000)
      const ids = cluster.machines.map(({ id }) => id)
      const replicas = [0, 1, 2].map((at) => ids.map((_, i) => ((at + i) % ids.length) + 1))
      const { configs = {} } = options
      const topic = await cluster.client.createTopic('orders', { replicas, configs })
      await steps(new TransactionFixture(cluster, topic), cluster)
    })
