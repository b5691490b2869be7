// INV-128 and INV-129: a retry is stored once and a 202 is kept, although a topic's id or its
// settings change while a gateway has it in its cache, or while records wait in the intake.
import { deepStrictEqual, match, ok, strictEqual } from 'node:assert'
import { BATCH_TYPE } from '../../../edge/media-types.ts'
import { MiB } from '../../../src/base/units.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { partitionOf } from '../../../src/services/tables/core/record.ts'
import { Api } from '../../broker/requests.ts'
import { HttpFixture } from '../../edge/cluster/fixture.ts'
import { SimCluster } from '../cluster.ts'
import { TOOLS } from '../records.ts'
import { SimFixture } from '../restore/simulated.ts'
import { call, persist, type Http } from '../restore/fixture.ts'
import { alter, type Scenarios } from './support.ts'

const BROKERS = ['http://b1:8080', 'http://b2:8080', 'http://b3:8080']
const SETTINGS = { 'intake.check.interval.ms': '2000', 'tier.snapshot.interval.ms': '1000' }
/** Longer than a gateway caches a topic, and than a drain takes. */
const SETTLE_MS = 6000
const ONCE = { 'idempotency-key': 'once' }

interface Page {
  readonly records: readonly { readonly value: unknown }[]
  readonly nextOffset: number
  readonly end: number
}

/** One broker and a standalone gateway with a store. */
class Scene {
  readonly cluster: SimCluster
  readonly site: SimFixture
  readonly gateway: Http

  constructor(cluster: SimCluster) {
    const stage = new HttpFixture(cluster)
    const send = stage.standalone({ store: stage.store(), brokers: BROKERS })
    this.cluster = cluster
    this.site = new SimFixture(cluster)
    this.gateway = (path, init) => this.site.exchange(send(path, init))
  }

  static run(scenario: (scene: Scene) => Promise<void>): Promise<void> {
    const options = { brokers: 1, hasHttp: true, settings: SETTINGS }
    return SimCluster.run(options, (cluster) => scenario(new Scene(cluster)))
  }

  /** Calls the broker. */
  call<T>(request: string, body?: unknown): Promise<T> {
    return persist(this.site, () => call<T>(this.site.http, request, body))
  }

  /** Creates a topic or table, and waits until the bucket has it. */
  async create(path: string, body: object = {}): Promise<void> {
    await this.call(`PUT ${path}`, body)
    await this.cluster.sleep(SETTLE_MS)
  }

