// Tests gateways over the two stores of a simulated broker that has died: failover of reads and of
// the intake, topics in a store that the gateway lacks, and the round trips of a cold read.
import { describe, expect, test } from 'vitest'
import { StoresInUse } from '../../../edge/bucket/stores-in-use.ts'
import { parseMirrors } from '../../../edge/bucket/stores.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { Api } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { wrapped } from '../../support/stores.ts'
import { valuesOf, type Http } from '../cluster/fixture.ts'

type Name = 'main' | 'cold'
type Fault = 'down' | 'hung' | 'slow' | 'damaged'

/** The `tier.stores` of each topic. `moved` had `cold`, and stays there without the setting. */
const TOPICS = { plain: '', both: 'main,cold', reversed: 'cold,main', old: 'cold', moved: 'cold' }

interface Scene {
  readonly cluster: SimCluster
  readonly buckets: Record<Name, SimBucket>
  /** The current fault of each store. */
  readonly faults: Partial<Record<Name, Fault>>
  /** Starts a gateway whose first store is its `--store`. */
  gateway(...names: Name[]): Http
}

function faulty(
  cluster: SimCluster,
  store: ObjectStore,
  fault: () => Fault | undefined,
): ObjectStore {
  const unless = <T>(call: () => Promise<T>): Promise<T> => {
    if (fault() === 'slow') return cluster.sleep(1_500).then(call)
    if (fault() === 'down') return Promise.reject(new OperatingError('retry', 'The store is down'))
    return fault() === 'hung' ? new Promise(() => undefined) : call()
  }
  return {
    ...wrapped(store, unless),
    get: async (key, options) => {
      const found = await unless(() => store.get(key, options))
      return found && fault() === 'damaged'
        ? { ...found, bytes: found.bytes.map((byte) => ~byte) }
        : found
    },
    delete: (keys, call) => store.delete(keys, call),
  }
}

/** Archives one record in partition 0 of each topic, kills the brokers and runs `scenario`. */
function run(scenario: (scene: Scene) => Promise<void>, brokers = 1, more = {}): Promise<void> {
  const settings = { 'store.mirrors': 'cold=memory:', 'tier.delete.grace.ms': '60000', ...more }
  return SimCluster.run({ brokers, start: false, settings }, async (cluster) => {
    const buckets = {
      main: cluster.bucket,
      cold: new SimBucket(cluster.scheduler, cluster.prng.fork()),
    }
    const machines = Array.from({ length: brokers }, (_, index) => cluster.machine(index + 1))
    for (const machine of machines) machine.mirrors = { cold: buckets.cold }
    await cluster.startAll()
    const failures: unknown[] = []
    const ports = {
      clock: cluster.clock,
      crypto: simCrypto(cluster.prng.fork(), createCrypto()),
      compression: createCompression(),
      limits: GATEWAY_LIMITS,
      failed: (error: unknown) => void failures.push(error),
    }
    const direct = createGateway({ ...ports, upstream: cluster.machine(1).broker.upstream })
    for (const [name, stores] of Object.entries(TOPICS)) {
      const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      await cluster.client.createTopic(name, {
        replicas: [[1], [brokers]],
        configs: { ...configs, 'tier.stores': stores },
      })
      await direct.request(`/v1/topics/${name}/records?partition=0`, { method: 'POST', body: name })
    }
    await cluster.sleep(15_000)
    const unset = { name: 'tier.stores', configOperation: 1, value: null }
    const resources = [{ resourceType: 2, resourceName: 'moved', configs: [unset] }]
    const altered = await cluster.client.call(1, Api.incrementalAlterConfigs, 1, { resources })
    expect(altered.responses).toMatchObject([{ errorCode: 0 }])
    await cluster.sleep(5_000)
    for (const machine of machines) machine.kill()
    const faults: Scene['faults'] = {}
    const gateway: Scene['gateway'] = (...names) => {
      const [first, ...mirrors] = names.map((name) => ({
        name,
        store: faulty(cluster, buckets[name].connect(), () => faults[name]),
      }))
      const app = createGateway(
        standaloneDeps({
          ...ports,
          store: first?.store ?? null,
          mirrors,
          brokers: [],
          fetch,
          auth: null,
          cacheBytes: 1,
          log: () => undefined,
          background: () => undefined,
        }),
      )
      return async (path, init) => app.request(path, init)
    }
    await scenario({ cluster, buckets, faults, gateway })
    expect(failures).toEqual([])
  })
}

const recordsOf = (topic: string, partition = 0): string =>
  `/v1/topics/${topic}/partitions/${partition}/records`
