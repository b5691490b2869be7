// The users of two linked clusters who write records with schemas, and read them decoded (INV-123).
// No two schemas have the same field, and both registries count their ids from 1. A record that is
// decoded with another schema therefore shows another field.
import type { Place } from '../../../src/ports/upstream.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { brokerOf, topicIn } from '../../services/links/regions.ts'
import { avro } from '../../services/schemas/registry/support.ts'
import type { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'
import { PLACES, read, send, verify, type Shown } from './http.ts'

interface Schema {
  readonly id: number
  readonly field: string
  /** The clusters that must decode its records. The others may refuse them. */
  readonly holders: Set<SimCluster>
}

/** The header with the index of a record's schema. Saved records keep it. */
const HEADER = 'schema'
/** The value of every record's field, and its bytes in Avro. */
const [AMOUNT, AMOUNT_BYTE] = [1, 2]

const utf8 = new TextEncoder()

const headerOf = ({ headers }: Shown, name: string): string | undefined =>
  headers.find(([key]) => key === name)?.[1]

/** The writers and readers of both clusters. */
export class SchemaUsers {
  /** Whether the link has `--schemas`. */
  readonly isMirrored: boolean
  readonly #note: (event: string) => void
  readonly #schemas: Schema[] = []

  constructor(isMirrored: boolean, note: (event: string) => void) {
    this.isMirrored = isMirrored
    this.#note = note
  }

  /** Registers a new schema. Its subject is its type's name, which is valid in every topic. */
  async register(cluster: SimCluster): Promise<Schema> {
    const field = `f${this.#schemas.length}`
    const body = avro([{ name: field, type: 'long' }], field)
    const { status, text } = await send(cluster, `/subjects/${field}/versions`, { body })
    if (status !== 200) throw new Error(`Cannot register ${field}: ${text}`)
    const { id } = JSON.parse(text) as { id: number }
    if (this.#schemas.some((other) => other.id === id)) this.#note('id with two schemas')
    const schema = { id, field, holders: new Set([cluster]) }
    this.#schemas.push(schema)
    return schema
  }

  /** Writes some records as a Kafka serializer does, with old and new schemas. */
  async write(cluster: SimCluster): Promise<void> {
    const { prng } = cluster
    for (let left = 1 + prng.below(3); left > 0; left--) {
      const known = this.#schemas.filter(({ holders }) => holders.has(cluster))
      const isNew = known.length === 0 || prng.chance(0.3)
      const schema = isNew ? await this.register(cluster) : pick(prng, known)
      await this.#produce(cluster, pick(prng, PLACES), schema)
    }
  }

  /** Another history of a cluster issues an id anew, and uses it in a new topic. */
  async writeAnew(cluster: SimCluster): Promise<void> {
    const { name: topic } = await cluster.client.createTopic('sales-anew')
    await this.#produce(cluster, { topic, partition: 0 }, await this.register(cluster))
  }

  async #produce(cluster: SimCluster, { topic, partition }: Place, schema: Schema): Promise<void> {
    const value = Uint8Array.of(0, 0, 0, 0, 0, AMOUNT_BYTE)
    new DataView(value.buffer).setInt32(1, schema.id)
    const index = utf8.encode(String(this.#schemas.indexOf(schema)))
    const record = {
      key: utf8.encode(`k${cluster.prng.below(4)}`),
      value,
      headers: [{ key: utf8.encode(HEADER), value: index }],
      timestampMs: cluster.clock.wallMs(),
    }
    const batch = buildBatch([record], {}, TOOLS)
    await cluster.client.produce(topicIn(cluster, topic), batch, partition)
  }

  /** Notes that the mirror has caught up. */
  settle(source: SimCluster, mirror: SimCluster): void {
    for (const { holders } of this.isMirrored ? this.#schemas : [])
      if (holders.has(source)) holders.add(mirror)
  }

  /** Notes a reversal. A mirrored registry loses the schemas that only the former source has. */
  reverse(source: SimCluster, former: SimCluster): void {
    for (const { holders } of this.isMirrored ? this.#schemas : [])
      if (!holders.has(source)) holders.delete(former)
  }

  /** Notes that the mirrored registry may now follow another history, or is being copied anew. */
  accept(mirror: SimCluster): void {
    for (const { holders } of this.isMirrored ? this.#schemas : []) holders.delete(mirror)
  }

  /** Reads all topics with such records, the saved ones too. `leftovers` may refuse any. */
  async check(cluster: SimCluster, leftovers: readonly string[] = []): Promise<void> {
    const image = brokerOf(cluster).member.image()
    const problems: string[] = []
    for (const { name: topic, partitions } of image.allTopics()) {
      if (!/^(sales|stock)/.test(topic)) continue
      for (const partition of partitions.keys())
        for (const record of await read(cluster, { topic, partition }, '&decode=true'))
          problems.push(
            ...this.#problemsOf(leftovers.includes(topic) ? null : cluster, topic, record),
          )
    }
    verify('INV-123', problems)
  }

  #problemsOf(reader: SimCluster | null, topic: string, record: Shown): string[] {
    const schema = this.#schemas[Number(headerOf(record, HEADER))]
    if (schema === undefined) return []
    const wanted = JSON.stringify({ [schema.field]: AMOUNT })
    const error = headerOf(record, 'stratalog-decode-error')
    const [, kind = 'record'] = /\.(cut|unmirrored)-/.exec(topic) ?? []
    this.#note(`${error === undefined ? 'decoded' : 'refused'} ${kind}`)
    if (error !== undefined)
      return reader && schema.holders.has(reader) ? [`${topic} refuses ${wanted}: ${error}`] : []
    return record.value === wanted ? [] : [`${topic} shows ${String(record.value)} for ${wanted}`]
  }
}
