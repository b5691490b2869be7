// Quotas on the connection rate of IP addresses. test/security/tls covers TLS listeners.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { Api } from '../requests.ts'
import { limit, via } from './support.ts'

test('an address gets its own quota or the default, on each broker', () =>
  SimCluster.run({ settings: { 'quota.window.num': '3' } }, async (c) => {
    const admitted = async (host: string, broker = 2): Promise<number> => {
      const calls = Array.from({ length: 20 }, () =>
        c.newClient(host).call(broker, Api.apiVersions, 0, {}),
      )
      return (await Promise.allSettled(calls)).filter(({ status }) => status === 'fulfilled').length
    }
    await c.sleep(3000)
    const admin = via(c.client)
    expect([await limit(admin, null, 1), await limit(admin, '::ffff:10.0.0.1', 4)]).toEqual([0, 0])
    await c.sleep(500)
    // Two seconds of the quota, and the connection that exhausts it.
    expect(await admitted('10.0.0.1')).toBe(9)
    expect(await admitted('10.0.0.1')).toBe(0)
    expect(await admitted('10.0.0.1', 3)).toBe(9)
    expect([await admitted('10.0.0.2'), await admitted('10.0.0.3')]).toEqual([3, 3])
    await c.sleep(1000)
    expect(await admitted('10.0.0.1')).toBe(4)
    expect(c.machine(3).telemetry.metric('stratalog_quota_connections_refused_total')).toBe(11)

    const components = [{ entityType: 'ip', matchType: 0, match: '10.0.0.1' }]
    expect((await admin.call(Api.describeClientQuotas, 1, { components })).entries).toEqual([
      {
        entity: [{ entityType: 'ip', entityName: '10.0.0.1' }],
        values: [{ key: 'connection_creation_rate', value: 4 }],
      },
    ])
    expect(await limit(admin, null, null)).toBe(0)
    await c.sleep(500)
    expect(await admitted('10.0.0.2')).toBe(20)
  }))

test('AlterClientQuotas refuses host names, other keys and rates that are not whole', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const admin = via(c.client)
    const codes = [
      await limit(admin, 'example.test', 1),
      await limit(admin, null, 1, 'producer_byte_rate'),
    ]
    for (const rate of [0, 1.5, NaN, 2 ** 31]) codes.push(await limit(admin, null, rate))
    expect(codes).toEqual([42, 42, 42, 42, 42, 42])
    const ops = [{ key: 'connection_creation_rate', value: 1, remove: false }]
    const entries = [{ entity: [{ entityType: 'user', entityName: 'ada' }], ops }]
    const [ofUser] = (await admin.call(Api.alterClientQuotas, 1, { entries })).entries
    expect(ofUser?.errorMessage).toContain('only to entities of the type ip')
  }))
