// Tests `tier verify`, `tier mirror` and `tier restore` on a bucket that has objects of many kinds.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { newestImage } from '../../../src/cli/commands/tier/archives.ts'
import { copyBucket } from '../../../src/cli/commands/tier/mirror.ts'
import { verifyBucket, type VerifyOptions } from '../../../src/cli/commands/tier/verify.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../../src/record/named-producers.ts'
import { isHarmful } from '../../../src/tier/audit/report.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { intakeKey, receiptKey } from '../../../src/tier/intake/intake-keys.ts'
import { encodeIntake } from '../../../src/tier/intake/intake-object.ts'
import { encodeReceipts } from '../../../src/tier/intake/receipt.ts'
import { kindOf, type ObjectKind } from '../../../src/tier/kinds.ts'
import { PROMPT, valuesOf, withFixture, type Fixture } from '../../services/diskless/support.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'

const settings = { 'tier.snapshot.interval.ms': '1000', 'intake.check.interval.ms': '1000' }
const ALONE = { brokers: 1, replicas: [[1]], settings }

const cryptoOf = ({ cluster }: Fixture) => simCrypto(cluster.prng.fork(), TOOLS.crypto)
const newBucket = ({ cluster }: Fixture) => new SimBucket(cluster.scheduler, cluster.prng.fork())
const keysOf = (bucket: SimBucket, kind: ObjectKind): string[] =>
  bucket.keys().filter((key) => kindOf(key) === kind)

async function faultsIn(site: Fixture, bucket: SimBucket, options: VerifyOptions = {}) {
  const ports = { store: bucket.connect(), crypto: cryptoOf(site), clock: site.cluster.clock }
  const { findings } = await verifyBucket(ports, options)
  return findings.filter(isHarmful).map(({ fault, key, text }) => `${fault} ${key}: ${text}`)
}

async function copy(site: Fixture, to: SimBucket): Promise<string[]> {
  const { bucket, clock } = site.cluster
  const ports = { crypto: cryptoOf(site), clock, from: bucket.connect(), to: to.connect() }
  return (await copyBucket(ports, {})).faults
}

/** Stores a request as a gateway does. The broker rejects one for another partition than 0. */
async function putIntake(site: Fixture, bucket: SimBucket, value: string, partition = 0) {
  const { clock, prng } = site.cluster
  const inbox = new Inbox({ store: bucket.connect(), clock, crypto: cryptoOf(site) })
  const producerId = NAMED_PRODUCER_ID_MIN + prng.below(1 << 20)
  const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
  const bytes = encodeBatch([{ key: 'k', value }], clock.wallMs(), producer)
  await inbox.put(site.topic.topicId, [{ partition, bytes }])
}

/** Gives each value its own pack and order object. */
async function write({ cluster, client, topic }: Fixture, values: string): Promise<void> {
  for (const value of values) {
    await client.produce(topic, [value])
    await cluster.sleep(2500)
  }
}

/** Leaves a stopped cluster whose bucket has been through a restore. */
async function fill(site: Fixture): Promise<void> {
  const { cluster, client } = site
  const configs = { 'remote.storage.enable': 'true', ...PROMPT, 'iceberg.enable': 'true' }
  const topic = await client.createTopic('orders', {
    configs: { ...configs, 'iceberg.commit.interval.ms': '1000' },
  })
  await write(site, 'w')
  await write({ ...site, topic }, 'ab')
  const atMs = cluster.clock.wallMs() - 500
  await write({ ...site, topic }, 'cd')
  await restoreMachine(cluster, undefined, undefined, { atMs })
  await cluster.startAll()
  await putIntake(site, cluster.bucket, 'rejected', 7)
  await write(site, 'xyz')
  await cluster.machine(1).stop()
  await putIntake(site, cluster.bucket, 'waiting')
}

