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

test('Damage to a file survives a power cut', () =>
  SimCluster.run({ brokers: 1, start: false }, async (cluster) => {
    const machine = cluster.machine(1)
    const bytesOf = (path: string): number[] => [...machine.files.read(path)]
    for (const path of ['a/flipped', 'a/zeroed', 'a/short', 'a/lost'])
      machine.files.write(path, Uint8Array.of(1, 2, 3))
    machine.files.flip('a/flipped', 1, 2)
    machine.files.zero('a/zeroed', 1)
    machine.files.truncate('a/short', 2)
    machine.files.remove('a/lost')
    machine.powerCut()
    expect(machine.files.list('a/').map(bytesOf)).toEqual([
      [1, 6, 3],
      [1, 2],
      [1, 0, 0],
    ])
    expect(machine.files.usedBytes('a/zeroed')).toBe(1)
  }))

test('A replacement serves under the id of a process that still exists', () =>
  SimCluster.run({}, async (cluster) => {
    const topic = await cluster.client.createTopic('orders')
    await cluster.client.produce(topic, ['a'])
    const old = cluster.machine(1)
    old.pause()
    await cluster.replace(1, 2).start()
    await cluster.until(() => cluster.machine(1).broker.partitions?.status()[0]?.end === 1)
    expect(await cluster.client.describe(topic, 0, 1)).toMatchObject({ errorCode: 0 })
    expect(old.state).toBe('paused')
  }))
