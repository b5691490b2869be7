// Tests admin routes whose client or broker has an outdated view of a simulated cluster. Partition
// N of `orders` is led by broker N + 1.
import { expect, test } from 'vitest'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../src/cluster/decide/features.ts'
import type { TopicDetail } from '../../../src/ports/admin/topics.ts'
import type { ResetPlan } from '../../../src/services/groups/ports/admin.ts'
import { ORDERS, post, HttpFixture, type Http } from '../cluster/fixture.ts'
import { JSON_BODY, jsonOf } from '../support.ts'

const send = (http: Http, method: string, path: string, body?: unknown): Promise<Response> =>
  http(path, { method, headers: JSON_BODY, body: JSON.stringify(body) })

async function recreate(http: Http): Promise<void> {
  expect((await send(http, 'DELETE', ORDERS)).status).toBe(204)
  await jsonOf(await send(http, 'PUT', ORDERS, { partitions: 3 }), 201)
}

test('the preview of a reset does not apply to a new topic of the same name', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone()
    const path = '/v1/admin/groups/g/reset'
    await cluster.client.createTopic('other')
    await jsonOf(await post(http, 0, 'old'))
    await send(http, 'PUT', '/v1/groups/g/offsets', [{ topic: 'other', partition: 0, offset: 0 }])
    const preview = async () => {
      const plan = await jsonOf<ResetPlan>(await http(`${path}?to=latest&topic=orders`))
      return { offsets: plan.offsets.map(({ before: _, start: __, end: ___, ...rest }) => rest) }
    }
    const old = await preview()
    await recreate(http)
    await jsonOf(await post(http, 0, 'new'))
    expect((await send(http, 'POST', path, old)).status).toBe(404)
    expect(await jsonOf(await http('/v1/admin/groups/g'))).toMatchObject({ partitionCount: 1 })
    expect((await send(http, 'POST', path, await preview())).status).toBe(204)
  }))

test('a deletion with an id spares a new topic of the same name', () =>
  HttpFixture.run(async (stage) => {
    for (const http of [stage.builtIn(2), stage.standalone({ store: stage.store() })]) {
      const idOf = async () => (await jsonOf<TopicDetail>(await http(ORDERS))).id
      const old = await idOf()
      await recreate(http)
      expect((await send(http, 'DELETE', `${ORDERS}?id=${old}`)).status).toBe(404)
      const id = await idOf()
      await jsonOf(await send(http, 'PUT', '/v1/topics/other'), 201)
      expect((await send(http, 'DELETE', `/v1/topics/other?id=${id}`)).status).toBe(404)
      expect((await send(http, 'DELETE', '/v1/topics/other')).status).toBe(204)
      expect((await send(http, 'DELETE', `${ORDERS}?id=${id}`)).status).toBe(204)
      await jsonOf(await send(http, 'PUT', ORDERS), 201)
    }
  }))

test('a broker that lags neither replaces a new user nor revives a deleted one', () =>
  HttpFixture.run(async (stage, cluster) => {
    const { controller } = await jsonOf<{ controller: number }>(
      await stage.builtIn(1)('/v1/admin/cluster'),
    )
    const behind = (controller % 3) + 1
    const [users, password] = ['/v1/admin/users', 'a long password']
    const create = (id: number) => send(stage.builtIn(id), 'POST', users, { name: 'u', password })
    const whileBehind = async (first: () => Promise<Response>, second: () => Promise<Response>) => {
      await cluster.sleep(5000)
      cluster.isolate([behind])
      expect((await first()).status).toBe(204)
      const response = second()
      await cluster.sleep(50)
      cluster.heal()
      return (await response).status
    }
    expect(
      await whileBehind(
        () => create(controller),
        () => create(behind),
      ),
    ).toBe(400)
    expect(
      await whileBehind(
        () => send(stage.builtIn(controller), 'DELETE', `${users}/u`),
        () => send(stage.builtIn(behind), 'PUT', `${users}/u/password`, { password }),
      ),
    ).toBe(404)
  }))

test('a search covers the partitions that were added a moment ago', () =>
  HttpFixture.run(async (stage, cluster) => {
    const [http, other] = [stage.standalone(), stage.builtIn(1)]
    const search = async () => (await http(`${ORDERS}/search?text=needle`)).text()
    expect(await search()).not.toContain('needle')
    await send(other, 'POST', '/v1/admin/topics/orders/partitions', { count: 4 })
    await cluster.sleep(1000)
    await jsonOf(await post(other, 3, 'needle'))
    expect(await search()).toContain('needle')
  }))

