// Uses gateways with a store while a simulated cluster has lost its quorum or one partition's
// brokers. Requests must reach the bucket about as fast as with no broker at all.
import { describe, expect, test } from 'vitest'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { ORDERS, HttpFixture, post, valuesOf, type Http } from './fixture.ts'

const BROKERS = [1, 2, 3].map((id) => `http://b${id}:8080`)

/** A Worker reports every network failure in the same words. */
const vague =
  ({ fetch }: HttpFixture): Fetch =>
  (url, init) =>
    fetch(url, init).catch(() => Promise.reject(new Error('Network connection lost.')))

const GATEWAYS = {
  'a gateway': (stage: HttpFixture) => stage.standalone({ store: stage.store(), brokers: BROKERS }),
  'a Worker': (stage: HttpFixture) =>
    stage.standalone({
      store: stage.store(),
      brokers: BROKERS,
      isolated: true,
      fetch: vague(stage),
    }),
}

/** Returns a response's status and body, and the virtual time that it took. */
async function timed(cluster: SimCluster, send: () => Promise<Response>) {
  const beganMs = cluster.nowMs
  const response = await send()
  return { status: response.status, text: await response.text(), ms: cluster.nowMs - beganMs }
}

/** Archives one record in each partition. */
async function archive(http: Http, cluster: SimCluster): Promise<void> {
  for (const partition of [0, 1, 2]) expect((await post(http, partition, 'old')).status).toBe(200)
  await cluster.sleep(10_000)
}

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const run: typeof HttpFixture.run = (scenario) => HttpFixture.run(scenario, TIERED)

describe.each(Object.entries(GATEWAYS))('%s', (_, open) => {
  test.each([
    ['kill', [1, 2], 500],
    ['kill', [2, 3], 500],
    ['kill', [1, 3], 500],
    // Each hung broker costs a health check now and then.
    ['pause', [1, 2], 3_500],
  ] as const)('uses the bucket at once after a %s of the brokers %j', (fault, ids, msMax) =>
    run(async (stage, cluster) => {
      const http = open(stage)
      await archive(http, cluster)
      for (const id of ids) cluster.machine(id)[fault]()
      await cluster.sleep(7_000)
      // Only a request can reveal that a broker hangs.
      if (fault === 'pause') for (const at of [0, 1, 2]) await post(http, at, `probe${at}`, true)
      for (const partition of [0, 1, 2, 0, 1, 2]) {
        const records = `${ORDERS}/partitions/${partition}/records`
        const write = await timed(cluster, () => post(http, partition, 'new'))
        const read = await timed(cluster, () => http(`${records}?from=start&limit=1`))
        expect([write.status, valuesOf(read.text)], read.text).toEqual([202, ['old']])
        expect(Math.max(write.ms, read.ms)).toBeLessThan(msMax)
        await cluster.sleep(700)
      }
      for (const id of ids) if (fault === 'pause') cluster.machine(id).resume()
      await cluster.startAll()
      await cluster.sleep(5_000)
      for (const at of [0, 1, 2]) expect((await post(http, at, 'later')).status).toBe(200)
    }),
  )

  test('serves the archive while the survivor still waits for a failover', () =>
    run(async (stage, cluster) => {
      const http = open(stage)
      await archive(http, cluster)
      for (const id of [1, 2]) cluster.machine(id).kill()
      const response = await http(`${ORDERS}/partitions/0/records?from=2000-01-01`)
      expect(valuesOf(await response.text())).toEqual(['old'])
    }))

  test('remembers that a partition has no leader, until it has one again', () =>
    run(async (stage, cluster) => {
      await cluster.client.createTopic('single', { replicas: [[2]] })
      const http = open(stage)
      const write = () => http('/v1/topics/single/records', { method: 'POST', body: 'a' })
      cluster.machine(2).kill()
      await cluster.sleep(3_000)
      expect((await write()).status).toBe(202)
      await write()
      const asked = (): number => stage.requests.filter((url) => url.includes('/records')).length
      const before = asked()
      expect((await write()).status).toBe(202)
      expect(asked()).toBe(before)
      await cluster.sleep(10_000)
      const later = await timed(cluster, write)
      expect([later.status, later.ms < 500]).toEqual([202, true])
      await cluster.startAll()
      await cluster.sleep(2_000)
      expect((await write()).status).toBe(200)
    }))
})

test('A new producer keeps its first request, which a short outage sent to the intake', () =>
  run(async (stage, cluster) => {
    const configs = { 'min.insync.replicas': '2' }
    await cluster.client.createTopic('pair', { replicas: [[1, 2]], configs })
    const http = GATEWAYS['a gateway'](stage)
    const send = (seq: number): Promise<Response> => {
      const headers = { 'producer-id': 'new', 'producer-epoch': '0', 'producer-seq': String(seq) }
      return http('/v1/topics/pair/records', { method: 'POST', headers, body: `v${seq}` })
    }
    // The leader has just found the intake empty, and looks again only after ten seconds.
    await cluster.sleep(31_000)
    cluster.machine(2).kill()
    await cluster.sleep(300)
    expect((await send(0)).status).toBe(202)
    await cluster.startAll()
    await cluster.sleep(3_500)
    await send(1)
    await cluster.sleep(15_000)
    const read = await http('/v1/topics/pair/partitions/0/records?from=start')
    expect(valuesOf(await read.text())).toEqual(['v0', 'v1'])
  }))
