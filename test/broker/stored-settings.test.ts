// A broker must start with stored settings that only earlier versions accepted.
import { afterEach, expect, test, vi } from 'vitest'
import { warnInvalidSettings } from '../../src/broker/metadata/config-view.ts'
import { Settings } from '../../src/config/settings.ts'
import * as m19 from '../../src/wire/messages/19-create-topics.ts'
import * as m32 from '../../src/wire/messages/32-describe-configs.ts'
import * as m44 from '../../src/wire/messages/44-incremental-alter-configs.ts'
import { BrokerFixture } from './fixture.ts'
import { world } from './handlers/support.ts'

const CREATE = { request: m19.createTopicsRequest, response: m19.createTopicsResponse }
const DESCRIBE = { request: m32.describeConfigsRequest, response: m32.describeConfigsResponse }
const ALTER = {
  request: m44.incrementalAlterConfigsRequest,
  response: m44.incrementalAlterConfigsResponse,
}

const STORED = [
  { name: 'cleanup.policy', value: 'compact,' },
  { name: 'max.compaction.lag.ms', value: '50' },
  { name: 'min.compaction.lag.ms', value: '100' },
]

/** Disables validation to simulate an earlier version. */
const lenient = () => vi.spyOn(Settings.prototype, 'topicFaults').mockReturnValue([])

afterEach(() => {
  vi.restoreAllMocks()
})

test('a broker starts, reports effective values and allows other changes', async () => {
  const checks = lenient()
  const lab = await BrokerFixture.disk()
  try {
    const before = await lab.client()
    const topic = { name: 't', numPartitions: 1, replicationFactor: 1, configs: STORED }
    const made = await before.call(CREATE, 7, { topics: [topic], timeoutMs: 5000 })
    expect(made.topics[0]?.errorCode).toBe(0)
    checks.mockRestore()

    const client = await lab.restart()
    const names = STORED.map(({ name }) => name)
    const resources = [{ resourceType: 2, resourceName: 't', configurationKeys: names }]
    const { results } = await client.call(DESCRIBE, 4, { resources })
    expect(results[0]?.configs.map(({ value }) => value)).toEqual(['compact', '50', '100'])
    const alter = async (name: string, value: string) => {
      const configs = [{ name, value, configOperation: 0 }]
      const changes = [{ resourceType: 2, resourceName: 't', configs }]
      return (await client.call(ALTER, 1, { resources: changes })).responses[0]?.errorCode
    }
    expect(await alter('retention.ms', '5')).toBe(0)
    expect(await alter('max.compaction.lag.ms', '60')).toBe(40)
    expect(await alter('max.compaction.lag.ms', '100')).toBe(0)
  } finally {
    await lab.close()
  }
})

test('each affected topic is logged at startup, up to a limit', async () => {
  const checks = lenient()
  const { create, image, settings } = world()
  await create('sound')
  for (let i = 0; i < 25; i++) await create(`t${i}`, { configs: STORED })
  checks.mockRestore()
  const log = vi.fn()
  warnInvalidSettings(image(), settings, { log })
  expect(log).toHaveBeenCalledTimes(21)
  const about = expect.stringContaining('empty item') as string
  expect(log.mock.calls[0]?.[2]).toMatchObject({ topic: expect.any(String) as string, about })
  expect(log.mock.lastCall?.[2]).toEqual({ topics: 25 })
})
