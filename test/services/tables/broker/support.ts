// A table on a simulated cluster, with keys and values as text.
import { must } from '../../../../src/base/assert.ts'
import type { TableReplica } from '../../../../src/services/tables/broker/replica.ts'
import { partitionOf } from '../../../../src/services/tables/core/record.ts'
import type {
  Change,
  Consistency,
  Entry,
  Lookup,
} from '../../../../src/services/tables/ports/tables.ts'
import type { Tables, Written } from '../../../../src/services/tables/ports/tables.ts'
import type { TopicRef } from '../../../broker/requests.ts'
import { SimCluster, type SimClusterOptions } from '../../../simulator/cluster.ts'

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
export const text = (data: Uint8Array): string => new TextDecoder().decode(data)

/** The first value of an entry. */
export const valueOf = (entry: Entry | null | undefined): string | null =>
  entry?.values[0] === undefined ? null : text(entry.values[0].bytes)

export const put = (key: string, value: string, more: Partial<Change> = {}): Change => {
  return {
    kind: 'put',
    key: bytes(key),
    value: { bytes: bytes(value), contentType: null },
    ...more,
  }
}

/** The settings that make a topic a table. */
export const TABLE = { 'cleanup.policy': 'compact', 'table.enable': 'true' }

/** The layout and the settings of a table. */
export interface SimTableOptions {
  readonly name?: string
  readonly partitions?: number
  readonly replicas?: number | readonly (readonly number[])[]
  readonly configs?: Readonly<Record<string, string>>
}

/** Calls go through broker `via`, or else through the first one that runs. */
export class SimTable {
  readonly cluster: SimCluster
  readonly topic: TopicRef
  readonly partitions: number
  readonly call: { readonly table: string }

  constructor(cluster: SimCluster, topic: TopicRef, partitions: number) {
    this.cluster = cluster
    this.topic = topic
    this.partitions = partitions
    this.call = { table: topic.name }
  }

  /** Creates the table, and waits until each running broker knows it. */
  static async create(cluster: SimCluster, options: SimTableOptions = {}): Promise<SimTable> {
    const { name = 'table', partitions = 1, replicas } = options
    const configs = { ...TABLE, ...options.configs }
    const topic = await cluster.client.createTopic(name, { ...options, partitions, configs })
    await cluster.until(() =>
      cluster.running.every(({ broker }) => broker.member.image().topicById(topic.topicId)),
    )
    return new SimTable(cluster, topic, typeof replicas === 'object' ? replicas.length : partitions)
  }

  /** The port of a broker. */
  at(via?: number): Tables {
    const machine = via === undefined ? this.cluster.running[0] : this.cluster.machine(via)
    return must(machine, 'A broker runs').broker.tables
  }

  partitionOf(key: string): number {
    return partitionOf(bytes(key), this.partitions)
  }

  leader(partition = 0): Promise<number> {
    return this.cluster.client.retry(() => this.cluster.client.leaderOf(this.topic, partition))
  }

  /** The open replica on a broker, if there is one. */
  replica(id: number, partition = 0): TableReplica | undefined {
    const service = this.cluster.machine(id).broker.tables.loaded()
    return service?.replicas.find({ topicId: this.topic.topicId, partition })
  }

  write(changes: readonly Change[], via?: number): Promise<Written> {
    return this.at(via).write(this.call, changes)
  }

  /** Returns the new revision, or null if the condition has failed. */
  async put(
    key: string,
    value: string,
    more: Partial<Change> & { via?: number } = {},
  ): Promise<number | null> {
    const { isApplied, results } = await this.write([put(key, value, more)], more.via)
    return isApplied ? must(results[0], 'A change has a result').revision : null
  }

  async entry(key: string, more: ReadOptions = {}): Promise<Entry | null> {
    const { via, consistency, ...lookup } = more
    const call = { ...this.call, consistency }
    return (await this.at(via).get(call, [{ key: bytes(key), ...lookup }]))[0] ?? null
  }

  async get(key: string, more: ReadOptions = {}): Promise<string | null> {
    return valueOf(await this.entry(key, more))
  }
}

type ReadOptions = Omit<Lookup, 'key'> & { via?: number; consistency?: Consistency }

/** Runs a scenario on a cluster with one table. The scenario fails if a broker logs an error. */
export function withTable<T>(
  options: SimTableOptions & { readonly cluster?: SimClusterOptions },
  scenario: (table: SimTable, cluster: SimCluster) => Promise<T>,
): Promise<T> {
  return SimCluster.run(options.cluster ?? {}, async (cluster) => {
    const result = await scenario(await SimTable.create(cluster, options), cluster)
    const failed = cluster.logged('background work failed').concat(cluster.logged('by a bug'))
    if (failed.length > 0) throw new Error(JSON.stringify(failed))
    return result
  })
}
