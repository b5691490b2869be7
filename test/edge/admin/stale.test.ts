// Tests admin routes whose client or broker has an outdated view of a simulated cluster. Partition
// N of `orders` is led by broker N + 1.
import { expect, test } from 'vitest'
import type { ResetPlan } from '../../../src/ports/admin/groups.ts'
import type { TopicDetail } from '../../../src/ports/admin/topics.ts'
import { ORDERS, post, Stage, type Http } from '../cluster/stage.ts'
import { JSON_BODY, jsonOf } from '../support.ts'

const send = (http: Http, method: string, path: string, body?: unknown): Promise<Response> =>
  http(path, { method, headers: JSON_BODY, body: JSON.stringify(body) })

async function recreate(http: Http): Promise<void> {
  expect((await send(http, 'DELETE', ORDERS)).status).toBe(204)
  await jsonOf(await send(http, 'PUT', ORDERS, { partitions: 3 }), 201)
}

test('the preview of a reset does not apply to a new topic of the same name', () =>
  Stage.run(async (stage, cluster) => {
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
  Stage.run(async (stage) => {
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
  Stage.run(async (stage, cluster) => {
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
  Stage.run(async (stage, cluster) => {
    const [http, other] = [stage.standalone(), stage.builtIn(1)]
    const search = async () => (await http(`${ORDERS}/search?text=needle`)).text()
    expect(await search()).not.toContain('needle')
    await send(other, 'POST', '/v1/admin/topics/orders/partitions', { count: 4 })
    await cluster.sleep(1000)
    await jsonOf(await post(other, 3, 'needle'))
    expect(await search()).toContain('needle')
  }))
