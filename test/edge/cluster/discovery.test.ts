// Tests how a standalone gateway finds brokers, and which advertised addresses it refuses.
import { expect, onTestFinished, test } from 'vitest'
import { advertisedUrl, type Fetch } from '../../../edge/upstream/discovery.ts'
import { startBroker } from '../../../src/main.ts'
import { ORDERS, HttpFixture, post, type Http } from './fixture.ts'

async function writeAll(http: Http): Promise<void> {
  for (const partition of [0, 1, 2]) expect((await post(http, partition, 'a')).status).toBe(200)
}

test.each([
  ['b2:8080', 'http://b1:8080', 'http://b2:8080'],
  ['b2:8080', 'http://b0,https://b1', 'https://b2:8080'],
  ['b2:443', 'https://b1/', 'https://b2'],
  ['[::1]:81', 'http://localhost:80', 'http://[::1]:81'],
  ['127.0.0.1:81', 'http://b1', null],
  ['b2:8080', 'https://user:secret@b1', null],
  ['b2:8080', 'https://b1/secret', null],
  ['http://b2:8080', 'https://b1', null],
  ['b2:8080/path', 'http://b1', null],
  ['b2:99999', 'http://b1', null],
])('advertisedUrl() of %s, given %s, is %s', (address, configured, url) => {
  expect(advertisedUrl(address, configured.split(','))).toBe(url)
})

test.each([false, true])(
  'a gateway goes straight to leaders and follows them (Worker: %s)',
  (isolated) =>
    HttpFixture.run(async (stage, cluster) => {
      const http = stage.standalone({ isolated })
      const forwardedByRound = async (): Promise<number> => {
        const before = stage.forwarded
        await writeAll(http)
        return stage.forwarded - before
      }
      expect(await forwardedByRound()).toBeGreaterThan(0)
      expect(await forwardedByRound()).toBe(0)
      cluster.machine(1).kill()
      await cluster.sleep(20)
      await writeAll(http)
      stage.requests.length = 0
      expect(await forwardedByRound()).toBe(0)
      expect(stage.requests.filter((url) => url.includes('b1:8080/v1'))).toEqual([])
      const { headers } = await http(`${ORDERS}/tail`)
      expect(headers.get('stratalog-cluster')).toBe(null)
    }),
)

test('an idle gateway survives the loss of the broker that it was given', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone()
    await cluster.sleep(2_000)
    cluster.machine(1).kill()
    await cluster.sleep(20)
    await writeAll(http)
  }))

test.each<[string, () => Promise<Response>]>([
  ['hang', () => new Promise(() => undefined)],
  ['serve something else', async () => new Response('<html>')],
  ['belong to another cluster', async () => Response.json({ clusterId: 'other', brokers: [] })],
])('a gateway behind a tunnel only probes advertised addresses that %s', (_, respond) =>
  HttpFixture.run(async (stage, cluster) => {
    const paths = new Set<string>()
    const fetch: Fetch = (url, init) => {
      if (url.includes('tunnel')) return stage.fetch(url.replace('tunnel', 'b1'), init)
      paths.add(new URL(url).pathname)
      return respond()
    }
    const http = stage.standalone({ brokers: ['http://tunnel'], fetch })
    await writeAll(http)
    await cluster.sleep(6_000)
    const beganMs = cluster.nowMs
    await writeAll(http)
    expect(cluster.nowMs - beganMs).toBeLessThan(200)
    cluster.machine(1).kill()
    expect((await post(http, 1, 'a')).status).toBe(503)
    expect([...paths]).toEqual(['/brokers'])
  }),
)

test('a discovered address that passes to another cluster appends nothing', () =>
  HttpFixture.run(async (stage) => {
    const statuses: number[] = []
    // To broker 2, these requests look like those of another cluster's gateway.
    const fetch: Fetch = async (url, init) => {
      const headers = new Headers(init.headers)
      if (!url.includes('//b2') || !headers.has('stratalog-cluster')) return stage.fetch(url, init)
      headers.set('stratalog-cluster', 'other')
      const response = await stage.fetch(url, { ...init, headers })
      statuses.push(response.status)
      return response
    }
    const http = stage.standalone({ fetch })
    for (let round = 0; round < 3; round++) await writeAll(http)
    expect(statuses).toEqual([421])
    expect(await (await http(`${ORDERS}/partitions/1`)).json()).toMatchObject({ end: 3 })
  }))

test('brokers publish http.advertised, or else the address that they bound', async () => {
  const start = (settings: Record<string, string>) =>
    startBroker({ memory: true, logLevel: 'silent', settings })
  await expect(start({ 'http.advertised': '0.0.0.0:80' })).rejects.toThrow('must name one host')
  const first = await start({ 'internal.listen': '127.0.0.1:0' })
  onTestFinished(first.close)
  const join = `127.0.0.1:${first.internal.port}`
  const second = await start({ 'node.id': '2', 'cluster.join': join, 'http.advertised': 'b2:443' })
  onTestFinished(second.close)
  const list = async () => (await fetch(`http://127.0.0.1:${second.http.port}/brokers`)).json()
  await expect
    .poll(list, { timeout: 60_000 })
    .toMatchObject({ brokers: [{ http: `127.0.0.1:${first.http.port}` }, { http: 'b2:443' }] })
})
