// The policy across brokers and over time: discovery with credentials, failover, and the heartbeat
// that keeps the bucket's copy valid.
import { expect, it, onTestFinished, vi } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { STALE_MS } from '../../../edge/policy/policy-cache.ts'
import { Topology } from '../../../edge/upstream/topology.ts'
import { Snapshots, type SnapshotsDeps } from '../../../src/broker/tier/snapshots.ts'
import { startBroker } from '../../../src/main.ts'
import { POLICY_HEARTBEAT_MS } from '../../../src/security/gateway-policy.ts'
import { newestSnapshot } from '../../../src/tier/bucket/snapshot.ts'
import { openBroker } from '../../broker/fixture.ts'
import { ADMIN, basic, openFixture, ports, statusOf } from './fixture.ts'

it('a gateway discovers secured brokers and gets the policy from any of them', async () => {
  const stage = await openFixture({
    users: ['alice'],
    settings: { 'internal.listen': '127.0.0.1:0' },
  })
  onTestFinished(() => stage.close())
  const other = await startBroker({
    memory: true,
    logLevel: 'silent',
    nodeId: 2,
    join: [stage.broker.internal],
    settings: stage.settings,
  })
  onTestFinished(() => other.close())
  await statusOf(stage.builtIn(ADMIN, 'PUT /v1/topics/orders'))
  const probes: Promise<void>[] = []
  let isCut = false
  const door = stage.gateway({
    store: null,
    discovery: { probesMax: 4, background: (work) => void probes.push(work) },
    brokerFetch: (url, init) =>
      isCut && url.startsWith(stage.url)
        ? Promise.reject(new Error('ECONNREFUSED'))
        : fetch(url, init),
  })
  const read = (): Promise<number> => {
    stage.advance(STALE_MS)
    return statusOf(door(basic('alice'), 'GET /v1/topics/orders/partitions/0/records'))
  }
  expect(await read()).toBe(403)
  await Promise.all(probes)
  isCut = true
  await stage.add({})
  await expect.poll(read, { timeout: 20_000 }).toBe(200)
}, 60_000)

it.each([
  ['http', 1],
  ['https', 2],
])('credentials over %s go to %i addresses', async (scheme, count) => {
  const brokers = [{ http: 'a.test:1' }, { http: 'b.test:1' }]
  const fake = vi.fn(() => Promise.resolve(Response.json({ clusterId: 'c', brokers })))
  const probes: Promise<void>[] = []
  const discovery = { probesMax: 4, background: (work: Promise<void>) => void probes.push(work) }
  new Topology({
    ...ports,
    urls: [`${scheme}://a.test:1`],
    fetch: fake,
    discovery,
    hasCredentials: true,
  }).watch()()
  await Promise.all(probes)
  expect(fake).toHaveBeenCalledTimes(count)
})

it.each([true, false])(
  'an idle cluster renews its snapshot only if secured: %s',
  async (isSecured) => {
    const broker = await openBroker({})
    onTestFinished(() => broker.close())
    const store = openMemoryStore()
    let nowMs = 0
    let fire = (): void => undefined
    let work = Promise.resolve()
    const after = (ms: number, run: () => void) => {
      fire = () => {
        nowMs += ms
        run()
      }
      return () => undefined
    }
    const deps = {
      ...ports,
      clusterId: 'c',
      member: broker.member,
      failureLog: { clear: vi.fn() },
      inherited: () => ({}),
      clock: { monotonicMs: () => nowMs, wallMs: () => nowMs, after },
      stores: [{ name: 'main' }],
      bucket: { store, claimed: true, confirm: () => Promise.resolve(true) },
      background: (_: string, started: Promise<void>) => (work = started),
    }
    new Snapshots(deps as unknown as SnapshotsDeps, 3_600_000).start({
      coordinators: { collect: () => Promise.resolve([]) },
      security: isSecured ? { document: () => ({ bytes: Uint8Array.of(1), tag: '' }) } : null,
    })
    const times = new Set<number | undefined>()
    for (let round = 0; round < 3; round++) {
      fire()
      await work
      times.add((await newestSnapshot(store, ports.crypto, () => undefined))?.madeMs)
    }
    expect([times.size, nowMs < 2 * POLICY_HEARTBEAT_MS]).toEqual([isSecured ? 3 : 1, isSecured])
  },
  60_000,
)
