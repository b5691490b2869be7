// A peer's message is input. An impossible one closes the channel or is ignored, and never reaches
// an assertion, which would halt the broker.
import { expect, test, vi } from 'vitest'
import type { Message } from '../../src/replication/core/messages.ts'
import { Channel } from '../../src/replication/transport/channel.ts'
import { SimCluster } from '../simulator/cluster.ts'

type Forgery = readonly [kind: Message['kind'], fields: object]

const falling = [1, 0].map((epoch) => ({ epoch, start: 0 }))

test.each<Forgery>([
  ['start', { started: -1 }],
  ['start', { started: 0 }],
  ['reset', { logStart: 9, base: 1 }],
  ['reset', { lineage: falling }],
  ['reset', { lineage: [{ epoch: 0, start: -1 }] }],
  ['begin', { lineage: falling }],
  ['ack', { end: 1000 }],
  ['at', { end: 1000 }],
])('Replicas survive a %s with %j', (kind, fields) =>
  SimCluster.run({}, async (cluster) => {
    const topic = await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]] })
    await cluster.client.produce(topic, ['a'])
    const send = Reflect.get(Channel.prototype, 'send')
    let forged = 0
    const spy = vi.spyOn(Channel.prototype, 'send').mockImplementation(function (
      this: Channel,
      endpoint,
      message,
    ) {
      const isForged = message.kind === kind && forged++ < 4
      send.call(this, endpoint, isForged ? { ...message, ...fields } : message)
    })
    try {
      await cluster.machine(1).stop()
      cluster.machine(1).wipe()
      await cluster.machine(1).start()
      await cluster.sleep(3000)
    } finally {
      spy.mockRestore()
    }
    await cluster.client.produce(topic, ['b'])
    expect(forged).toBeGreaterThan(0)
    expect(cluster.running).toHaveLength(3)
    expect(await cluster.client.readAll(topic)).toMatchObject([{ value: 'a' }, { value: 'b' }])
  }),
)
