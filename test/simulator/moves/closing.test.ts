// Closes the buckets of simulated clusters to plaintext.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { offset } from '../../../src/base/units.ts'
import { applyKey } from '../../../src/cli/commands/security/keys/apply.ts'
import { newestImage } from '../../../src/cli/commands/tier/archives.ts'
import { ResourceType } from '../../../src/cluster/decide/configs.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { encodePart, readPart } from '../../../src/tier/audit/ledger.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { CLUSTER_KEY, ledgerKey, partitionPrefix } from '../../../src/tier/keys.ts'
import { withGet } from '../../../src/tier/store/with-get.ts'
import { THAW_MS } from '../../sim/keeping.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { SimCluster } from '../cluster.ts'
import { alter } from '../directed/support.ts'
import { restoreMachine } from '../restored.ts'
import { close, ownerOf, putPlaintext, reopen, restartWith } from './closing.ts'
import { MoveFixture, SETTINGS } from './fixture.ts'

const withFixture = (
  brokers: number,
  key: number | null,
  run: (site: MoveFixture) => Promise<void>,
) =>
  SimCluster.run(
    { brokers, settings: SETTINGS, start: false, limitMs: 3_600_000 },
    async (cluster) => {
      const site = new MoveFixture(cluster, key === null ? null : keyringOf(key))
      await site.start()
      await site.createTopics()
      await site.configure({ 'tier.stores': 'main,cold' })
      await site.write()
      await site.checkRestorable(['main', 'cold'])
      await run(site)
    },
  )

test.each([1, 3])('%i brokers close a new bucket, and no writer of it reopens it', (brokers) =>
  withFixture(brokers, 1, async (site) => {
    await reopen(site, 1)
    expect(site.cluster.logged('closed bucket was reopened')).not.toEqual([])
    expect(site.cluster.logged('the bucket refuses plaintext')).toHaveLength(2)
  }),
)