test('verifyBucket() finds damage in each kind of object that has a check', () =>
  withFixture(ALONE, async (site) => {
    const { bucket } = site.cluster
    await fill(site)
    expect(await faultsIn(site, bucket)).toEqual([])
    const kinds = ['snapshot', 'moment', 'head', 'segment', 'order', 'pack', 'intake', 'receipt']
    for (const kind of [...kinds, 'asideManifest', 'asideSegment', 'iceberg'] as ObjectKind[]) {
      const all = keysOf(bucket, kind).filter((key) => kind !== 'iceberg' || /parquet$/.test(key))
      const saved = all.map((key) => [key, must(bucket.peek(key), 'An object')] as const)
      const store = bucket.connect()
      for (const [key, bytes] of saved) await store.put(key, bytes.with(12, ~(bytes[12] ?? 0)))
      const named = (await faultsIn(site, bucket)).map((line) => line.split(/:? /)[1] ?? '')
      expect(named.map(kindOf), kind).toContain(kind)
      for (const [key, bytes] of saved) await store.put(key, bytes)
    }
  }))

test.each([
  ['pack', /^missing packs\/.*: clicks-0 needs it for offsets 1 to 1$/],
  ['order', /^missing order\/: no order object has offsets 1 to 1 of clicks-0$/],
] as const)('verifyBucket() names the offsets of a missing %s, by names alone', (kind, text) =>
  withFixture(ALONE, async (site) => {
    const { bucket } = site.cluster
    await write(site, 'a')
    const before = keysOf(bucket, kind)
    await write(site, 'b')
    const lost = keysOf(bucket, kind).find((key) => !before.includes(key))
    await write(site, 'c')
    bucket.lose(must(lost, 'An object'))
    expect(await faultsIn(site, bucket, { names: true })).toEqual([expect.stringMatching(text)])
    expect(await faultsIn(site, bucket, { topic: 'other' })).toEqual([])
  }),
)

test('verifyBucket() finds segments without a head, unless they may be the first upload', () =>
  withFixture({ ...ALONE, configs: PROMPT }, async (site) => {
    const { cluster } = site
    const { bucket } = cluster
    await write(site, 'a')
    await cluster.until(() => keysOf(bucket, 'pack').length === 0)
    await cluster.machine(1).stop()
    bucket.lose(must(keysOf(bucket, 'head')[0], 'A head'))
    expect(await faultsIn(site, bucket)).toEqual([])
    await cluster.sleep(120_000)
    expect(await faultsIn(site, bucket)).toEqual([
      expect.stringMatching(/^missing .*head: .*recover/),
    ])
  }))

test('copyBucket() copies all but hints and the history of tables', () =>
  withFixture(ALONE, async (site) => {
    const { cluster } = site
    const to = newBucket(site)
    await fill(site)
    expect(await copy(site, to)).toEqual([])
    const isCopied = (key: string) => to.peek(key) !== null || to.peek(`${key}.copy`) !== null
    const left = new Set(cluster.bucket.keys().flatMap((key) => (isCopied(key) ? [] : kindOf(key))))
    // A snapshot gets another key.
    expect([...left].sort()).toEqual(['hint', 'iceberg', 'snapshot'])
    for (const kind of ['asideSegment', 'icebergAside', 'rejected', 'receipt'] as const)
      expect(keysOf(to, kind), kind).not.toEqual([])
    expect(await faultsIn(site, to)).toEqual([])
    cluster.machine(1).bucket = to
    await cluster.startAll()
    await cluster.until(() => keysOf(to, 'intake').length === 0)
    expect((await valuesOf(site)).slice(-4)).toEqual(['x', 'y', 'z', 'waiting'])
  }))

test('copyBucket() deletes its copy of a drained request, and no other', () =>
  withFixture(ALONE, async (site) => {
    const { cluster } = site
    const to = newBucket(site)
    await cluster.machine(1).stop()
    await putIntake(site, to, 'own')
    const own = keysOf(to, 'intake')
    await putIntake(site, cluster.bucket, 'copied')
    await copy(site, to)
    expect(keysOf(to, 'intake')).toHaveLength(2)
    await cluster.startAll()
    await cluster.until(() => keysOf(cluster.bucket, 'intake').length === 0)
    await copy(site, to)
    expect([keysOf(to, 'intake'), keysOf(to, 'copied')]).toEqual([own, ['copied/all']])
  }))

