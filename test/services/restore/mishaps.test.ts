// Restores, copies and adoptions whose bucket or brokers are not as the cluster has left them.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { copyBucket } from '../../../src/cli/commands/tier/mirror.ts'
import { verifyBucket } from '../../../src/cli/commands/tier/verify.ts'
import { SPENT_IDS_PROPERTY } from '../../../src/cluster/topic-name.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { RestoreOptions } from '../../../src/services/restore/broker/plan.ts'
import { isHarmful } from '../../../src/tier/audit/report.ts'
import { readOwner } from '../../../src/tier/bucket/claim.ts'
import { intakeKey, receiptKey } from '../../../src/tier/intake/intake-keys.ts'
import { encodeReceipts, type Receipt } from '../../../src/tier/intake/receipt.ts'
import { readReceipts } from '../../../src/tier/intake/waves.ts'
import { goneKey, topicPrefix } from '../../../src/tier/keys.ts'
import { kindOf, type ObjectKind } from '../../../src/tier/kinds.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import { asideBatches, listAsides } from '../../../src/tier/rewind/aside.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { alter } from '../../simulator/directed/support.ts'
import { Line } from '../../simulator/histories/line.ts'
import { TOOLS, decodeBatches } from '../../simulator/records.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { wrapped } from '../../support/stores.ts'
import {
  commit,
  configure,
  offsetOf,
  produce,
  producerOf,
  remove,
  transact,
  trim,
} from '../links/actions.ts'
import { committed, topicIn } from '../links/regions.ts'
import { FAST, Fixture } from './fixture.ts'

type Values = Record<string, string>

const DISKLESS = { 'storage.mode': 'bucket' }
const COMPACT = { ...FAST, 'cleanup.policy': 'compact' }
const TWO_STORES = { 'store.mirrors': 'far=s3://far' }
const SETTINGS = {
  'store.url': 's3://bucket',
  'log.retention.check.interval.ms': '1000',
  'tier.snapshot.interval.ms': '2000',
  'tier.check.interval.ms': '250',
}

const keysOf = (bucket: SimBucket, kind: ObjectKind): string[] =>
  bucket.keys().filter((key) => kindOf(key) === kind)

function toolsOf(cluster: SimCluster) {
  const { bucket, clock, prng, scheduler } = cluster
  const machine = cluster.machine(1)
  const ports = { clock, crypto: simCrypto(prng.fork(), TOOLS.crypto) }
  const newBucket = () => new SimBucket(scheduler, prng.fork())
  return {
    cluster,
    bucket,
    machine,
    ports,
    far: newBucket(),
    spare: newBucket(),
    write: async (values: string) => {
      for (const value of values) {
        await produce(cluster, 't', [value])
        await cluster.sleep(3000)
      }
    },
    restore: (options: RestoreOptions = {}, from = bucket) => {
      machine.wipe()
      machine.bucket = from
      return restoreTo(cluster, machine, from.connect(), options)
    },
    mirror: async (from: SimBucket, to: SimBucket) =>
      (await copyBucket({ ...ports, from: from.connect(), to: to.connect() }, {})).faults.join(),
    verify: async () => {
      const { findings } = await verifyBucket({ ...ports, store: bucket.connect() }, {})
      return JSON.stringify(findings.filter(isHarmful))
    },
    setAside: async (from = bucket) => {
      const store = from.connect()
      const reading = { ...ports, store, pages: new PageCache(ports.crypto, 1 << 20) }
      const values = []
      for (const aside of await listAsides(store, topicIn(cluster, 't').topicId))
        for await (const batch of asideBatches(reading, aside))
          values.push(...decodeBatches(batch, 0).records.map(({ value }) => value))
      return values
    },
    restores: async () => (await readOwner(bucket.connect()))?.generation,
  }
}

type Tools = ReturnType<typeof toolsOf>

/** Runs a story on a single broker with the topic `t`. */
const story = (configs: Values, settings: Values, steps: (it: Tools) => Promise<void>) =>
  SimCluster.run(
    { brokers: 1, start: false, settings: { ...SETTINGS, ...settings } },
    async (cluster) => {
      const it = toolsOf(cluster)
      if ('store.mirrors' in settings) it.machine.mirrors = { far: it.far }
      await cluster.startAll()
      await cluster.client.createTopic('t', { configs, partitions: 2 })
      await steps(it)
    },
  )

