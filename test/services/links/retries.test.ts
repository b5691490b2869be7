// Requests over HTTP that are repeated after their topic has moved to another cluster.
import { expect, test } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { mayBeTruncated } from '../../../src/cluster/links/retries.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { Operation } from '../../../src/security/acl/acl.ts'
import { asIn } from '../../../src/services/links/core/plan.ts'
import { Api } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { SimTable } from '../tables/broker/support.ts'
import { COMPACTED, HELD_BACK, SMALL } from './actions.ts'
import { act, addressesOf, brokerOf, caughtUp, committed, end, link } from './regions.ts'
import { regions, sever, topicIn, untilStatus } from './regions.ts'
import { GUARDED, aclOf } from './rules/support.ts'

type Headers = Record<string, string>
type Way = 'broker' | 'standalone' | 'bucket'

/** Sends a request through a new gateway, and resolves to the status and the body. */
async function send(
  cluster: SimCluster,
  request: string,
  { headers, body, way = 'broker' }: { headers: Headers; body: unknown; way?: Way | undefined },
): Promise<string> {
  const failed = (error: unknown): never => {
    throw error
  }
  const { clock, prng } = cluster
  const crypto = simCrypto(prng.fork(), TOOLS.crypto)
  const common = { ...TOOLS, clock, crypto, limits: GATEWAY_LIMITS, failed }
  const { upstream, transactor, tables } = brokerOf(cluster)
  const inner = createGateway({ ...common, upstream, transactor, tables })
  const outer = standaloneDeps({
    ...common,
    store: cluster.bucket.connect(),
    brokers: way === 'bucket' ? [] : ['http://broker'],
    fetch: async (url, init) => inner.request(url, init),
    log: () => undefined,
    background: () => undefined,
    auth: null,
    cacheBytes: 1 << 20,
  })
  const [method = '', path = ''] = request.split(' ')
  const response = await (way === 'broker' ? inner : createGateway(outer)).request(path, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
  return `${response.status} ${await response.text()}`
}

const post = (cluster: SimCluster, value: string, headers: Headers, way?: Way): Promise<string> =>
  send(cluster, 'POST /v1/topics/orders/records', { headers, body: { value }, way })

const keyed = (cluster: SimCluster, value: string, way?: Way): Promise<string> =>
  post(cluster, value, { 'idempotency-key': value }, way)

const numbered = (cluster: SimCluster, epoch: number, seq: number): Promise<string> =>
  post(cluster, `${epoch}/${seq}`, {
    'producer-id': 'till',
    'producer-epoch': `${epoch}`,
    'producer-seq': `${seq}`,
  })

const put = (cluster: SimCluster, value: string): Promise<string> =>
  send(cluster, 'PUT /v1/tables/table/keys/k', {
    headers: { 'idempotency-key': value },
    body: value,
  })

const transact = (cluster: SimCluster, value: string, topic = 'orders'): Promise<string> =>
  send(cluster, 'POST /v1/transactions', {
    headers: { 'idempotency-key': value },
    body: { records: { [topic]: [{ key: value, value }] } },
  })

const values = async (cluster: SimCluster, topic = 'orders'): Promise<string[]> =>
  (await committed(cluster, topic)).map((line) => line.substring(line.indexOf(':') + 1))

async function reverse(former: SimCluster, source: SimCluster): Promise<void> {
  former.heal()
  await act(former, 'reverse', { options: { from: addressesOf(source) } })
  await caughtUp(former)
}

async function restart({ machines }: SimCluster): Promise<void> {
  for (const machine of machines) {
    await machine.stop()
    await machine.start()
  }
}

/** Leaves the role of `orders` as commit 72061b47 has stored it. */
async function makeOld(cluster: SimCluster): Promise<void> {
  const { member, log } = brokerOf(cluster)
  const topic = asIn(member.image(), 'orders')
  const role = { ...must(topic.before, 'A role'), retryId: undefined, sourceRetryId: undefined }
  await member.controller.alterLink({ name: 'dr', revision: null, topics: [{ ...topic, role }] })
  await log.fresh.catchUp()
}

const OPEN = { 'super.users': '', 'allow.everyone.if.no.acl.found': 'true' }
const DUPLICATE = /^200 .*"duplicate":true/
const NEW = /^200 (?!.*"duplicate":true)/
const MOVES = (['promote', 'failover'] as const).flatMap((action) =>
  [1, 3].map((brokers) => ({ action, brokers })),
)

test.each(MOVES)('Records are appended once across a $action, with $brokers brokers', (move) =>
  regions({ ...SMALL, brokers: move.brokers }, async (east, west) => {
    await east.client.createTopic('orders')
    const table = await SimTable.create(east, {})
    await keyed(east, 'east')
    await numbered(east, 5, 0)
    for (const value of ['old', 'new']) await put(east, value)
    await link(west, east)
    await end(west, move.action)
    await west.sleep(40_000)
    expect.soft(await keyed(west, 'east')).toMatch(DUPLICATE)
    expect.soft(await keyed(west, 'east', 'standalone')).toMatch(DUPLICATE)
    expect.soft(await keyed(west, 'east', 'bucket')).toMatch(/^202/)
    expect.soft(await numbered(west, 5, 0)).toMatch(DUPLICATE)
    expect.soft(await numbered(west, 4, 0)).toMatch(/^403/)
    expect.soft(await put(west, 'old')).toMatch(/^200/)
    await keyed(west, 'west')
    await numbered(west, 6, 0)
    await reverse(east, west)
    await end(east, 'promote')
    for (const value of ['east', 'west']) expect.soft(await keyed(east, value)).toMatch(DUPLICATE)
    expect.soft(await numbered(east, 5, 1)).toMatch(/^403/)
    expect.soft(await put(east, 'old')).toMatch(/^200/)
    expect(await values(east)).toEqual(['east', '5/0', 'west', '6/0'])
    expect(await table.get('k')).toBe('"new"')
  }),
)

test('The keys of a topic that an older release has promoted stay, and follow it home', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    await end(west, 'promote')
    await makeOld(west)
    expect((await brokerOf(west).upstream.topic('orders'))?.retryId).toBeUndefined()
    await keyed(west, 'west')
    await reverse(east, west)
    await end(east, 'promote')
    expect(await keyed(east, 'west')).toMatch(DUPLICATE)
    await reverse(west, east)
    await end(west, 'promote')
    expect(await keyed(west, 'west')).toMatch(DUPLICATE)
  }))

