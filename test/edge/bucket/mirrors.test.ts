// Tests gateways over the two stores of a simulated broker that has died: failover of reads and of
// the intake, topics in a store that the gateway lacks, and the round trips of a cold read.
import { describe, expect, test } from 'vitest'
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
import { valuesOf, type Http } from '../cluster/stage.ts'

type Name = 'main' | 'cold'
type Fault = 'down' | 'hung' | 'damaged'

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

function faulty(store: ObjectStore, fault: () => Fault | undefined): ObjectStore {
  const unless = <T>(call: () => Promise<T>): Promise<T> => {
    if (fault() === 'down') return Promise.reject(new OperatingError('retry', 'The store is down'))
    return fault() === 'hung' ? new Promise(() => undefined) : call()
  }
  return {
    traits: store.traits,
    get: async (key, options) => {
      const found = await unless(() => store.get(key, options))
      return found && fault() === 'damaged'
        ? { ...found, bytes: found.bytes.map((byte) => ~byte) }
        : found
    },
    head: (key, call) => unless(() => store.head(key, call)),
    list: (options) => unless(() => store.list(options)),
    put: (key, body, options) => unless(() => store.put(key, body, options)),
    delete: (keys, call) => store.delete(keys, call),
    close: () => store.close(),
  }
}

/** Archives one record in partition 0 of each topic, kills the broker and runs `scenario`. */
function run(scenario: (scene: Scene) => Promise<void>): Promise<void> {
  const settings = { 'store.mirrors': 'cold=memory:' }
  return SimCluster.run({ brokers: 1, start: false, settings }, async (cluster) => {
    const buckets = {
      main: cluster.bucket,
      cold: new SimBucket(cluster.scheduler, cluster.prng.fork()),
    }
    cluster.machine(1).mirrors = { cold: buckets.cold }
    await cluster.startAll()
    const failures: unknown[] = []
    const ports = {
      ...{ clock: cluster.clock, crypto: simCrypto(cluster.prng.fork(), createCrypto()) },
      ...{ compression: createCompression(), limits: GATEWAY_LIMITS },
      failed: (error: unknown) => void failures.push(error),
    }
    const direct = createGateway({ ...ports, upstream: cluster.machine(1).broker.upstream })
    for (const [name, stores] of Object.entries(TOPICS)) {
      const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      await cluster.client.createTopic(name, {
        replicas: [[1], [1]],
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
    cluster.machine(1).kill()
    const faults: Scene['faults'] = {}
    const gateway: Scene['gateway'] = (...names) => {
      const [first, ...mirrors] = names.map((name) => ({
        name,
        store: faulty(buckets[name].connect(), () => faults[name]),
      }))
      const app = createGateway(
        standaloneDeps({
          ...{ ...ports, store: first?.store ?? null, mirrors, brokers: [], fetch, auth: null },
          ...{ cacheBytes: 1, log: () => undefined, background: () => undefined },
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

async function produce(http: Http, value: string, query = '') {
  const response = await http(`/v1/topics/both/records?partition=1${query}`, {
    method: 'POST',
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
            expect.stringContaining(`--mirror ${store}=URL`),
          ])
        }
      }
      for (const topic of ['both', 'reversed', name === 'main' ? 'plain' : 'old']) {
        expect(await valuesAt(http, `/v1/archive/${topic}`)).toEqual([topic])
        expect((await http(recordsOf(topic, 1))).status).toBe(200)
      }
    }),
  )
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
