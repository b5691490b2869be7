// Tests the archives of compacted topics on whole clusters: replacements, purges, mirrors, new
// replicas and restores. ARCHIVE_SEEDS=50 runs more histories with faults.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { Prng } from '../../src/base/prng.ts'
import { leaderEpoch } from '../../src/base/units.ts'
import { auditPartition } from '../../src/tier/audit/audit-partition.ts'
import { purgeLimitOf, withMark } from '../../src/tier/compacted/rules.ts'
import { headKey } from '../../src/tier/keys.ts'
import { entryKey } from '../../src/tier/manifest/entry.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import { archiveEnd, archiveSize } from '../../src/tier/manifest/manifest.ts'
import type { CleanMark, Manifest } from '../../src/tier/manifest/manifest.ts'
import { ManifestRecovery } from '../../src/tier/repair/recover.ts'
import { Scenario, scenario, type ScenarioOptions } from '../replication/scenario.ts'
import { logOf } from '../replication/segment-damage.ts'
import { bytes, withTable } from '../services/tables/broker/support.ts'
import { simCrypto } from '../sim/crypto.ts'
import { SimBucket } from '../sim/object-store.ts'
import { currentValues, readBucket } from '../simulator/checks/bucket.ts'
import { alter } from '../simulator/directed/support.ts'
import { TOOLS, encodeBatch, type FetchedRecord } from '../simulator/records.ts'
import { restoreTo } from '../simulator/restored.ts'

const SETTINGS = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'tier.check.interval.ms': '200',
  'tier.snapshot.interval.ms': '1000',
  'tier.delete.grace.ms': '2000',
  'log.segment.bytes': '2000',
  'log.cleaner.backoff.ms': '500',
  'log.retention.check.interval.ms': '500',
}
const EAGER = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '500',
}
const SEEDS = Array.from({ length: Number(process.env['ARCHIVE_SEEDS'] ?? 1) }, (_, i) => i + 1)
const ALONE = { brokers: 1, replicas: [1] }

/** Writes keys, and remembers every acknowledged record. */
class Keys {
  readonly it: Scenario
  readonly written: FetchedRecord[] = []

  constructor(it: Scenario) {
    this.it = it
  }

  async put(key: string, value = `${key}/${this.written.length}`, isTombstone = false) {
    const { cluster, topic } = this.it
    const record = { key, value: value.padEnd(100), ...(isTombstone && { isTombstone }) }
    const at = await cluster.client.produce(topic, encodeBatch([record], cluster.clock.wallMs()))
    this.written.push({ ...record, offset: at })
  }

  delete(key: string): Promise<void> {
    return this.put(key, 'tombstone', true)
  }

  async fill(count: number, prefix = 'key'): Promise<void> {
    for (let i = 0; i < count; i++) await this.put(`${prefix}-${i}`)
  }

  /** Causes `rounds` compactions. */
  async churn(rounds: number): Promise<void> {
    for (let i = 0; i < rounds; i++) {
      await this.put('churn')
      await this.it.cluster.sleep(2000)
    }
  }

  get identity() {
    return { topicId: this.it.topic.topicId, partition: 0 }
  }

  manifest(bucket = this.it.cluster.bucket): Manifest | null {
    const head = bucket.peek(headKey(this.identity))
    return head && decodeHead(TOOLS.crypto, head)
  }

  /** Waits until `bucket` has all records. */
  archived(bucket?: SimBucket): Promise<void> {
    const last = must(this.written.at(-1), 'A record').offset
    return this.it.cluster.until(() => {
      const manifest = this.manifest(bucket)
      return manifest !== null && archiveEnd(manifest) > last
    }, 120_000)
  }

  /** Checks that the bucket has the state of the log at the archive's end. */
  async checkBucket(bucket = this.it.cluster.bucket): Promise<void> {
    const { records, end } = await readBucket(this.it.cluster, bucket, this.identity)
    const written = this.written.filter(({ offset }) => offset < end)
    expect(currentValues(records)).toEqual(currentValues(written))
  }

  async checkLeader(): Promise<void> {
    const records = await this.it.cluster.client.readAll(this.it.topic)
    expect(currentValues(records)).toEqual(currentValues(this.written))
  }

  /** Loses all disks, and starts one broker from `bucket`. Returns its id. */
  async restore(bucket = this.it.cluster.bucket): Promise<number> {
    const { cluster } = this.it
    await cluster.sleep(2500)
    for (const machine of cluster.machines) machine.wipe()
    const machine = cluster.addMachine()
    machine.bucket = bucket
    expect((await restoreTo(cluster, machine, bucket.connect())).emptyTopics).toEqual([])
    await machine.start()
    await cluster.until(() => this.it.replica(machine.id) !== undefined)
    expect(cluster.logged('a compacted segment cannot be checked')).toEqual([])
    expect(logOf(this.it, machine.id).purgeOffset.staleSegments).toEqual([])
    return machine.id
  }
}