const valuesAt = async (http: Http, path: string): Promise<string[]> =>
  valuesOf(await (await http(path)).text())

const stateOf = async (http: Http, receipt: string): Promise<string> =>
  ((await (await http(`/v1/receipts/${receipt}`)).json()) as { state: string }).state

async function produce(http: Http, value: string, query = '', headers = {}) {
  const response = await http(`/v1/topics/both/records?partition=1${query}`, {
    method: 'POST',
    headers,
    body: value,
  })
  return {
    status: response.status,
    receipt: ((await response.json()) as { receipt: string }).receipt,
  }
}

describe('a gateway with mirrors', () => {
  test('reads every topic, wherever it lives', () =>
    run(async ({ gateway }) => {
      const http = gateway('main', 'cold')
      for (const topic of Object.keys(TOPICS)) {
        expect(await valuesAt(http, recordsOf(topic))).toEqual([topic])
        expect(await valuesAt(http, `/v1/archive/${topic}`)).toEqual([topic])
      }
    }))

  test.each(['down', 'hung', 'damaged'] as const)(
    'reads mirrored topics while a store is %s',
    (fault) =>
      run(async ({ cluster, gateway, faults }) => {
        for (const [name, lost] of [
          ['main', 'plain'],
          ['cold', 'old'],
        ] as const) {
          const warm = gateway('main', 'cold')
          for (const topic of ['both', 'reversed']) await warm(recordsOf(topic))
          faults[name] = fault
          for (const http of [warm, gateway('main', 'cold')]) {
            const beganMs = cluster.nowMs
            for (const topic of ['both', 'reversed'])
              expect(await valuesAt(http, recordsOf(topic))).toEqual([topic])
            expect(cluster.nowMs - beganMs).toBeLessThan(3_000)
          }
          expect((await warm(recordsOf(lost))).status).toBe(503)
          delete faults[name]
        }
      }),
  )

  test.each(['down', 'hung'] as const)(
    "uses a mirror's intake while the main store is %s",
    (fault) =>
      run(async ({ cluster, gateway, faults }) => {
        const http = gateway('main', 'cold')
        faults.main = fault
        const { status, receipt } = await produce(http, 'a')
        expect(status).toBe(202)
        expect(await (await http(`/v1/receipts/${receipt}`)).json()).toEqual({ state: 'pending' })
        delete faults.main
        const other = gateway('main', 'cold')
        await produce(other, 'b', `&mode=intake&after=${receipt}`)
        expect(cluster.bucket.keys('intake/')).toEqual([])
        await cluster.startAll()
        await cluster.sleep(15_000)
        expect(await (await other(`/v1/receipts/${receipt}`)).json()).toMatchObject({
          state: 'committed',
        })
        expect(await valuesAt(other, recordsOf('both', 1))).toEqual(['a', 'b'])
      }),
  )

  test('accepts nothing that would overtake a receipt, or that no broker would drain', () =>
    run(async ({ gateway, faults, buckets }) => {
      const http = gateway('main', 'cold')
      const { receipt } = await produce(http, 'a')
      faults.main = 'down'
      expect((await produce(http, 'b', `&mode=intake&after=${receipt}`)).status).toBe(503)
      for (const key of buckets.cold.keys()) buckets.cold.lose(key)
      expect((await produce(http, 'c')).status).toBeGreaterThanOrEqual(503)
      expect(buckets.cold.keys()).toEqual([])
    }))

  test('does not keep writing second copies to a slow store', () =>
    run(async ({ cluster, gateway, faults, buckets }) => {
      const http = gateway('main', 'cold')
      await http('/v1/topics/both')
      faults.main = 'slow'
      for (let n = 0; n < 8; n++) {
        expect((await produce(http, String(n))).status).toBe(202)
        await cluster.sleep(2_000)
      }
      expect(buckets.main.keys('intake/')).toHaveLength(1)
    }))

  test('follows a drained receipt while another store is down', () =>
    run(async ({ cluster, gateway, faults, buckets }) => {
      const http = gateway('main', 'cold')
      faults.main = 'down'
      buckets.main.faults.window('outage', cluster.nowMs)
      const { receipt } = await produce(http, 'a')
      await cluster.startAll()
      await cluster.sleep(15_000)
      expect(await stateOf(http, receipt)).toBe('committed')
      expect((await produce(http, 'b', `&mode=intake&after=${receipt}`)).status).toBe(202)
    }))

  test.each(['main', 'cold'] as const)('ignores the outdated topics of %s', (stale) =>
    run(async ({ cluster, gateway, faults, buckets }) => {
      const fresh = stale === 'main' ? 'cold' : 'main'
      await cluster.startAll()
      await cluster.sleep(5_000)
      buckets[stale].faults.window('outage', cluster.nowMs)
      await cluster.machine(1).broker.upstream.deleteTopic('both')
      await cluster.sleep(120_000)
      cluster.machine(1).kill()
      buckets[stale].faults.clear()
      const http = gateway('main', 'cold')
      expect((await http(recordsOf('both'))).status).toBe(404)
      faults[fresh] = 'down'
      await cluster.sleep(60_000)
      expect((await http(recordsOf('both'))).status).toBe(404)
    }),
  )

  test('leaves no records in a main store that the brokers have replaced', () =>
    run(
      async ({ cluster, gateway }) => {
        const { receipt: early } = await produce(gateway('main', 'cold'), 'early')
        const traits = { url: 'sim://empty' }
        cluster.machine(1).bucket = new SimBucket(cluster.scheduler, cluster.prng.fork(), {
          traits,
        })
        await cluster.startAll()
        await cluster.sleep(30_000)
        const http = gateway('main', 'cold')
        const { receipt } = await produce(http, 'late')
        await cluster.sleep(30_000)
        expect(await stateOf(http, receipt)).toBe('committed')
        expect(await (await http(`/v1/receipts/${early}`)).text()).toContain('have moved away')
      },
      1,
      { 'store.url': 'memory:' },
    ))

  test('follows a topic that moves to another store', () =>
    run(async ({ cluster, gateway }) => {
      await cluster.startAll()
      const configs = [{ name: 'tier.stores', configOperation: 0, value: 'cold' }]
      const resources = [{ resourceType: 2, resourceName: 'plain', configs }]
      await cluster.client.call(1, Api.incrementalAlterConfigs, 1, { resources })
      await cluster.sleep(120_000)
      cluster.machine(1).kill()
      expect(await valuesAt(gateway('main', 'cold'), recordsOf('plain'))).toEqual(['plain'])
      expect((await gateway('main')(recordsOf('plain'))).status).toBe(503)
    }))
})

