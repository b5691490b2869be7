// Writes transactions straight to a partition's leader, remembers what a read_committed consumer
// must see, and compares that with the replicas and with the bucket.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { offset } from '../../../src/base/units.ts'
import * as header from '../../../src/record/header.ts'
import type { Leader } from '../../../src/replication/leader.ts'
import type { AppendOutcome } from '../../../src/replication/partition.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { entryKey } from '../../../src/tier/manifest/entry.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import type { Manifest } from '../../../src/tier/manifest/manifest.ts'
import { AbortedLists, stableEnd } from '../../../src/tier/read/aborted.ts'
import { Api, fetchBody } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import { TOOLS, decodeBatches, encodeBatch, type FetchedRecord } from '../../simulator/records.ts'
import type { Scenario } from '../scenario.ts'

/** Short intervals, and segments of about five batches. */
export const SETTINGS = {
  'log.segment.bytes': '600',
  'log.retention.check.interval.ms': '500',
  'log.cleaner.backoff.ms': '500',
  'tier.snapshot.interval.ms': '1000',
  'tier.delete.grace.ms': '5000',
}
/** Topic settings. */
export const TIERED = { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' }
/** Topic settings. */
export const COMPACTED = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '500',
}

type Aborted = readonly { readonly producerId: number; readonly firstOffset: number }[]

/** Filters one response as Kafka's consumer does. Each listed transaction needs its own marker. */
function consume(bytes: Uint8Array, aborted: Aborted, from: number): FetchedRecord[] {
  const left = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset)
  const records: FetchedRecord[] = []
  for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
    const batch = bytes.subarray(at, at + header.batchLength(bytes, at))
    const found = decodeBatches(batch, from)
    const index = left.findIndex(
      (one) => one.producerId === header.producerId(batch, 0) && one.firstOffset < found.next,
    )
    if (header.isControl(batch, 0)) {
      if (index >= 0 && found.records[0]?.key === '\0\0\0\0') left.splice(index, 1)
    } else if (index < 0 || !header.isTransactional(batch, 0)) records.push(...found.records)
  }
  return records
}

interface Written extends FetchedRecord {
  outcome: 'open' | 'committed' | 'aborted'
  readonly producerId: number
}

/** The transactions of one partition. Each marker bumps its producer's epoch. */
export class Model {
  it: Scenario
  readonly written: Written[] = []
  /** Whether superseded records may be missing. */
  isCompacted = false
  readonly #epochs = new Map<number, number>()

  constructor(it: Scenario) {
    this.it = it
  }

  /** Waits for a broker that leads an open epoch and accepts writes. */
  async leader(): Promise<Leader> {
    const { cluster, topic } = this.it
    let leader: Leader | undefined
    await cluster.until(async () => {
      const id = await cluster.client.leaderOf(topic)
      // A lone broker opens a partition on its first use.
      if (this.it.replica(id) === undefined) await this.fetch(id, 0)
      leader = this.it.replica(id)?.leader
      return leader?.isOpen === true && leader.pending === null
    })
    return must(leader, 'There is a leader')
  }

  /** Appends a batch without waiting or remembering it. Producer -1 has no transaction. */
  appendBatch(leader: Leader, producerId: number, key: string, value: string): AppendOutcome {
    const producerEpoch = this.#epochs.get(producerId) ?? 0
    const options = producerId < 0 ? {} : { producerId, producerEpoch, transactional: true }
    return leader.appendOwn(encodeBatch([{ key, value }], this.it.cluster.clock.wallMs(), options))
  }

  /** Like `appendBatch`, for a marker. */
  appendMarker(leader: Leader, producerId: number, commit: boolean): AppendOutcome {
    const producerEpoch = (this.#epochs.get(producerId) ?? 0) + 1
    return leader.appendMarker({ producerId, producerEpoch, commit, coordinatorEpoch: 0 }, 2)
  }

  /** Writes one record and returns its offset. */
  async write(producerId: number, key = `key-${this.written.length}`): Promise<number> {
    const value = `${producerId}/${this.written.length}`.padEnd(40, '.')
    const at = await this.#durably((leader) => this.appendBatch(leader, producerId, key, value))
    const outcome = producerId < 0 ? 'committed' : 'open'
    this.written.push({ offset: at, key, value, producerId, outcome })
    return at
  }

  /** Writes enough plain records to fill `segments` segments. */
  async fill(segments: number, key?: string): Promise<void> {
    for (let i = 0; i < segments * 5; i++) await this.write(-1, key)
  }

  /** Ends a transaction and returns the offset of its marker. */
  async end(producerId: number, outcome: 'committed' | 'aborted'): Promise<number> {
    const commit = outcome === 'committed'
    const at = await this.#durably((leader) => this.appendMarker(leader, producerId, commit))
    this.ended(producerId, outcome)
    return at
  }

  /** Notes that a transaction has ended. */
  ended(producerId: number, outcome: 'committed' | 'aborted'): void {
    this.#epochs.set(producerId, (this.#epochs.get(producerId) ?? 0) + 1)
    for (const record of this.written) {
      if (record.producerId === producerId && record.outcome === 'open') record.outcome = outcome
    }
  }

  async #durably(append: (leader: Leader) => AppendOutcome): Promise<number> {
    for (let attempt = 0; ; attempt++) {
      const leader = await this.leader()
      const { code, baseOffset, endOffset } = append(leader)
      if (code === 0) {
        const done = await new Promise((resolve) =>
          leader.acknowledged(endOffset, Infinity, resolve),
        )
        assert.equal(done, 0)
        return baseOffset
      }
      assert.ok(attempt < 100, `The leader refuses the batch with code ${code}`)
      await this.it.cluster.sleep(100)
    }
  }