test('The mirror of an older release knows its keys after a failover without a source', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await keyed(east, 'east')
    await link(west, east)
    sever(east, west)
    await makeOld(west)
    await end(west, 'failover')
    expect(await keyed(west, 'east')).toMatch(DUPLICATE)
  }))

test.each(MOVES)('A transaction commits once across a $action, with $brokers brokers', (move) =>
  regions({ ...SMALL, brokers: move.brokers }, async (east, west) => {
    await east.client.createTopic('orders')
    await transact(east, 'before')
    await link(west, east)
    const first = await transact(east, 'during')
    if (move.action === 'failover') {
      await caughtUp(west)
      sever(east, west)
    }
    expect((await end(west, move.action)).cutover?.warnings).toEqual([])
    expect.soft(await transact(west, 'before')).toMatch(DUPLICATE)
    expect.soft(await transact(west, 'during')).toBe(first.replace('false', 'true'))
    await transact(west, 'west')
    await reverse(east, west)
    await end(east, 'promote')
    expect(await transact(east, 'home')).toMatch(NEW)
    await restart(east)
    const all = ['before', 'during', 'west', 'home']
    for (const value of all) expect.soft(await transact(east, value)).toMatch(DUPLICATE)
    expect(await values(east)).toEqual(all)
  }),
)

test.each([{}, COMPACTED])('A lost transaction is no duplicate in either cluster: %j', (configs) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs })
    await transact(east, 'kept')
    await link(west, east)
    sever(east, west)
    for (const value of ['away', 'home']) await transact(east, value)
    await end(west, 'failover')
    expect(await transact(west, 'away')).toMatch(NEW)
    await reverse(east, west)
    await end(east, 'promote')
    expect.soft(await transact(east, 'home')).toMatch(NEW)
    await restart(east)
    const all = ['kept', 'away', 'home']
    for (const value of all) expect.soft(await transact(east, value)).toMatch(DUPLICATE)
    expect(await values(east)).toEqual(all)
  }),
)

