// Uses the HTTP routes of a simulated cluster while the leader dies, hangs, stops or is cut off.
import { describe, expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { ORDERS, HttpFixture, collect, post, valuesOf, type Http } from './fixture.ts'

const FAULTS = {
  killed: (cluster: SimCluster) => cluster.machine(1).kill(),
  paused: (cluster: SimCluster) => cluster.machine(1).pause(),
  stopped: (cluster: SimCluster) => void cluster.machine(1).stop(),
  'cut off': (cluster: SimCluster) => cluster.isolate([1]),
}
const GATEWAYS = {
  "another broker's gateway": (stage: HttpFixture) => stage.builtIn(3),
  'a standalone gateway that was given only the leader': (stage: HttpFixture) => stage.standalone(),
}
const RECORDS = `${ORDERS}/partitions/0/records`

const send = (http: Http, method: string, path: string, json: unknown): Promise<Response> =>
  http(path, {
    method,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(json),
  })
const textAt = async (http: Http, path: string): Promise<string> => (await http(path)).text()
const jsonAt = async (http: Http, path: string): Promise<unknown> => (await http(path)).json()

describe.each(Object.entries(GATEWAYS))('%s', (_, open) => {
  test.each(Object.entries(FAULTS))('loses and repeats nothing if the leader is %s', (_, fault) =>
    HttpFixture.run(async (stage, cluster) => {
      const http = open(stage)
      const tail = collect(await http(`${ORDERS}/tail?from=start&partitions=0`))
      const acknowledged: string[] = []
      const write = async (name: string, isKeyed: boolean): Promise<void> => {
        let unknown = 0
        for (let i = 0; i < 12; i++) {
          if (name === 'a' && i === 5) cluster.clock.after(1, () => fault(cluster))
          const response = await post(http, 0, `${name}${i}`, isKeyed)
          // A cut-off leader may get one request directly and one through another broker.
          if (response.status === 504 && !isKeyed && unknown++ < 2) continue
          expect(response.status, await response.text()).toBe(200)
          const count = acknowledged.push(`${name}${i}`)
          const { end } = (await jsonAt(http, `${ORDERS}/partitions/0`)) as { end: number }
          expect(end).toBeGreaterThanOrEqual(count)
        }
      }
      const beganMs = cluster.nowMs
      await Promise.all([write('a', true), write('b', true), write('c', false), write('d', false)])
      const stored = valuesOf(await textAt(http, RECORDS))
      expect(stored).toEqual([...new Set(stored)])
      expect(stored).toEqual(expect.arrayContaining(acknowledged))
      await cluster.until(() => valuesOf(tail.text).length >= stored.length)
      expect(valuesOf(tail.text)).toEqual(stored)
      expect(tail.text).not.toMatch(/event: (problem|gap)/)
      expect(cluster.nowMs - beganMs).toBeLessThan(10_000)
    }),
  )

  test('keeps the remaining time of a long poll through a failover', () =>
    HttpFixture.run(async (stage, cluster) => {
      const beganMs = cluster.nowMs
      cluster.clock.after(15_000, () => cluster.machine(1).kill())
      const response = await open(stage)(`${RECORDS}?offset=0&waitMs=20000`)
      expect([response.status, Math.round((cluster.nowMs - beganMs) / 1000)]).toEqual([200, 20])
    }))

  test('keeps group offsets and streams while the other brokers restart in turn', () =>
    HttpFixture.run(async (stage, cluster) => {
      const http = open(stage)
      const names = ['a', 'b', 'c']
      for (const name of names) await send(http, 'PUT', `/v1/stream/${name}`, [])
      for (const offset of [0, 1, 2]) {
        const work = names.map(async (name) => {
          const offsets = [{ topic: 'orders', partition: 0, offset }]
          const group = `/v1/groups/${name}/offsets`
          expect((await send(http, 'POST', `/v1/stream/${name}`, offset)).status).toBe(204)
          expect((await send(http, 'PUT', group, offsets)).status).toBeLessThan(300)
          expect(await jsonAt(http, group)).toMatchObject([{ offset }])
        })
        if (offset > 0) cluster.clock.after(1, () => cluster.machine(offset).kill())
        await Promise.all(work)
        await cluster.startAll()
        await cluster.sleep(2_000)
      }
      for (const name of names) expect(await jsonAt(http, `/v1/stream/${name}`)).toEqual([0, 1, 2])
    }))

  test('creates and describes replicated topics', () =>
    HttpFixture.run(async (stage, cluster) => {
      const http = open(stage)
      const put = (name: string, replicas: number) =>
        send(http, 'PUT', `/v1/topics/${name}`, { replicas })
      expect(await (await put('two', 2)).json()).toMatchObject({ replicas: 2 })
      expect((await put('two', 2)).status).toBe(200)
      expect(await (await put('two', 3)).json()).toMatchObject({ differing: 'replicas' })
      expect((await put('four', 4)).status).toBe(400)
      expect((await put('none', 0)).status).toBe(400)
      await post(http, 0, 'a')
      cluster.machine(1).kill()
      await cluster.sleep(3_000)
      expect(await jsonAt(http, ORDERS)).toMatchObject({
        placement: [
          { partition: 0, leader: expect.toBeOneOf([2, 3]), replicas: [1, 2, 3], isr: [2, 3] },
          { leader: 2 },
          { leader: 3 },
        ],
      })
    }))
})

test('a broker with outdated metadata reports neither an unknown topic nor a bad offset', () =>
  HttpFixture.run(async (stage, cluster) => {
    const [stale, current] = [stage.builtIn(1), stage.builtIn(2)]
    await post(stale, 0, 'a')
    cluster.isolate([1])
    expect((await post(current, 0, 'b', true)).status).toBe(200)
    expect((await send(current, 'PUT', '/v1/topics/new', { replicas: 1 })).status).toBe(201)
    const statuses = () =>
      Promise.all(
        ['/v1/topics/new', `${RECORDS}?offset=2`].map(async (path) => (await stale(path)).status),
      )
    expect(await statuses()).toEqual([503, 503])
    cluster.heal()
    expect(await statuses()).toEqual([200, 200])
    expect((await stale(`${RECORDS}?offset=3`)).status).toBe(416)
  }))

test('a replaced leader serves no read of a topic with a read quorum', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    await cluster.client.createTopic('exact', {
      replicas: [[1, 2, 3]],
      configs: { 'read.quorum': '2' },
    })
    const paths = ['', '/records'].map((end) => `/v1/topics/exact/partitions/0${end}`)
    for (const path of paths) expect((await http(path)).status).toBe(200)
    cluster.isolate([1])
    for (const path of paths) expect((await http(path)).status).toBe(503)
  }))

