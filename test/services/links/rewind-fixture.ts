// One mirrored partition in a simulated cluster, with a model of what it must hold.
import { expect } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { roleOf, type Role } from '../../../src/cluster/links/state.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { endTransactionMarker } from '../../../src/record/control.ts'
import type { Partition } from '../../../src/replication/partition.ts'
import type { Replica } from '../../../src/replication/replica.ts'
import { auditPartition } from '../../../src/tier/audit/audit-partition.ts'
import { openArchive } from '../../../src/tier/compacted/download.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import { archiveEnd, type Manifest } from '../../../src/tier/manifest/manifest.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster, formatLine, type SimClusterOptions } from '../../simulator/cluster.ts'
import { TOOLS, decodeBatches, encodeBatch, type FetchedRecord } from '../../simulator/records.ts'

const SETTINGS = {
  'store.mirrors': 'spare=memory:',
  'log.segment.bytes': '500',
  'log.retention.check.interval.ms': '1000',
  'tier.snapshot.interval.ms': '2000',
  'tier.scrub.interval.ms': '5000',
  'tier.delete.grace.ms': '2000',
}
export const LOCAL = { 'remote.storage.enable': 'false' }
export const TIERED = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'tier.stores': 'main,spare',
}
export const EVICTED = { ...TIERED, 'local.retention.bytes': '1' }
const ROLE = { link: 'east', generation: 0, sourceId: '', origins: [], followed: {}, sinceMs: 0 }

/** Gives a topic a role, and rewinds some of its partitions. */
export async function alter(
  c: SimCluster,
  name: string,
  state: Role['state'],
  rewinds: readonly (readonly [number, number])[] = [],
): Promise<void> {
  const { member } = c.machine(c.client.anyBroker()).broker
  const { id } = must(member.image().topicByName(name), 'The topic exists')
  const before = roleOf(member.image(), id) ?? null
  const topics = [{ name, id, before, role: { ...ROLE, state }, rewinds }]
  const outcomes = await member.controller.alterLink({ name: 'east', revision: null, topics })
  expect(outcomes).toMatchObject([{ code: 0 }])
}

/** Takes records of a writable topic back. */
export async function takeBack(c: SimCluster, name: string, end: number): Promise<void> {
  await alter(c, name, 'frozen')
  await c.sleep(200)
  await alter(c, name, 'writable', [[0, end]])
  await c.sleep(500)
}

/** A batch of the model. A producer id marks a transaction's record, or else its marker. */
interface Step {
  readonly offset: number
  readonly value: string | null
  readonly producerId: number
}

const textsOf = (records: readonly (Step | FetchedRecord)[], from: number): string[] =>
  records.flatMap(({ offset, value }) =>
    offset >= from && value?.startsWith('v') ? `${offset}=${value}` : [],
  )

export class Fixture {
  readonly c: SimCluster
  readonly topic: TopicRef
  readonly spare: SimBucket
  steps: Step[] = []
  start = 0
  end = 0
  #count = 0
  #epoch = 0

  constructor(c: SimCluster, topic: TopicRef, spare: SimBucket) {
    this.c = c
    this.topic = topic
    this.spare = spare
  }

  static run(
    configs: Record<string, string>,
    options: SimClusterOptions,
    scenario: (stage: Fixture, c: SimCluster) => Promise<void>,
  ): Promise<void> {
    return SimCluster.run({ settings: SETTINGS, start: false, ...options }, async (c) => {
      const spare = new SimBucket(c.scheduler, c.prng.fork())
      for (const machine of c.machines) machine.mirrors = { spare }
      await c.startAll()
      const replicas = [c.machines.slice(0, 3).map(({ id }) => id)]
      const topic = await c.client.createTopic('orders', { configs, replicas })
      await c.sleep(200)
      await alter(c, topic.name, 'frozen')
      await c.sleep(200)
      await scenario(new Fixture(c, topic, spare), c)
    })
  }

  get replicas(): Replica[] {
    return this.c.running.flatMap(
      ({ broker }) => broker.partitions.byId(this.topic.topicId)?.replicas[0] ?? [],
    )
  }

  /** The first offsets of the open transactions, by producer id. */
  get open(): Map<number, number> {
    const open = new Map<number, number>()
    for (const { producerId, value, offset } of this.steps) {
      if (value === null) open.delete(producerId)
      else if (producerId >= 0 && !open.has(producerId)) open.set(producerId, offset)
    }
    return open
  }

  async leader(): Promise<Partition> {
    const find = (): Partition | undefined =>
      this.replicas
        .map(({ leader }) => leader)
        .find(
          (one) => one?.isOpen === true && one.pending === null && one.leaderEpoch >= this.#epoch,
        )
    await this.c.until(() => find() !== undefined)
    return must(find(), 'A leader')
  }

