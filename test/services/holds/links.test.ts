// Holds across a link, its failover and its reversal.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { LOCKED_SETTINGS } from '../../../src/cluster/decide/keeping.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { alter } from '../../simulator/directed/support.ts'
import { deleteTopic, hold, reasons, release } from '../../simulator/holds/requests.ts'
import { TOOLS } from '../../simulator/records.ts'
import {
  COMPACTED,
  SMALL,
  configure,
  produce,
  producerOf,
  remove,
  transact,
  trim,
} from '../links/actions.ts'
import {
  act,
  caughtUp,
  committed,
  end,
  link,
  regions,
  reverse,
  sever,
  brokerOf,
} from '../links/regions.ts'
import { stopped, topicIn } from '../links/regions.ts'
import { create, merged, offer } from '../links/shared/fixture.ts'

const has = (cluster: SimCluster, topic: string, ...wanted: string[]): Promise<void> =>
  cluster.until(async () => (await reasons(cluster, topic)).join() === wanted.join())

const QUICK = {
  brokers: 1,
  settings: { ...SMALL.settings, 'log.retention.check.interval.ms': '500' },
}

test('A mirror has the holds of its source, which only the source releases', () =>
  regions(QUICK, async (east, west) => {
    const topic = await east.client.createTopic('mail')
    for (const value of ['gone', 'a']) await produce(east, 'mail', [value])
    await trim(east, topic, 1)
    const { id } = (await hold(east, 'mail', 'Doe')).hold
    await link(west, east)
    expect(await reasons(west, 'mail')).toEqual(['Doe@dr'])
    expect(await west.client.offsetFrom(1, topicIn(west, 'mail'), 'earliest')).toBe(1)
    await configure(west, 'mail', 'retention.ms', '1')
    await expect(release(west, 'mail', id)).rejects.toThrow('release it at the source')
    await hold(east, 'mail', 'Roe')
    await has(west, 'mail', 'Doe@dr', 'Roe@dr')
    await release(east, 'mail', id)
    await has(west, 'mail', 'Roe@dr')
    expect(await committed(west, 'mail')).toEqual(['1:a'])
    await act(west, 'pause')
    await release(west, 'mail')
    await act(west, 'resume')
    await has(west, 'mail', 'Roe@dr')
  }))

test("A mirror's own hold outlasts the deletions of its source", () =>
  regions(QUICK, async (east, west) => {
    const topic = await east.client.createTopic('mail')
    await produce(east, 'mail', ['a'])
    await link(west, east, { deletions: true })
    await hold(west, 'mail', 'Doe')
    await trim(east, topic, 1)
    await caughtUp(west)
    await remove(east, 'mail')
    expect((await stopped(west, 'mail')).cause).toBe('The source has deleted the topic')
    await west.sleep(40_000)
    expect(await committed(west, 'mail')).toEqual(['0:a'])
    await release(west, 'mail')
    await west.until(() => topicIn(west, 'mail').topicId.startsWith('no topic'))
  }))

test('A mirror goes with a source that was released and deleted during a pause', () =>
  regions(QUICK, async (east, west) => {
    await east.client.createTopic('mail')
    await hold(east, 'mail')
    await link(west, east, { deletions: true })
    await act(west, 'pause')
    await release(east, 'mail')
    await remove(east, 'mail')
    await act(west, 'resume')
    await west.until(() => topicIn(west, 'mail').topicId.startsWith('no topic'))
    await west.client.createTopic('mail')
    expect(await reasons(west, 'mail')).toEqual([])
  }))

test('A link says so if its cluster cannot store holds yet', async () =>
  regions(QUICK, async (east) => {
    const settings = { 'auto.feature.upgrade.enable': 'false' }
    const north = await east.region('north', { settings })
    const { controller } = north.machine(1).broker.member
    await controller.updateFeatures([{ name: 'stratalog.version', level: 4 }], false)
    await east.client.createTopic('mail')
    await hold(east, 'mail')
    expect((await link(north, east)).notes).toContainEqual(
      expect.stringContaining('holds on mail do not follow'),
    )
    expect(await reasons(north, 'mail')).toEqual([])
  }))

test('A failover gives each cluster its own holds, and saved records get them too', () =>
  regions({}, async (east, west) => {
    const mail = await east.client.createTopic('mail', { replicas: [[1, 3]] })
    const other = await east.client.createTopic('other', { replicas: [[2, 3]] })
    const app = await producerOf(east)
    await transact(app, [mail, other], 'whole')
    const { id } = (await hold(east, 'mail', 'Doe')).hold
    await link(west, east)
    for (const { host } of west.machines) east.network.cut('b2', host)
    await transact(app, [mail, other], 'torn')
    await west.sleep(3000)
    sever(east, west)
    await end(west, 'failover')
    expect(await committed(west, 'mail.cut-1')).toEqual(['0:torn'])
    for (const topic of ['mail', 'mail.cut-1']) expect(await reasons(west, topic)).toEqual(['Doe'])
    await release(west, 'mail', id)
    await hold(west, 'mail', 'Roe')

    east.heal()
    await reverse(east, west)
    await has(east, 'mail', 'Doe', 'Roe@dr')
    expect(await committed(east, 'mail.unmirrored-1')).toEqual(['0:torn'])
    expect(await deleteTopic(east.client, 1, 'mail.unmirrored-1')).toBe(ErrorCode.POLICY_VIOLATION)
    expect(await reasons(east, 'other.unmirrored-1')).toEqual([])
  }))

