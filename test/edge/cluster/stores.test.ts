// A gateway whose stores are no longer those of the brokers must not use them in silence.
import { expect, test } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { SimBucket } from '../../sim/object-store.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { ORDERS, HttpFixture, post, valuesOf, type Http } from './fixture.ts'

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

/** Restarts all brokers with these mirrors. */
async function restart(cluster: SimCluster, mirrors: Record<string, SimBucket>): Promise<void> {
  for (const machine of cluster.machines) {
    machine.kill()
    machine.mirrors = mirrors
    machine.settings['store.mirrors'] = Object.keys(mirrors)
      .map((name) => `${name}=memory:`)
      .join()
  }
  await cluster.startAll()
  await cluster.sleep(10_000)
}

/** Runs a scenario with the mirror `cold`. A gateway gets both stores. */
const run = (
  scenario: (
    stage: HttpFixture,
    cold: SimBucket,
    gateway: (brokers?: string[]) => Http,
  ) => Promise<void>,
): Promise<void> =>
  HttpFixture.run(async (stage, cluster) => {
    const cold = new SimBucket(cluster.scheduler, cluster.prng.fork())
    await restart(cluster, { cold })
    await scenario(stage, cold, (brokers = ['http://b1:8080']) => {
      const mirrors = [{ name: 'cold', store: cold.connect() }]
      return stage.standalone({ store: stage.store(), mirrors, brokers })
    })
  })

const store = (http: Http, topic = 'orders', headers = {}, body = 'a'): Promise<Response> =>
  http(`/v1/topics/${topic}/records?partition=0&mode=intake`, { method: 'POST', headers, body })

test('a mirror that the brokers have dropped takes no records', () =>
  run(async ({ cluster }, cold, gateway) => {
    await restart(cluster, {})
    const [told, reading, unaware] = [gateway(), gateway([]), gateway([])]
    for (const http of [told, reading]) expect((await http(ORDERS)).status).toBe(200)
    cluster.bucket.faults.window('outage', cluster.nowMs)
    for (const http of [told, reading]) expect((await store(http)).status).toBe(503)
    expect(cold.keys('intake/')).toEqual([])
    // This gateway cannot know. Its receipt reports the fault as soon as any gateway can.
    const { headers } = await store(unaware)
    cluster.bucket.faults.clear()
    const receipt = await told(headers.get('location') ?? '')
    expect([receipt.status, await receipt.text()]).toEqual([
      503,
      expect.stringContaining('No broker drains'),
    ])
  }))

test('a store that is not that of the brokers takes no records', () =>
  HttpFixture.run(async (stage, cluster) => {
    const other = new SimBucket(cluster.scheduler, cluster.prng.fork())
    await cluster.sleep(3_000)
    const response = await store(stage.standalone({ store: other.connect() }))
    expect([response.status, other.keys()]).toEqual([503, []])
  }))

test('a gateway warns of records that it stores without word from a broker', () =>
  HttpFixture.run(async (stage, cluster) => {
    await cluster.sleep(3_000)
    const warned: string[] = []
    const gateway = (name: string, brokers: string[]): Http =>
      stage.standalone({ store: stage.store(), brokers, log: () => void warned.push(name) })
    const all = [gateway('alone', []), gateway('connected', ['http://b1:8080'])]
    const storeInAll = async (): Promise<void> => {
      for (const http of [...all, ...all]) expect((await store(http)).status).toBe(202)
    }
    await storeInAll()
    expect(warned.splice(0)).toEqual(['alone'])
    // The brokers may now run at other addresses, on a copy of the bucket.
    for (const machine of cluster.machines) machine.kill()
    await cluster.sleep(61_000)
    await storeInAll()
    expect(warned).toEqual(['alone', 'connected'])
  }))

test('the client reports the reads that no broker has confirmed', () =>
  HttpFixture.run(async (stage, cluster) => {
    await cluster.sleep(3_000)
    const paths: string[] = []
    for (const brokers of [['http://b1:8080'], []]) {
      const fetch = stage.standalone({ store: stage.store(), brokers })
      const onUnconfirmed = (path: string): void => void paths.push(path)
      await connect({ url: 'http://localhost', fetch, onUnconfirmed }).read('orders', 0)
      expect(paths).toEqual(brokers.length > 0 ? [] : [expect.stringContaining(ORDERS)])
    }
  }))

test('the old main store serves no read and takes no records after a restore from a mirror', () =>
  run(async (stage, cold, gateway) => {
    const { cluster } = stage
    const configs = { ...TIERED, 'tier.stores': 'main,cold' }
    await cluster.client.createTopic('both', { replicas: [[1]], configs })
    const write = async (http: Http, body: string): Promise<void> => {
      expect((await http('/v1/topics/both/records', { method: 'POST', body })).status).toBe(200)
      await cluster.sleep(15_000)
    }
    await write(stage.builtIn(1), 'kept')
    cold.faults.window('outage', cluster.nowMs)
    await write(stage.builtIn(1), 'given up')
    for (const machine of cluster.machines) machine.wipe()
    cold.faults.clear()
    const restored = cluster.addMachine()
    restored.bucket = cold
    restored.brokerOptions = { http: { host: restored.host, port: 8080 } }
    await restoreTo(cluster, restored, cold.connect())
    await restored.start()
    await cluster.sleep(5_000)
    const brokers = [`http://${restored.host}:8080`]
    const onlyOld = stage.standalone({ store: stage.store(), brokers })
    for (const http of [gateway([]), gateway(brokers), onlyOld]) {
      const read = await http('/v1/topics/both/partitions/0/records?from=start')
      expect(valuesOf(await read.text())).toEqual(['kept'])
      expect((await store(http, 'both')).status).toBe(http === onlyOld ? 503 : 202)
    }
    expect(cluster.bucket.keys('intake/')).toEqual([])
  }))

test.each(['the intake', 'a broker'])(
  'a new producer keeps its first request from a store that is down, if the next goes to %s',
  (way) =>
    run(async ({ cluster }, _, gateway) => {
      const http = gateway()
      const headersOf = (seq: number): Record<string, string> => {
        return { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': String(seq) }
      }
      await cluster.sleep(30_000)
      expect((await store(http, 'orders', headersOf(0), 'first')).status).toBe(202)
      cluster.bucket.faults.window('outage', cluster.nowMs)
      await cluster.sleep(120_000)
      const path = `${ORDERS}/records?partition=0${way === 'a broker' ? '' : '&mode=intake'}`
      const second = await http(path, { method: 'POST', headers: headersOf(1), body: 'second' })
      expect(second.ok).toBe(true)
      expect((await post(http, 0, 'other')).status).toBe(200)
      await cluster.sleep(120_000)
      cluster.bucket.faults.clear()
      await cluster.sleep(120_000)
      const read = await http(`${ORDERS}/partitions/0/records?from=start`)
      expect(valuesOf(await read.text())).toEqual(['other', 'first', 'second'])
    }),
)
