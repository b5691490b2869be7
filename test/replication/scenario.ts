// Helpers for scenarios with one replicated partition on a simulated cluster.
import { must } from '../../src/base/assert.ts'
import type { PartitionImage } from '../../src/cluster/image.ts'
import type { Replica } from '../../src/replication/replica.ts'
import { SimCluster, type SimClusterOptions } from '../simulator/cluster.ts'

type Topic = Awaited<ReturnType<SimCluster['client']['createTopic']>>

/** A cluster and the single partition of its topic. */
export class Scenario {
  readonly cluster: SimCluster
  readonly topic: Topic

  constructor(cluster: SimCluster, topic: Topic) {
    this.cluster = cluster
    this.topic = topic
  }

  produce(...values: string[]): Promise<number> {
    return this.cluster.client.produce(this.topic, values)
  }

  /** Sends one request to `broker` and returns its error code. */
  async codeOfProduce(broker: number, values: string[] | Uint8Array): Promise<number> {
    return (await this.cluster.client.produceTo(broker, this.topic, values)).errorCode
  }

  async values(): Promise<string[]> {
    return (await this.cluster.client.readAll(this.topic)).map(({ value }) => value)
  }

  /** The partition's metadata on a running broker. */
  get metadata(): PartitionImage {
    const image = must(this.cluster.running.at(-1), 'A broker runs').broker.member.image()
    return must(image.partition(this.topic.topicId, 0), 'The partition exists')
  }

  replica(broker: number): Replica | undefined {
    return this.cluster.machine(broker).broker.partitions?.byId(this.topic.topicId)?.replicas[0]
  }

  /** Waits until `broker` is whole and has the leader's log. */
  caughtUp(broker: number): Promise<void> {
    return this.cluster.until(async () => {
      const leader = this.replica(await this.cluster.client.leaderOf(this.topic))?.core.log
      const own = this.replica(broker)?.core.log
      return (
        own?.isIncomplete === false &&
        own.heldEnd === leader?.end &&
        own.heldEpoch === this.metadata.leaderEpoch
      )
    })
  }

  /** Reassigns the partition and waits for the new copyset. */
  async moveTo(replicas: number[]): Promise<void> {
    const { controller } = must(this.cluster.running[0], 'A broker runs').broker.member
    await controller.reassign([{ topic: this.topic.name, index: 0, replicas }], true)
    await this.cluster.until(() => {
      const { copyset, unsettled } = this.metadata
      return unsettled === null && copyset.toSorted().join() === replicas.toSorted().join()
    })
  }
}

/** Options of `scenario`. By default brokers 1, 2 and 3 hold the partition, and 1 leads. */
export interface ScenarioOptions extends SimClusterOptions {
  readonly replicas?: number[]
  readonly configs?: Record<string, string>
}

/** Returns a test body that creates the topic and then runs `steps`. */
export const scenario =
  (options: ScenarioOptions, steps: (it: Scenario, cluster: SimCluster) => Promise<void>) =>
  (): Promise<void> =>
    SimCluster.run(options, async (cluster) => {
      const { replicas = [1, 2, 3], configs = {} } = options
      await cluster.sleep(3000)
      const topic = await cluster.client.createTopic('orders', { replicas: [replicas], configs })
      await steps(new Scenario(cluster, topic), cluster)
    })
