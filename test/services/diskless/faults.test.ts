// Writes through a broker that has lost touch with a part of the cluster, or with its store.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { ORDER_PREFIX } from '../../../src/tier/keys.ts'
import type { StoreRequest } from '../../sim/store-faults.ts'
import { clientNear, withFixture } from './support.ts'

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

test('a broker does not blame the store for its own pause', () =>
  withFixture({ brokers: 1, replicas: [[1]] }, async ({ cluster, client, topic }) => {
    const machine = cluster.machine(1)
    // The request has not left the process when that stops.
    cluster.bucket.faults.plan(({ operation, key }) => {
      if (operation !== 'put' || !key.startsWith(ORDER_PREFIX)) return null
      machine.pause()
      return 'mute'
    })
    await client.produce(topic, ['a'])
    await cluster.until(() => machine.state === 'paused')
    await cluster.sleep(17_000)
    machine.resume()
    await cluster.sleep(10_000)
    expect(cluster.logged(ORDER_FAILS)).toEqual([])
    expect(cluster.bucket.keys(ORDER_PREFIX)).toHaveLength(1)
  }))

test('a broker reports a store that answers no upload of the order', () =>
  withFixture({ brokers: 1, replicas: [[1]] }, async ({ cluster, client, topic }) => {
    const mute = ({ key }: StoreRequest): 'mute' | null =>
      key.startsWith(ORDER_PREFIX) ? 'mute' : null
    // A plan ends with its first fault.
    for (let n = 0; n < 100; n++) cluster.bucket.faults.plan(mute)
    await client.produce(topic, ['a'])
    await cluster.sleep(45_000)
    expect(cluster.logged(ORDER_FAILS)).toHaveLength(1)
  }))
