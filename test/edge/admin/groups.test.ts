// Tests the admin routes of groups and transactions on a simulated cluster, through a standalone
// gateway. Partition N of `orders` is led by broker N + 1.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { TRANSACTION_FEATURE } from '../../../src/cluster/decide/features.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../src/security/acl/acl.ts'
import { fromClassic } from '../../../src/services/groups/core/description.ts'
import type { GroupDetail, GroupList, ResetPlan } from '../../../src/services/groups/ports/admin.ts'
import type { TransactionList } from '../../../src/services/transactions/ports/admin.ts'
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { ORDERS, HttpFixture, type Http } from '../cluster/fixture.ts'
import { ADMIN, basic, openFixture, statusOf } from '../secured/fixture.ts'
import { jsonOf } from '../support.ts'
import { leaveOpen } from './open-transaction.ts'

const GROUPS = '/v1/admin/groups'
const TXNS = '/v1/admin/transactions'
const JSON_BODY = { 'content-type': 'application/json' }

const send = (http: Http, method: string, path: string, body?: unknown): Promise<Response> =>
  http(path, { method, headers: JSON_BODY, body: JSON.stringify(body) })
const get = async <T>(http: Http, path: string): Promise<T> => jsonOf<T>(await http(path))
const refusal = async (response: Promise<Response>, status: number): Promise<unknown> =>
  (await jsonOf(await response, status)).detail
const at = (partition: number, offset: number) => ({ topic: 'orders', partition, offset })

/** Runs a scenario. Each partition has ten records, one second apart from time 1000 on. */
const run =
  (scenario: (http: Http, cluster: SimCluster, stage: HttpFixture) => Promise<void>) => () =>
    HttpFixture.run(async (stage, cluster) => {
      await cluster.until(() =>
        cluster.machines.every(({ broker }) =>
          broker.member.image().state.features.has(TRANSACTION_FEATURE.name),
        ),
      )
      const http = stage.standalone()
      const records = Array.from({ length: 30 }, (_, n) => {
        return { value: 'v', partition: n % 3, timestamp: 1000 * (1 + Math.floor(n / 3)) }
      })
      await jsonOf(await send(http, 'POST', `${ORDERS}/records`, records))
      await scenario(http, cluster, stage)
    })

async function commit(http: Http, group: string, ...offsets: object[]): Promise<void> {
  const path = `/v1/groups/${encodeURIComponent(group)}/offsets`
  expect((await send(http, 'PUT', path, offsets)).status).toBe(204)
}

/** Joins or leaves a group of a modern type, as the member `m`. */
function beat(cluster: SimCluster, type: string, memberEpoch: 0 | -1): Promise<unknown> {
  const { client } = cluster
  const member = { groupId: type, memberId: 'm', memberEpoch }
  const joining = <T>(fields: T) => ({ ...member, ...(memberEpoch === 0 && fields) })
  const [subscribedTopicNames, rebalanceTimeoutMs] = [['orders'], 60_000]
  const topology = { subtopologies: [{ subtopologyId: '0', sourceTopics: ['orders'] }] }
  const tasks = { activeTasks: [], standbyTasks: [], warmupTasks: [], processId: 'p' }
  return client.retry(async () => {
    const to = await client.coordinatorOf(type)
    if (type === 'share') {
      const body = joining({ subscribedTopicNames })
      return succeeded(await client.call(to, Api.shareGroupHeartbeat, 1, body))
    }
    if (type === 'streams') {
      const body = joining({ ...tasks, topology, rebalanceTimeoutMs })
      return succeeded(await client.call(to, Api.streamsGroupHeartbeat, 0, body))
    }
    const body = joining({ subscribedTopicNames, rebalanceTimeoutMs, topicPartitions: [] })
    return succeeded(await client.call(to, Api.consumerGroupHeartbeat, 1, body))
  })
}

