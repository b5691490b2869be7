// The commands that set or show a topic's settings warn of a cold class that does not pay, and of
// stores that get no copy.
import { expect, onTestFinished, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { Settings } from '../../src/config/settings.ts'
import { openBroker } from '../broker/fixture.ts'
import { runCli } from '../support/cli.ts'
import { wrapped } from '../support/stores.ts'
import { resource } from './apply/samples.ts'

const DAY_MS = 86_400_000
const WARNING = /^warning: .*COLDLINE in the store main costs more .* \$[\d.]+ .* \$[\d.]+/m

async function openCli(): Promise<(line: string, input?: string) => ReturnType<typeof runCli>> {
  const raw = openMemoryStore()
  const store = { ...wrapped(raw), traits: { ...raw.traits, kind: 'gcs' as const } }
  const settings = Object.entries({ listeners: 'PLAINTEXT://127.0.0.1:0', 'store.url': 'gs://b' })
  const broker = await openBroker({ store }, new Settings(new Map(settings)))
  onTestFinished(() => broker.close())
  return async (line, input = '') => {
    const words = `${line} --bootstrap 127.0.0.1:${broker.address.port}`.split(' ')
    const outcome = await runCli(words, { input: [input] })
    expect(outcome.code, outcome.err).toBe(0)
    return outcome
  }
}

test('a topic is not in the stores that its settings name', async () => {
  const cli = await openCli()
  const untiered = /^warning: tier.stores has no effect, .* remote.storage.enable=true/
  expect((await cli('topic create logs --config tier.stores=main')).err).toMatch(untiered)
  expect((await cli('topic describe logs')).err).toMatch(untiered)
  expect((await cli('topic alter logs --config remote.storage.enable=true')).err).toBe('')
  expect((await cli('topic alter logs --config tier.ack.stores=2')).err).toMatch(
    /^warning: tier.ack.stores=2 counts as 1, .* tier.stores/,
  )
}, 30_000)

test('topic create, alter and describe, and the plan of apply', async () => {
  const cli = await openCli()
  const config = { 'remote.storage.enable': true, 'tier.cold.after.ms': DAY_MS }
  const flags = Object.entries(config).map((pair) => `--config ${pair.join('=')}`)
  const planned = await cli('apply - --dry-run', resource('Topic', 'logs', { config }))
  expect(planned.err).toMatch(WARNING)
  expect((await cli(`topic create logs ${flags.join(' ')}`)).err).toMatch(WARNING)
  const described = await cli('topic describe logs')
  expect(described.err).toMatch(WARNING)
  expect(described.out).not.toContain('tier.warning')
  expect((await cli(`topic alter logs --config retention.ms=${400 * DAY_MS}`)).err).toBe('')
  expect((await cli('topic alter logs --config cleanup.policy=compact')).err).toMatch('compaction')
}, 30_000)
