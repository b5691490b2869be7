// Closes the buckets of simulated clusters to plaintext.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { CLUSTER_KEY } from '../../../src/tier/keys.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { SimCluster } from '../cluster.ts'
import { restoreMachine } from '../restored.ts'
import { close, ownerOf, putPlaintext, reopen, restartWith } from './closing.ts'
import { MoveSite, SETTINGS } from './site.ts'

const withSite = (brokers: number, key: number | null, run: (site: MoveSite) => Promise<void>) =>
  SimCluster.run(
    { brokers, settings: SETTINGS, start: false, limitMs: 3_600_000 },
    async (cluster) => {
      const site = new MoveSite(cluster, key === null ? null : keyringOf(key))
      await site.start()
      await site.createTopics()
      await site.configure({ 'tier.stores': 'main,cold' })
      await site.write()
      await site.checkRestorable(['main', 'cold'])
      await run(site)
    },
  )

test.each([1, 3])('%i brokers close a new bucket, and no writer of it reopens it', (brokers) =>
  withSite(brokers, 1, async (site) => {
    await reopen(site, 1)
    expect(site.cluster.logged('closed bucket was reopened')).not.toEqual([])
    expect(site.cluster.logged('the bucket refuses plaintext')).toHaveLength(2)
  }),
)

test.each([1, 3])(
  '%i brokers work while old buckets are closed and a key is retired',
  (brokers) =>
    withSite(brokers, null, async (site) => {
      const { cluster } = site
      await close(site, 1)
      expect(cluster.bucket.keys().join()).toContain('.seg.enc')
      expect(cluster.bucket.keys().join()).toContain('.pack.enc')
      await close(site, 2)
      await site.checkRestorable(['main', 'cold'])
      for (const machine of site.machines) machine.wipe()
      const [main, machine] = [site.newBucket(), cluster.addMachine()]
      await site.copy(cluster.bucket, main)
      await restoreMachine(cluster, machine, site.open(main))
      expect(ownerOf(main).closure).toBe('closed')
      Object.assign(site, { machines: [machine], stores: { main } })
      await site.start()
      await site.checkReads()
    }),
  120_000,
)

test(
  'Converted packs are archived and collected',
  () =>
    withSite(1, null, async (site) => {
      await close(site, 1)
      await site.checkCollection()
      await site.checkReads()
    }),
  120_000,
)

test.each([1, 3])('%i brokers drain the plaintext from before their key, and no later', (brokers) =>
  withSite(brokers, null, async (site) => {
    const { bucket } = site.cluster
    await restartWith(site, [1], () => putPlaintext(site, bucket, 'acknowledged'))
    must(site.topic('orders').values[0], 'A partition').push('acknowledged')
    await restartWith(site, [1], () => putPlaintext(site, bucket, 'late'))
    await site.checkReads()
    const kept = await site.open(bucket).get(must(bucket.keys('rejected/')[0], 'It is kept'))
    expect(Buffer.from(kept?.bytes ?? []).toString()).toMatch(/^ST.*late/s)
    expect(ownerOf(bucket).closure).toBeUndefined()
  }),
)

test('An open bucket takes plaintext requests again after encryption is turned off', () =>
  withSite(1, null, async (site) => {
    await restartWith(site, [1])
    site.encrypts = false
    await restartWith(site, [1])
    await restartWith(site, [1], () => putPlaintext(site, site.cluster.bucket, 'plain'))
    must(site.topic('orders').values[0], 'A partition').push('plain')
    await site.checkReads()
  }))

test('A broker encrypts for a closed bucket, whatever its setting', () =>
  withSite(1, 1, async (site) => {
    site.encrypts = false
    await restartWith(site, [1])
    await site.write()
    await site.checkRestorable()
    expect(site.cluster.bucket.keys().join()).not.toMatch(/\.seg|\.pack/)
  }))

test('An old bucket that has lost its cluster.json is not taken for a new one', () =>
  withSite(1, null, async (site) => {
    await restartWith(site, [1], () => site.cluster.bucket.connect().delete([CLUSTER_KEY]))
    expect(ownerOf(site.cluster.bucket).closure).toBeUndefined()
    await site.checkReads()
  }))