test(
  'groups are listed across coordinators, filtered and paged, and survive a death',
  run(async (http, cluster, stage) => {
    expect(await get(http, GROUPS)).toMatchObject({ groups: [], total: 0, isPartial: false })
    await refusal(http(`${GROUPS}/a`), 404)
    await cluster.client.createTopic('other')
    for (const [n, group] of ['a', 'b', 'c/<b>', 'D'].entries()) await commit(http, group, at(1, n))
    await commit(http, 'e', { topic: 'other', partition: 0, offset: 0 })
    const { groups } = await get<GroupList>(http, GROUPS)
    expect(groups.map(({ group, lag }) => `${group} ${lag}`).join()).toBe(
      'D 7,a 10,b 9,c/<b> 8,e 0',
    )
    expect(new Set(groups.map(({ coordinator }) => coordinator)).size).toBe(2)
    expect(await get(http, `${GROUPS}?topic=orders&offset=2&limit=1`)).toMatchObject({
      total: 4,
      groups: [{ group: 'b', topics: ['orders'], lag: 9 }],
    })
    expect(await get(http, `${GROUPS}?search=d&state=empty`)).toMatchObject({ total: 1 })
    expect(await get(http, `${GROUPS}?type=share`)).toMatchObject({ total: 0 })
    await refusal(http(`${GROUPS}?topic=__consumer_offsets`), 404)

    const { coordinator } = must(groups[3], 'The group is listed')
    const survivor = stage.builtIn((coordinator % 3) + 1)
    cluster.machine(coordinator).pause()
    const during = await get<GroupList>(survivor, GROUPS)
    expect(during).toMatchObject({ isPartial: true, missing: [{ broker: coordinator }] })
    cluster.machine(coordinator).kill()
    await cluster.until(async () => !(await get<GroupList>(survivor, GROUPS)).isPartial)
    expect(await get(survivor, `${GROUPS}/c%2F%3Cb%3E`)).toMatchObject({ group: 'c/<b>', lag: 8 })
  }),
)

test(
  'a reset is previewed in every way, and applies the preview although the log has grown',
  run(async (http) => {
    await commit(http, 'g', at(0, 4), at(2, 9))
    const path = `${GROUPS}/g/reset`
    const plan = async (query: string) => (await get<ResetPlan>(http, `${path}?${query}`)).offsets
    for (const [query, moves] of [
      ['to=earliest', '0:4>0,2:9>0'],
      ['to=latest&topic=orders', '0:4>10,1:null>10,2:9>10'],
      ['to=time&value=2500&topic=orders&partition=1', '1:null>2'],
      ['to=time&value=99999', '0:4>10,2:9>10'],
      ['to=offset&value=50', '0:4>10,2:9>10'],
      ['to=shift&value=-5&topic=orders', '0:4>0,2:9>4'],
    ] as const) {
      const planned = await plan(query)
      expect(planned.map((one) => `${one.partition}:${one.before}>${one.offset}`).join()).toBe(
        moves,
      )
    }
    for (const query of ['to=time', 'to=latest&value=1', 'to=offset&value=-1', 'partition=0'])
      await refusal(http(`${path}?${query}`), 400)
    await refusal(http(`${path}?topic=orders&partition=3`), 404)

    const offsets = (await plan('to=latest')).map((one) => at(one.partition, one.offset))
    await send(http, 'POST', `${ORDERS}/records?partition=2`, { value: 'late' })
    await refusal(send(http, 'POST', path, { offsets: [...offsets, at(3, 0)] }), 404)
    expect(await get(http, `${GROUPS}/g`)).toMatchObject({ lag: 8 })
    await refusal(send(http, 'POST', `${GROUPS}/absent/reset`, { offsets }), 404)
    expect((await send(http, 'POST', path, { offsets })).status).toBe(204)
    expect(await get(http, `${GROUPS}/g?sort=-lag&limit=1`)).toMatchObject({
      lag: 1,
      partitionCount: 2,
      partitions: [{ partition: 2, offset: 10, end: 11, lag: 1 }],
    })
  }),
)

test(
  'a group of each modern type is described, refuses changes while in use, and takes them after',
  run(async (http, cluster) => {
    for (const [type, assignment] of [
      ['consumer', 'orders:0,1,2'],
      ['share', 'orders:0,1,2'],
      ['streams', 'active/0:0,1,2'],
    ] as const) {
      const path = `${GROUPS}/${type}`
      await cluster.until(async () => {
        await beat(cluster, type, 0)
        await cluster.sleep(1000)
        return (await get<GroupDetail>(http, path)).members[0]?.assignment[0] === assignment
      })
      expect(await get(http, `${GROUPS}?topic=orders`)).toMatchObject({
        groups: [{ type, memberCount: 1, lag: null }],
      })
      const reset = () => send(http, 'POST', `${path}/reset`, { offsets: [at(1, 3)] })
      expect(await refusal(reset(), 409)).toContain('stop its consumers')
      expect(await refusal(send(http, 'DELETE', path), 409)).toContain('stop its consumers')
      await beat(cluster, type, -1)
      expect((await reset()).status).toBe(204)
      expect(await get(http, path)).toMatchObject({ type, state: 'Empty', lag: 7 })
      expect((await send(http, 'DELETE', path)).status).toBe(204)
      await refusal(http(path), 404)
    }
  }),
)

test('a malformed classic assignment counts as empty', () => {
  const member = { memberId: 'm', instanceId: null, clientId: '', clientHost: '' }
  const members = [{ ...member, assignment: Uint8Array.of(0, 0, 0, 0, 0, 9, 255) }]
  const group = { groupId: 'g', state: 'Stable', protocolType: 'consumer', protocol: '', members }
  expect(fromClassic(group).members).toMatchObject([{ assignment: [] }])
})