describe('the requests of a Producer-Id in the intakes of two stores', () => {
  /** Sends request n to `stores[n]`, or to both, and returns the receipts. */
  async function send(scene: Scene, stores: readonly string[], epochOf = (_: number) => 0) {
    const receipts: string[] = []
    for (const [n, names] of stores.entries()) {
      const epoch = epochOf(n)
      const seq = stores.filter((_, earlier) => earlier < n && epochOf(earlier) === epoch).length
      const headers = { 'producer-id': 'p', 'producer-epoch': epoch, 'producer-seq': seq }
      for (const name of names.split('+') as Name[]) {
        receipts.push((await produce(scene.gateway(name), String(n), '', headers)).receipt)
      }
    }
    return receipts
  }

  async function expectCommitted({ gateway }: Scene, receipts: readonly string[], count: number) {
    const http = gateway('main', 'cold')
    for (const receipt of receipts) expect(await stateOf(http, receipt)).toBe('committed')
    const values = Array.from({ length: count }, (_, n) => String(n))
    expect(await valuesAt(http, recordsOf('both', 1))).toEqual(values)
  }

  const times = (count: number, name: string): string[] => Array<string>(count).fill(name)

  test.each([
    ['one failover', [...times(20, 'main'), 'cold', 'cold'], 99],
    ['a failover and back', ['main', ...times(20, 'cold'), 'main', 'cold'], 99],
    ['a new epoch', [...times(20, 'main'), 'cold'], 20],
    ['a write that both stores keep', ['main', 'main+cold', ...times(8, 'cold')], 99],
    ['alternating stores', times(10, 'main cold').join(' ').split(' '), 99],
  ])('stay in order through %s and a long outage', (_, stores, newEpochAt) =>
    run(async (scene) => {
      const receipts = await send(scene, stores, (n) => Number(n >= newEpochAt))
      await scene.cluster.sleep(600_000)
      await scene.cluster.startAll()
      await scene.cluster.sleep(60_000)
      await expectCommitted(scene, receipts, stores.length)
    }),
  )

  test('stay in order in a cluster whose partitions have different leaders', () =>
    run(async (scene) => {
      const receipts = await send(scene, [...times(20, 'main'), 'cold', 'main', 'cold'])
      await scene.cluster.startAll()
      await scene.cluster.sleep(60_000)
      await expectCommitted(scene, receipts, 23)
    }, 3))

  test('wait for a store that is down', () =>
    run(async (scene) => {
      const { cluster, buckets } = scene
      const receipts = await send(scene, ['cold', 'main', 'cold'])
      await cluster.sleep(600_000)
      buckets.main.faults.window('outage', cluster.nowMs, cluster.nowMs + 180_000)
      await cluster.startAll()
      await cluster.sleep(300_000)
      await expectCommitted(scene, receipts, 3)
    }))

  test('are rejected in the end if no store fills their gap', () =>
    run(async (scene) => {
      const { cluster, buckets, gateway } = scene
      const [, lost = '', ...later] = await send(scene, ['main', 'main', 'cold', 'main'])
      const nonce = lost.split('-').at(-2) ?? ''
      for (const key of buckets.main.keys()) if (key.endsWith(nonce)) buckets.main.lose(key)
      await cluster.sleep(600_000)
      await cluster.startAll()
      await cluster.sleep(300_000)
      for (const receipt of later)
        expect(await stateOf(gateway('main', 'cold'), receipt)).toBe('rejected')
    }))
})