  /** Replaces the topic `t` through Kafka's protocol, which tells no gateway. */
  async recreate(partitions = 1, configs: Record<string, string> = {}): Promise<void> {
    const { client } = this.cluster
    await client.call(1, Api.deleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
    const replicas = Array.from({ length: partitions }, () => [1])
    await client.createTopic('t', { replicas, configs })
  }

  /** Sends a write to the gateway, and returns its receipt if it has one. */
  async write(request: string, body: unknown, status: number, more: object = {}): Promise<string> {
    const [method = '', path = ''] = request.split(' ')
    const headers = { 'content-type': 'application/json', ...more }
    const got = await this.gateway(`/v1/${path}`, { method, headers, body: JSON.stringify(body) })
    strictEqual(got.status, status, got.text)
    return (JSON.parse(got.text) as { receipt?: string }).receipt ?? ''
  }

  async lose(): Promise<void> {
    for (const machine of this.cluster.machines) machine.wipe()
    await this.cluster.sleep(SETTLE_MS)
  }

  /** The values in a partition of `t`, once the intake is drained. */
  async values(partition = 0): Promise<unknown[]> {
    await this.cluster.sleep(SETTLE_MS)
    deepStrictEqual(this.cluster.bucket.keys('rejected/'), [], 'INV-129')
    const values: unknown[] = []
    for (let page: Page = { nextOffset: 0, end: 1, records: [] }; page.nextOffset < page.end;) {
      const path = `topics/t/partitions/${partition}/records?offset=${page.nextOffset}`
      page = await this.call<Page>(`GET ${path}`)
      values.push(...page.records.map(({ value }) => value))
    }
    return values
  }
}

const PRODUCE = 'POST topics/t/records'
/** A key that is in partition 0 only while there is no other. */
const KEY = ['a', 'b', 'c', 'd'].find((key) => partitionOf(new TextEncoder().encode(key), 2) === 1)
const keyed = (value: string): object[] => [{ key: KEY, value }]

/** The scenarios by title. */
export const TOPIC_IDS: Scenarios = {
  'A retry to a recreated topic is stored once': () =>
    Scene.run(async (scene) => {
      await scene.create('topics/t')
      await scene.write(PRODUCE, keyed('old'), 200)
      await scene.recreate()
      await scene.write(PRODUCE, keyed('once'), 200, ONCE)
      await scene.cluster.sleep(SETTLE_MS)
      await scene.write(PRODUCE, keyed('once'), 200, ONCE)
      deepStrictEqual(await scene.values(), ['once'], 'INV-128')
    }),

  'A key finds its partition in a recreated topic': () =>
    Scene.run(async (scene) => {
      const transact = (value: string): Promise<string> =>
        scene.write('POST transactions', { records: { t: keyed(value) } }, 200)
      for (const send of [transact, (value: string) => scene.write(PRODUCE, keyed(value), 200)]) {
        await scene.recreate(1)
        await scene.cluster.sleep(SETTLE_MS)
        await send('old')
        await scene.recreate(2)
        await send('new')
        deepStrictEqual(await scene.values(1), ['new'])
      }
    }),

  'A 202 for a recreated topic or table is kept': () =>
    Scene.run(async (scene) => {
      await scene.create('topics/t')
      await scene.write(PRODUCE, keyed('old'), 200)
      const table = { 'table.enable': 'true', 'table.conflicts': 'last-write-wins' }
      await scene.recreate(1, { ...table, 'cleanup.policy': 'compact' })
      await scene.write(`${PRODUCE}?mode=intake`, keyed('promised'), 202)
      deepStrictEqual(await scene.values(), ['promised'])
      await scene.write('PUT tables/t/keys/k', 1, 200)
      await scene.recreate(1, { ...table, 'cleanup.policy': 'compact' })
      await scene.write('PUT tables/t/keys/k?mode=intake', 2, 202)
      deepStrictEqual(await scene.values(), ['2'])
    }),

  'A retry after restores is stored once': () =>
    Scene.run(async (scene) => {
      await scene.create('topics/t')
      for (let restores = 0; restores < 2; restores++) {
        await scene.lose()
        await scene.write(PRODUCE, keyed('once'), 202, ONCE)
        await scene.site.restore(undefined)
        await scene.cluster.sleep(2 * SETTLE_MS)
        await scene.write(PRODUCE, keyed('once'), 200, ONCE)
        deepStrictEqual(await scene.values(), ['once'], 'INV-128')
      }
    }),

  'A context outlives the id of its table': () =>
    Scene.run(async (scene) => {
      await scene.create('tables/t', { conflicts: 'siblings', partitions: 1 })
      const contextOf = async (key: string): Promise<object> => {
        await scene.write(`PUT tables/t/keys/${key}`, 0, 200)
        const body = { keys: [{ key }] }
        const got = await scene.call<{ entries: { context: string }[] }>('POST tables/t/get', body)
        return { 'stratalog-context': got.entries[0]?.context }
      }
      const [a, b] = [await contextOf('a'), await contextOf('b')]
      await scene.lose()
      await scene.write('PUT tables/t/keys/a', 1, 202, a)
      await scene.write('DELETE tables/t/keys/b', undefined, 202, b)
      await scene.site.restore(undefined)
      await scene.cluster.sleep(SETTLE_MS)
      deepStrictEqual(await scene.values(), ['1', null])
      await scene.write('PUT tables/t/keys/b', 2, 200, b)
      await scene.write('PUT tables/t/keys/b', 3, 400, a)
    }),

  'A 202 outlasts a change of the timestamp type': () =>
    Scene.run(async (scene) => {
      await scene.create('topics/t', { settings: { 'message.timestamp.type': 'LogAppendTime' } })
      const timestamp = scene.site.wallMs() + 7_200_000
      const record = { value: 'early', timestamp }
      const receipt = await scene.write(`${PRODUCE}?mode=intake`, [record], 202)
      await alter(scene.cluster, 't', { 'message.timestamp.type': 'CreateTime' })
      match((await scene.gateway(`/v1/receipts/${receipt}`, {})).text, /pending/)
      deepStrictEqual(await scene.values(), ['early'])
    }),

  'A 202 outlasts a codec that would make its batch too large': () =>
    Scene.run(async (scene) => {
      await scene.create('topics/t')
      const record = {
        timestampMs: scene.site.wallMs(),
        key: null,
        value: new Uint8Array(17 * MiB),
      }
      const body = new Uint8Array(buildBatch([record], { codec: 'gzip' }, TOOLS))
      const init = { method: 'POST', headers: { 'content-type': BATCH_TYPE }, body }
      const { text } = await scene.gateway('/v1/topics/t/records?partition=0&mode=intake', init)
      const path = `/v1/receipts/${(JSON.parse(text) as { receipt: string }).receipt}`
      await alter(scene.cluster, 't', { 'compression.type': 'uncompressed' })
      match((await scene.gateway(path, {})).text, /pending/)
      await scene.cluster.sleep(SETTLE_MS)
      match((await scene.gateway(path, {})).text, /committed/, 'INV-129')
    }),

  'An append to a replaced stream is not acknowledged': () =>
    SimCluster.run({ brokers: 1, hasHttp: true }, async (cluster) => {
      const stage = new HttpFixture(cluster)
      const send = (
        to: HttpFixture['fetch'],
        method: string,
        body: string | null,
      ): Promise<Response> =>
        to('/v1/stream/s', { method, headers: { 'content-type': 'text/plain' }, body })
      const broker = stage.builtIn(1)
      const gateway = stage.standalone({
        async fetch(url, init) {
          if (init.method === 'POST') {
            ok((await send(broker, 'DELETE', null)).ok)
            ok((await send(broker, 'PUT', 'new')).ok)
          }
          return stage.fetch(url, init)
        },
      })
      ok((await send(broker, 'PUT', 'old')).ok)
      strictEqual((await send(gateway, 'POST', 'late')).status, 404)
      strictEqual(await (await send(broker, 'GET', null)).text(), 'new')
    }),
}