test('The way home lifts no hold that a failover has made the own', () =>
  regions(QUICK, async (east, west) => {
    await east.client.createTopic('mail')
    await hold(east, 'mail', 'Doe')
    await link(west, east)
    await end(west, 'failover')
    await release(east, 'mail')
    await reverse(east, west)
    await has(east, 'mail', 'Doe@dr')
    await end(east, 'promote')
    await release(east, 'mail')
    await reverse(west, east)
    await west.sleep(5000)
    expect(await reasons(west, 'mail')).toEqual(['Doe'])
  }))

test('A held topic that a reversal copies anew is saved whole, and both keep the hold', () =>
  regions(QUICK, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await produce(east, 'state', ['key'])
    await link(west, east)
    await end(west, 'failover')
    // This ends the wait of compaction for the link.
    await east.machine(1).stop()
    await east.startAll()
    for (const value of ['key', 'x', 'y']) {
      await produce(east, 'state', [value])
      await east.sleep(2000)
    }
    await hold(east, 'state', 'Doe')
    const values = async (topic: string) =>
      (await committed(east, topic)).map((one) => one.split(':')[1])
    const [before, { topicId }] = [await values('state'), topicIn(east, 'state')]
    await reverse(east, west)
    expect(topicIn(east, 'state').topicId).not.toBe(topicId)
    expect(await values('state.unmirrored-1')).toEqual(before)
    for (const topic of ['state', 'state.unmirrored-1'])
      expect(await reasons(east, topic)).toEqual(['Doe'])
  }))

test("A lock or a class is each cluster's own choice, and does not follow a link", () =>
  regions({ brokers: 1 }, async (east, west) => {
    const own = {
      'tier.lock.mode': 'compliance',
      'tier.cold.after.ms': '0',
      'retention.ms': '9999999',
    }
    const configs = { ...Object.fromEntries(LOCKED_SETTINGS), ...own }
    await east.client.createTopic('mail', { configs })
    await link(west, east)
    const followed = brokerOf(west).member.image().topicByName('mail')?.configs
    expect(Object.keys(own).filter((name) => followed?.has(name))).toEqual(['retention.ms'])
  }))

test('A hold on a shared table warns that the other cluster lacks it', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await create(east, 'siblings')
    const warnings = async () => (await hold(east, 'table', 'Doe')).warnings.join()
    expect(await warnings()).not.toContain('shared')
    await offer(west, east)
    await offer(east, west)
    await merged(west, east)
    expect(await warnings()).toContain('table is shared')
  }))

const LOCKED = {
  ...Object.fromEntries(LOCKED_SETTINGS),
  'tier.lock.mode': 'compliance',
  'retention.ms': '9999999',
}

test('A reversal warns that the saved records of a locked topic have no lock', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await east.client.createTopic('mail', { configs: LOCKED })
    await east.client.createTopic('other')
    await link(west, east)
    await end(west, 'failover')
    for (const topic of ['mail', 'other']) await produce(east, topic, ['stray'])
    const { cutover } = await reverse(east, west)
    expect(cutover?.warnings.filter((text) => text.includes('lock'))).toEqual([
      expect.stringMatching(/no lock.*: mail\.unmirrored-1$/),
    ])
  }))

test('A locked mirror copies a record that is past its retention', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await east.client.createTopic('mail', { configs: { 'retention.ms': '9999999' } })
    await produce(east, 'mail', ['a'])
    await link(west, east)
    await alter(west, 'mail', LOCKED)
    const record = { key: null, value: new TextEncoder().encode('old'), timestampMs: 1 }
    await produce(east, 'mail', buildBatch([record], {}, TOOLS))
    await west.until(async () => (await committed(west, 'mail')).length === 2)
    await end(west, 'failover')
    await expect(produce(west, 'mail', buildBatch([record], {}, TOOLS))).rejects.toThrow(
      /TIMESTAMP/,
    )
  }))

test('A source that has no lock cannot extend the locks of its mirror', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await east.client.createTopic('mail', { configs: LOCKED })
    await link(west, east)
    await end(west, 'failover')
    await reverse(east, west)
    const configs = () => brokerOf(east).member.image().topicByName('mail')?.configs
    await configure(west, 'mail', 'retention.ms', '99999999999')
    await configure(west, 'mail', 'max.message.bytes', '77777')
    await east.until(() => configs()?.get('max.message.bytes') === '77777')
    expect(configs()?.get('retention.ms')).toBe(LOCKED['retention.ms'])
    await configure(west, 'mail', 'retention.bytes', '99999999')
    await configure(west, 'mail', 'max.message.bytes', '88888')
    await east.until(() => configs()?.get('max.message.bytes') === '88888')
  }))