describe('A restore', () => {
  test.each([false, true])('keeps the former defaults unless it has its own: %s', (hasOwn) =>
    story({}, { ...FAST, 'log.retention.hours': '-1' }, async (it) => {
      const { machine, cluster } = it
      await it.write('ab')
      if (!hasOwn) for (const name of Object.keys(FAST)) delete machine.settings[name]
      if (!hasOwn) delete machine.settings['log.retention.hours']
      const { warnings } = await it.restore({ isDryRun: true })
      expect((await it.restore()).warnings).toEqual(warnings)
      expect(warnings.join()).toMatch(hasOwn ? /^$/ : /log.retention.ms=-1, remote.storage.enable=/)
      machine.clockOptions = { wallMs: cluster.clock.wallMs() + 30 * 86_400_000 }
      await machine.start()
      await it.write('c')
      expect(await committed(cluster, 't')).toHaveLength(3)
    }),
  )

  test.each(['ms', 'bytes'])('names the topics that its own log.retention.%s shortens', (unit) =>
    story(FAST, { 'log.retention.hours': '-1' }, async ({ machine, ...it }) => {
      await it.write('ab')
      machine.settings[`log.retention.${unit}`] = '1'
      expect((await it.restore()).warnings.join()).toMatch(/past their retention.*: t$/)
    }),
  )

  test('downloads a topic that a former default has compacted', () =>
    story(FAST, { 'log.cleanup.policy': 'compact' }, async ({ machine, ...it }) => {
      await it.write('a')
      delete machine.settings['log.cleanup.policy']
      await it.restore()
      await machine.start()
      await it.write('b')
      expect(machine.broker.partitions.byName('t')?.replicas[0]?.log.localStart).toBe(0)
    }))

  test.each(['offsets.retention.minutes', 'tier.restore.window.ms'])(
    'names the longer %s of the old brokers',
    (name) =>
      story(FAST, { [name]: '999999999' }, async (it) => {
        await it.write('a')
        expect((await it.restore({ isDryRun: true })).warnings).toEqual([])
        delete it.machine.settings[name]
        expect((await it.restore()).warnings).toEqual([
          expect.stringContaining(`${name}=999999999`),
        ])
      }),
  )

  test('names the groups whose offsets have expired in the bucket', () =>
    story(FAST, { 'offsets.retention.minutes': '1' }, async ({ machine, cluster, ...it }) => {
      await it.write('a')
      await commit(cluster, 'job', 't', 1)
      await it.write('b')
      expect((await it.restore({ isDryRun: true })).warnings).toEqual([])
      machine.kill()
      await cluster.sleep(60_000)
      expect((await it.restore()).warnings).toEqual([expect.stringMatching(/expired.*: job$/)])
    }))

  test.each([false, true])('returns no group to a deleted offset. Transactions: %s', (hasSome) =>
    story(FAST, {}, async ({ cluster, machine, ...it }) => {
      await cluster.client.createTopic('out', { configs: { 'remote.storage.enable': 'true' } })
      await it.write('abcd')
      await commit(cluster, 'job', 't', 1)
      await cluster.sleep(3000)
      if (hasSome) await transact(await producerOf(cluster), [topicIn(cluster, 'out')], 'B')
      else await produce(cluster, 'out', ['B'])
      await commit(cluster, 'job', 't', 2)
      await trim(cluster, topicIn(cluster, 't'), 2)
      await cluster.sleep(3000)
      expect((await it.restore()).warnings.join('\n')).toMatch(/DeleteRecords: t$/m)
      await machine.start()
      expect(await offsetOf(cluster, 'job', 't')).toBe(2)
    }),
  )

  test('names the topics that lack records, also without a cut', () =>
    story(FAST, {}, async (it) => {
      await it.write('a')
      await alter(it.cluster, 't', { 'tier.upload.max.lag.ms': null })
      await it.write('b')
      expect((await it.restore({ isLatest: true })).behindTopics).toEqual(['t'])
    }))

  test.each(['1', '2'])('names the diskless topics that another store can have alone: %s', (acks) =>
    story(
      { ...DISKLESS, 'tier.stores': 'main,far', 'tier.ack.stores': acks },
      TWO_STORES,
      async (it) => {
        await it.write('a')
        const { warnings } = await it.restore()
        expect(/later records.*: t$/m.test(warnings.join('\n'))).toBe(acks === '1')
      },
    ),
  )

  test.each([false, true])('has the records of a leader that began in an outage: %s', (hasHead) =>
    story(
      { ...(hasHead && FAST), ...DISKLESS, 'tier.stores': 'main,far' },
      TWO_STORES,
      async ({ bucket, far, cluster, machine, ...it }) => {
        await it.write('a')
        bucket.faults.window('outage', 0)
        machine.kill()
        await machine.start()
        await it.write('bcd')
        await cluster.sleep(10_000)
        expect(await it.restore({}, far)).toMatchObject({ records: 4, behindTopics: [] })
      },
    ),
  )

  test('keeps the ids of a deleted registry spent', () =>
    story(FAST, {}, async ({ machine, ...it }) => {
      await machine.broker.member.controller.setProperty(SPENT_IDS_PROPERTY, null, '10')
      await it.write('a')
      await it.restore()
      await machine.start()
      const body = { schema: '"int"' }
      const schemas = new Fixture(it.cluster)
      const { id } = await schemas.request<{ id: number }>('/subjects/s/versions', body)
      expect(id).toBeGreaterThan(10_000_000)
    }))

  test('stops at an archive that is lost whole, which would move the cut', () =>
    story(FAST, {}, async ({ bucket, cluster, ...it }) => {
      await cluster.client.createTopic('small', { configs: FAST })
      const topics = ['t', 'small'].map((name) => topicIn(cluster, name))
      await transact(await producerOf(cluster), topics, 'a')
      await it.write('bc')
      it.machine.kill()
      const prefix = topicPrefix(must(topics[1], 'A topic').topicId)
      for (const key of bucket.keys(prefix)) bucket.lose(key)
      await expect(it.restore()).rejects.toThrow(/lacks the archives .* small-0.*accept-loss/)
      expect(await it.restores()).toBe(0)
      // A copy lacks the archives that began during its run.
      await it.mirror(bucket, it.spare)
      expect((await it.restore({}, it.spare)).warnings.join()).toMatch(/lacks the archives/)
      expect((await it.restore({ acceptsLoss: true })).warnings.join()).toMatch(/small-0.*--latest/)
    }))

  test.each([false, true])('reopens a request of the intake. After an interruption: %s', (is) =>
    story(FAST, {}, async ({ bucket, cluster, machine, ...it }) => {
      await it.write('a')
      const { topicId } = topicIn(cluster, 't')
      machine.wipe()
      const name = { topicId, madeMs: 1, count: 0, nonce: '0'.repeat(32) }
      const receipts = [1, 2].map((endOffset): Receipt => {
        const partitions = [{ partition: 0, baseOffset: endOffset - 1, endOffset }]
        return { state: 'committed', partitions }
      })
      const store = bucket.connect()
      await store.put(intakeKey(name), new Uint8Array(0))
      await store.put(receiptKey(name), encodeReceipts(receipts))
      const failing: ObjectStore = {
        ...wrapped(store),
        put: (key, ...rest) =>
          key === receiptKey(name) ? Promise.reject(new Error('Crash')) : store.put(key, ...rest),
      }
      if (is) await expect(restoreTo(cluster, machine, failing)).rejects.toThrow('Crash')
      await it.restore()
      expect((await readReceipts(store, name)).map(({ state }) => state)).toEqual([
        'committed',
        'pending',
      ])
    }),
  )

  test('names the archives that a secondary store has from before the last restore', () =>
    story({ ...FAST, 'tier.stores': 'main,far' }, TWO_STORES, async ({ far, cluster, ...it }) => {
      await it.write('a')
      const atMs = cluster.clock.wallMs() - 500
      await it.write('b')
      await it.restore({ atMs })
      // A plan ends with its first fault.
      let isFailing = true
      const fail = ({ key }: { key: string }): 'throttle' | null =>
        isFailing && key.endsWith('.seg') ? (far.faults.plan(fail), 'throttle') : null
      far.faults.plan(fail)
      await it.machine.start()
      await it.write('c')
      it.machine.kill()
      isFailing = false
      const warnings = [expect.stringMatching(/the last restore.*: t$/)]
      expect(await it.restore({}, far)).toMatchObject({ records: 2, warnings })
    }))

  test('to a time names the records that an earlier one has lacked', () =>
    story({ ...FAST, 'tier.stores': 'main,far' }, TWO_STORES, async ({ far, cluster, ...it }) => {
      const { machine } = it
      await it.write('a')
      await it.mirror(it.bucket, it.spare)
      machine.kill()
      await machine.start()
      await it.write('b')
      const atMs = cluster.clock.wallMs()
      await it.write('c')
      await it.restore({}, it.spare)
      await machine.start()
      await it.write('d')
      const { warnings } = await it.restore({ atMs }, far)
      expect(warnings.join('\n')).toMatch(/may lack records from before that time.*: t$/m)
    }))

  test('skips producer ids although its snapshot is from before the first', () =>
    story(FAST, {}, async (it) => {
      await it.write('a')
      await it.restore()
      await it.machine.start()
      expect(it.machine.broker.member.image().state.nextProducerId).toBeGreaterThan(1000)
    }))

  test('does not serve a table that has failed its check', () =>
    story(COMPACT, {}, async (it) => {
      await produce(it.cluster, 't', ['a', 'b', 'c', 'd', 'e', 'f'])
      await alter(it.cluster, 't', { 'table.enable': 'true' })
      await it.cluster.sleep(3000)
      await it.restore()
      await it.machine.start()
      const reading = it.machine.broker.tables.get({ table: 't' }, [{ key: Uint8Array.of(97) }])
      await expect(reading).rejects.toThrow(/a table/)
    }))

  test('keeps compaction from a topic that has been diskless', () =>
    story({ ...FAST, ...DISKLESS }, {}, async (it) => {
      await alter(it.cluster, 't', { 'storage.mode': 'disk' })
      await it.write('a')
      await it.restore()
      await it.machine.start()
      expect(await configure(it.cluster, 't', 'cleanup.policy', 'compact')).toMatch(/cannot be/)
    }))

  test('names the records of a topic that is no longer tiered', () =>
    story(FAST, {}, async (it) => {
      await it.write('a')
      await alter(it.cluster, 't', { 'remote.storage.enable': 'false' })
      await it.write('bc')
      expect((await it.restore()).warnings.join()).toMatch(/no longer tiered.*: t-0 1 to 2$/)
    }))

  test('names the topics that only lost snapshots had', () =>
    story(FAST, {}, async ({ bucket, ...it }) => {
      await it.write('a')
      const { length } = keysOf(bucket, 'snapshot')
      await it.cluster.client.createTopic('late', { configs: FAST })
      await it.write('b')
      for (const key of keysOf(bucket, 'snapshot').slice(length)) bucket.lose(key)
      expect((await it.restore()).warnings.join()).toMatch(/newer than the snapshot.*: late$/)
      for (const key of keysOf(bucket, 'snapshot')) bucket.lose(key)
      expect(await it.verify()).toMatch(/no intact snapshot/)
    }))

  test.each(['lost', 'outdated'])('stops at a head that is %s, like the other tools', (fault) =>
    story(FAST, TWO_STORES, async ({ bucket, ...it }) => {
      await it.write('a')
      const key = must(keysOf(bucket, 'head')[0], 'A head')
      const old = must(bucket.peek(key), 'A head')
      await it.write('b')
      await it.machine.stop()
      await it.cluster.sleep(600_000)
      await it.machine.start()
      await it.write('c')
      it.machine.kill()
      if (fault === 'lost') bucket.lose(key)
      else await bucket.connect().put(key, old)
      await expect(it.restore()).rejects.toThrow(/t-0.*tier recover/)
      expect(await it.verify()).toMatch(/tier recover/)
      expect(await it.mirror(bucket, it.spare)).toMatch(/t-0.*tier recover/)
      expect(await it.restores()).toBe(0)
      expect((await it.restore({ acceptsLoss: true })).warnings.join()).toMatch(/t-0/)
    }),
  )

  test.each([
    ['lost', ['a', 'b']],
    ['outdated', ['b']],
  ])('keeps the segments of a head that is %s, whatever their times', (fault, values) =>
    story(FAST, {}, async ({ bucket, cluster, ...it }) => {
      await it.write('a')
      const key = must(keysOf(bucket, 'head')[0], 'A head')
      const old = must(bucket.peek(key), 'A head')
      await produce(cluster, 't', ['other'], 1)
      await it.write('b')
      it.machine.kill()
      if (fault === 'lost') bucket.lose(key)
      else await bucket.connect().put(key, old)
      const { warnings } = await it.restore({ acceptsLoss: fault === 'lost' })
      const more = fault === 'lost' ? [expect.stringMatching(/lacks the archives .* t-0/)] : []
      expect(warnings).toEqual([expect.stringMatching(/t-0.*tier recover/), ...more])
      await it.machine.start()
      expect(await it.setAside()).toEqual(values)
    }),
  )

  test.each(['offline', 'damaged', 'left out'])('finds a segment that is %s in time', (fault) =>
    story(fault === 'left out' ? FAST : COMPACT, {}, async ({ bucket, ...it }) => {
      await it.write('a')
      const options = fault === 'left out' ? { atMs: it.cluster.clock.wallMs() - 500 } : {}
      await it.write('bcde')
      const key = must(keysOf(bucket, 'segment').at(-2), 'A segment')
      if (fault === 'offline') bucket.keepingOf(key).setClass('DEEP_ARCHIVE')
      else bucket.flip(key, 65)
      await expect(it.restore(options)).rejects.toThrow(/tier (thaw|skip) t/)
      expect(await it.restores()).toBe(0)
    }),
  )

  test('needs no thaw for the diskless records after an offline segment', () =>
    story({ ...FAST, ...DISKLESS }, {}, async ({ bucket, ...it }) => {
      await it.write('a')
      await alter(it.cluster, 't', { 'tier.upload.max.lag.ms': null })
      await it.write('b')
      for (const key of keysOf(bucket, 'segment')) bucket.keepingOf(key).setClass('DEEP_ARCHIVE')
      const warnings = [expect.stringMatching(/^t-0 forgets/)]
      expect(await it.restore()).toMatchObject({ records: 2, warnings })
    }))
})