test.each([1, 3])(
  '%i brokers work while old buckets are closed and a key is retired',
  (brokers) =>
    withFixture(brokers, null, async (site) => {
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

test.each(['at the start', 'while it runs'])(
  'A single broker that is held back %s keeps its bucket open',
  (when) =>
    withFixture(1, null, async (site) => {
      const { cluster, crypto } = site
      const [name, machine] = ['auto.feature.upgrade.enable', cluster.machine(1)]
      async function set(value: string): Promise<void> {
        const steps = [{ name, operation: 0, value }]
        const change = { resourceType: ResourceType.BROKER, resourceName: '', steps }
        await machine.broker.member.controller.alterConfigs([change], false)
        await cluster.sleep(70_000)
      }
      if (when === 'at the start') machine.settings[name] = 'false'
      await restartWith(site, [1])
      if (when === 'while it runs') await set('false')
      else expect(machine.broker.member.image().property('tier.closures')).toBeUndefined()
      const store = cluster.bucket.connect()
      const ports = { clock: cluster.clock, crypto, keyring: keyringOf(1), store }
      const apply = (): Promise<unknown> => applyKey(ports, { trustPlaintext: true })
      await expect(apply()).rejects.toThrow(`turn ${name} on`)
      expect(ownerOf(cluster.bucket).closure).toBeUndefined()
      await set('true')
      await apply()
      expect(ownerOf(cluster.bucket).closure).toBe('closed')
    }),
)

test('A single broker that is held back records no key for a closed bucket either', () =>
  withFixture(1, 1, async (site) => {
    const machine = site.cluster.machine(1)
    machine.settings['auto.feature.upgrade.enable'] = 'false'
    await restartWith(site, [1])
    // The keys count for all stores, and another one may be open.
    expect(machine.broker.member.image().property('tier.keys')).toBe('{}')
    await site.checkReads()
  }))

test(
  'Converted packs are archived and collected',
  () =>
    withFixture(1, null, async (site) => {
      await close(site, 1)
      await site.checkCollection()
      await site.checkReads()
    }),
  120_000,
)

test.each([1, 3])('%i brokers drain the plaintext from before their key, and no later', (brokers) =>
  withFixture(brokers, null, async (site) => {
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
  withFixture(1, null, async (site) => {
    await restartWith(site, [1])
    site.encrypts = false
    await restartWith(site, [1])
    await restartWith(site, [1], () => putPlaintext(site, site.cluster.bucket, 'plain'))
    must(site.topic('orders').values[0], 'A partition').push('plain')
    await site.checkReads()
  }))

test('A broker encrypts for a closed bucket, whatever its setting', () =>
  withFixture(1, 1, async (site) => {
    site.encrypts = false
    await restartWith(site, [1])
    await site.write()
    await site.checkRestorable()
    expect(site.cluster.bucket.keys().join()).not.toMatch(/\.seg|\.pack/)
  }))

test('An old bucket that has lost its cluster.json is not taken for a new one', () =>
  withFixture(1, null, async (site) => {
    await restartWith(site, [1], () => site.cluster.bucket.connect().delete([CLUSTER_KEY]))
    expect(ownerOf(site.cluster.bucket).closure).toBeUndefined()
    await site.checkReads()
  }))

const apply = (
  { cluster, crypto }: MoveFixture,
  keys: number[],
  store: ObjectStore = cluster.bucket.connect(),
) =>
  applyKey(
    { clock: cluster.clock, crypto, keyring: keyringOf(...keys), store },
    { trustPlaintext: true },
  )

async function restartLast(site: MoveFixture, wrap: (store: ObjectStore) => ObjectStore) {
  const machine = must(site.machines.at(-1), 'A broker')
  await machine.stop()
  machine.wrapStore = wrap
  await machine.start()
  await site.cluster.sleep(15_000)
}

test('No bucket is rewritten under a key that only the last started broker has', () =>
  withFixture(3, 1, async (site) => {
    await restartLast(site, (store) => encryptedStore(store, keyringOf(2, 1)))
    await expect(apply(site, [2, 1])).rejects.toThrow('as active on broker 1, 2')
    await site.checkReads()
  }))

test('No bucket is closed after a rollback to a release that records no key', () =>
  withFixture(1, null, async (site) => {
    await restartWith(site, [1])
    const { member } = must(site.machines[0], 'A broker').broker
    const earlier = member.image().property('tier.keys') ?? null
    await restartWith(site, [1])
    const { controller } = must(site.machines[0], 'A broker').broker.member
    await controller.setProperty(
      'tier.keys',
      await controller.setProperty('tier.keys', '', ''),
      earlier,
    )
    await site.cluster.sleep(1_500)
    await expect(apply(site, [1])).rejects.toThrow('upgrade all gateways and brokers')
    expect(ownerOf(site.cluster.bucket).closure).toBeUndefined()
  }))

test.each(['.seg', '/head'])('A cold %s stops no other object, but the closing', (suffix) =>
  withFixture(1, null, async (site) => {
    await restartWith(site, [1])
    const { bucket } = site.cluster
    const [raw, cold] = [bucket.connect(), bucket.keys().find((key) => key.endsWith(suffix))]
    const store = withGet(raw, (key, options) =>
      key === cold ? Promise.reject(new OperatingError('refused', 'cold')) : raw.get(key, options),
    )
    expect(await apply(site, [1], store)).toMatchObject({
      isClosed: false,
      reasons: [`${cold}: cold`],
    })
  }),
)

test('Iceberg is refused on a closed bucket, and works in a new store as advised', () =>
  withFixture(1, 1, async (site) => {
    const lake = site.newBucket()
    Object.assign(site, { encrypts: false, stores: { ...site.stores, lake } })
    await restartWith(site, [1])
    const configs = { 'iceberg.enable': 'true' }
    await expect(alter(site.cluster, 'orders', configs)).rejects.toThrow()
    await alter(site.cluster, 'orders', { ...configs, 'tier.stores': 'lake' })
    await site.cluster.until(() => lake.keys().join().includes('/iceberg/'))
  }))

test('A hung store delays no snapshot of another', () =>
  withFixture(1, null, async (site) => {
    const { cluster, crypto } = site
    const cold = must(site.stores['cold'], 'A mirror')
    cold.faults.window('silence', cluster.nowMs)
    for (const name of ['first', 'second']) {
      await cluster.client.createTopic(name)
      await cluster.sleep(2_000)
      const image = await newestImage({ store: site.open(cluster.bucket), crypto })
      expect(image?.topicNames()).toContain(name)
    }
  }))

test('Each copy to a backup that needs a deleted key fails, until that is rewritten', () =>
  withFixture(1, 1, async (site) => {
    const backup = site.newBucket()
    const copy = () => site.copy(site.cluster.bucket, backup)
    await copy()
    await restartWith(site, [2, 1])
    await site.write()
    await site.checkRestorable()
    await apply(site, [2, 1])
    await copy()
    site.keyring = keyringOf(2)
    for (let run = 0; run < 2; run++)
      await expect(copy()).rejects.toThrow(/The copy in .* needs master key/)
    await apply(site, [2, 1], backup.connect())
    await copy()
  }))

test.each([null, 1])('A rewrite from key %s keeps classes, and what is known of damage', (key) =>
  withFixture(1, key, async (site) => {
    const { bucket } = site.cluster
    const store = bucket.connect()
    const identity = { topicId: site.topic('orders').ref.topicId, partition: 0 }
    await site.write()
    await site.checkRestorable(['main', 'cold'])
    await restartWith(site, [2, 1])
    await site.cluster.machine(1).stop()
    const segments = (): string[] => bucket.keys(`${partitionPrefix(identity)}seg/`).slice(0, 2)
    const classes = ['GLACIER_IR', 'DEEP_ARCHIVE']
    const thaw = { kind: 'thaw', days: 1, isUrgent: false } as const
    for (const [i, one] of segments().entries()) {
      bucket.keepingOf(one).setClass(must(classes[i], 'A class'))
      bucket.keepingOf(one).apply(thaw, bucket.wallMs - THAW_MS, 0)
    }
    const row = { nonce: 1, checksum: 1, storageClass: '' }
    const rows = (['read', 'damaged'] as const).map((state, base) => ({
      ...row,
      state,
      base: offset(base),
    }))
    rows.push({ ...row, state: 'read', base: offset(99) })
    await store.put(ledgerKey(identity, 0), encodePart({ lapMs: 0, rows }))
    expect(await apply(site, [2, 1])).toMatchObject({ left: 0, isClosed: true })
    const states = segments().map((one) => bucket.keepingOf(one).stateAt(bucket.wallMs))
    expect(states.map(({ storageClass }) => storageClass)).toEqual(classes)
    expect((await readPart(store, ledgerKey(identity, 0)))?.rows).toMatchObject(rows.slice(1))
  }),
)

test('A run that fails leaves the scrubber no checksum that it has outdated', () =>
  withFixture(1, 1, async (site) => {
    const { bucket } = site.cluster
    const store = bucket.connect()
    const identity = { topicId: site.topic('orders').ref.topicId, partition: 0 }
    await site.write()
    await site.checkRestorable(['main', 'cold'])
    await restartWith(site, [2, 1])
    await site.cluster.machine(1).stop()
    const [first = ''] = bucket.keys(`${partitionPrefix(identity)}seg/`)
    bucket.keepingOf(first).setClass('GLACIER_IR')
    const row = { base: offset(0), nonce: 1, checksum: 1, storageClass: '', state: 'read' } as const
    await store.put(ledgerKey(identity, 0), encodePart({ lapMs: 0, rows: [row] }))
    const keep: ObjectStore['keep'] = (key, action) =>
      action.kind === 'move'
        ? Promise.reject(new OperatingError('refused', 'No right to move'))
        : store.keep(key, action)
    const failing = { ...withGet(store, (key, options) => store.get(key, options)), keep }
    await expect(apply(site, [2, 1], failing)).rejects.toThrow(/no longer in GLACIER_IR/)
    expect((await readPart(store, ledgerKey(identity, 0)))?.rows).toEqual([])
  }))