describe('a gateway without the store of a topic', () => {
  test.each([
    ['main', true, { old: 'cold', moved: 'cold' }],
    ['cold', true, { plain: 'main' }],
    ['main', false, { old: 'cold' }],
  ] as const)('on %s, with hints %s, names the stores %j', (name, hasHints, others) =>
    run(async ({ gateway, buckets }) => {
      if (!hasHints) for (const key of buckets[name].keys('hints/')) buckets[name].lose(key)
      const http = gateway(name)
      for (const [topic, store] of Object.entries(others)) {
        const partition = `/v1/topics/${topic}/partitions/0`
        for (const path of [
          partition,
          `${partition}/records`,
          `${partition}/offset?time=0`,
          `/v1/archive/${topic}`,
        ]) {
          const response = await http(path)
          expect([response.status, await response.text()]).toEqual([
            503,
            expect.stringContaining(store === 'main' ? 'as --store' : `--mirror ${store}=URL`),
          ])
        }
      }
      for (const topic of ['both', 'reversed', name === 'main' ? 'plain' : 'old']) {
        expect(await valuesAt(http, `/v1/archive/${topic}`)).toEqual([topic])
        expect((await http(recordsOf(topic, 1))).status).toBe(200)
      }
    }),
  )

  test('does not report a topic as empty whose records are all in a high partition', () =>
    run(async ({ cluster, gateway }) => {
      await cluster.startAll()
      const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      await cluster.client.createTopic('wide', { replicas: Array(12).fill([1]), configs })
      await cluster.sleep(5_000)
      await gateway('main')('/v1/topics/wide/records?partition=11', { method: 'POST', body: 'a' })
      await cluster.sleep(30_000)
      cluster.machine(1).kill()
      expect(await valuesAt(gateway('main'), '/v1/archive/wide')).toEqual(['a'])
      for (const query of ['', '?partitions=11']) {
        const response = await gateway('cold')(`/v1/archive/wide${query}`)
        expect([response.status, await response.text()]).toEqual([
          503,
          expect.stringContaining('as --store'),
        ])
      }
    }))
})

test('a broker writes no hint while nothing changes, and removes those of a deleted topic', () =>
  run(async ({ cluster, buckets }) => {
    await cluster.startAll()
    await cluster.sleep(10_000)
    expect(buckets.cold.keys('hints/')).toHaveLength(5)
    for (const key of buckets.main.keys('hints/')) buckets.main.lose(key)
    await cluster.sleep(60_000)
    expect(buckets.main.keys('hints/')).toEqual([])
    await cluster.machine(1).broker.upstream.deleteTopic('both')
    await cluster.sleep(3_000)
    expect(buckets.cold.keys('hints/')).toHaveLength(4)
  }))

test.each([
  [['cold'], true, 'NAME=URL'],
  [['main=memory:'], true, 'two stores main'],
  [['a=memory:', 'a=memory:'], true, 'two stores a'],
  [['a=memory:'], false, 'main store'],
])('parseMirrors() rejects %j', (items, hasStore, message) => {
  expect(() => parseMirrors(items, hasStore)).toThrow(message)
})

test('a gateway refuses the store whose chain a broker calls retired, and no other', async () => {
  const inUse = new StoresInUse()
  inUse.hear('cluster 0 main new:1 old:retired', 0)
  const mark = { life: '', token: '', sequence: 7, isChallenged: false, isFinal: false }
  const check = (chain: string) => inUse.checkMark(chain, () => Promise.resolve({ ...mark, chain }))
  await expect(check('old')).rejects.toThrow('have moved away')
  await Promise.all([check('new'), check('unknown')])
})