describe('A restored broker', () => {
  test('leaves the original of its bucket alone', () =>
    story(FAST, {}, async ({ bucket, far, machine, ...it }) => {
      await it.write('a')
      await it.mirror(bucket, far)
      await it.restore({}, far)
      machine.bucket = bucket
      await machine.start()
      await it.cluster.sleep(10_000)
      expect(await it.restores()).toBe(0)
      expect(JSON.stringify(await machine.broker.probes.verdict())).toMatch(/from another bucket/)
    }))

  test('keeps a topic that its earlier life had begun to delete', () =>
    story(FAST, {}, async ({ bucket, cluster, ...it }) => {
      await it.write('a')
      await bucket.connect().put(goneKey(topicIn(cluster, 't').topicId), new Uint8Array(0))
      await it.restore()
      await it.machine.start()
      await it.write('b')
      expect(await committed(cluster, 't')).toHaveLength(2)
      expect(keysOf(bucket, 'gone')).toEqual([])
    }))
})

describe('Diskless records that a restore has lacked', () => {
  const BOTH = { ...DISKLESS, 'tier.stores': 'main,far' }
  const BRIEF = { 'diskless.collect.interval.ms': '1000', 'tier.restore.window.ms': '20000' }
  const isCollected = (bucket: SimBucket): boolean =>
    [...bucket.keys('order/00000'), ...bucket.keys('packs/00000')].length === 0

  test.each([false, true])('are set aside in the store that has them. Failover: %s', (has) =>
    story(BOTH, { ...TWO_STORES, ...BRIEF }, async ({ bucket, far, cluster, machine, ...it }) => {
      await it.write('a')
      await it.mirror(bucket, it.spare)
      // The new leader's epoch equals that of the restore.
      if (has) machine.kill()
      if (has) await machine.start()
      await it.write('bc')
      await it.restore({}, it.spare)
      await machine.start()
      await it.write('d')
      await cluster.sleep(90_000)
      expect(isCollected(far)).toBe(true)
      expect(await it.setAside(far)).toEqual(['b', 'c'])
      expect(await committed(cluster, 't')).toHaveLength(2)
    }),
  )

  test('continue the archive that is set aside, without aborted ones', () =>
    story(
      { ...FAST, ...BOTH, 'retention.ms': '-1' },
      { ...TWO_STORES, ...BRIEF },
      async ({ bucket, far, cluster, machine, ...it }) => {
        await it.write('a')
        await it.mirror(bucket, it.spare)
        await it.write('b')
        await alter(cluster, 't', { 'tier.upload.max.lag.ms': null })
        const producer = await producerOf(cluster)
        await producer.send(topicIn(cluster, 't'), 'x', [0])
        await producer.end(false)
        await it.write('c')
        await it.restore({}, it.spare)
        await machine.start()
        await cluster.sleep(90_000)
        expect(await it.setAside(far)).toEqual(['b', 'c'])
      },
    ))

  test('lack the start of a transaction that was open, and the warning says so', () =>
    story(BOTH, { ...TWO_STORES, ...BRIEF }, async ({ bucket, far, cluster, machine, ...it }) => {
      const producer = await producerOf(cluster)
      await producer.send(topicIn(cluster, 't'), 'x', [0])
      await cluster.sleep(3000)
      await it.mirror(bucket, it.spare)
      await producer.send(topicIn(cluster, 't'), 'y', [0])
      await producer.end(true)
      await cluster.sleep(3000)
      await it.restore({ isLatest: true }, it.spare)
      await machine.start()
      await cluster.sleep(90_000)
      expect(await it.setAside(far)).toHaveLength(1)
      expect(cluster.logged('keeps its first records in the log')).toHaveLength(1)
    }))

  test.each(['pack', 'order'] as const)('are set aside if its store has lost their %s', (kind) =>
    story(BOTH, { ...TWO_STORES, ...BRIEF }, async ({ bucket, far, cluster, ...it }) => {
      await it.write('abc')
      bucket.lose(must(keysOf(bucket, kind).at(-2), 'A key'))
      expect((await it.restore()).warnings.join()).toMatch('loses offsets 1 to 1')
      await it.machine.start()
      await cluster.sleep(20_000)
      expect(await it.setAside(far)).toEqual(['b'])
    }),
  )

  test('are set aside for a topic that came back empty', () =>
    story({ ...DISKLESS, 'tier.stores': 'far' }, { ...TWO_STORES, ...BRIEF }, async (it) => {
      await it.write('ab')
      expect((await it.restore()).emptyTopics).toEqual(['t'])
      await it.machine.start()
      await it.cluster.sleep(90_000)
      expect(await it.setAside(it.far)).toEqual(['a', 'b'])
    }))

  test.each([
    [BOTH, false],
    [BOTH, true],
    [{ ...FAST, ...BOTH }, true],
  ])('are set aside for a partition that its snapshot lacks: %j %s', (configs, isAddedAgain) =>
    story(configs, { ...TWO_STORES, ...BRIEF }, async ({ far, cluster, machine, ...it }) => {
      const grow = async (value: string): Promise<void> => {
        const more = { name: 't', count: 3, assignments: null }
        await machine.broker.member.controller.createPartitions([more], false)
        await produce(cluster, 't', [value], 2)
        await cluster.sleep(5000)
      }
      await it.write('a')
      await it.mirror(it.bucket, it.spare)
      await grow('b')
      await it.restore({}, it.spare)
      if (isAddedAgain) far.faults.window('outage', 0)
      await machine.start()
      if (isAddedAgain) await grow('c')
      far.faults.clear()
      await alter(cluster, 't', FAST)
      await cluster.sleep(120_000)
      expect(await it.setAside(far)).toEqual(['b'])
      expect(isCollected(far)).toBe(true)
    }),
  )

  test('stay deleted once the operator has deleted them', () =>
    story(DISKLESS, BRIEF, async ({ bucket, cluster, ...it }) => {
      await it.write('a')
      const atMs = cluster.clock.wallMs() - 500
      await it.write('b')
      await it.restore({ atMs })
      expect(keysOf(bucket, 'asideSegment')).not.toEqual([])
      for (const key of bucket.keys()) if (key.includes('/aside/')) bucket.lose(key)
      await it.machine.start()
      await cluster.sleep(90_000)
      expect(await it.setAside()).toEqual([])
      expect(isCollected(bucket)).toBe(true)
    }))
})

