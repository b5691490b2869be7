// Retention and compaction check the clock against the records on disk. These tests start a broker
// whose clock is years ahead, and whose only log does not open at the first attempt.
import { expect, test } from 'vitest'
import { SimCluster } from './cluster.ts'

const SETTINGS = { 'log.segment.bytes': '4000', 'log.retention.check.interval.ms': '500' }

test('A clock that is years ahead deletes nothing from a log that opens late', () =>
  SimCluster.run({ brokers: 1, settings: SETTINGS }, async (cluster) => {
    const { client } = cluster
    const machine = cluster.machine(1)
    const topic = await client.createTopic('orders')
    for (let i = 0; i < 10; i++) await client.produce(topic, ['x'.repeat(3000)])
    await cluster.sleep(3000)
    machine.clockOptions = { wallMs: machine.clock.wallMs() + 3 * 365 * 86_400_000 }
    await machine.stop()
    machine.disk.faults.failNth('open', 1, 'EMFILE', topic.topicId)
    await machine.start()
    await cluster.sleep(10_000)
    expect(cluster.logged('cannot read')).toHaveLength(1)
    expect(await client.readAll(topic)).toHaveLength(10)
    await cluster.sleep(10_000)
    expect(await client.readAll(topic)).toHaveLength(10)
  }))
