// The settings of groups and subscriptions in a cluster: validation, limits, restarts and restores.
import { expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { restoreCluster } from '../../../src/services/restore/broker/restore.ts'
import { Settings } from '../../../src/config/settings.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { keptOpen } from '../../support/stores.ts'
import { Client, openBroker } from '../fixture.ts'
import { Api } from '../requests.ts'
import { alter, described, GROUP, limit, listed, SUBSCRIPTION, via } from './support.ts'

const { INVALID_CONFIG, INVALID_REQUEST, POLICY_VIOLATION, UNSUPPORTED_VERSION } = ErrorCode
const SESSION = 'consumer.session.timeout.ms'
const billing = [GROUP, 'billing/eu'] as const
const all = [SUBSCRIPTION, 'all'] as const

test('a group overrides the defaults of brokers, and keeps its settings through a power cut', () =>
  SimCluster.run({ settings: { 'group.share.delivery.count.limit': '7' } }, async (c) => {
    await c.sleep(3000)
    expect(await alter(via(c.client, 2), billing, { [SESSION]: '50000' })).toBe(0)
    for (const machine of c.machines) machine.powerCut()
    await c.startAll()
    await c.sleep(3000)
    const client = via(c.newClient('10.0.0.1'), 3)
    expect(await described(client, billing)).toMatchObject({
      [SESSION]: '50000 from 8',
      'share.delivery.count.limit': '7 from 4',
      'share.auto.offset.reset': 'latest from 5',
    })
    expect(await listed(client, GROUP)).toEqual(['billing/eu'])
    expect(await listed(client, SUBSCRIPTION)).toEqual([])
    expect(await listed(client, 4)).toEqual(['1', '2', '3'])
    const resources = [{ resourceType: GROUP, resourceName: 'billing/eu', configs: [] }]
    await client.call(Api.alterConfigs, 2, { resources })
    expect(await listed(client, GROUP)).toEqual([])
  }))

test('invalid settings get the codes of Kafka and change nothing', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const client = via(c.client)
    for (const [resource, values, code] of [
      [billing, { [SESSION]: '44999' }, INVALID_CONFIG],
      [billing, { [SESSION]: '60001' }, INVALID_CONFIG],
      [billing, { [SESSION]: `50000${' '.repeat(5000)}` }, INVALID_CONFIG],
      [billing, { [SESSION]: '50000', 'retention.ms': '1' }, INVALID_CONFIG],
      [billing, { 'streams.num.standby.replicas': '3' }, INVALID_CONFIG],
      [billing, { 'share.auto.offset.reset': 'by_duration:-PT1H' }, INVALID_CONFIG],
      [[GROUP, ''], { [SESSION]: '50000' }, INVALID_REQUEST],
      [[GROUP, 'g'.repeat(1025)], { [SESSION]: '50000' }, INVALID_REQUEST],
      [[4, 'group/billing'], { 'num.partitions': '2' }, INVALID_REQUEST],
      [all, { 'interval.ms': '99' }, INVALID_REQUEST],
      [all, { colour: 'red' }, INVALID_REQUEST],
      [all, { match: 'colour=red' }, INVALID_CONFIG],
      [all, { match: 'client_id=(' }, INVALID_CONFIG],
    ] as const) {
      expect(await alter(client, resource, values), JSON.stringify(values)).toBe(code)
    }
    expect(await alter(client, all, { metrics: 'a' }, { validateOnly: true })).toBe(0)
    expect([await listed(client, GROUP), await listed(client, SUBSCRIPTION)]).toEqual([[], []])
  }))

test('a cluster holds 100 subscriptions, and their lists can be appended to', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const client = via(c.client)
    const resources = Array.from({ length: 101 }, (_, index) => ({
      resourceType: SUBSCRIPTION,
      resourceName: `s${index}`,
      configs: [{ name: 'metrics', value: 'a' }],
    }))
    const { responses } = await client.call(Api.alterConfigs, 2, { resources })
    expect(responses.map(({ errorCode }) => errorCode).filter(Boolean)).toEqual([POLICY_VIOLATION])
    expect(await alter(client, all, { metrics: 'a' })).toBe(POLICY_VIOLATION)
    expect(await alter(client, [SUBSCRIPTION, 's0'], { metrics: 'b' }, { operation: 2 })).toBe(0)
    expect(await described(client, [SUBSCRIPTION, 's0'])).toEqual({
      'interval.ms': '300000 from 5',
      match: ' from 5',
      metrics: 'a,b from 7',
    })
  }))

test('a cluster refuses them until every broker is known to apply them', () =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (c) => {
    const client = via(c.client)
    const codes = async () => [
      await alter(client, billing, { [SESSION]: '50000' }),
      await alter(client, all, { metrics: '*' }),
      await limit(client, null, 100),
    ]
    await c.sleep(3000)
    expect(await codes()).toEqual([UNSUPPORTED_VERSION, UNSUPPORTED_VERSION, UNSUPPORTED_VERSION])
    const featureUpdates = [{ feature: 'stratalog.version', maxVersionLevel: 3 }]
    await client.call(Api.updateFeatures, 2, { featureUpdates })
    expect(await codes()).toEqual([0, 0, 0])
  }))

test('Settings.group() types the values and clamps an override to the bounds', () => {
  const settings = new Settings(
    new Map([
      ['group.consumer.min.session.timeout.ms', '1000'],
      ['group.consumer.max.session.timeout.ms', '48000'],
    ]),
  )
  const configs = new Map([
    [SESSION, '50000'],
    ['share.auto.offset.reset', 'by_duration:P1DT1.5S'],
  ])
  expect(settings.group(configs)).toMatchObject({
    consumerSessionMs: 48_000,
    consumerHeartbeatMs: 5000,
    queueOffsetReset: 86_401_500,
  })
  expect(settings.groupFault(configs, configs)).toBeNull()
  expect(settings.groupFault(new Map([[SESSION, '5000']]))).toMatch('must be greater than')
})

test('a restore brings back group settings, subscriptions and IP quotas', async () => {
  const store = openMemoryStore()
  const settings = () => new Settings(new Map([['listeners', 'PLAINTEXT://127.0.0.1:0']]))
  const run = async (disk: typeof restored, work: (client: Client) => Promise<void>) => {
    const broker = await openBroker({ disk, store: keptOpen(store) }, settings())
    const client = await Client.connect(broker.address)
    await work(client).finally(() => client.close().then(() => broker.close()))
  }
  const restored = createMemoryDisk(1 << 30)
  await run(createMemoryDisk(1 << 30), async (client) => {
    await alter(client, billing, { [SESSION]: '50000' })
    await alter(client, all, { metrics: '*' })
    await limit(client, '192.0.2.1', 5)
  })
  const tools = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const telemetry = new SimTelemetry(() => undefined)
  const ports = { ...tools, telemetry, disk: restored, store: keptOpen(store) }
  await restoreCluster(ports, settings(), () => undefined)
  await run(restored, async (client) => {
    expect(await described(client, billing)).toMatchObject({ [SESSION]: '50000 from 8' })
    expect(await listed(client, SUBSCRIPTION)).toEqual(['all'])
    const { entries } = await client.call(Api.describeClientQuotas, 1, {})
    expect(entries).toMatchObject([
      { entity: [{ entityName: '192.0.2.1' }], values: [{ value: 5 }] },
    ])
  })
})