describe('copyBucket()', () => {
  test('sets aside the records of an earlier life, and drops its moments', () =>
    story(FAST, {}, async ({ bucket, far, cluster, ...it }) => {
      await it.write('a')
      await it.mirror(bucket, far)
      await it.write('bcdefg')
      await it.restore({}, far)
      await it.machine.start()
      await transact(await producerOf(cluster), [topicIn(cluster, 't')], 'h')
      await cluster.sleep(3000)
      await it.machine.stop()
      expect(await it.mirror(far, bucket)).toBe('')
      expect(keysOf(bucket, 'asideSegment')).not.toEqual([])
      expect(keysOf(bucket, 'moment')).toEqual(keysOf(far, 'moment'))
    }))

  test('sets aside the diskless records of an earlier life in a newer copy', () =>
    story(DISKLESS, {}, async ({ bucket, far, spare, ...it }) => {
      await it.write('a')
      await it.mirror(bucket, far)
      await it.write('bc')
      await it.mirror(bucket, spare)
      await it.restore({}, far)
      await it.machine.start()
      await it.write('d')
      expect(await it.mirror(far, spare)).toBe('')
      expect(await it.setAside(spare)).toEqual(['b', 'c'])
    }))

  test.each([FAST, { ...FAST, ...DISKLESS }])(
    'of one topic says if it omits packs: %j',
    (configs) =>
      story(configs, {}, async ({ bucket, far, ports, ...it }) => {
        await it.write('a')
        const warnings: string[] = []
        const warn = (text: string): void => void warnings.push(text)
        await copyBucket(
          { ...ports, from: bucket.connect(), to: far.connect(), warn },
          { topic: 't' },
        )
        expect(warnings).toEqual(configs === FAST ? [] : [expect.stringMatching(/^t .*packs/)])
      }),
  )

  test('keeps the longer of two asides of one restore', () =>
    story(FAST, {}, async ({ bucket, far, cluster, ...it }) => {
      await it.write('a')
      const atMs = cluster.clock.wallMs() - 500
      await it.write('b')
      await it.mirror(bucket, far)
      await it.write('c')
      await it.restore({ atMs }, far)
      await it.machine.start()
      await it.write('d')
      expect(await it.mirror(far, bucket)).toBe('')
      expect(await it.setAside()).toEqual(['b', 'c'])
    }))

  test.each([FAST, DISKLESS])('takes no record from a newer copy: %o', (configs) =>
    story(configs, {}, async ({ bucket, far, spare, ...it }) => {
      await it.write('a')
      await it.mirror(bucket, far)
      await it.write('bcde')
      await it.mirror(bucket, spare)
      await it.mirror(far, spare)
      expect((await it.restore({}, spare)).records).toBe(5)
    }),
  )
})

