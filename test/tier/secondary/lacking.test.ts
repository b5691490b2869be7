// Copies that meet offline segments: their mark, their cost, and a restore from them.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { copyBucket } from '../../../src/cli/commands/tier/mirror.ts'
import { verifyBucket } from '../../../src/cli/commands/tier/verify.ts'
import * as header from '../../../src/record/header.ts'
import { asideBatches, listAsides } from '../../../src/tier/rewind/aside.ts'
import { isHarmful } from '../../../src/tier/audit/report.ts'
import { parseKey } from '../../../src/tier/keys.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import { withGet } from '../../../src/tier/store/with-get.ts'
import type { TopicRef } from '../../broker/requests.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { alter } from '../../simulator/directed/support.ts'
import { MoveFixture, SETTINGS } from '../../simulator/moves/fixture.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { segmentsIn } from './inspect.ts'

const CONFIGS = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'local.retention.ms': '1',
}

/** Archives the offsets 0 to 4 of `years` in a segment each, and makes those at `holes` offline. */
const withHoles = (holes: number[], run: (site: MoveFixture, id: TopicRef) => Promise<void>) =>
  SimCluster.run(
    { brokers: 1, settings: SETTINGS, start: false, limitMs: 3_600_000 },
    async (cluster) => {
      const site = new MoveFixture(cluster, null)
      await site.start()
      const topic = await cluster.client.createTopic('years', { replicas: [[1]], configs: CONFIGS })
      for (let n = 0; n < 5; n++) {
        await cluster.client.produce(topic, [String(n)])
        await cluster.sleep(5000)
      }
      for (const at of holes) setClass(cluster.bucket, at, 'DEEP_ARCHIVE')
      await run(site, topic)
    },
  )

const setClass = (bucket: SimBucket, at: number, name: string): void =>
  bucket.keepingOf(must(segmentsIn(bucket)[at], 'A segment')).setClass(name)

async function faultsIn({ cluster, crypto }: MoveFixture, bucket: SimBucket): Promise<string[]> {
  const ports = { store: bucket.connect(), crypto, clock: cluster.clock }
  return (await verifyBucket(ports, {})).findings.filter(isHarmful).map(({ text }) => text)
}

/** Runs `tier mirror`. `read` has the segments that it has downloaded from the target. */
async function mirror({ cluster, crypto }: MoveFixture, from: SimBucket, target: SimBucket) {
  const [store, read] = [target.connect(), new Set<string>()]
  const to = withGet(store, (key, options) => {
    if (parseKey(key)?.kind === 'segment') read.add(key)
    return store.get(key, options)
  })
  const ports = { crypto, clock: cluster.clock, from: from.connect(), to }
  return { ...(await copyBucket(ports, {})), read: [...read] }
}

async function addSecondary({ cluster, stores }: MoveFixture): Promise<SimBucket> {
  await alter(cluster, 'years', { 'tier.stores': 'main,cold' })
  await cluster.sleep(30_000)
  return must(stores['cold'], 'A store')
}

const LACK = [expect.stringContaining('lacks segments of years-0')]

test.each(['a thaw', 'its removal'])('a secondary store is marked until %s', (end) =>
  withHoles([1], async (site) => {
    const { cluster } = site
    const cold = await addSecondary(site)
    expect(await faultsIn(site, cold)).toEqual(LACK)
    expect(cluster.logs.map(formatLine).join()).toMatch(
      /lacks all .* years-0 from offset 1\..*thaw/,
    )
    await cluster.machine(1).stop()
    if (end === 'a thaw') setClass(cluster.bucket, 1, 'STANDARD')
    await cluster.machine(1).start()
    if (end === 'its removal') await alter(cluster, 'years', { 'tier.stores': 'main' })
    await cluster.sleep(30_000)
    expect(await faultsIn(site, cold)).toEqual([])
  }),
)

test.each([
  { holes: [0], kept: [], aside: [1, 2, 3, 4] },
  { holes: [1, 3], kept: ['0'], aside: [2, 4] },
])('a restore from it needs consent, and sets the later segments aside: %o', (given) =>
  withHoles(given.holes, async (site, topic) => {
    const { cluster, crypto } = site
    const cold = await addSecondary(site)
    const [machine, store] = [cluster.machine(1), cold.connect()]
    await machine.stop()
    const restore = (options = {}) => restoreMachine(cluster, machine, store, options)
    await expect(restore()).rejects.toThrow(/lacks all records of years.*--accept-loss/)
    expect(await restore({ isDryRun: true })).toMatch(/lacks all records of years/)
    expect(await listAsides(store, topic.topicId)).toEqual([])
    expect(await restore({ acceptsLoss: true })).toMatch(/years.*tier export/)
    site.stores = { main: cold }
    await site.start()
    await cluster.sleep(30_000)
    expect((await cluster.client.readAll(topic)).map(({ value }) => value)).toEqual(given.kept)
    const ports = { store, crypto, pages: new PageCache(crypto, 1 << 20) }
    const offsets = []
    for (const aside of await listAsides(store, topic.topicId))
      for await (const batch of asideBatches(ports, aside))
        if (header.recordCount(batch, 0) > 0) offsets.push(header.baseOffset(batch, 0))
    expect(offsets).toEqual(given.aside)
    expect(await faultsIn(site, cold)).toEqual([])
  }),
)

test.each([0, 1])('a copy of a copy lacks segment %i too, until both are whole', (hole) =>
  withHoles([hole], async (site) => {
    const [first, second, third] = [site.cluster.bucket, site.newBucket(), site.newBucket()]
    await mirror(site, first, second)
    expect((await mirror(site, second, third)).faults).toEqual([expect.stringMatching(/years-0/)])
    expect(await faultsIn(site, third)).toEqual(LACK)
    expect(third.keys()).not.toContain('copied/all')
    setClass(first, hole, 'STANDARD')
    await site.copy(first, second)
    await site.copy(second, third)
    expect(await faultsIn(site, third)).toEqual([])
  }),
)

test('the segments beyond a hole are verified once, when they are published', () =>
  withHoles([0], async (site) => {
    const [source, target] = [site.cluster.bucket, site.newBucket()]
    expect(await mirror(site, source, target)).toMatchObject({ segments: 4 })
    expect(await mirror(site, source, target)).toMatchObject({ segments: 0, read: [] })
    const later = segmentsIn(target)
    target.flip(must(later[2], 'A segment'), 30)
    setClass(source, 0, 'STANDARD')
    const read: unknown = expect.arrayContaining(later)
    expect(await mirror(site, source, target)).toMatchObject({ segments: 2, read, faults: [] })
    expect(await faultsIn(site, target)).toEqual([])
  }))
