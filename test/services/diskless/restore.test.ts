// Restores diskless topics whose newest records are only in packs and order objects.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { leaderEpoch, offset } from '../../../src/base/units.ts'
import type { RestoreOptions } from '../../../src/services/restore/broker/plan.ts'
import { hasLevel } from '../../../src/cluster/decide/features.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import * as header from '../../../src/record/header.ts'
import { copyTails } from '../../../src/services/diskless/core/copy-tails.ts'
import type { Piece } from '../../../src/services/diskless/core/order.ts'
import { stitch, type Seam } from '../../../src/services/diskless/core/stitch.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { PLAINTEXT, scanKeyUsage } from '../../../src/tier/encryption/key-usage.ts'
import { ORDER_PREFIX, PACKS_PREFIX } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import { TransactionFixture } from '../transactions/producer.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { configure, packsOf, restart, sequenced, valuesOf, withFixture } from './support.ts'
import type { Fixture, FixtureOptions } from './support.ts'

const QUICK = { 'tier.snapshot.interval.ms': '1000', 'diskless.collect.interval.ms': '1000' }
const ALONE = { brokers: 1, replicas: [[1]], settings: QUICK }
const LAG = 'tier.upload.max.lag.ms'

const sharedIn = (bucket: SimBucket): string[] => [
  ...bucket.keys(ORDER_PREFIX),
  ...bucket.keys(PACKS_PREFIX),
]

/** Gives each value its own pack and order object. */
async function write({ cluster, client, topic }: Fixture, values: string): Promise<void> {
  for (const value of values) {
    await client.produce(topic, [value])
    await cluster.sleep(2500)
  }
}

async function archive(site: Fixture): Promise<void> {
  await configure(site, LAG, '1000')
  await site.cluster.until(() => sharedIn(site.cluster.bucket).length === 0)
  await configure(site, LAG, '600000')
}

async function deleteBelow({ client, topic }: Fixture, end: number): Promise<void> {
  const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset: end }] }]
  await client.call(1, Api.deleteRecords, 2, { topics, timeoutMs: 5000 })
}

interface Restoring extends RestoreOptions {
  readonly bucket?: SimBucket
  readonly wrap?: (store: ObjectStore) => ObjectStore
}

/** Restores to a new machine, and leaves the cluster alone. */
async function attempt({ cluster }: Fixture, options: Restoring) {
  const { bucket = cluster.bucket, wrap = (store) => store } = options
  const machine = cluster.addMachine()
  const result = await restoreTo(cluster, machine, wrap(bucket.connect()), options)
  return { machine: Object.assign(machine, { bucket, wrapStore: wrap }), result }
}

/** Loses all disks, restores, and starts the result. A dry run must only predict it. */
async function restore(site: Fixture, options: Restoring = {}) {
  const { cluster } = site
  const { bucket = cluster.bucket } = options
  for (const machine of cluster.running) machine.wipe()
  await cluster.sleep(2000)
  const before = bucket.snapshot()
  const dry = await attempt(site, { ...options, isDryRun: true })
  expect(bucket.snapshot()).toEqual(before)
  const { machine, result } = await attempt(site, options)
  expect(result).toEqual(dry.result)
  await machine.start()
  return result
}

/** Calls `before` ahead of each get and put. */
const hooked =
  (before: (request: string) => Promise<void> | void) =>
  (store: ObjectStore): ObjectStore => {
    const [get, put] = [store.get.bind(store), store.put.bind(store)]
    store.get = (...call) => Promise.resolve(before(`get ${call[0]}`)).then(() => get(...call))
    store.put = (...call) => Promise.resolve(before(`put ${call[0]}`)).then(() => put(...call))
    return store
  }

test('by default the cut is well within a minute, and its transactions are whole', () =>
  withFixture(
    {
      replicas: [
        [1, 2, 3],
        [2, 3, 1],
      ],
    },
    async (site) => {
      const { cluster, topic } = site
      const world = new TransactionFixture(cluster, topic)
      const producer = await world.producer(2)
      const commits: { value: string; atMs: number }[] = []
      for (let n = 0; n < 24; n++) {
        await producer.send(topic, `${n}`, [0, 1])
        expect(await producer.end(n % 3 > 0)).toBe(0)
        if (n % 3 > 0) commits.push({ value: `${n}`, atMs: cluster.clock.wallMs() })
        await cluster.sleep(2500)
      }
      const lostMs = cluster.clock.wallMs()
      const controller = cluster.running.find(({ broker }) => broker.member.isController)
      expect(controller?.telemetry.metric('stratalog_tier_cut_age_seconds')).toBeLessThan(32)
      expect(cluster.bucket.keys().filter((key) => key.endsWith('.seg'))).toEqual([])
      const cutMs = must((await restore(site)).cutMs, 'A cut')
      expect(lostMs - cutMs).toBeLessThan(32_000)
      const values = commits.filter(({ atMs }) => atMs <= cutMs).map(({ value }) => value)
      expect([await world.committed(0), await world.committed(1)]).toEqual([values, values])
    },
  ))

