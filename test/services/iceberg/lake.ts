// A topic with a table on a simulated cluster, and the checks of its scenarios.
import { expect } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { icebergRebuilt } from '../../../src/cluster/iceberg-rules.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import {
  decodeManifest,
  decodeManifestList,
} from '../../../src/services/iceberg/core/format/manifest.ts'
import type { Metadata } from '../../../src/services/iceberg/core/format/metadata.ts'
import { TABLES, readCommitted, type TableName } from '../../../src/services/iceberg/core/head.ts'
import {
  keyOfPath,
  readTable,
  type TableContents,
} from '../../../src/services/iceberg/core/reader.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { icebergPrefix } from '../../../src/tier/keys.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { succeeded, type TopicOptions } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS, decodeBatches } from '../../simulator/records.ts'
import { checkHistory } from './history.ts'
import { peeking, rowsOfTable, type Row } from './support.ts'

/** Commits and upkeep as often as the settings allow. */
export const EAGER = {
  'iceberg.enable': 'true',
  'iceberg.commit.interval.ms': '1000',
  'iceberg.snapshot.retention.ms': '5000',
}

export { peeking }

/** One topic and its tables. */
export class Lake {
  readonly cluster: SimCluster
  readonly topic: TopicRef
  readonly partitions: number
  bucket: SimBucket

  constructor(cluster: SimCluster, topic: TopicRef, partitions: number) {
    this.cluster = cluster
    this.topic = topic
    this.partitions = partitions
    this.bucket = cluster.bucket
  }

  static async create(cluster: SimCluster, options: TopicOptions = {}): Promise<Lake> {
    const topic = await cluster.client.createTopic('clicks', { configs: EAGER, ...options })
    return new Lake(cluster, topic, options.partitions ?? 1)
  }

  /** The keys of all objects of the tables. */
  get keys(): string[] {
    return this.bucket.keys(icebergPrefix(this.topic.topicId))
  }

  table(name: TableName = 'topics'): Promise<TableContents | null> {
    return readTable(peeking(this.bucket), this.topic.topicId, name)
  }

  rows(name: TableName = 'topics'): Promise<Row[]> {
    return rowsOfTable(peeking(this.bucket), this.topic.topicId, name)
  }

  /** The sorted values of all rows. */
  async values(): Promise<string[]> {
    return (await this.rows()).map((row) => String(row['value'])).sort()
  }

  /** Changes the topic's settings, and returns the error message or null. */
  async alter(settings: Readonly<Record<string, string | null>>): Promise<string | null> {
    const { client } = this.cluster
    const configs = Object.entries(settings).map(([name, value]) => {
      return { name, value, configOperation: value === null ? 1 : 0 }
    })
    const body = { resources: [{ resourceType: 2, resourceName: this.topic.name, configs }] }
    const { responses } = await client.call(
      client.anyBroker(),
      Api.incrementalAlterConfigs,
      1,
      body,
    )
    return responses[0]?.errorMessage ?? null
  }

