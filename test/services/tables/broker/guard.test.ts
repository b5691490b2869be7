// Changes of a table that its replicas cannot honour are refused when they are made.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { HttpFixture } from '../../../edge/cluster/fixture.ts'
import { JSON_BODY, jsonOf } from '../../../edge/support.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { SimTable, TABLE } from './support.ts'

const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '500' }

test.each([
  ['500', 400],
  ['-2', 200],
])('a tiered topic with local.retention.ms=%s gets a %i as a table', (retentionMs, status) =>
  HttpFixture.run(async (stage, c) => {
    const configs = { ...TIERED, 'local.retention.ms': retentionMs }
    const topic = await c.client.createTopic('old', { partitions: 1, configs })
    for (const key of ['a', 'b', 'c', 'd', 'e']) {
      await c.client.produce(topic, [key], 0)
      await c.sleep(2000)
    }
    await c.sleep(310_000)
    await alter(c, 'old', { 'cleanup.policy': 'compact' })
    expect(c.logged('compaction cannot remove')).toHaveLength(status === 200 ? 0 : 1)
    for (const http of [stage.builtIn(2), stage.standalone()]) {
      const init = { method: 'PUT', headers: JSON_BODY, body: '{}' }
      const json = await jsonOf(await http('/v1/tables/old', init), status)
      if (status === 400) expect(json['detail']).toContain('only in the bucket')
    }
    if (status === 400) await expect(alter(c, 'old', TABLE)).rejects.toThrow()
    else expect(await new SimTable(c, topic, 1).get('a')).toBe('a')
  }),
)

/** Creates a table on one broker that is not the controller. */
async function lonelyTable(c: SimCluster): Promise<[SimTable, holder: number, other: number]> {
  const leader = c.machine(1).broker.member.controllerId
  const holder = (leader % 3) + 1
  const table = await SimTable.create(c, { replicas: [[holder]] })
  await table.put('key', 'value')
  return [table, holder, leader]
}

test.each([0, 20_000])('a table stays while a write quorum is cut off for %i ms', (ms) =>
  HttpFixture.run(async (stage, c) => {
    const [table, holder, other] = await lonelyTable(c)
    const remove = (path: string) => stage.builtIn(other)(path, { method: 'DELETE' })
    c.isolate([holder])
    await c.sleep(ms)
    for (const path of ['/v1/tables/table', '/v1/topics/table']) {
      expect((await jsonOf(await remove(path), 503))['detail']).toContain(`[${holder}]`)
    }
    c.heal()
    await c.sleep(10_000)
    expect(await table.get('key')).toBe('value')
    expect((await remove('/v1/tables/table')).status).toBe(204)
    await expect(table.get('key', { via: holder })).rejects.toMatchObject({
      code: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    })
  }),
)

test('a deletion reports a write quorum that is cut off just then', () =>
  HttpFixture.run(async (stage, c) => {
    const [, holder, other] = await lonelyTable(c)
    const { controller } = c.machine(other).broker.member
    const { deleteTopics } = controller
    controller.deleteTopics = (references) => {
      c.isolate([holder])
      return deleteTopics(references)
    }
    const response = await stage.builtIn(other)('/v1/topics/table', { method: 'DELETE' })
    expect((await jsonOf(response, 504))['detail']).toContain('have not confirmed')
  }))

test('a table is deleted while a minority is down, and as a topic while a quorum is', () =>
  HttpFixture.run(async (stage, c) => {
    await SimTable.create(c, { name: 'wide', replicas: 3 })
    const [, holder, other] = await lonelyTable(c)
    const remove = (path: string) => stage.builtIn(other)(path, { method: 'DELETE' })
    await c.machine(holder).stop()
    expect((await remove('/v1/tables/wide')).status).toBe(204)
    await alter(c, 'table', { 'table.enable': 'false' })
    expect((await remove('/v1/topics/table')).status).toBe(204)
  }))
