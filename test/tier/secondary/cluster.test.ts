// Tests three simulated brokers that archive to two buckets, with and without encryption. SIM_SEED
// selects another run.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import type { Keyring } from '../../../src/encryption/keyring.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../../src/record/named-producers.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { headKey, topicPrefix } from '../../../src/tier/keys.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import { archiveEnd, type Manifest } from '../../../src/tier/manifest/manifest.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { keyringOf } from '../encryption/keys.ts'

const SEED = Number(process.env['SIM_SEED'] ?? 1)
const PLANTED = 'planted-'
const SETTINGS = {
  'store.mirrors': 'spare=memory:',
  'log.retention.check.interval.ms': '1000',
  'tier.snapshot.interval.ms': '2000',
  'tier.scrub.interval.ms': '3000',
  'tier.delete.grace.ms': '2000',
  'tier.cache.memory.bytes': '0',
  'intake.check.interval.ms': '1000',
}
const CONFIGS = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'local.retention.bytes': '1',
  'tier.stores': 'main,spare',
}

interface Fixture {
  readonly c: SimCluster
  readonly topic: TopicRef
  readonly spare: SimBucket
}

const run = (keyring: Keyring | null, scenario: (stage: Fixture) => Promise<void>): Promise<void> =>
  SimCluster.run({ seed: SEED, settings: SETTINGS, start: false }, async (c) => {
    const spare = new SimBucket(c.scheduler, c.prng.fork())
    for (const machine of c.machines) machine.mirrors = { spare }
    await restart(c, keyring)
    await scenario({
      c,
      spare,
      topic: await c.client.createTopic(`${PLANTED}topic`, { configs: CONFIGS }),
    })
  })

async function restart(c: SimCluster, keyring: Keyring | null, encrypts = true): Promise<void> {
  for (const machine of c.machines) {
    if (machine.state !== 'down') machine.kill()
    machine.wrapStore = (store) => encryptedStore(store, keyring, { encrypts })
  }
  await c.sleep(1_000)
  await c.startAll()
}

async function headOf(bucket: SimBucket, { topicId }: TopicRef): Promise<Manifest | null> {
  const head = await encryptedStore(bucket.connect(), keyringOf(1, 2)).get(
    headKey({ topicId, partition: 0 }),
  )
  return head && decodeHead(TOOLS.crypto, head.bytes)
}

/** Produces each letter and waits until the mirror has it. */
async function archive({ c, topic, spare }: Fixture, letters: string): Promise<void> {
  for (const letter of letters) {
    const at = await c.client.produce(topic, [PLANTED + letter])
    await c.until(async () => {
      await c.sleep(200)
      const head = await headOf(spare, topic)
      return head !== null && archiveEnd(head) > at
    })
  }
}

const read = async ({ c, topic }: Fixture): Promise<string> =>
  (await c.client.readAll(topic, 0)).map(({ value }) => value?.slice(PLANTED.length)).join('')
const segments = (bucket: SimBucket, { topicId }: TopicRef): readonly string[] =>
  bucket.keys(`${topicPrefix(topicId)}0/seg/`)
const contents = ({ c, spare }: Fixture): string[] =>
  [c.bucket, spare].flatMap((bucket) =>
    bucket.keys().map((key) => key + Buffer.from(bucket.peek(key) ?? []).toString('latin1')),
  )
const complaints = (c: SimCluster): string[] =>
  c.logs
    .filter(({ level }) => level !== 'info' && level !== 'debug')
    .map(formatLine)
    .filter((line) => /archive|scrub|background|fatal/.test(line))

async function putIntake({ c, topic }: Fixture, keyring: Keyring, partition = 0): Promise<void> {
  const store = encryptedStore(c.bucket.connect(), keyring)
  const inbox = new Inbox({ store, clock: c.clock, crypto: simCrypto(c.prng.fork(), TOOLS.crypto) })
  const producer = { producerId: NAMED_PRODUCER_ID_MIN, producerEpoch: 0, baseSequence: 0 }
  const bytes = encodeBatch([{ key: 'k', value: `${PLANTED}i` }], c.clock.wallMs(), producer)
  await inbox.put(topic.topicId, [{ partition, bytes }])
}

