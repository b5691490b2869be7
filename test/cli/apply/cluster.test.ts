// Runs `apply` against three brokers, through interrupts and the stop of the broker that it uses.
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../src/main.ts'
import { suiteFolder } from '../../support/scratch.ts'
import { runCli, type RunOptions } from '../../support/cli.ts'
import { resource } from './samples.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 })
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const PATIENT = { timeout: 120_000, interval: 200 }
const folder = suiteFolder()
const brokers: RunningBroker[] = []

function run(line: string, options: RunOptions = {}) {
  const bootstrap = brokers.map(({ kafka }) => `127.0.0.1:${kafka.port}`).join()
  return runCli([...line.split(' '), '--bootstrap', bootstrap], options)
}

async function ok(line: string, ...input: string[]): Promise<string> {
  const { code, out, err } = await run(line, { input })
  expect(code, out + err).toBe(0)
  return out
}

const topics = (prefix: string): string[] =>
  [1, 2, 3].map((at) => resource('Topic', `${prefix}-${at}`, { replicas: 2 }))

beforeAll(async () => {
  for (const nodeId of [1, 2, 3]) {
    const first = brokers[0]?.internal
    const addresses = { kafka: ANY_PORT, http: ANY_PORT, internal: ANY_PORT }
    const settings = {
      'store.url': `file://${folder}/bucket`,
      'broker.session.timeout.ms': '10000',
    }
    const own = { nodeId, dataDir: join(folder, String(nodeId)), ...(first && { join: [first] }) }
    brokers.push(await startBroker({ ...own, ...addresses, settings, logLevel: 'silent' }))
  }
  await vi.waitFor(() => ok('cluster maintenance-check 1'), PATIENT)
})
afterAll(async () => {
  await Promise.all(brokers.map((broker) => broker.close()))
})

test('replicas grow and shrink together with their quorum, and match at once', async () => {
  for (const replicas of [1, 3, 2, 3]) {
    const config = { 'min.insync.replicas': Math.max(1, replicas - 1) }
    const text = resource('Topic', 'resized', { partitions: 2, replicas, config })
    await ok('apply -', text)
    await ok('apply - --check', text)
  }
})

test('the run after an interrupt finishes the work, and can still prune it', async () => {
  for (const delayMs of [0, 3, 6, 12, 25, 50]) {
    const input = topics(`cut-${delayMs}`)
    const stop = new AbortController()
    const onOut = () => setTimeout(() => stop.abort(), delayMs)
    await run('apply - --owner cut', { input, stopped: stop.signal, onOut })
    // An abandoned request may still be creating the topics.
    await vi.waitFor(() => ok('apply - --owner cut', ...input), PATIENT)
  }
  await ok('apply - --owner cut --prune --yes')
  expect(await ok('topic list')).not.toContain('cut')
})

test('a run outlasts the stop of its broker', async () => {
  await vi.waitFor(() => ok('cluster maintenance-check 1'), PATIENT)
  const input = topics('late')
  const outcome = await run('apply - --owner late', {
    input,
    onOut: () => void brokers[0]?.close(),
  })
  expect(outcome).toMatchObject({ code: 0, err: '' })
  await vi.waitFor(() => ok('apply - --owner late --check', ...input), PATIENT)
})
