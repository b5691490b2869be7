// Clients that give up, and stand-ins that fail in part.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { crc32cRange } from '../../../src/base/crc32c.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { Field, putInt32 } from '../../../src/record/header.ts'
import { Api, produceBody } from '../../broker/requests.ts'
import { TransactionFixture } from '../transactions/producer.ts'
import { encodeBatch } from '../../simulator/records.ts'
import {
  PROMPT,
  clientNear,
  packsOf,
  restart,
  sequenced,
  valuesOf,
  withFixture,
} from './support.ts'
import { zoneOf, type FixtureOptions } from './support.ts'

test.each([
  ['closes its connection', 30_000, 1000],
  ['has timed out', 1000, 30_000],
])('the batch of a client that %s stays out of its next transaction', (_, timeoutMs, closeMs) =>
  withFixture({}, async (site) => {
    const { cluster, topic } = site
    const world = new TransactionFixture(cluster, topic)
    const app = await world.producer(1)
    const hasty = Object.assign(cluster.newClient('hasty'), { requestTimeoutMs: closeMs })
    const body = produceBody(topic, app.batch(topic, 'aborted'), { timeoutMs })
    site.beforePut = () => cluster.sleep(3000)
    await app.add(topic)
    void hasty.call(2, Api.produce, 10, { ...body, transactionalId: 'app' }).catch(String)
    await cluster.sleep(1100)
    await app.end(false)
    await app.settled()
    await app.add(topic)
    await cluster.sleep(3000)
    await app.end(true)
    expect(await world.committed()).toEqual([])
  }),
)

test('an abandoned batch does not follow its own retry', () =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    client.requestTimeoutMs = 1000
    site.beforePut = () => cluster.sleep(3000)
    await expect(client.produceTo(2, topic, ['old'])).rejects.toThrow('timed out')
    site.beforePut = () => undefined
    await client.produce(topic, ['old', 'new'])
    await cluster.sleep(3000)
    expect(await valuesOf(site)).toEqual(['old', 'new'])
  }))

test.each([1, 3])('acks=0 outlasts its connection and a clean stop of one in %i', (brokers) =>
  withFixture({ brokers, replicas: brokers }, async (site) => {
    const { cluster, client, topic } = site
    site.beforePut = () => cluster.sleep(500)
    await client.produceTo(1, topic, ['a'])
    void client.produceTo(1, topic, ['b'], { acks: 0 }).catch(String)
    await cluster.sleep(10)
    client.disconnect()
    await cluster.machine(1).stop()
    await cluster.startAll()
    expect(await valuesOf(site)).toEqual(['a', 'b'])
  }),
)

const FAULTS = [
  'a cut link',
  'a hung disk',
  'a failing store',
  'a slowly failing store',
  'a hung store',
] as const

const ROUTES = ['a hint', 'client.rack', 'both'] as const
const CASES = ROUTES.flatMap((route) => FAULTS.map((fault) => [route, fault] as const))

test.each(CASES)('a consumer with %s leaves a stand-in with %s', (route, fault) => {
  let storeless = -1
  const prepare: FixtureOptions['prepare'] = (machine, cluster) => {
    const { wrapStore } = machine
    const refuse = async () => {
      if (fault === 'a slowly failing store') await cluster.sleep(1000)
      if (fault === 'a hung store') await cluster.sleep(30_000)
      throw new OperatingError('refused', 'access denied')
    }
    machine.wrapStore = (store) => ({
      ...wrapStore(store),
      get: (...call) => (machine.id === storeless ? refuse() : store.get(...call)),
    })
  }
  return withFixture({ prepare }, async (site) => {
    const { cluster, client } = site
    const others = cluster.machines.filter(({ broker }) => !broker.member.isController)
    const [leader, standIn] = [must(others[0], 'A broker'), must(others[1], 'Another')]
    const replicas = [[...new Set([leader.id, 1, 2, 3])]]
    const configs = { 'storage.mode': 'bucket' }
    const topic = await client.createTopic('views', { replicas, configs })
    await cluster.sleep(1000)
    if (fault === 'a cut link') cluster.network.cut(leader.host, standIn.host)
    else if (fault === 'a hung disk') standIn.disk.stall()
    else storeless = standIn.id
    await client.produce(topic, ['a'])
    const near = route === 'client.rack' ? client : clientNear(site, standIn.id)
    const options = { maxWaitMs: 500, rackId: route === 'a hint' ? '' : zoneOf(standIn.id) }
    let at = standIn.id
    await cluster.until(async () => {
      const page = await near.fetchFrom(at, topic, 0, options)
      const { errorCode, records, preferredReadReplica } = page
      await cluster.sleep(500)
      if (preferredReadReplica >= 0) at = preferredReadReplica
      // Clients ask one broker for metadata, and only after an error.
      if (errorCode !== 0) at = (await near.describe(topic, 0, leader.id)).leaderId
      return records.length > 0
    })
  })
})

test('pauses cause no false offset, and no client sticks (Jepsen on Bufstream)', () =>
  withFixture({}, async (site) => {
    const near = clientNear(site, 2)
    for (const [i, machine] of site.cluster.machines.entries()) {
      const sending = near.produce(site.topic, sequenced(site, i))
      await site.cluster.sleep(10)
      machine.pause()
      await site.cluster.sleep(8000)
      machine.resume()
      expect(await sending).toBe(i)
    }
    expect(await valuesOf({ ...site, client: near })).toEqual(['0', '1', '2'])
  }))

test('one pack spans more than 2³¹ offsets, and is archived (AutoMQ 3339)', () =>
  withFixture({ brokers: 1, replicas: 1, configs: PROMPT }, async (site) => {
    const { cluster, client, topic } = site
    const { partitions, log } = cluster.machine(1).broker
    const { writer } = must(partitions.policies.storage.loaded(), 'The service runs')
    const batchView = encodeBatch([{ key: 'k', value: 'v' }], cluster.clock.wallMs())
    const write = { ...topic, index: 0, batchView, version: 13, deadlineMs: Infinity }
    // No client may send such a batch.
    const widen = (bytes: Uint8Array) => {
      putInt32(bytes, Field.lastOffsetDelta, 2 ** 29 - 1)
      putInt32(bytes, Field.crc, crc32cRange(bytes, Field.attributes, bytes.length))
      return log.appendHere({ ...topic, partition: 0 }, bytes, { isPlaceholder: true })
    }
    const offsets = Array.from({ length: 60 }, (_, i) => i * 2 ** 29)
    await Promise.all(offsets.map(() => writer.write(write, widen)))
    await cluster.until(() => packsOf(site).length === 0)
    await restart(site)
    expect((await client.readAll(topic)).map(({ offset }) => offset)).toEqual(offsets)
  }))