test('A former source that loses the new one in a reversal knows the transactions it kept', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    const first = await transact(east, 'kept')
    await link(west, east)
    sever(east, west)
    await transact(east, 'cut')
    await end(west, 'failover')
    const service = await brokerOf(east).transactor.service()
    service.locator = () => Promise.reject(new OperatingError('retry', 'No leader'))
    east.heal()
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await untilStatus(east, ({ topics }) => topics.every(({ state }) => state !== 'frozen'))
    sever(east, west)
    await end(east, 'failover')
    await restart(east)
    expect.soft(await transact(east, 'kept')).toBe(first.replace('false', 'true'))
    expect.soft(await transact(east, 'cut')).toMatch(NEW)
    expect(await values(east)).toEqual(['kept', 'cut'])
  }))

test.each([1, 2])('A failover under load keeps each transaction once, seed %i', (seed) =>
  regions({ ...SMALL, seed }, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    const sent: string[] = []
    const untilMs = east.nowMs + 2000 + 270 * seed
    const work = async (): Promise<void> => {
      while (east.nowMs < untilMs + 100) {
        await transact(east, sent[sent.push(`t${sent.length}`) - 1] ?? '')
        await east.sleep(40)
      }
    }
    const severing = east.sleep(untilMs - east.nowMs).then(() => sever(east, west))
    await Promise.all([work(), work(), work(), severing])
    await end(west, 'failover')
    const kept = await values(west)
    expect(kept.length).toBeGreaterThan(0)
    expect(kept.length).toBeLessThan(sent.length)
    for (const value of sent) await transact(west, value)
    expect((await values(west)).sort()).toEqual(sent.sort())
  }),
)

test('A link that leaves out groups warns of the keys of transactions without records', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await transact(east, 'orders', 'orders')
    await link(west, east, { groups: ['billing'] })
    const { cutover } = await end(west, 'promote')
    expect(cutover?.warnings).toEqual([expect.stringContaining('only committed offsets')])
  }))

test('The key of a transaction follows only with its topic, even if that comes later', () =>
  regions(SMALL, async (east, west) => {
    for (const name of ['orders', 'later', 'own']) await east.client.createTopic(name)
    await west.client.createTopic('own')
    for (const name of ['later', 'own']) await transact(east, name, name)
    await link(west, east, { topics: ['orders'] })
    await act(west, 'alter', { options: { topics: ['orders', 'later'] } })
    await end(west, 'promote')
    expect(await transact(west, 'later', 'later')).toMatch(DUPLICATE)
    expect(await transact(west, 'own', 'own')).toMatch(NEW)
  }))

test('The keys from a time in which the link could not read their topic follow later', () =>
  regions({ ...GUARDED, settings: { ...GUARDED.settings, ...OPEN } }, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    const { controller } = brokerOf(east).member
    const rights = [
      aclOf('!ANONYMOUS:orders'),
      { ...aclOf('ANONYMOUS:orders'), operation: Operation.ALL },
    ]
    await controller.createAcls(rights)
    expect(await transact(east, 'hidden')).toMatch(NEW)
    await west.sleep(5000)
    await controller.deleteAcls(rights)
    await untilStatus(west, ({ topics }) => topics.every(({ problem }) => problem === null))
    await end(west, 'promote')
    expect(await transact(west, 'hidden')).toMatch(DUPLICATE)
  }))

test('A failover tells of keys that the target could not store, and does not wait for them', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await transact(east, 'first')
    const service = await brokerOf(west).transactor.service()
    service.locator = () => Promise.reject(new OperatingError('retry', 'No leader'))
    await link(west, east)
    expect((await act(west, 'status')).notes.join()).toMatch(/HTTP transactions.*No leader/)
    expect((await end(west, 'failover')).cutover?.warnings.join()).toMatch(/HTTP transactions/)
  }))

test('Keys follow in several pages, and a new steward knows them without the source', () =>
  regions(SMALL, async (east, west) => {
    const topic = 't'.repeat(200)
    await east.client.createTopic(topic)
    const record = { key: null, value: null, timestampMs: 1 }
    const batch = { topic, partition: 0, batch: buildBatch([record], {}, TOOLS) }
    const batches = Array.from({ length: 100 }, () => batch)
    const run = (cluster: SimCluster, key: string) =>
      brokerOf(cluster).transactor.transact({ key, digest: '', batches, group: '', offsets: [] })
    const targetOf = await (await brokerOf(east).transactor.service()).locator()
    const keys = Array.from({ length: 100 }, (_, n) => `${n}`).filter(
      (key) => targetOf({ key }).partition === 0,
    )
    expect(keys.length).toBeGreaterThan(8)
    await Promise.all(keys.map((key) => run(east, key)))
    await link(west, east)
    sever(east, west)
    await restart(west)
    expect((await end(west, 'failover')).cutover?.warnings).toEqual([])
    for (const key of keys) expect((await run(west, key)).state).toBe('duplicate')
  }))