test('a leader whose epoch cannot open reports no offsets', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(2)
    await post(http, 0, 'a')
    // Broker 2 will lead without the second record, and alone it cannot seal.
    await Promise.all([cluster.join(), cluster.join()])
    await cluster.client.createTopic('far', { replicas: [[4, 2, 5]] })
    const far = '/v1/topics/far/partitions/0'
    await send(http, 'POST', '/v1/topics/far/records', { value: 'a' })
    await cluster.sleep(1_000)
    cluster.network.cut('b4', 'b2', true)
    await send(stage.builtIn(4), 'POST', '/v1/topics/far/records', { value: 'b' })
    for (const id of [4, 5]) cluster.machine(id).kill()
    await cluster.sleep(5_000)
    for (const path of [far, `${far}/records?offset=2`, `${far}/offset?time=9999999999999`]) {
      expect((await http(path)).status).toBe(503)
    }
    await cluster.machine(5).start()
    expect(await jsonAt(http, far)).toMatchObject({ end: 2 })
  }))

test('a gateway with a store uses the intake for a partition without a leader', () =>
  HttpFixture.run(async (stage, cluster) => {
    await cluster.client.createTopic('single', { replicas: [[2]] })
    const produce = (http: Http) => send(http, 'POST', '/v1/topics/single/records', { value: 'a' })
    cluster.machine(2).kill()
    await cluster.sleep(3_000)
    expect(await (await produce(stage.builtIn(1))).json()).toMatchObject({
      status: 503,
      detail: 'The partition has no leader: start its brokers (2)',
    })
    expect((await produce(stage.standalone({ store: stage.store() }))).status).toBe(202)
  }))

test.each([true, false])('a stopping broker waits for a write that it has forwarded', (isKeyed) =>
  SimCluster.run({ hasHttp: true }, async (cluster) => {
    // The handover must not need the paused broker, or that would delay the stop.
    const others = cluster.running.filter(({ broker }) => !broker.member.isController)
    const [entry = 0, leader = 0] = others.map(({ id }) => id)
    await cluster.client.createTopic('orders', { replicas: [[leader]] })
    const http = new HttpFixture(cluster).builtIn(entry)
    await post(http, 0, 'first', isKeyed)
    cluster.machine(leader).pause()
    const posting = post(http, 0, 'second', isKeyed)
    await cluster.sleep(50)
    const stopping = cluster.machine(entry).stop()
    await cluster.sleep(1200)
    cluster.machine(leader).resume()
    expect((await posting).status).toBe(200)
    await stopping
  }),
)
