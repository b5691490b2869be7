// Checks that the faults of a SimCluster have the effects of the real ones.
import { expect, test } from 'vitest'
import { SimCluster } from './cluster.ts'

test.each(['stop', 'kill', 'powerCut'] as const)('Records survive Machine.%s()', (how) =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const topic = await cluster.client.createTopic('orders')
    await cluster.client.produce(topic, ['a', 'b'])
    await cluster.machine(1)[how]()
    cluster.client.disconnect()
    const cause = how === 'powerCut' ? 'ETIMEDOUT' : 'ECONNREFUSED'
    await expect(cluster.client.produceTo(1, topic, ['c'])).rejects.toThrow(cause)
    await cluster.machine(1).start()
    expect(await cluster.client.readAll(topic)).toMatchObject([{ value: 'a' }, { value: 'b' }])
  }),
)

test('A paused broker responds when it resumes', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const topic = await cluster.client.createTopic('orders')
    cluster.machine(1).pause()
    const respondedAtMs = cluster.client.produceTo(1, topic, ['a']).then(() => cluster.nowMs)
    await cluster.sleep(3000)
    cluster.machine(1).resume()
    expect(await respondedAtMs).toBeGreaterThan(3000)
  }))

test('An older disk lacks newer records, and a wiped one lacks all', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const machine = cluster.machine(1)
    const topic = await cluster.client.createTopic('orders')
    await cluster.client.produce(topic, ['a'])
    const backup = machine.disk.copy()
    await cluster.client.produce(topic, ['b'])
    machine.wipe()
    expect(machine.disk.paths()).toEqual([])
    machine.disk = backup
    await machine.start()
    expect(await cluster.client.readAll(topic)).toMatchObject([{ value: 'a' }])
  }))
