// Runs a broker and a gateway on each cloud with a machine identity and no keys. Their permissions
// must be enough, and each one must be necessary. The tests of a cloud build on each other.
import * as fs from 'node:fs'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { freePort } from '../../support/ports.ts'
import { newFolder } from '../../support/folders.ts'
import { BrokerProcess } from '../support/durability.ts'
import { stopCleanly } from '../tier-clouds/fixture.ts'
import { startAws } from './aws.ts'
import { startAzure } from './azure.ts'
import { output, type Cloud, type Role } from './cloud.ts'
import { startGcp } from './gcp.ts'
import { brokerWork, call, gatewayWork, readPlan } from './work.ts'

const CLOUDS = { aws: startAws, azure: startAzure, gcp: startGcp }
const SETTINGS = [
  ...['tier.check.interval.ms=100', 'tier.snapshot.interval.ms=500', 'tier.delete.grace.ms=1000'],
  ...['log.retention.check.interval.ms=300', 'tier.scrub.interval.ms=1000'],
]
const WAIT = { timeout: 30_000, interval: 200 }

describe.each(['aws', 'azure', 'gcp'] as const)('%s:', (name) => {
  let cloud: Cloud
  let store: ObjectStore
  let broker: BrokerProcess
  let directory = ''

  const permissionsOf = (role: Role): string[] =>
    name === 'aws'
      ? (output(name)[role].match(/(?<=")s3:[^"]+/g) ?? [])
      : Object.values(output(name)[role]).flat()
  const keys = async (): Promise<string[]> =>
    (await store.list({ prefix: '', limit: 1_000 })).objects.map(({ key }) => key)

  async function withBroker(task: (api: string) => Promise<void>): Promise<void> {
    await cloud.grant('broker')
    await broker.start()
    await task(`http://${broker.http}/v1`).finally(() => stopCleanly(broker))
    expect(broker.errors).not.toMatch(/access denied|"level":"(error|fatal)"/)
    expect(cloud.denied ?? []).toEqual([])
  }

  /** A new store has no cached signing key. */
  async function doctor(): Promise<void> {
    const fresh = await openObjectStore(cloud.url, process.env)
    await brokerWork(fresh).finally(() => fresh.close())
  }

  beforeAll(async () => {
    cloud = await CLOUDS[name]()
    directory = newFolder('store-roles')
    // The SDKs must find no identity but the emulated one.
    for (const variable of Object.keys(process.env)) {
      if (/^(AWS|AZURE|GOOGLE|GCE|CLOUDSDK|IDENTITY|MSI|IMDS)_|_proxy$/i.test(variable))
        vi.stubEnv(variable, undefined)
    }
    for (const pair of Object.entries({ ...cloud.environment, HOME: directory }))
      vi.stubEnv(...pair)
    store = await openObjectStore(cloud.url, process.env)
    const flags = ['--store', cloud.url, ...SETTINGS.flatMap((setting) => ['--set', setting])]
    broker = new BrokerProcess(`${directory}/data`, await freePort(), [], { flags })
  })

  afterAll(async () => {
    await broker.stop('SIGKILL')
    await store.close()
    await cloud.stop()
    fs.rmSync(directory, { recursive: true })
    vi.unstubAllEnvs()
  })

  test('a broker archives a record and signs a URL for it', () =>
    withBroker(async (api) => {
      const settings = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      await call(`${api}/topics/orders`, 'PUT', { partitions: 1, settings })
      await call(`${api}/topics/orders/records`, 'POST', { value: 'archived' })
      await vi.waitFor(() => readPlan(api), WAIT)
    }))

  test('a gateway reads, exports, plans and produces', async () => {
    await cloud.grant('gateway')
    await gatewayWork(cloud.url)
    expect(cloud.denied ?? []).toEqual([])
  })

  test('a gateway deletes nothing, and writes only to the intake', async () => {
    const all = await keys()
    expect(all).toContain('cluster.json')
    for (const key of all) {
      await expect(store.delete([key])).rejects.toThrow('access denied')
      if (key.startsWith('intake/')) continue
      const put = store.put(`${key}2`, new Uint8Array(1), { condition: { kind: 'absent' } })
      await expect(put).rejects.toThrow('access denied')
    }
  })

  test.each(permissionsOf('gateway'))('a gateway fails without %s', async (permission) => {
    await cloud.grant('gateway', permission)
    await expect(gatewayWork(cloud.url)).rejects.toThrow('access denied')
  })

  test('a broker drains the intake and removes a deleted topic', () =>
    withBroker(async (api) => {
      await expect.poll(async () => (await keys()).join(), WAIT).toMatch(/receipts\//)
      expect(await call(`${api}/topics/orders/partitions/0/records?offset=10`)).toHaveProperty(
        'records.0.offset',
        10,
      )
      await call(`${api}/topics/orders`, 'DELETE')
      await expect.poll(async () => (await keys()).join(), WAIT).not.toMatch(/\.seg|intake\//)
    }))

  test("a broker's store passes every check", async () => {
    await cloud.grant('broker')
    await doctor()
    expect(cloud.denied ?? []).toEqual([])
  })

  test.each(permissionsOf('broker'))("a broker's store fails without %s", async (permission) => {
    await cloud.grant('broker', permission)
    // The message for Azure names a built-in role instead of the action.
    await expect(doctor()).rejects.toThrow(name === 'azure' ? 'access denied' : permission)
  })
})
