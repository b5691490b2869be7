// Writes through a broker that has lost touch with a part of the cluster.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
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
