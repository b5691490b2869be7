// Writes through a broker that has lost touch with a part of the cluster, or with its store.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { ORDER_PREFIX } from '../../../src/tier/keys.ts'
import type { StoreRequest } from '../../sim/store-faults.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { clientNear, withFixture, type Fixture } from './support.ts'

test('a producer leaves a stand-in whose era has fallen behind', () =>
  withFixture({ settings: { 'diskless.collect.interval.ms': '1000' } }, async (site) => {
    const { cluster, client } = site
    const roles = Map.groupBy(cluster.machines, ({ broker }) => broker.member.isController)
    const controller = must(roles.get(true)?.[0], 'A controller')
    const leader = must(roles.get(false)?.[0], 'A broker')
    const standIn = must(roles.get(false)?.[1], 'Another')
    const replicas = [[leader.id, controller.id, standIn.id]]
    const configs = { 'storage.mode': 'bucket' }
    const topic = await client.createTopic('views', { replicas, configs })
    const near = clientNear(site, standIn.id)
    await near.produce(topic, ['a'])
    cluster.network.cut(controller.host, standIn.host)
    await cluster.sleep(10_000)
    const { errorCode } = await near.produceTo(standIn.id, topic, ['b'])
    // After NOT_ENOUGH_REPLICAS, clients would retry here until their metadata expires.
    expect(errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    const { leaderId } = await near.describe(topic, 0, leader.id)
    expect(await near.produceTo(leaderId, topic, ['b'])).toMatchObject({
      errorCode: 0,
      baseOffset: 1,
    })
  }))

const ORDER_FAILS = 'cannot write the order of diskless topics'
const ALONE = { brokers: 1, replicas: [[1]], settings: { 'tier.snapshot.interval.ms': '1000' } }

/** Pauses the broker for 17 seconds, before an upload of the order has left it. */
async function pauseInUpload({ cluster, client, topic }: Fixture): Promise<void> {
  const machine = cluster.machine(1)
  cluster.bucket.faults.plan(({ operation, key }) => {
    if (operation !== 'put' || !key.startsWith(ORDER_PREFIX)) return null
    machine.pause()
    return 'mute'
  })
  await client.produce(topic, ['a'])
  await cluster.until(() => machine.state === 'paused')
  await cluster.sleep(17_000)
}

test('a broker does not blame the store for its own pause', () =>
  withFixture(ALONE, async (site) => {
    const { cluster } = site
    await pauseInUpload(site)
    cluster.machine(1).resume()
    await cluster.sleep(10_000)
    expect(cluster.logged(ORDER_FAILS)).toEqual([])
    expect(cluster.bucket.keys(ORDER_PREFIX)).toHaveLength(1)
  }))

test('a broker that wakes after a restore repeats no upload of the order', () =>
  withFixture(ALONE, async (site) => {
    const { cluster } = site
    await pauseInUpload(site)
    await restoreTo(cluster, cluster.addMachine(), cluster.bucket.connect(), {})
    const before = cluster.bucket.keys(ORDER_PREFIX)
    cluster.machine(1).resume()
    await cluster.sleep(10_000)
    expect(cluster.bucket.keys(ORDER_PREFIX)).toEqual(before)
    // The store has neither failed nor recovered.
    expect(cluster.logged('order of diskless topics')).toEqual([])
  }))

test('a broker reports a store that answers no upload of the order', () =>
  withFixture(ALONE, async ({ cluster, client, topic }) => {
    const mute = ({ key }: StoreRequest): 'mute' | null =>
      key.startsWith(ORDER_PREFIX) ? 'mute' : null
    // A plan ends with its first fault.
    for (let n = 0; n < 100; n++) cluster.bucket.faults.plan(mute)
    await client.produce(topic, ['a'])
    await cluster.sleep(45_000)
    expect(cluster.logged(ORDER_FAILS)).toHaveLength(1)
  }))