test(
  'an abort ends the listed transaction in all partitions, and never its successor',
  run(async (http, cluster) => {
    const { broker } = cluster.machine(1)
    const client = await broker.transactions.client()
    const listed = async () => (await get<TransactionList>(http, TXNS)).transactions
    expect(await listed()).toEqual([])
    const first = await leaveOpen(broker, 'app', [0])
    const [old] = await listed()
    const second = await leaveOpen(broker, await client.end(first, true), [2, 1])
    await cluster.sleep(3000)
    await leaveOpen(broker, 'young', [0])
    expect(await refusal(send(http, 'POST', `${TXNS}/abort`, old?.abort), 409)).toContain('ended')
    const [live, young] = await listed()
    expect(live).toMatchObject({
      state: 'Ongoing',
      partitions: [{ partition: 1 }, { partition: 2 }],
    })
    expect(live?.ageMs).toBeGreaterThanOrEqual(3000)
    const branch = { topic: 'orders', partition: 1, producerId: second.producerId, firstOffset: 10 }
    const tear = send(http, 'POST', `${TXNS}/abort-hanging`, { ...branch, force: true })
    expect(await refusal(tear, 409)).toContain('does not hang')
    expect((await send(http, 'POST', `${TXNS}/abort`, live?.abort)).status).toBe(204)
    expect(await listed()).toMatchObject([{ transactionalId: young?.transactionalId }])
    expect(await get(http, `${ORDERS}/partitions/1/records?offset=10`)).toMatchObject({
      records: [],
    })
    expect(await get(http, `${ORDERS}/partitions/1`)).toMatchObject({ end: 12 })
    await expect(client.end(second, true)).rejects.toThrow('PRODUCER_FENCED')
  }),
)

test(
  'a transaction whose coordinator is lost hangs, and needs a forced abort',
  run(async (_, cluster, stage) => {
    await cluster.client.createTopic(TRANSACTIONS_TOPIC, { replicas: [[3]] })
    await leaveOpen(cluster.machine(1).broker, 'lost', [0])
    cluster.machine(3).kill()
    await cluster.sleep(5000)
    const http = stage.builtIn(2)
    const { transactions, isPartial } = await get<TransactionList>(http, TXNS)
    expect([isPartial, transactions]).toMatchObject([true, [{ state: 'Hanging' }]])
    const abort = (more: object) =>
      send(http, 'POST', `${TXNS}/abort-hanging`, { ...transactions[0]?.abort, ...more })
    expect(await refusal(abort({}), 409)).toContain('force')
    expect(await refusal(abort({ force: true, firstOffset: 9 }), 409)).toContain('ended')
    expect((await abort({ force: true })).status).toBe(204)
    expect(await get(http, TXNS)).toMatchObject({ total: 0 })
    expect(await get(http, `${ORDERS}/partitions/0`)).toMatchObject({ end: 12 })
  }),
)

test('a user sees only its groups, and only its topics in them', async () => {
  const stage = await openFixture({ users: ['ada'] })
  try {
    const offsets = ['mine', 'secret'].map((topic) => ({ topic, partition: 0, offset: 0 }))
    for (const { topic } of offsets) {
      await statusOf(stage.builtIn(ADMIN, `PUT /v1/topics/${topic}`, { partitions: 1 }))
      await statusOf(stage.builtIn(ADMIN, `POST /v1/topics/${topic}/records`, { value: 'v' }))
    }
    for (const group of ['g', 'hidden'])
      await statusOf(stage.builtIn(ADMIN, `PUT /v1/groups/${group}/offsets`, offsets))
    const allow = { principal: 'User:ada', operation: Operation.READ }
    await stage.add(
      { ...allow, resourceName: 'mine' },
      { ...allow, resourceName: 'g', resourceType: ResourceType.GROUP },
    )
    const door = stage.gateway()
    const ada = (line: string, body?: object) => door(basic('ada'), line, body)
    expect(await jsonOf(await ada(`GET ${GROUPS}`))).toMatchObject({
      total: 1,
      groups: [{ group: 'g', topics: ['mine'], topicCount: 1, lag: 1 }],
    })
    for (const path of ['g', 'g/reset'])
      expect(JSON.stringify(await jsonOf(await ada(`GET ${GROUPS}/${path}`)))).not.toContain(
        'secret',
      )
    expect(await jsonOf(await ada(`GET ${GROUPS}/g`))).toMatchObject({ may: { delete: false } })
    for (const path of ['?topic=secret', '/hidden', '/g/reset?topic=secret'])
      await refusal(ada(`GET ${GROUPS}${path}`), 403)
    await refusal(ada(`POST ${GROUPS}/g/reset`, { offsets }), 403)
  } finally {
    await stage.close()
  }
}, 60_000)