const compacted = (options: ScenarioOptions, steps: (keys: Keys, it: Scenario) => Promise<void>) =>
  scenario({ settings: SETTINGS, configs: EAGER, ...options }, (it) => steps(new Keys(it), it))

const holds = (bucket: SimBucket, text: string, keys = /./): boolean =>
  [...bucket.snapshot()].some(([key, bytes]) => keys.test(key) && Buffer.from(bytes).includes(text))

/** Gives all brokers a second store, and lists it for the topic. */
async function addMirror({ cluster, topic }: Scenario): Promise<SimBucket> {
  const cold = new SimBucket(cluster.scheduler, cluster.prng.fork(), {
    traits: { url: 'sim://cold' },
  })
  for (const machine of cluster.machines) {
    await machine.stop()
    machine.mirrors = { cold }
    machine.settings['store.mirrors'] = 'cold=s3://cold/log'
    await machine.start()
  }
  await alter(cluster, topic.name, { 'tier.stores': 'main,cold' })
  return cold
}

const counter = (it: Scenario, broker: number, name: string): number =>
  it.cluster.machine(broker).telemetry.counter(name, '').value

test(
  'The archive shrinks with the log, and two restores bring the whole log back to disk',
  compacted({}, async (keys, it) => {
    for (let round = 0; round < 5; round++) await keys.fill(20)
    await keys.delete('key-3')
    await keys.churn(3)
    const manifest = must(keys.manifest(), 'It is archived')
    expect(archiveSize(manifest).records).toBeLessThan(40)
    // A new leader's segment repeats archived offsets.
    it.cluster.machine(1).kill()
    await keys.fill(3, 'late')
    for (let life = 0; life < 2; life++) {
      await keys.archived()
      const id = await keys.restore()
      await keys.checkLeader()
      expect(logOf(it, id).localStart).toBe(0)
      await keys.delete(`key-${life}`)
      await keys.fill(30, 'churn')
      await keys.fill(30, 'churn')
      await keys.churn(3)
      await keys.checkBucket()
      expect(it.cluster.logs.filter(({ level }) => level === 'error')).toEqual([])
    }
    await it.cluster.sleep(6000)
    const ports = {
      crypto: simCrypto(new Prng(1), TOOLS.crypto),
      store: it.cluster.bucket.connect(),
    }
    const audit = auditPartition(ports, must(keys.manifest(), 'It exists'), { depth: 'bytes' })
    expect((await audit.next()).value).toBeUndefined()
  }),
)

test(
  'Deleted and replaced values leave all stores in time, across a failover of an idle partition',
  compacted(
    { configs: { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '10000' } },
    async (keys, it) => {
      const { cluster } = it
      const stores = [cluster.bucket, await addMirror(it)]
      await keys.put('a', 'secret-a')
      await keys.put('b', 'secret-b')
      await keys.fill(40)
      await keys.archived(stores[1])
      await cluster.sleep(3000)
      await keys.delete('a')
      await keys.put('b')
      const deadlineMs = cluster.nowMs + 2 * 10_000 + 2 * 2000
      const end = must(keys.written.at(-1), 'A record').offset
      await cluster.until(() => (keys.manifest()?.compacted?.end ?? 0) > end)
      expect(stores.map((store) => holds(store, 'secret-'))).toEqual([true, true])
      cluster.machine(it.metadata.leader).kill()
      await cluster.sleep(deadlineMs - cluster.nowMs)
      expect(stores.map((store) => holds(store, 'secret-'))).toEqual([false, false])
      for (const store of stores) await keys.checkBucket(store)
    },
  ),
)

test(
  'Small changes upload neither the whole log nor its unchanged segments',
  compacted(
    { ...ALONE, configs: { ...EAGER, 'max.compaction.lag.ms': '10000' } },
    async (keys, it) => {
      await keys.fill(200)
      await keys.churn(2)
      const uploaded = (): number => counter(it, 1, 'stratalog_tier_uploaded_bytes_total')
      const before = uploaded()
      await keys.put('key-7')
      await keys.churn(8)
      expect(holds(it.cluster.bucket, 'key-7/7 ')).toBe(false)
      expect(uploaded() - before).toBeLessThan(logOf(it, 1).sizeBytes / 3)
      await keys.checkBucket()
    },
  ),
)