test.each<[string, (cluster: SimCluster) => Promise<unknown>]>([
  ['set retention.ms=-1', (cluster) => alter(cluster, '', { 'log.retention.ms': '-1' })],
  ['set tier.stores=far', (cluster) => alter(cluster, 't', { 'tier.stores': 'far' })],
  [
    'has schemas',
    (cluster) => new Fixture(cluster).request('/subjects/s/versions', { schema: '"int"' }),
  ],
])('An adoption refuses with "%s"', (text, change) =>
  story(FAST, TWO_STORES, async ({ cluster, far, write }) => {
    const line = new Line(cluster, { topics: [], kept: new Set(), count: 0 })
    await cluster.sleep(1000)
    await line.stop()
    const copy = line.fork()
    copy.cluster.machine(1).mirrors = { far }
    await line.start()
    await change(cluster)
    await write('a')
    await line.stop()
    await copy.start([line])
    const conflicts = async () => (await copy.adopt()).filter(({ code }) => code !== 0)
    expect(JSON.stringify(await conflicts())).toContain(text)
    if (!text.startsWith('set')) return
    await change(copy.cluster)
    await copy.stop()
    await copy.start()
    expect(await conflicts()).toEqual([])
    await cluster.sleep(10_000)
    expect(await committed(copy.cluster, 't')).toEqual(['0:a'])
  }),
)