  async #append(batch: Uint8Array, step: Omit<Step, 'offset'>, offsets = 1): Promise<void> {
    const leader = await this.leader()
    expect(leader.appendCopy(batch)).toMatchObject({ code: 0, baseOffset: this.end })
    this.steps.push({ ...step, offset: this.end })
    this.end += offsets
    await this.c.until(() => leader.offsets.highWatermark === this.end)
  }

  async write(count: number, producerId = -1): Promise<void> {
    for (let i = 0; i < count; i++) {
      const value = `v${++this.#count}`
      const producer = {
        producerId,
        producerEpoch: 0,
        baseSequence: this.#count,
        transactional: true,
      }
      const batch = encodeBatch(
        [{ key: value, value }],
        this.c.clock.wallMs(),
        producerId < 0 ? {} : producer,
      )
      await this.#append(batch, { value, producerId })
    }
  }

  finish(producerId: number, outcome: 'commit' | 'abort'): Promise<void> {
    const marker = {
      producerId,
      producerEpoch: 0,
      coordinatorEpoch: 0,
      outcome,
      timestampMs: this.c.clock.wallMs(),
    }
    return this.#append(endTransactionMarker(marker, TOOLS), { value: null, producerId })
  }

  /** Continues as after a failover. */
  async resume(): Promise<void> {
    for (const producerId of this.open.keys()) await this.finish(producerId, 'abort')
    const gap = buildBatch([], { lastOffsetDelta: 1e9 - 1 }, TOOLS)
    await this.#append(gap, { value: null, producerId: -1 }, 1e9)
    await this.write(3)
  }

  async rewind(end: number): Promise<void> {
    this.#epoch =
      Math.max(...this.replicas.map(({ placement }) => placement.epoch), this.#epoch) + 1
    await alter(this.c, this.topic.name, 'frozen', [[0, end]])
    this.steps = this.steps.filter(({ offset }) => offset < end)
    this.start = Math.min(this.start, end)
    this.end = end
  }

  /** Compares the leader, what clients read, and each running replica with the model. */
  async check(): Promise<void> {
    const { c, start, end, steps } = this
    expect((await this.leader()).offsets).toMatchObject({ logStart: start, logEnd: end })
    expect(textsOf(await c.client.readAll(this.topic), 0)).toEqual(textsOf(steps, start))
    const isCurrent = ({ view, core }: Replica): boolean =>
      view.offsets.highWatermark === end && !core.log.isIncomplete
    await c.until(() => this.replicas.filter(isCurrent).length >= Math.min(c.running.length, 3))
    for (const { log, view } of this.replicas) {
      expect(log.nextOffset).toBe(end)
      const spans = log.state.producers.parts.open.spans.filter((span) => span.markerOffset < 0)
      expect(new Map(spans.map((span) => [span.producerId, span.firstOffset]))).toEqual(this.open)
      const records: FetchedRecord[] = []
      for (let at = log.localStart; at < end;) {
        const read = await view.read(at, { maxBytes: 1 << 20, atLeastOne: true, isolation: 0 })
        if (at >= log.localStart) expect(read.nextOffset).toBeGreaterThan(at)
        records.push(...decodeBatches(Buffer.concat(read.parts), at).records)
        read.release()
        at = read.code === 0 ? read.nextOffset : log.localStart
      }
      expect(textsOf(records, log.localStart)).toEqual(textsOf(steps, log.localStart))
    }
    const alarms = c.logs.filter(
      ({ level, event }) =>
        level === 'fatal' || /lost|damage|is incomplete|discards|gap/.test(event),
    )
    expect(alarms.map(formatLine)).toEqual([])
  }

  head(bucket: SimBucket): Manifest | null {
    const bytes = bucket.peek(headKey({ topicId: this.topic.topicId, partition: 0 }))
    return bytes && decodeHead(TOOLS.crypto, bytes)
  }

  /** Waits until both stores have the model's records, and nothing else. */
  async checkArchives(): Promise<void> {
    const { c } = this
    const { crypto } = TOOLS
    for (const bucket of [c.bucket, this.spare]) {
      const store = bucket.connect()
      await c.until(async () => {
        await c.sleep(500)
        const head = this.head(bucket)
        if (head === null || head.writerEpoch < this.#epoch || archiveEnd(head) !== this.end)
          return false
        return (
          (await auditPartition({ crypto, store }, head, { depth: 'bytes' }).next()).done === true
        )
      })
      const head = must(this.head(bucket), 'A head')
      const copy = openArchive({ store, crypto, pages: new PageCache(crypto, 1 << 20) }, head)
      const parts: Uint8Array[] = []
      for (const entry of await copy.entries())
        for await (const batches of copy.batches(entry, entry.base))
          parts.push(Buffer.concat(batches))
      const { records } = decodeBatches(Buffer.concat(parts), head.logStart)
      expect(textsOf(records, this.start)).toEqual(textsOf(this.steps, this.start))
    }
  }
}