test('order and moments cost 0.2 PUTs a second for many partitions, and none when idle', () =>
  withFixture({ brokers: 1, replicas: Array.from({ length: 40 }, () => [1]) }, async (site) => {
    const { cluster, client, topic } = site
    let puts = 0
    cluster.bucket.faults.plan(({ operation, key }) => {
      if (operation === 'put' && /^(order|moments)/.test(key)) puts++
      return null
    })
    for (let n = 0, untilMs = cluster.nowMs + 60_000; cluster.nowMs < untilMs; n++)
      await client.produce(topic, ['a'], n % 40)
    expect(puts).toBeGreaterThan(6)
    expect(puts).toBeLessThanOrEqual(12)
    await cluster.sleep(30_000)
    puts = 0
    await cluster.sleep(60_000)
    expect(puts).toBe(0)
  }))

test.each([1, 3])('a clean stop of %i brokers loses nothing, not even producer state', (brokers) =>
  withFixture({ brokers, replicas: [[1, 2, 3].slice(0, brokers)] }, async (site) => {
    const { cluster, client, topic } = site
    const batch = sequenced(site, 0)
    await client.produce(topic, batch)
    await Promise.all(cluster.running.map((machine) => machine.stop()))
    await restore(site)
    expect(await client.produce(topic, batch)).toBe(0)
    expect(await valuesOf(site)).toEqual(['0'])
  }),
)

test('a tail continues the archive through a failover, changes of mode and a second restore', () =>
  withFixture({ settings: { ...QUICK, 'tier.restore.window.ms': '1000' } }, async (site) => {
    const { cluster } = site
    await write(site, 'a')
    await archive(site)
    await write(site, 'b')
    await configure(site, 'storage.mode', 'disk')
    await write(site, 'c')
    await configure(site, 'storage.mode', 'bucket')
    cluster.machine(1).kill()
    await write(site, 'de')
    expect((await restore(site)).warnings).toEqual([])
    expect(hasLevel(must(cluster.running[0], 'A broker').broker.member.image(), 4)).toBe(true)
    await write(site, 'f')
    await restore(site)
    await cluster.until(() => sharedIn(cluster.bucket).length === 0)
    expect((await valuesOf(site)).join('')).toBe('abcdef')
  }))

test('a tail can span segments, and --at sets its later records aside', () =>
  withFixture(ALONE, async (site) => {
    for (let n = 0; n < 19; n++) await site.client.produce(site.topic, ['x'.repeat(1_000_000)])
    await write(site, 'a')
    const atMs = site.cluster.clock.wallMs() - 500
    await write(site, 'bc')
    const { result } = await attempt(site, { atMs })
    const leftOut = [{ topic: 'clicks', partition: 0, from: 20, records: 2 }]
    expect(result).toMatchObject({ records: 20, leftOut, warnings: [] })
  }))

test.each([
  ['lose', PACKS_PREFIX, 1, /^clicks-0 loses offsets 1 to 1. packs.* is missing$/],
  ['flip', PACKS_PREFIX, 1, /^clicks-0 loses offsets 1 to 1. packs.* is damaged$/],
  ['lose', ORDER_PREFIX, 0, /^clicks-0 loses offsets 0 to 0. No order object has them$/],
  ['lose', ORDER_PREFIX, 1, /^clicks-0 loses offsets 1 to 1. No order object has them$/],
  ['flip', ORDER_PREFIX, 2, /order\/.* is damaged.*lacks their order or packs: clicks-0 2 to 2/],
] as const)('a restore loses only its offsets if we %s an object in %s', (harm, prefix, at, text) =>
  withFixture(ALONE, async (site) => {
    const { bucket } = site.cluster
    await write(site, 'abc')
    bucket[harm](must(bucket.keys(prefix)[at], 'An object'), 12)
    expect((await restore(site, { isLatest: true })).warnings.join()).toMatch(text)
    expect(await valuesOf(site)).toEqual(['a', 'b', 'c'].toSpliced(at, 1))
  }),
)

