// Runs the Upstream contract against three brokers on loopback. The broker under test is drained,
// so it leads nothing and forwards every operation.
import { afterAll, expect } from 'vitest'
import { Brokers } from '../../../edge/upstream/brokers.ts'
import { HttpUpstream } from '../../../edge/upstream/http-upstream.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import { Settings } from '../../../src/config/settings.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { openBroker } from '../../broker/fixture.ts'
import { upstreamContract, type UpstreamFixture } from '../../contract/upstream.ts'

const SETTINGS = {
  listeners: 'PLAINTEXT://127.0.0.1:0',
  'internal.listen': '127.0.0.1:0',
  'auto.create.topics.enable': 'false',
  'offsets.topic.num.partitions': '2',
  'journal.file.bytes': String(4 << 20),
}

/** The tests share a cluster until one of them stops it. The broker under test is the last. */
const brokers: Broker[] = []

async function stop(): Promise<void> {
  await Promise.all(brokers.splice(0).map((broker) => broker.close()))
}
afterAll(stop)

async function add(): Promise<Broker> {
  const join = brokers[0] && { 'cluster.join': `127.0.0.1:${brokers[0].internalAddress.port}` }
  const values = { ...SETTINGS, ...join, 'node.id': String(brokers.length + 1) }
  const broker = await openBroker({}, new Settings(new Map(Object.entries(values))))
  brokers.push(broker)
  if (brokers.length < 3) return add()
  await broker.member.controller.drainBroker(3, true)
  return broker
}

async function rig(): Promise<UpstreamFixture> {
  const { upstream, member } = brokers[2] ?? (await add())
  for (const { name } of await upstream.topics()) await upstream.deleteTopic(name)
  const close = async (): Promise<void> => {
    if (brokers.length > 0)
      member.image().forEachPartition(({ leader }) => expect(leader).not.toBe(3))
  }
  return { upstream, stop, close }
}

upstreamContract('BrokerUpstream of a broker that leads nothing', rig)

upstreamContract('HttpUpstream over such a broker', async () => {
  const inner = await rig()
  const clock = createClock()
  const gateway = createGateway({
    clock,
    crypto: createCrypto(),
    compression: createCompression(),
    limits: GATEWAY_LIMITS,
    upstream: inner.upstream,
    failed: (error) => expect.soft(error).toBeUndefined(),
  })
  const fetch: Fetch = async (url, init) => gateway.request(url, init)
  return {
    ...inner,
    upstream: new HttpUpstream(new Brokers({ urls: ['http://b3'], fetch, clock })),
  }
})