test('Below stratalog.version 5 a promotion keeps the ids of older brokers, and warns', () =>
  regions({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (east, west) => {
    const featureUpdates = [
      { feature: 'stratalog.version', maxVersionLevel: 4, upgradeType: 1 },
      { feature: 'transaction.version', maxVersionLevel: 2, upgradeType: 1 },
    ]
    for (const { client } of [east, west])
      await client.call(1, Api.updateFeatures, 1, { featureUpdates })
    await east.client.createTopic('orders')
    await transact(east, 'first')
    await link(west, east)
    const warnings = (await end(west, 'promote')).cutover?.warnings.join()
    expect(warnings).toMatch(/HTTP transactions.*version 5.*orders/)
    expect((await brokerOf(west).upstream.topic('orders'))?.retryId).toBeUndefined()
  }))

test('Single brokers that are held back keep those ids too, and warn', () =>
  regions(HELD_BACK, async (east, west) => {
    const retryId = async (): Promise<string | undefined> =>
      (await brokerOf(west).upstream.topic('orders'))?.retryId
    await east.client.createTopic('orders')
    await transact(east, 'first')
    await link(west, east)
    expect(await retryId()).toBeUndefined()
    const warnings = (await end(west, 'promote')).cutover?.warnings.join()
    expect(warnings).toMatch(/HTTP transactions.*version 5.*orders/)
    expect(await retryId()).toBeUndefined()
  }))

test.for([false, true])(
  'A lost transaction is no duplicate on a broker that is held back. Released: %s',
  (isReleased) =>
    regions(HELD_BACK, async (east, west) => {
      await east.client.createTopic('orders')
      await transact(east, 'kept')
      await link(west, east)
      sever(east, west)
      await transact(east, 'cut')
      await end(west, 'failover')
      await reverse(east, west)
      expect.soft(await transact(east, 'cut')).toMatch(/^403 /)
      await end(east, 'promote')
      if (isReleased) east.machine(1).settings['auto.feature.upgrade.enable'] = 'true'
      await restart(east)
      expect.soft(await transact(east, 'cut')).toMatch(NEW)
      for (const value of ['kept', 'cut']) expect(await transact(east, value)).toMatch(DUPLICATE)
      expect(await values(east)).toEqual(['kept', 'cut'])
      // After a rollback, the previous release writes receipts without a generation.
      const [topic, baseOffset] = ['orders', 2 ** 40]
      const write = { topic, partition: 0, baseOffset, generation: 0 }
      expect(mayBeTruncated(brokerOf(east).member.image(), write)).toBe(false)
    }),
)

test('A restore keeps the keys of a promoted topic', () =>
  regions(SMALL, async (east, west) => {
    const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
    await east.client.createTopic('orders', { configs })
    await link(west, east)
    await end(west, 'promote')
    await keyed(west, 'west')
    await west.sleep(60_000)
    const machine = west.machine(1)
    await machine.stop()
    machine.wipe()
    await restoreTo(west, machine)
    await machine.start()
    expect(await keyed(west, 'west')).toMatch(DUPLICATE)
  }))

test('A transaction that a reversal has split is not doubled in the topic that stayed', () =>
  regions(SMALL, async (east, west) => {
    for (const name of ['orders', 'stock']) await east.client.createTopic(name)
    const body = { records: { orders: [{ value: 'a' }], stock: [{ value: 'a' }] } }
    const both = () =>
      send(east, 'POST /v1/transactions', { headers: { 'idempotency-key': 'a' }, body })
    await both()
    await link(west, east)
    await end(west, 'failover')
    const growth = { name: 'stock', count: 2, assignments: null }
    await brokerOf(east).member.controller.createPartitions([growth], false)
    const { topicId } = topicIn(east, 'stock')
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    while (topicIn(east, 'stock').topicId === topicId) await east.sleep(1)
    sever(east, west)
    expect((await end(east, 'failover')).cutover?.warnings.join()).toMatch(/copied anew.*: stock/)
    expect(await both()).toMatch(DUPLICATE)
    for (const name of ['orders', 'stock.unmirrored-1'])
      expect(await values(east, name)).toEqual(['a'])
  }))