test('A broker that lacks a store keeps the records that need it', () => {
  const configs = { 'tier.stores': 'main,far', 'tier.ack.stores': '2', 'local.retention.ms': '1' }
  return story({ ...FAST, ...configs }, TWO_STORES, async ({ machine, cluster, write }) => {
    await machine.stop()
    machine.mirrors = {}
    delete machine.settings['store.mirrors']
    await machine.start()
    await write('abc')
    expect(machine.broker.partitions.byName('t')?.replicas[0]?.log.localStart).toBe(0)
    const tier = machine.broker.partitions.get(topicIn(cluster, 't').topicId, 0)?.tier
    expect(tier?.storesFault).toContain('--mirror')
  })
})

test('The tools of a store name the topics that are archived only in others', () =>
  story({ ...FAST, 'tier.stores': 'far' }, TWO_STORES, async ({ bucket, far, ports, ...it }) => {
    const create = (name: string, configs: Values) =>
      it.cluster.client.createTopic(name, { configs })
    await create('near', FAST)
    await create('both', { ...FAST, 'tier.stores': 'far, main' })
    await create('local', {})
    await it.write('a')
    const warningsOf = async (source: SimBucket, topic?: string): Promise<string[]> => {
      const store = source.connect()
      const { warnings } = await verifyBucket({ ...ports, store }, { topic })
      const copy = {
        from: store,
        to: it.spare.connect(),
        warn: (text: string) => warnings.push(text),
      }
      if (source === bucket && topic === undefined) await copyBucket({ ...ports, ...copy }, {})
      return warnings
    }
    const lacks = (names: string): unknown => expect.stringMatching(`other stores.*: ${names}$`)
    expect(await warningsOf(bucket)).toEqual([lacks('t'), lacks('t')])
    expect(await warningsOf(far)).toEqual([lacks('near')])
    expect(await warningsOf(bucket, 'both')).toEqual([])
    // Without a list, an archive stays in its primary store.
    await alter(it.cluster, 't', { 'tier.stores': '' })
    await it.write('b')
    expect([await warningsOf(bucket, 't'), await warningsOf(far, 't')]).toEqual([[lacks('t')], []])
  }))