  async #serve(route: string, more: object): Promise<string> {
    const request = { route, subject: 'clicks-value', item: '', query: {}, body: '', ...more }
    const anyone = { may: () => true, check: () => undefined, changed: () => Promise.resolve() }
    const { schemas } = this.cluster.machine(1).broker
    const { code, text } = await this.cluster.client.retry(() => schemas.serve(request, anyone))
    expect(code, text).toBe(0)
    return text
  }

  /** Returns the id of the schema. */
  async register(source: SchemaSource, subject = 'clicks-value'): Promise<number> {
    const body = JSON.stringify({ schema: source.text, schemaType: source.type })
    const text = await this.#serve('POST /subjects/{subject}/versions', { subject, body })
    return (JSON.parse(text) as { id: number }).id
  }

  async deleteVersion(
    version: number,
    isPermanent = false,
    subject = 'clicks-value',
  ): Promise<void> {
    const [route, item] = ['DELETE /subjects/{subject}/versions/{version}', String(version)]
    await this.#serve(route, { item, subject })
    if (isPermanent) await this.#serve(route, { item, subject, query: { permanent: ['true'] } })
  }

  /** Produces one batch, and waits until the table has it. */
  async add(...values: Uint8Array[]): Promise<void> {
    const timestampMs = this.cluster.clock.wallMs()
    const records = values.map((value) => ({ timestampMs, key: null, value }))
    await this.cluster.client.produce(this.topic, buildBatch(records, {}, TOOLS))
    await this.caughtUp()
  }

  /** Requests a rebuild, and returns a function that waits for its end. */
  async rebuild(): Promise<() => Promise<void>> {
    const id = String(Math.ceil(this.cluster.nowMs))
    const request = () => this.alter({ 'iceberg.rebuild.id': id }).catch(String)
    await this.cluster.until(async () => (await request()) === null)
    const name = icebergRebuilt(this.topic.topicId)
    const hasEnded = (): boolean =>
      this.cluster.running.every(({ broker }) => broker.member.image().property(name) === id)
    return () => this.cluster.until(hasEnded, 120_000)
  }

  /** Lets the requested rebuild lose or change rows. */
  async acceptLoss(): Promise<void> {
    const topic = this.cluster.machine(1).broker.member.image().topicByName(this.topic.name)
    await this.alter({ 'iceberg.rebuild.lossy.id': topic?.configs.get('iceberg.rebuild.id') ?? '' })
  }

  async deleteRecords(partitionIndex: number, offset: number): Promise<void> {
    const { client } = this.cluster
    const topics = [{ name: this.topic.name, partitions: [{ partitionIndex, offset }] }]
    const leader = await client.leaderOf(this.topic, partitionIndex)
    const response = await client.call(leader, Api.deleteRecords, 2, { timeoutMs: 9000, topics })
    succeeded(response.topics[0]?.partitions[0])
  }

  /** Waits until the table has reached the end of every partition. */
  async caughtUp(limitMs = 120_000): Promise<void> {
    for (let partition = 0; partition < this.partitions; partition++) {
      const { end } = await this.#bounds(partition)
      const hasAll = async (): Promise<boolean> => {
        await this.cluster.sleep(200)
        return ((await this.table())?.nextOffsets[partition] ?? 0) >= end
      }
      await this.cluster.until(hasAll, limitMs)
    }
  }

  /** Checks that the table has each committed record once, and returns their values. */
  async expectLog(): Promise<string[]> {
    await this.caughtUp()
    const lines: string[] = []
    for (let partition = 0; partition < this.partitions; partition++) {
      const { start, end } = await this.#bounds(partition)
      for (let from = start; from < end;) {
        const request = { from, bytesMax: 1 << 20, waitMs: 0 }
        const read = await this.#log.read({ topic: this.topic.name, partition }, request)
        for (const { offset, value } of read.parts.flatMap((p) => decodeBatches(p, from).records)) {
          lines.push(`${partition} ${offset} ${value}`)
        }
        read.release()
        from = read.nextOffset
      }
    }
    const rows = (await this.rows()).map((row) =>
      ['kafka_partition', 'kafka_offset', 'value'].map((name) => String(row[name])).join(' '),
    )
    expect(rows.sort()).toEqual(lines.sort())
    return lines.map((line) => line.split(' ')[2] ?? '').sort()
  }

  /** Returns the keys that any snapshot needs. Throws if one is missing, or history is wrong. */
  async neededKeys(): Promise<string[]> {
    const { topicId } = this.topic
    for (const name of TABLES) await checkHistory(peeking(this.bucket), topicId, name)
    const found = await readCommitted(peeking(this.bucket), topicId, TABLES)
    const keys = new Set(TABLES.flatMap((name) => found?.head.tables[name].key ?? []))
    const read = (path: string): Uint8Array => {
      keys.add(keyOfPath(topicId, path))
      return must(this.bucket.peek(keyOfPath(topicId, path)), 'A snapshot has all its objects')
    }
    for (const text of found?.texts ?? []) {
      for (const snapshot of (JSON.parse(text) as Metadata).snapshots) {
        for (const [manifest] of decodeManifestList(read(snapshot['manifest-list']))) {
          if (keys.has(keyOfPath(topicId, manifest))) continue
          for (const { path } of decodeManifest(read(manifest))) read(path)
        }
      }
    }
    return [...keys].sort()
  }

  /** Checks that the bucket holds nothing but the current snapshots. */
  async expectTidy(): Promise<void> {
    const others = this.keys.filter((key) => !/\/(head|version-hint\.text|aside\/.*)$/.test(key))
    expect(others).toEqual(await this.neededKeys())
  }

  get #log() {
    return must(this.cluster.running[0], 'A broker runs').broker.log
  }

  #bounds(partition: number): Promise<{ start: number; end: number }> {
    return this.cluster.client.retry(() => this.#log.bounds({ topic: this.topic.name, partition }))
  }
}
