// The records of one commit, and the binary body of its transaction. Most records are encoded at
// once. Those for a table are held so that only a key's last value is written, and those with a
// schema so that one that the broker refuses can become a dead letter.
import type { NewOffset } from '../../client/transact.ts'
import type { Target, Written } from '../core/graph.ts'
import { NO_HEADERS } from '../core/record.ts'
import { partitionOf } from '../core/shuffle.ts'
import { encodeText, exceeds } from '../core/values.ts'
import { BatchBuilder, sizeAlone, type Content } from './batches.ts'
import type { Layout, TopicLayout } from './layout.ts'

/** The media type of the body. */
export const TRANSACTION_TYPE = 'application/vnd.stratalog.transaction'
/** Each batch counts as this much more, which keeps their number below the gateway's limit. */
const BATCH_WEIGHT_BYTES = 2048
const TABLE_KEY_BYTES_MAX = 4096
/** A schema's encoding can be larger than the JSON, so such batches leave room. */
const HELD_SHARE = 1 / 8
/** A record that passes its topic's age limit before the commit would fail the whole commit. */
const AGE_SHARE = 0.999

/** A record that is encoded with the commit. */
export interface Held {
  readonly id: string | number
  readonly target: Target
  readonly partition: number
  readonly record: Written
}

interface Batch {
  readonly topic: string
  readonly partition: number
  readonly registry: Target['registry']
  readonly builder: BatchBuilder
  readonly held: Held[]
}

const tooLarge = ({ name, batchBytesMax }: TopicLayout): RangeError =>
  new RangeError(`The record exceeds ${batchBytesMax} bytes: raise max.message.bytes of '${name}'`)

/** Throws a RangeError unless a table takes the key. */
export function checkTableKey(key: string | null): void {
  if (!key || exceeds(key, TABLE_KEY_BYTES_MAX))
    throw new RangeError(`A table's key must have 1 to ${TABLE_KEY_BYTES_MAX} bytes`)
}

/** Undoes the unquoting of a decoded key. A schema of a string also takes other JSON as text. */
function jsonKeyOf(key: string): string {
  try {
    return typeof JSON.parse(key) === 'string' ? JSON.stringify(key) : key
  } catch {
    return JSON.stringify(key)
  }
}

class Batches {
  readonly all: Batch[] = []
  bytes = 0
  readonly #open = new Map<TopicLayout, Batch[]>()

  add(topic: TopicLayout, partition: number, record: Content, held?: Held): void {
    let open = this.#open.get(topic)
    if (open === undefined) this.#open.set(topic, (open = []))
    const registry = held?.target.registry
    const bytesMax = topic.batchBytesMax * (held ? HELD_SHARE : 1)
    let batch = open[partition]
    let before = batch?.builder.size ?? 0
    if (!batch || batch.registry !== registry || !batch.builder.add(record, Math.floor(bytesMax))) {
      batch = { topic: topic.name, partition, registry, builder: new BatchBuilder(), held: [] }
      if (!batch.builder.add(record, topic.batchBytesMax)) throw tooLarge(topic)
      this.all.push((open[partition] = batch))
      before = -BATCH_WEIGHT_BYTES
    }
    this.bytes += batch.builder.size - before
    if (held) batch.held.push(held)
  }
}

/** Collects the records of one transaction. */
export class Outbox {
  readonly #layout: Layout
  readonly #batches = new Batches()
  readonly #held = new Map<Held['id'], Held>()
  /** The last held record's schema in each partition. A change of it begins a batch. */
  readonly #schemas = new Map<TopicLayout, Target['registry'][]>()
  #heldBytes = 0
  #encoded: readonly Batch[] = []

  constructor(layout: Layout) {
    this.#layout = layout
  }

  /** About the size of the body. */
  get bytes(): number {
    return this.#batches.bytes + this.#heldBytes
  }

  /** Adds a record for one of the processor's own topics. */
  append(
    topic: TopicLayout,
    partition: number,
    entry: readonly (string | null)[],
    timestamp: number,
  ): void {
    const [key = null, value = null] = entry
    this.#batches.add(topic, partition, { key, value, timestamp, headers: NO_HEADERS })
  }

  /** Adds a result. Throws if the topic cannot take it. */
  write(target: Target, record: Written): void {
    const topic = this.#layout.topic(target.topic)
    const { key } = record
    if (key === null && topic.isCompacted)
      throw new TypeError(`'${topic.name}' needs a key: set one with groupBy`)
    if (topic.isTable) checkTableKey(key)
    else if (record.timestamp < Date.now() - topic.ageMsMax * AGE_SHARE)
      throw new RangeError('The timestamp is too old for the topic')
    const partition =
      key === null
        ? Math.max(0, record.origin.partition) % topic.partitions
        : partitionOf(key, topic.partitions)
    const isChecked = Boolean(target.registry) || topic.isValidated
    if (!target.isTable && !isChecked) {
      this.#batches.add(topic, partition, record)
      return
    }
    const bytes = sizeAlone(record)
    if (bytes > topic.batchBytesMax) throw tooLarge(topic)
    // A value that the broker may refuse must not replace an earlier one.
    const id = target.isTable && !isChecked ? `${topic.name} ${key}` : this.#heldBytes
    const replaced = this.#held.get(id)
    this.#heldBytes += Math.max(0, bytes - (replaced ? sizeAlone(replaced.record) : 0))
    const schemas = this.#schemas.get(topic) ?? []
    if (partition in schemas && schemas[partition] !== target.registry)
      this.#heldBytes += BATCH_WEIGHT_BYTES
    schemas[partition] = target.registry
    this.#schemas.set(topic, schemas)
    // A table's time to live counts from the timestamp, and the user may reuse the bytes.
    const timestamp = target.isTable ? Date.now() : record.timestamp
    const value = record.value instanceof Uint8Array ? new Uint8Array(record.value) : record.value
    this.#held.set(id, { id, target, partition, record: { ...record, value, timestamp } })
  }

  /** Removes and returns the record of the last body that a gateway's problem names. */
  withdraw({ batch, record }: Readonly<Record<string, unknown>>): Held | undefined {
    const held = this.#encoded[Number(batch)]?.held[Number(record)]
    if (held !== undefined) this.#held.delete(held.id)
    return held
  }

  /** Returns the body: a line of JSON, and then the batches that it lists. */
  encode(group: string, offsets: readonly NewOffset[]): Uint8Array<ArrayBuffer> {
    const late = new Batches()
    for (const held of this.#held.values()) {
      const { target, partition, record } = held
      const encodes = target.registry && this.#layout.keyed.has(target.topic)
      const content = encodes ? { ...record, key: record.key && jsonKeyOf(record.key) } : record
      late.add(this.#layout.topic(target.topic), partition, content, held)
    }
    this.#encoded = [...this.#batches.all, ...late.all]
    const batches = this.#encoded.map(({ topic, partition, registry }) => {
      const hasKeys = registry !== undefined && this.#layout.keyed.has(topic)
      return { topic, partition, ...registry, ...(hasKeys && { keySchema: 'latest' }) }
    })
    const head = encodeText(`${JSON.stringify({ group, offsets, batches })}\n`)
    const parts = [head, ...this.#encoded.map(({ builder }) => builder.finish())]
    const body = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
    let at = 0
    for (const part of parts) {
      body.set(part, at)
      at += part.length
    }
    return body
  }
}