  /** Sends one read_committed Fetch request. */
  async fetch(broker: number, from: number, bytesMax = 1 << 20) {
    const { cluster, topic } = this.it
    const body = {
      ...fetchBody(topic, from, { maxWaitMs: 0 }),
      isolationLevel: 1,
      maxBytes: bytesMax,
      rackId: 'any',
    }
    const { responses } = succeeded(await cluster.client.call(broker, Api.fetch, 16, body))
    const data = must(responses[0]?.partitions[0], 'A response covers its request')
    const bytes = data.records ?? new Uint8Array(0)
    const records = consume(bytes, data.abortedTransactions ?? [], from)
    return { ...data, records, next: decodeBatches(bytes, from).next }
  }

  /** Checks what a broker serves. A follower serves only its disk. */
  async check(broker: number, bytesMax?: number): Promise<void> {
    const { cluster } = this.it
    const end = (await this.leader()).offsets.highWatermark
    await cluster.until(() => (this.it.replica(broker)?.view.offsets.highWatermark ?? 0) >= end)
    await cluster.client.retry(async () => {
      const { log, leader, view } = must(this.it.replica(broker), 'It is open')
      const from = leader === undefined ? log.localStart : log.logStart
      const { lastStable, highWatermark } = view.offsets
      const open = this.written.filter(({ outcome }) => outcome === 'open')
      const firstKept = open.find((record) => record.offset >= log.logStart)?.offset
      // A replica may forget a transaction whose records are all deleted.
      const lowest = Math.max(open[0]?.offset ?? highWatermark, log.logStart)
      assert.ok(lastStable >= lowest, `${broker} hangs at ${lastStable}, below ${lowest}`)
      assert.ok(lastStable <= (firstKept ?? highWatermark), `${broker} has lost a transaction`)
      const records: FetchedRecord[] = []
      for (let at: number = from; at < lastStable;) {
        const page = succeeded(await this.fetch(broker, at, bytesMax))
        records.push(...page.records)
        if (page.next === at) break
        at = page.next
      }
      this.#compare(records, from, lastStable, `broker ${broker}`)
    })
  }

  /** Checks all running replicas. */
  async checkAll(bytesMax?: number): Promise<void> {
    for (const id of this.it.metadata.copyset) {
      if (this.it.cluster.machine(id).state === 'running') await this.check(id, bytesMax)
    }
  }

  get manifest(): Manifest | null {
    const head = this.it.cluster.bucket.peek(headKey({ ...this.it.topic, partition: 0 }))
    return head === null ? null : decodeHead(TOOLS.crypto, head)
  }

  /** Checks the records that the bucket alone decides. */
  async checkBucket(): Promise<void> {
    const { manifest } = this
    if (manifest === null) return
    const { bucket } = this.it.cluster
    const store = bucket.connect()
    const lists = new AbortedLists(TOOLS.crypto, {
      loadPage: () => assert.fail('The manifest has no pages'),
      placeOf: (entry) => ({ store, identity: manifest, entry }),
    })
    const end = stableEnd(manifest)
    const records: FetchedRecord[] = []
    for (const entry of manifest.entries) {
      const from = offset(Math.max(entry.base, manifest.logStart))
      if (from >= end) break
      const object = must(bucket.peek(entryKey(manifest, entry)), 'The object exists')
      const aborted = await lists.collect(manifest, from, offset(Math.min(entry.end, end)))
      const found = consume(object.subarray(0, entry.dataLength), aborted, from)
      records.push(...found.filter((record) => record.offset < end))
    }
    const from = (await this.leader()).offsets.logStart
    const kept = records.filter((record) => record.offset >= from)
    this.#compare(kept, from, end, 'the bucket')
  }

  #compare(records: readonly FetchedRecord[], from: number, to: number, source: string): void {
    const committed = this.written.filter(({ outcome }) => outcome === 'committed')
    const stable = this.written.find(({ outcome }) => outcome === 'open')?.offset ?? Infinity
    const isSuperseded = (record: Written): boolean =>
      committed.some(
        (one) =>
          one.key === record.key && one.offset > record.offset && one.offset < Math.max(stable, to),
      )
    const seen = new Set(records.map((record) => record.offset))
    const expected = committed.filter((record) => {
      if (record.offset < from || record.offset >= to) return false
      return seen.has(record.offset) || !this.isCompacted || !isSuperseded(record)
    })
    const text = ({ offset: at, value }: FetchedRecord): string => `${source} ${at} ${value}`
    assert.deepEqual(records.map(text), expected.map(text))
  }
}