test('of two creations of one user, one succeeds', () =>
  HttpFixture.run(async (stage) => {
    const create = (id: number) =>
      send(stage.builtIn(id), 'POST', '/v1/admin/users', {
        name: 'u',
        password: `password of ${id}`,
      })
    const responses = await Promise.all([1, 2, 3, 3].map(create))
    expect(responses.map(({ status }) => status).sort()).toEqual([204, 400, 400, 400])
  }))

test('a new password does not revive a user who is deleted meanwhile', () =>
  HttpFixture.run(async (stage, cluster) => {
    const [http, users, password] = [stage.builtIn(1), '/v1/admin/users', 'a long password']
    await send(http, 'POST', users, { name: 'u', password })
    const { controller } = cluster.machine(1).broker.member
    const { alterCredentials } = controller
    const other = stage.builtIn(2)
    controller.alterCredentials = async (...call) => {
      await send(other, 'DELETE', `${users}/u`)
      return alterCredentials(...call)
    }
    expect((await send(http, 'PUT', `${users}/u/password`, { password })).status).toBe(404)
    expect(await jsonOf(await http(users))).toMatchObject({ total: 0 })
  }))

test('a change with an id spares a new topic of the same name', () =>
  HttpFixture.run(async (stage) => {
    const [http, path] = [stage.standalone(), '/v1/admin/topics/orders']
    const change = async (id: string) => [
      (await send(http, 'POST', `${path}/settings?id=${id}`, { settings: { 'retention.ms': '1' } }))
        .status,
      (await send(http, 'POST', `${path}/partitions?id=${id}`, { count: 4 })).status,
    ]
    const idOf = async () => (await jsonOf<TopicDetail>(await http(path))).id
    const old = await idOf()
    await recreate(http)
    expect(await change(old)).toEqual([404, 404])
    expect(await change(await idOf())).toEqual([204, 204])
  }))

test('the conditions of a table spare a new table, and indexes that were not seen', () =>
  HttpFixture.run(async (stage, cluster) => {
    const path = '/v1/tables/t'
    await cluster.until(() =>
      cluster.running.every(({ broker }) => hasLevel(broker.member.image(), CONSISTENCY_LEVEL)),
    )
    for (const http of [stage.builtIn(2), stage.standalone()]) {
      const put = async (body: object) => (await send(http, 'PUT', path, body)).status
      const described = async () => jsonOf<{ id: string }>(await http(path))
      await put({ partitions: 1 })
      const old = (await described()).id
      await send(http, 'DELETE', path)
      expect(await put({ ifId: old })).toBe(404)
      await put({ partitions: 1, indexes: { a: '$.a', b: '$.b' } })
      expect(await put({ ifId: old, ttlMs: 1 })).toBe(404)
      expect((await send(http, 'DELETE', `${path}?id=${old}`)).status).toBe(404)
      expect(await put({ ifIndexes: { a: '$.a' }, indexes: {} })).toBe(412)
      const { id, ...table } = await described()
      expect(table).toMatchObject({ ttlMs: 0, indexes: { a: '$.a', b: '$.b' } })
      expect(await put({ ifId: id, ifIndexes: { b: '$.b', a: '$.a' }, indexes: {} })).toBe(200)
      expect((await send(http, 'DELETE', `${path}?id=${id}`)).status).toBe(204)
    }
  }))

test('a broker that lags does not take a definition for unchanged', () =>
  HttpFixture.run(async (stage, cluster) => {
    const controller = cluster.machine(1).broker.member.controllerId
    const behind = (controller % 3) + 1
    const define = (id: number, ttlMs: number) =>
      send(stage.builtIn(id), 'PUT', '/v1/tables/t', { partitions: 1, ttlMs })
    await define(controller, 5000)
    cluster.isolate([behind])
    await define(controller, 9000)
    const response = define(behind, 5000)
    await cluster.sleep(50)
    cluster.heal()
    expect((await response).status).toBe(200)
    await cluster.sleep(5000)
    expect(await jsonOf(await stage.builtIn(controller)('/v1/tables/t'))).toMatchObject({
      ttlMs: 5000,
    })
  }))