test(
  'A tombstone outlasts its value in a mirror that lags, which stays fit for a restore',
  compacted({}, async (keys, it) => {
    const cold = await addMirror(it)
    await keys.fill(20)
    await keys.archived(cold)
    await it.cluster.sleep(2500)
    for (const machine of it.cluster.machines) {
      await machine.stop()
      machine.wrapStore = (store) =>
        store.traits.url !== 'sim://cold'
          ? store
          : new Proxy(store, {
              get: (_, name: 'put') =>
                name === 'put' ? () => new Promise(() => undefined) : bound(store, name),
            })
      await machine.start()
    }
    const kept = keys.written.length
    await keys.delete('key-1')
    await keys.fill(20, 'churn')
    await keys.fill(20, 'churn')
    await keys.fill(20, 'churn')
    await keys.churn(4)
    expect(holds(it.cluster.bucket, 'key-1/1 ', /\/\d+\/seg\//)).toBe(false)
    expect([1, 2, 3].map((id) => logOf(it, id).purgeOffset.value)).toEqual([0, 0, 0])
    keys.written.length = kept
    await keys.restore(cold)
    await keys.checkLeader()
  }),
)

function bound(target: object, name: string): unknown {
  const value: unknown = Reflect.get(target, name)
  return typeof value === 'function' ? value.bind(target) : value
}

test(
  'A mirror shows no part of a compacted log that takes several steps to copy',
  compacted(
    { ...ALONE, settings: { ...SETTINGS, 'log.segment.bytes': '200' } },
    async (keys, it) => {
      await keys.fill(80)
      await keys.put('key-0')
      await alter(it.cluster, it.topic.name, { 'max.compaction.lag.ms': '1000' })
      await keys.churn(2)
      const cold = await addMirror(it)
      await it.cluster.until(() => keys.manifest(cold) !== null)
      await keys.checkBucket(cold)
    },
  ),
)

test.each(SEEDS)('The bucket always has a past state of the log under faults, seed %i', (seed) =>
  compacted(
    {
      seed,
      settings: (id) => ({ ...SETTINGS, 'log.cleaner.backoff.ms': String(300 * id ** 3) }),
      configs: { ...EAGER, 'remote.storage.enable': 'false' },
    },
    async (keys, it) => {
      const { cluster } = it
      const prng = new Prng(seed)
      const write = async (): Promise<void> => {
        for (let i = 0; i < 12; i++) {
          const key = `key-${prng.below(16)}`
          await (prng.chance(0.4) ? keys.delete(key) : keys.put(key))
        }
      }
      for (let round = 0; round < 16; round++) {
        if (round === 3) await alter(cluster, it.topic.name, { 'remote.storage.enable': 'true' })
        cluster.bucket.faults.rates = prng.chance(0.3) ? { before: 0.5, lost: 0.4 } : {}
        await write()
        await cluster.sleep(prng.below(2000))
        if (round % 2 === 1) {
          // Most of these kills interrupt a replacement.
          const leader = cluster.machine(it.metadata.leader)
          const untilMs = cluster.nowMs + 1000
          const isBusy = () => Boolean(it.replica(leader.id)?.log.compacting)
          await cluster.until(() => isBusy() || cluster.nowMs > untilMs)
          await cluster.sleep(prng.below(100))
          if (round % 4 === 1) leader.kill()
          else leader.wipe()
          await leader.start()
          await it.caughtUp(leader.id)
        }
        cluster.bucket.faults.rates = {}
        await keys.checkBucket()
      }
      await keys.checkLeader()
      await keys.archived()
      expect(logOf(it, 1).purgeOffset.value).toBeGreaterThan(0)
      await keys.restore()
      await keys.checkLeader()
    },
  )(),
)

test.each([
  ['copies only the rest from the leader', true],
  ['copies all from the leader if the segments are unreadable', false],
])('A new replica starts from the bucket and %s', (_, isReadable) =>
  compacted({ replicas: [1, 2] }, async (keys, it) => {
    const { cluster } = it
    await keys.fill(100)
    await keys.delete('key-5')
    await keys.churn(3)
    await cluster.machine(1).stop()
    await cluster.machine(1).start()
    await keys.fill(2, 'late')
    await keys.archived()
    await alter(cluster, it.topic.name, { 'tier.upload.max.lag.ms': '600000' })
    await keys.delete('key-6')
    const { entries } = must(keys.manifest(), 'It is archived')
    const key = entryKey(keys.identity, must(entries[1], 'A second segment'))
    if (!isReadable) cluster.bucket.flip(key, 100)
    const { leader } = it.metadata
    const sent = (): number => counter(it, leader, 'stratalog_replication_sent_bytes_total')
    const before = sent()
    await it.moveTo([1, 2, 3])
    await it.caughtUp(3)
    const share = (sent() - before) / logOf(it, leader).sizeBytes
    expect(isReadable ? share < 0.1 : share > 0.8).toBe(true)
    expect(logOf(it, 3).localStart).toBe(0)
    await it.moveTo([3])
    await keys.checkLeader()
    if (isReadable) await keys.churn(2).then(() => keys.checkBucket())
  })(),
)

test(
  'A new replica ignores an archive that has missed a purge',
  compacted({ replicas: [1, 2] }, async (keys, it) => {
    const { cluster } = it
    await keys.fill(20)
    await keys.archived()
    await alter(cluster, it.topic.name, { 'remote.log.copy.disable': 'true', 'segment.ms': '500' })
    // Replicas purge freely while they see no head.
    const key = headKey(keys.identity)
    const head = must(cluster.bucket.peek(key), 'It exists')
    cluster.bucket.lose(key)
    await keys.delete('key-1')
    await keys.churn(5)
    expect(logOf(it, 1).purgeOffset.value).toBeGreaterThan(20)
    await cluster.bucket.connect().put(key, head)
    await it.moveTo([3])
    await keys.checkLeader()
  }),
)

test(
  'A partition that has lost its only disk takes the whole archive back',
  compacted(
    { replicas: [1], configs: { ...EAGER, 'unclean.leader.election.enable': 'true' } },
    async (keys, it) => {
      await keys.fill(30)
      await keys.delete('key-1')
      await keys.churn(2)
      it.cluster.machine(1).wipe()
      await it.cluster.machine(1).start()
      await keys.churn(2)
      expect(logOf(it, 1).localStart).toBe(0)
      await keys.checkLeader()
      await keys.checkBucket()
    },
  ),
)

test(
  'Retention by size counts the compacted log, and trims the archive',
  compacted(
    { ...ALONE, configs: { ...EAGER, 'cleanup.policy': 'compact,delete' } },
    async (keys, it) => {
      await keys.fill(40)
      await keys.churn(2)
      await alter(it.cluster, it.topic.name, { 'retention.bytes': '9000' })
      for (let i = 0; i < 4; i++) await keys.fill(6, 'churn').then(() => keys.churn(1))
      expect(logOf(it, 1).logStart).toBe(0)
      await alter(it.cluster, it.topic.name, { 'retention.bytes': '3000' })
      await keys.churn(4)
      expect(holds(it.cluster.bucket, 'key-0/0 ')).toBe(false)
      keys.written.splice(0, logOf(it, 1).logStart)
      await keys.restore()
      await keys.checkLeader()
    },
  ),
)

test(
  'The leader uploads an object again that the scrubber finds damaged',
  compacted(
    {
      ...ALONE,
      settings: { ...SETTINGS, 'tier.scrub.interval.ms': '3000', 'tier.scrub.bytes.per.day': '-1' },
    },
    async (keys, it) => {
      await keys.fill(30)
      await keys.churn(2)
      const key = entryKey(keys.identity, must(keys.manifest()?.entries[0], 'A segment'))
      it.cluster.bucket.flip(key, 100)
      await it.cluster.until(() => it.cluster.bucket.peek(key) === null)
      await keys.checkBucket()
    },
  ),
)

test(
  'A recovery revives no key although the replaced objects have outlived its tombstone',
  compacted(
    { ...ALONE, settings: { ...SETTINGS, 'tier.delete.grace.ms': '3600000' } },
    async (keys, it) => {
      const { bucket } = it.cluster
      const key = headKey(keys.identity)
      await alter(it.cluster, it.topic.name, { 'max.compaction.lag.ms': '2000' })
      await keys.fill(20)
      await keys.churn(2)
      const older = must(bucket.peek(key), 'A head')
      await keys.delete('key-1')
      await keys.churn(4)
      expect(logOf(it, 1).purgeOffset.value).toBeGreaterThan(20)
      await it.cluster.machine(1).stop()
      const store = bucket.connect()
      const ports = { ...TOOLS, crypto: simCrypto(new Prng(1), TOOLS.crypto), store }
      const recovery = new ManifestRecovery(ports, 0)
      const owner = { ...keys.identity, topicName: it.topic.name, epoch: leaderEpoch(0) }
      expect(await recovery.plan(owner, () => 0)).toBeNull()
      for (const harm of [() => store.put(key, older), () => store.delete([key])]) {
        await harm()
        const plan = must(await recovery.plan(owner, () => 0), 'A plan')
        await recovery.write(plan, Math.floor(it.cluster.clock.wallMs()))
        await keys.checkBucket()
        expect(plan.mayBeUnfinished).toBe(true)
      }
      await it.cluster.machine(1).start()
      await keys.churn(1)
      expect(keys.manifest()?.compacted?.marks).toHaveLength(1)
      await keys.checkBucket()
    },
  ),
)

test.each([
  ['first', 0, 1],
  ['last', 2, Infinity],
])('A recovery doubts the only version of an archive without its %s objects', (_, from, to) =>
  compacted(
    { ...ALONE, configs: { ...EAGER, 'remote.storage.enable': 'false' } },
    async (keys, it) => {
      const { bucket } = it.cluster
      await keys.fill(60)
      await keys.put('key-0')
      await keys.fill(20, 'churn')
      await it.cluster.until(() => logOf(it, 1).purgeOffset.cleanedTo > 60)
      await alter(it.cluster, it.topic.name, { 'remote.storage.enable': 'true' })
      await keys.archived()
      await it.cluster.machine(1).stop()
      const { entries } = must(keys.manifest(), 'It is archived')
      const ports = {
        ...TOOLS,
        crypto: simCrypto(new Prng(1), TOOLS.crypto),
        store: bucket.connect(),
      }
      const owner = { ...keys.identity, topicName: it.topic.name, epoch: leaderEpoch(0) }
      const plan = () => new ManifestRecovery(ports, 0).plan(owner, () => 0)
      bucket.lose(headKey(keys.identity))
      expect(await plan()).toMatchObject({ lost: [], mayBeUnfinished: false })
      // The first object has lost key-0 to a later record.
      for (const entry of entries.slice(from, to)) bucket.lose(entryKey(keys.identity, entry))
      expect(await plan()).toMatchObject({ lost: [], mayBeUnfinished: true })
    },
  )(),
)

test(
  'Compacted topics are archived from feature level 3 on, except for internal ones',
  compacted(
    { settings: { ...SETTINGS, 'auto.feature.upgrade.enable': 'false' } },
    async (keys, it) => {
      const { broker } = it.cluster.machine(1)
      await it.cluster.client.retry(() => it.cluster.client.coordinatorOf('group'))
      await keys.fill(30)
      await keys.churn(1)
      expect(keys.manifest()).toBeNull()
      const update = { name: 'stratalog.version', level: 3 }
      await broker.member.controller.updateFeatures([update], false)
      await keys.archived()
      const replicas = [...must(broker.partitions, 'It runs').replicas()]
      expect(replicas.length).toBeGreaterThan(1)
      expect(replicas.filter(({ log }) => log.settings.archive !== null)).toHaveLength(1)
    },
  ),
)

test('A restored table serves gets and swaps, and a broker that joins serves it too', () =>
  withTable({ configs: EAGER, cluster: { settings: SETTINGS } }, async (table, cluster) => {
    for (let i = 0; i < 30; i++) await table.put(`key-${i % 5}`, `value-${i}`)
    await table.write([{ kind: 'delete', key: bytes('key-0') }])
    const revision = must(await table.put('key-1', 'last'), 'It is applied')
    await cluster.sleep(3000)
    const it = new Scenario(cluster, table.topic)
    const id = await new Keys(it).restore()
    expect(await table.get('key-0')).toBeNull()
    expect(await table.get('key-4')).toBe('value-29')
    const minRevision = must(await table.put('key-1', 'new', { ifRevision: revision }), 'It holds')
    expect(minRevision).toBeGreaterThan(1e9)
    const { id: via } = await cluster.join(id)
    await it.moveTo([via])
    expect(await table.get('key-1', { via })).toBe('new')
    expect(await table.get('key-2', { via })).toBe('value-27')
  }))

test('withMark() lets purges advance although replacements outpace the retention', () => {
  let marks: CleanMark[] = []
  for (let nowMs = 0; nowMs < 1000; nowMs++) {
    marks = withMark(marks, { cleanedTo: nowMs, atMs: nowMs }, 100)
    const manifest = { compacted: { marks } } as unknown as Manifest
    const limit = purgeLimitOf(manifest, { nowMs, retentionMs: 100 })
    expect(marks.length).toBeLessThanOrEqual(3)
    expect(limit).toBeLessThanOrEqual(Math.max(nowMs - 100, 0))
    expect(limit).toBeGreaterThanOrEqual(nowMs - 200)
  }
})