describe.each([
  ['plaintext', null],
  ['encrypted', keyringOf(1)],
])('the %s mirror', (_, keyring) => {
  const faults = keyring === null ? (['stop', 'isolate'] as const) : (['kill', 'pause'] as const)
  test.each([...faults])(
    'follows a failover by %s, serves reads and repairs the primary',
    (fault) =>
      run(keyring, async (stage) => {
        const { c, topic, spare } = stage
        await archive(stage, 'abc')
        await c.client.produce(topic, [`${PLANTED}d`])
        const old = c.machine(await c.client.leaderOf(topic))
        // The mirror lags by one segment when the leader goes.
        await c.until(() => segments(c.bucket, topic).length === 4)
        if (fault === 'isolate') c.isolate([old.id])
        else await old[fault]()
        await archive(stage, 'e')
        old.resume()
        await c.sleep(4_000)
        c.heal()
        await c.startAll()
        await archive(stage, 'f')
        await c.sleep(15_000)
        const keys = segments(c.bucket, topic)
        expect(segments(spare, topic)).toEqual(keys)
        expect(complaints(c)).toEqual([])
        expect(contents(stage).some((text) => text.includes(PLANTED))).toBe(keyring === null)

        const [lost = '', damaged = ''] = keys
        await c.bucket.connect().delete([lost])
        await c.bucket
          .connect()
          .put(damaged, new Uint8Array(c.bucket.peek(damaged) ?? []).fill(1, 60, 160))
        expect(await read(stage)).toBe('abcdef')
        await c.until(() =>
          keys
            .slice(0, 2)
            .every((key) => c.logged(`repaired an archived object {"key":"${key}`).length > 0),
        )
        await spare.connect().delete(keys)
        expect(await read(stage)).toBe('abcdef')
      }),
  )
})

test('A deposed leader reports no failure when the bucket fences it', () =>
  run(null, async (stage) => {
    const { c, topic } = stage
    await archive(stage, 'a')
    await c.client.produce(topic, [`${PLANTED}b`])
    const old = c.machine(await c.client.leaderOf(topic))
    await c.until(() => segments(c.bucket, topic).length === 2)
    old.pause()
    c.isolate([old.id])
    await archive(stage, 'c')
    old.resume()
    await c.until(() => c.logged('has taken over').length > 0)
    await c.sleep(5_000)
    expect(complaints(c)).toEqual([])
  }))

describe('an encrypted bucket', () => {
  test('keeps its history while encryption is turned on, rotated and turned off', () =>
    run(null, async (stage) => {
      const { c, topic } = stage
      await archive(stage, 'a')
      await restart(c, keyringOf(1))
      await archive(stage, 'b')
      const history = (): unknown[] =>
        segments(c.bucket, topic)
          .slice(0, 2)
          .map((key) => c.bucket.peek(key))
      const before = history()
      await restart(c, keyringOf(2, 1))
      await archive(stage, 'c')
      await restart(c, keyringOf(2, 1), false)
      await archive(stage, 'de')
      expect(
        segments(c.bucket, topic)
          .map((key) => key.slice(-3))
          .join(),
      ).toBe('seg,enc,enc,seg,seg')
      expect(history()).toEqual(before)
      expect(await read(stage)).toBe('abcde')
      expect(complaints(c)).toEqual([])
    }))

  test('holds no plaintext in merged segments or rejected requests', () =>
    run(keyringOf(1), async (stage) => {
      const { c, topic } = stage
      let count = 0
      do await archive(stage, 'm')
      while (must(await headOf(c.bucket, topic), 'A head').entries.length === ++count)
      await putIntake(stage, keyringOf(1), 7)
      await c.until(() => c.bucket.keys('rejected/').length > 0)
      expect(contents(stage).filter((text) => text.includes(PLANTED))).toEqual([])
      expect(await read(stage)).toBe('m'.repeat(count))
    }))

  test.each([
    ['no key', null],
    ['another key', keyringOf(2)],
  ])('is left untouched by brokers with %s', (_, wrong) =>
    run(keyringOf(1), async (stage) => {
      const { c, topic } = stage
      await archive(stage, 'abc')
      for (const machine of c.machines) machine.kill()
      await c.sleep(1_000)
      await putIntake(stage, keyringOf(1))
      const before = contents(stage)
      await restart(c, wrong)
      await c.client.produce(topic, [`${PLANTED}d`])
      await c.sleep(20_000)
      expect(contents(stage)).toEqual(before)
      expect(c.logged(`it needs master key ${keyringOf(1).activeId}`)).not.toEqual([])
      expect(c.logged('damaged')).toEqual([])
      await restart(c, keyringOf(1))
      await c.until(() => c.bucket.keys('intake/').length === 0)
      expect(await read(stage)).toBe('abcdi')
    }),
  )

  test('loses nothing while an old key is missing', () =>
    run(keyringOf(1), async (stage) => {
      const { c } = stage
      await archive(stage, 'ab')
      await restart(c, keyringOf(2, 1))
      await archive(stage, 'c')
      await restart(c, keyringOf(2))
      await putIntake(stage, keyringOf(1))
      const before = contents(stage).filter((text) => /^intake|^[\w/-]+\/seg\//.test(text))
      await archive(stage, 'd')
      await c.sleep(20_000)
      expect(contents(stage)).toEqual(expect.arrayContaining(before))
      expect(c.logged(`it needs master key ${keyringOf(1).activeId}`)).not.toEqual([])
      expect([...c.logged('damaged'), ...c.logged('repaired')]).toEqual([])
      await restart(c, keyringOf(2, 1))
      await c.until(() => c.bucket.keys('intake/').length === 0)
      expect(await read(stage)).toBe('abcdi')
    }))
})