test.each([
  [PACKS_PREFIX, 0, /offsets 0 to 0.* rest of their transaction stays$/, ['b', 'd']],
  [PACKS_PREFIX, 2, /offsets 3 to 3/, ['a', 'b', 'd']],
  [ORDER_PREFIX, 0, /offsets 0 to 0/, ['b', 'd']],
  [ORDER_PREFIX, 2, /offsets 2 to 2.* count as aborted: producer \d+ from 0$/, ['d']],
  [ORDER_PREFIX, 4, /offsets 4 to 4.* count as aborted: producer \d+ from 3$/, ['a', 'b', 'd']],
])('later transactions stay if %s lacks object %i', (prefix, at, text, values) =>
  // The producer's timestamps are from 1970.
  withFixture({ ...ALONE, configs: { 'retention.ms': '-1' } }, async (site) => {
    const { cluster, topic } = site
    const world = new TransactionFixture(cluster, topic)
    const producer = await world.producer(2)
    // Each step gets its own order object. A plus commits, and a minus aborts.
    for (const step of 'ab+c-d+') {
      if (/\w/.test(step)) await producer.send(topic, step, [0])
      else expect(await producer.end(step === '+')).toBe(0)
      await cluster.sleep(2500)
    }
    cluster.bucket.lose(must(cluster.bucket.keys(prefix)[at], 'An object'))
    expect((await restore(site)).warnings).toEqual([expect.stringMatching(text)])
    expect(await world.committed(0)).toEqual(values)
  }),
)

test('deleted records stay deleted, also inside a batch', () =>
  withFixture(ALONE, async (site) => {
    const { cluster, client, topic } = site
    await write(site, 'a')
    await client.produce(topic, ['b', 'c'])
    await deleteBelow(site, 2)
    await cluster.sleep(6000)
    expect((await restore(site)).warnings).toEqual([])
    expect(await valuesOf(site)).toEqual(['c'])
  }))

test.each(['records', 'topic'])('no object is left after a deletion of the %s', (cause) =>
  withFixture({ settings: QUICK }, async (site) => {
    const { cluster, client, topic } = site
    await write(site, 'ab')
    expect(sharedIn(cluster.bucket)).toHaveLength(4)
    if (cause === 'records') await deleteBelow(site, 2)
    else await client.call(1, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs: 5000 })
    await cluster.until(() => sharedIn(cluster.bucket).length === 0)
  }),
)

test.each(['get order/', 'get packs/', 'put cluster.json'])(
  'the old cluster archives and collects just before a restore can %s',
  (step) =>
    withFixture({ settings: QUICK }, async (site) => {
      await write(site, 'ab')
      let racing: Promise<void> | undefined
      const wrap = hooked((request) =>
        request.startsWith(step) ? (racing ??= archive(site)) : undefined,
      )
      expect((await attempt(site, { wrap })).result).toMatchObject({ records: 2, warnings: [] })
      expect(packsOf(site)).toEqual([])
    }),
)

test.each([2, 3, 4, 5])('a restore that fails at its put %i can be repeated', (nth) =>
  withFixture(ALONE, async (site) => {
    await write(site, 'ab')
    let puts = 0
    const wrap = hooked((request) => {
      if (request.startsWith('put') && ++puts >= nth) throw new Error('Crash')
    })
    await expect(attempt(site, { wrap })).rejects.toThrow('Crash')
    await site.cluster.sleep(5000)
    await restore(site)
    expect(await valuesOf(site)).toEqual(['a', 'b'])
  }),
)

const OTHER_STORE = expect.stringMatching(/^If this store was down.*: clicks$/) as unknown

test('a mirror keeps its tail while its archive lags behind the primary', () => {
  let spare: SimBucket | undefined
  const options: FixtureOptions = {
    settings: { ...QUICK, 'store.mirrors': 'spare=memory:' },
    configs: { 'tier.stores': 'main,spare' },
    prepare(machine, { scheduler, prng }) {
      machine.mirrors = { spare: (spare ??= new SimBucket(scheduler, prng.fork())) }
    },
  }
  return withFixture(options, async (site) => {
    const bucket = must(spare, 'A mirror')
    bucket.faults.plan(({ key }) => (key.endsWith('.seg') ? 'throttle' : null))
    await write(site, 'a')
    await archive(site)
    await write(site, 'b')
    for (const machine of site.cluster.running) machine.wipe()
    bucket.faults.clear()
    expect((await attempt(site, { bucket })).result).toMatchObject({
      records: 2,
      warnings: [OTHER_STORE],
    })
  })
})

test.each(['main', 'spare'])('the cut in store %s moves on after it has missed a pack', (name) => {
  let spare: SimBucket | undefined
  const options: FixtureOptions = {
    settings: { 'store.mirrors': 'spare=memory:' },
    configs: { 'tier.stores': 'main,spare' },
    prepare(machine, { scheduler, prng }) {
      machine.mirrors = { spare: (spare ??= new SimBucket(scheduler, prng.fork())) }
    },
  }
  return withFixture(options, async (site) => {
    const { cluster } = site
    const bucket = name === 'main' ? cluster.bucket : must(spare, 'A mirror')
    await write(site, 'a')
    bucket.faults.window('outage', cluster.nowMs)
    await write(site, 'b')
    await cluster.sleep(15_000)
    bucket.faults.clear()
    await write(site, 'c')
    await cluster.sleep(55_000)
    for (const machine of cluster.running) machine.wipe()
    expect((await attempt(site, { bucket })).result).toMatchObject({
      records: 3,
      warnings: [OTHER_STORE],
    })
  })
})