test('copyBucket() keeps newer metadata in the target, although the source has no mark', () =>
  withFixture(ALONE, async (site) => {
    const { cluster, client } = site
    const old = newBucket(site)
    await write(site, 'a')
    await copy(site, old)
    // The default store never gets one.
    for (const key of keysOf(old, 'history')) old.lose(key)
    const configs = { 'remote.storage.enable': 'true', ...PROMPT }
    await write({ ...site, topic: await client.createTopic('later', { configs }) }, 'bc')
    await cluster.machine(1).stop()
    const [from, to, crypto] = [old.connect(), cluster.bucket.connect(), cryptoOf(site)]
    const warnings: string[] = []
    await copyBucket(
      { crypto, clock: cluster.clock, from, to, warn: (one) => warnings.push(one) },
      {},
    )
    expect((await newestImage({ store: to, crypto }))?.topicNames()).toContain('later')
    expect(keysOf(cluster.bucket, 'gone')).toEqual([])
    expect(warnings).toEqual([
      expect.stringContaining('is ahead of'),
      expect.stringContaining('no archive'),
    ])
  }))

test('copyBucket() names damaged objects in each run, and copies all others', () =>
  withFixture(ALONE, async (site) => {
    const { bucket } = site.cluster
    const to = newBucket(site)
    await fill(site)
    const [pack = ''] = keysOf(bucket, 'pack').slice(-1)
    const head = must(keysOf(bucket, 'head')[0], 'A head')
    for (const key of [pack, head]) bucket.flip(key, 12)
    for (let run = 0; run < 2; run++)
      expect(await copy(site, to)).toEqual([pack, head].map((key) => expect.stringContaining(key)))
    for (const kind of ['pack', 'head'] as const)
      expect(keysOf(to, kind)).toHaveLength(keysOf(bucket, kind).length - 1)
    expect(keysOf(to, 'order')).toHaveLength(keysOf(bucket, 'order').length)
  }))

test('A restore appends a request again if it lacks the offsets of its receipt', () =>
  withFixture(ALONE, async (site) => {
    const { cluster, topic } = site
    await write(site, 'a')
    await cluster.machine(1).stop()
    const madeMs = Math.floor(cluster.clock.wallMs())
    const name = { topicId: topic.topicId, madeMs, count: 0, nonce: '0'.repeat(32) }
    const requests = ['a', 'b'].map((value, at) => {
      const producer = { producerId: NAMED_PRODUCER_ID_MIN + at, producerEpoch: 0, baseSequence: 0 }
      return [{ partition: 0, bytes: encodeBatch([{ key: 'k', value }], madeMs, producer) }]
    })
    const receipts = [0, 1].map((at) => ({
      state: 'committed' as const,
      partitions: [{ partition: 0, baseOffset: at, endOffset: at + 1 }],
    }))
    const store = cluster.bucket.connect()
    await store.put(intakeKey(name), encodeIntake(TOOLS.crypto, { ...name, requests }))
    await store.put(receiptKey(name), encodeReceipts(receipts))
    const to = newBucket(site)
    await copy(site, to)
    await restoreMachine(cluster, undefined, to.connect())
    expect(keysOf(to, 'copied')).toEqual([])
    cluster.machine(1).bucket = to
    await cluster.startAll()
    await cluster.until(() => keysOf(to, 'intake').length === 0)
    expect(await valuesOf(site)).toEqual(['a', 'b'])
  }))

test('a restore goes on past an offline last segment, and names a copy that lacks one', () =>
  withFixture(ALONE, async (site) => {
    const { cluster, client } = site
    const configs = { 'remote.storage.enable': 'true', ...PROMPT }
    const topic = await client.createTopic('orders', { configs })
    await write({ ...site, topic }, 'ab')
    await cluster.machine(1).stop()
    const last = keysOf(cluster.bucket, 'segment').findLast((key) => key.includes(topic.topicId))
    cluster.bucket.keepingOf(must(last, 'A segment')).setClass('GLACIER')
    const to = newBucket(site)
    expect(await copy(site, to)).toEqual([expect.stringContaining('offsets 1-1 of orders-0')])
    const warnings = await restoreMachine(cluster, undefined, to.connect(), { acceptsLoss: true })
    expect(warnings).toContain('lacks all records of orders')
    expect(await restoreMachine(cluster)).toMatch(/is offline, so these topics forget .*: orders$/m)
    await cluster.startAll()
    expect(await client.produce(topic, ['c'])).toBeGreaterThan(2)
  }))
