// Runs the HTTP client's Queue against a simulated cluster, with its timers in virtual time.
import { vi } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { must } from '../../../src/base/assert.ts'
import { Queue, type Handler, type QueueOptions } from '../../../src/client/client.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Cancel } from '../../../src/ports/clock.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { SimCluster, type SimClusterOptions } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { GROUP } from './consumer.ts'
import { startProcess, type Process } from './process.ts'

/** A cluster with the topic `jobs`, which broker 1 leads. */
export class QueueFixture {
  readonly cluster: SimCluster
  readonly topic: TopicRef
  readonly #crypto = createCrypto()

  private constructor(cluster: SimCluster, topic: TopicRef) {
    this.cluster = cluster
    this.topic = topic
  }

  static run(
    { configs = {}, ...options }: SimClusterOptions & { configs?: Record<string, string> },
    scenario: (yard: QueueFixture, cluster: SimCluster) => Promise<void>,
  ): Promise<void> {
    const { brokers = 1 } = options
    return SimCluster.run({ limitMs: 3_600_000, ...options, brokers }, async (cluster) => {
      const replicas = [[1, 2, 3].slice(0, brokers)]
      const topic = await cluster.client.createTopic('jobs', { replicas, configs })
      await cluster.sleep(2000)
      vi.stubGlobal('setTimeout', (run: () => void, ms = 0) => cluster.clock.after(ms, run))
      vi.stubGlobal('clearTimeout', (cancel?: Cancel) => cancel?.())
      await scenario(new QueueFixture(cluster, topic), cluster).finally(() => vi.unstubAllGlobals())
    })
  }

  /** Calls the gateway of the last running broker. */
  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    await this.cluster.sleep(1)
    const { broker, clock } = must(this.cluster.running.at(-1), 'A broker runs')
    const { upstream, queues } = broker
    const ports = { crypto: this.#crypto, compression: TOOLS.compression, clock }
    const failed = (error: unknown): never => {
      throw error
    }
    const deps = { ...ports, limits: GATEWAY_LIMITS, failed, upstream, queues }
    return createGateway(deps).request(url, init)
  }

  queue(options: Partial<QueueOptions> = {}): Queue {
    const { fetch } = this
    return new Queue({ url: 'http://gateway', topic: 'jobs', group: GROUP, fetch, ...options })
  }

  async produce(values: readonly string[], topic = this.topic): Promise<void> {
    await this.cluster.client.produce(topic, values)
  }

  /** Starts a process with one worker for each topic. */
  start(handler: Handler, concurrency: number, topics = ['jobs']): Process {
    const options = { url: 'http://gateway', group: GROUP, fetch: this.fetch }
    return startProcess(
      topics.map((topic) => ({ ...options, topic })),
      handler,
      concurrency,
    )
  }

  /** Sums a metric of share groups over all brokers. */
  metric(name: string, event?: string): number {
    return this.cluster.running.reduce(
      (sum, { telemetry }) =>
        sum + telemetry.metric(`stratalog_share_${name}`, event ? { event } : {}),
      0,
    )
  }

  /** The names of the topics of dead jobs. */
  get deadTopics(): string[] {
    const { member } = must(this.cluster.running.at(-1), 'A broker runs').broker
    return member
      .image()
      .topicNames()
      .filter((name) => name.startsWith('__dead_jobs.'))
  }
}
