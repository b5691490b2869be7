// Gateways, the intake and the bucket of a cluster that has mirrors.
import { expect, test } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { EAGER, Lake } from '../iceberg/lake.ts'
import { SimTable } from '../tables/broker/support.ts'
import { SMALL, produce, producerOf, transact } from './actions.ts'
import {
  act,
  addressesOf,
  brokerOf,
  caughtUp,
  committed,
  end,
  link,
  regions,
  sever,
  topicIn,
} from './regions.ts'

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const POST = 'POST /v1/topics/orders/records'
const PUT = 'PUT /v1/tables/table/keys/a'
const READ = 'GET /v1/topics/orders/partitions/0/records?from=0'
const REFUSED = /^403 .*link dr/

const portsOf = ({ clock, prng }: SimCluster) => ({
  ...TOOLS,
  clock,
  crypto: simCrypto(prng.fork(), TOOLS.crypto),
})

/** Returns the client of a gateway. It resolves to the status and the body. */
function gatewayOf(cluster: SimCluster, kind: 'broker' | 'bucket' | 'both') {
  const failed = (error: unknown): never => {
    throw error
  }
  const common = { ...portsOf(cluster), limits: GATEWAY_LIMITS, failed }
  const { upstream, transactor, tables } = brokerOf(cluster)
  const inner = createGateway({ ...common, upstream, transactor, tables })
  const outer = standaloneDeps({
    ...common,
    store: cluster.bucket.connect(),
    brokers: kind === 'both' ? ['http://broker'] : [],
    fetch: async (url, init) => inner.request(url, init),
    log: () => undefined,
    background: () => undefined,
    auth: null,
    cacheBytes: 1 << 20,
  })
  const gateway = kind === 'broker' ? inner : createGateway(outer)
  return async (request: string, body: object = { value: 'sent' }): Promise<string> => {
    const [method = '', path = ''] = request.split(' ')
    const headers = { 'content-type': 'application/json' }
    const response = await gateway.request(path, {
      method,
      headers,
      body: method === 'GET' ? null : JSON.stringify(body),
    })
    return `${response.status} ${await response.text()}`
  }
}

async function expectRefusals(cluster: SimCluster): Promise<void> {
  await cluster.sleep(2000)
  const inner = gatewayOf(cluster, 'broker')
  for (const request of [POST, PUT]) {
    expect.soft(await inner(request)).toMatch(REFUSED)
    expect.soft(await gatewayOf(cluster, 'bucket')(request)).toMatch(REFUSED)
    expect.soft(await gatewayOf(cluster, 'both')(`${request}?mode=intake`)).toMatch(REFUSED)
  }
  const records = { orders: [{ value: 'sent' }] }
  expect.soft(await inner('POST /v1/transactions', { records })).toMatch(REFUSED)
  expect.soft(await inner('POST /v1/stream/chat')).toMatch(REFUSED)
  expect.soft(await inner('GET /v1/stream/chat?offset=-1')).toMatch(/^200 .*first/)
}

test('Every way in over HTTP refuses a mirror and a fenced topic', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await SimTable.create(east, { configs: { 'table.conflicts': 'last-write-wins' } })
    expect(await gatewayOf(east, 'broker')('PUT /v1/stream/chat', ['first'])).toMatch(/^201/)
    await link(west, east)
    await expectRefusals(west)
    await end(west, 'promote')
    await expectRefusals(east)
    for (const request of [POST, PUT, 'POST /v1/stream/chat'])
      expect(await gatewayOf(west, 'broker')(request)).toMatch(/^20[014]/)
    expect(await gatewayOf(west, 'bucket')(POST)).toMatch(/^202/)
  }))

test('A promotion waits for the intake, and a later record gets a rejected receipt', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await SimTable.create(east, { configs: { 'table.conflicts': 'last-write-wins' } })
    await link(west, east)
    await east.sleep(30_000)
    const stale = gatewayOf(east, 'bucket')
    expect(await stale(POST)).toMatch(/^202/)
    await end(west, 'promote')
    expect(await committed(west, 'orders')).toEqual(['0:sent'])
    const responses = [await stale(POST), await stale(PUT)]
    await east.until(() => east.bucket.keys('rejected/').length === 2)
    await east.sleep(1000)
    for (const response of responses) {
      const receipt = /"receipt":"([^"]+)/.exec(response)?.[1]
      expect(await stale(`GET /v1/receipts/${receipt}`)).toMatch(/rejected.*link dr/)
    }
  }))

test("A mirror is read from the target's bucket, and has an Iceberg table", () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders', { configs: TIERED })
    await transact(await producerOf(east), [orders], 'aborted', false)
    await produce(east, 'orders', ['copied'])
    await link(west, east)
    const lake = new Lake(west, topicIn(west, 'orders'), 1)
    expect(await lake.alter(EAGER)).toBeNull()
    await lake.caughtUp()
    await end(west, 'failover')
    await produce(west, 'orders', ['own'])
    await west.sleep(8000)
    expect(await lake.values()).toEqual(['copied', 'own'])
    expect(await gatewayOf(west, 'bucket')(READ)).toMatch(/^200 (?!.*aborted).*copied/)
  }))

test('A gateway serves no void record from a store that still has it', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: TIERED })
    await link(west, east)
    sever(east, west)
    await produce(east, 'orders', ['void'])
    await end(west, 'failover')
    await east.sleep(5000)
    const gateways = [gatewayOf(east, 'bucket'), gatewayOf(east, 'both')]
    for (const gateway of gateways) expect(await gateway(READ)).toContain('"void"')
    const store = east.bucket.connect()
    const keys = east.bucket.keys('').filter((key) => key.includes(topicIn(east, 'orders').topicId))
    const objects = await Promise.all(
      keys.map(async (key) => ({ key, found: await store.get(key) })),
    )
    east.heal()
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await caughtUp(east)
    await east.sleep(30_000)
    for (const { key, found } of objects) if (found) await store.put(key, found.bytes)
    for (const gateway of gateways) expect(await gateway(READ)).not.toContain('"void"')
  }))

test('A restore of mirrors, and a failover at the end of a chain, warn of torn transactions', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders', { configs: TIERED })
    await transact(await producerOf(east), [orders], 'a')
    const north = await east.region('north')
    await link(west, east)
    await link(north, west)
    expect
      .soft((await end(north, 'failover')).cutover?.warnings.join())
      .toMatch(/mirror.*torn.*orders/)
    await west.machine(1).stop()
    const { warnings } = await restoreTo(west, west.addMachine())
    expect(warnings.join('\n')).toMatch(/mirrors.*torn.*orders/)
  }))