test('A broker warns when a topic stops being tiered', () =>
  story(FAST, {}, async ({ cluster, machine }) => {
    await cluster.client.createTopic('never', { configs: { 'remote.storage.enable': 'false' } })
    await alter(cluster, 't', { 'remote.storage.enable': 'false' })
    await alter(cluster, 't', { 'retention.ms': '1000' })
    expect(cluster.logged('a topic is no longer tiered')).toHaveLength(1)
    await machine.stop()
    await machine.start()
    expect(cluster.logged('a topic is no longer tiered').length).toBeLessThan(2)
  }))

test('A broker names the store that it lacks before it calls an archive lost or deleted', () =>
  story({ ...FAST, 'tier.stores': 'far', 'local.retention.ms': '1' }, TWO_STORES, async (it) => {
    const { cluster, machine } = it
    await it.write('ab')
    await machine.stop()
    machine.mirrors = {}
    delete machine.settings['store.mirrors']
    await machine.start()
    await it.write('c')
    const { tiering, partitions } = machine.broker
    const text: unknown = expect.stringMatching(
      /^The store far .*--mirror far=URL.*Cannot archive t-0/,
    )
    expect(tiering?.errorOf('t', partitions)).toEqual(text)
    expect(tiering?.archiveFaults(partitions)).toContainEqual(
      expect.objectContaining({ isDamaged: true, reason: text }),
    )
    const prefix = topicPrefix(topicIn(cluster, 't').topicId)
    await remove(cluster, 't')
    await cluster.sleep(1000)
    expect(JSON.stringify(cluster.logged('a deleted topic stays in a store'))).toContain(prefix)
  }))