test('copyTails() copies a tail, and deletes the copy once the source has archived it', () =>
  withFixture({ settings: QUICK }, async (site) => {
    const { bucket: source, scheduler, prng } = site.cluster
    const bucket = new SimBucket(scheduler, prng.fork())
    const stores = { crypto: TOOLS.crypto, from: source.connect(), to: bucket.connect() }
    const life = { restores: 0, floor: 0 }
    const copy = async () => (await copyTails(stores, (text) => expect.fail(text), life))()
    await write(site, 'ab')
    await copy()
    await copy()
    for (const [key, bytes] of source.snapshot())
      if (!sharedIn(source).includes(key)) await stores.to.put(key, bytes)
    expect((await attempt(site, { bucket, isDryRun: true })).result.records).toBe(2)
    await archive(site)
    await copy()
    expect(sharedIn(bucket)).toEqual([])
  }))

test('order objects and packs are encrypted, and count for their key', () => {
  const wrap = (store: ObjectStore) => encryptedStore(store, keyringOf(1))
  return withFixture(
    { ...ALONE, prepare: (machine) => (machine.wrapStore = wrap) },
    async (site) => {
      const { bucket } = site.cluster
      await write(site, 'a')
      await restore(site, { wrap })
      expect(await valuesOf(site)).toEqual(['a'])
      for (const machine of site.cluster.running) machine.wipe()
      await site.cluster.sleep(2000)
      for (const key of bucket.keys()) if (!sharedIn(bucket).includes(key)) bucket.lose(key)
      const keyIds: string[] = []
      await scanKeyUsage(bucket.connect(), (id) => keyIds.push(id))
      // The third is the restore's marker.
      expect(keyIds).toHaveLength(3)
      expect(keyIds).not.toContain(PLAINTEXT)
    },
  )
})

/** One batch for each digit, which is its epoch. The last one is also the writer's. */
function pieceOf(base: number, epochs: string): Piece {
  const batches = Array.from(epochs, (digit, at) => {
    const batch = encodeBatch([{ key: 'k', value: digit }], 0)
    header.stamp(batch, 0, {
      baseOffset: offset(base + at),
      leaderEpoch: leaderEpoch(Number(digit)),
    })
    return batch
  })
  const offsets = { epoch: Number(epochs.at(-1)), logStart: 0, end: base + epochs.length }
  return { topicId: '', partition: 0, ...offsets, stored: concatBytes(batches) }
}

test.each<[string, Partial<Seam>, Piece[], string]>([
  ['keeps what a new leader has not repeated yet', {}, [{ ...pieceOf(0, '1'), epoch: 2 }], '1111'],
  ['drops what a failover has lost', {}, [pieceOf(0, '12')], '12'],
  ['drops what a rewind has taken back', { rewinds: [{ epoch: 2, end: 2 }] }, [], '11'],
  ['does not continue the archive of a later leader', { end: 2, epoch: 2 }, [], ''],
  ['goes on after a hole', {}, [pieceOf(6, '22')], '1111--22'],
  [
    'lets a new leader fill a hole',
    {},
    [pieceOf(6, '1'), { ...pieceOf(4, '1'), epoch: 2 }],
    '11111-1',
  ],
  [
    'drops the old log behind a hole that a new leader fills',
    {},
    [pieceOf(6, '1'), pieceOf(4, '2')],
    '11112',
  ],
])('stitch() %s', (_, seam, later, epochs) => {
  const pieces = [...later, pieceOf(0, '1111')]
  let found = ''
  for (const batch of stitch({ end: 0, epoch: null, rewinds: [], ...seam }, pieces))
    found = found.padEnd(header.baseOffset(batch, 0), '-') + String(header.leaderEpoch(batch, 0))
  expect(found).toBe(epochs)
})

test.each([false, true])('the order goes on past a pack that no store has: mirror %s', (has) =>
  withFixture(
    {
      ...ALONE,
      settings: { ...QUICK, ...(has && { 'store.mirrors': 'spare=memory:' }) },
      prepare(machine, { scheduler, prng }) {
        if (has) machine.mirrors = { spare: new SimBucket(scheduler, prng.fork()) }
      },
    },
    async (site) => {
      const { bucket } = site.cluster
      await write(site, 'ab')
      bucket.lose(must(packsOf(site)[1], 'A pack'))
      await restart(site)
      await write(site, 'cd')
      expect((await restore(site, { isLatest: true })).warnings.join()).toMatch('offsets 1 to 1')
      expect(await valuesOf(site)).toEqual(['a', 'c', 'd'])
    },
  ),
)