test('A broker warns when an empty list of stores ends the copies', () =>
  story({ ...FAST, 'tier.stores': 'main,far' }, TWO_STORES, async ({ cluster }) => {
    for (const stores of ['main', '', 'main,far'])
      await alter(cluster, 't', { 'tier.stores': stores })
    expect(cluster.logged('a topic is no longer copied')).toEqual([])
    await alter(cluster, 't', { 'tier.stores': '' })
    expect(cluster.logged('a topic is no longer copied')).toHaveLength(1)
  }))

test.each([
  ['remote.storage.enable', 'a topic is no longer tiered'],
  ['tier.stores', 'a topic is no longer copied'],
])('A broker warns once when it starts without its former %s', (name, warning) =>
  story({}, { ...TWO_STORES, ...FAST, 'tier.stores': 'main,far' }, async ({ cluster, machine }) => {
    for (const count of [0, 1, 1]) {
      await cluster.sleep(1000)
      await machine.stop()
      if (count > 0) delete machine.settings[name]
      await machine.start()
      await cluster.sleep(1000)
      expect(cluster.logged(warning)).toHaveLength(count)
    }
  }),
)

test('A broker warns when a change of the defaults ends copies or archives', () =>
  story(FAST, TWO_STORES, async ({ cluster }) => {
    await alter(cluster, '', { 'remote.storage.enable': 'true', 'tier.stores': 'main,far' })
    await alter(cluster, '', { 'remote.storage.enable': 'false' })
    expect(cluster.logged('a topic is no longer tiered')).toHaveLength(1)
    await alter(cluster, '', { 'tier.stores': null })
    expect(cluster.logged('a topic is no longer copied')).toHaveLength(1)
  }))
