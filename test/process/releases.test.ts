// Changes a running program at random moments, on a real broker. Workers stop cleanly, overlap with
// their successors, or are killed. The input gains partitions, and the table is slow.
// PROCESS_RELEASE_SEEDS sets the number of seeds.
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test, vi } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { startBroker } from '../../src/main.ts'
import type { Processor } from '../../src/process/process.ts'
import { runCli } from '../support/cli.ts'
import { loadMutant } from '../mutants/load.ts'
import { RELEASE_MUTANTS } from '../mutants/process.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture, type Library, type Options } from './fixture.ts'

vi.setConfig({ testTimeout: 240_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

const SEEDS = Number(process.env['PROCESS_RELEASE_SEEDS'] ?? 1)
const SHOPS = 7
const WINDOW_MS = 50
const LEASE_MS = 1500

/** Each release shifts its values by its own amount, so a record that meets two is wrong. */
function build(stage: Fixture, release: number, options: Options): Processor {
  const { name, input } = stage
  const retired = ['audit', 'shop', 'sizes']
  const app = stage.app({ version: `${release}`, retired, tasks: 3, leaseMs: LEASE_MS, ...options })
  const orders = app.from<number>(input)
  const shops = app.table<number>(`${name}-shops`)
  const byShop = orders.groupBy(({ value }) => value % SHOPS)
  let shifted = byShop.map(({ value }) => value + 1e6 * release)
  orders.map(({ value }) => `${value} ${release}`).to(`${name}-taken`, { format: 'text' })
  if (release === 1) {
    shifted = shifted.process('audit', { onRecord: ({ value }, key) => key.emit(value) })
    shifted = shifted.groupBy(({ value }) => (value % 1e6) % SHOPS)
  }
  shifted
    .groupBy(({ value }) => (value % 1e6) % 3)
    .aggregate('sum', { initial: () => 0, add: (sum, { value }) => sum + value - 1e6 * release })
    .toTable(`${name}-sums`)
  byShop.window({ type: 'tumbling', sizeMs: WINDOW_MS }).count('rate').toTable(`${name}-rates`)
  if (release !== 2) return app
  shifted
    .joinTable('shop', shops, { type: 'left' })
    .map(({ value }) => `${value.left - 2e6} ${value.right}`)
    .to(`${name}-joined`, { format: 'text' })
  shops
    .groupBy(({ value }) => Number(value) % 2)
    .count('sizes')
    .toTable(`${name}-sizes`)
  return app
}

/** Two workers of a release. A kill cuts them off from the broker. */
function deploy(stage: Fixture, release: number, prng: Prng) {
  let isKilled = false
  const send: Options['fetch'] = async (url, init) => {
    const isSlow = url.includes('-shops/partitions/0/records') || url.includes('shuffle/part')
    await sleep(prng.below(isSlow ? 150 : 10))
    if (isKilled) throw new Error('The worker is dead')
    return fetch(url, init)
  }
  const apps = [0, 1].map(() => build(stage, release, { fetch: send, idleMs: 60_000 }))
  const errors: Error[] = []
  const runs = apps.map((app) =>
    app.run({ signal: new AbortController().signal }).catch((error: Error) => errors.push(error)),
  )
  const stop = async (kills = false): Promise<void> => {
    isKilled = kills
    await Promise.all([...apps.map((app) => app.stop()), ...runs])
  }
  /** Resolves to whether the release runs. It may have been refused. */
  const started = (): Promise<boolean> =>
    eventually(async () => {
      if (errors.length > 0) return false
      const { version, state } = await stage.admin.describe(stage.name)
      expect([version, state]).toEqual([`${release}`, 'running'])
      return true
    })
  return { release, errors, stop, started }
}

async function tableOf({ log, name }: Fixture, table: string): Promise<Record<string, unknown>> {
  const rows: Record<string, unknown> = {}
  for await (const { key, value } of log.table(`${name}-${table}`).scan()) rows[String(key)] = value
  return rows
}

function totals<T>(all: T[], keyOf: (one: T) => unknown, add = (_: T) => 1): object {
  const groups = [...Map.groupBy(all, (one) => String(keyOf(one)))]
  return Object.fromEntries(groups.map(([key, own]) => [key, own.reduce((n, o) => n + add(o), 0)]))
}

async function run(seed: number, library?: Library): Promise<void> {
  const prng = new Prng(seed)
  const stage = new Fixture(broker, library)
  const { log, name, input } = stage
  const forever = { 'retention.ms': '-1' }
  await log.createTopic(input, { partitions: 2, settings: forever })
  await log.createTopic(`${name}-shops`, { partitions: 2, settings: forever })
  const shops = Array.from({ length: SHOPS }, () => 0)
  /** The shop's value at each order. */
  const orders: number[] = []
  const change = async (shop: number): Promise<void> => {
    const value = (shops[shop] = prng.below(100))
    await log.produce(`${name}-shops`, [{ key: `${shop}`, value, timestamp: orders.length }])
  }
  for (const shop of shops.keys()) await change(shop)
  let [partitions, isWriting] = [2, true]
  const writing = (async () => {
    while (isWriting) {
      await sleep(20)
      await change(prng.below(SHOPS))
      const records = Array.from({ length: 2 * partitions }, (_, at) => {
        const value = orders.push(shops[orders.length % SHOPS] ?? 0) - 1
        return { value, timestamp: value, partition: at % partitions }
      })
      await log.produce(input, records)
      if (partitions > 2 || orders.length < 200) continue
      const flags = ['--partitions', '5', '--bootstrap', `127.0.0.1:${broker.kafka.port}`]
      expect(await runCli(['topic', 'alter', input, ...flags])).toMatchObject({ code: 0 })
      await sleep(600)
      partitions = 5
    }
  })()
  let live = deploy(stage, 2, prng)
  try {
    await live.started()
    // Each release has left and come back by the end.
    for (const [at, release] of [1, 2, 0, 1, 2].entries()) {
      await sleep(prng.below(800))
      const how = (['overlap', 'kill', 'stop'] as const)[(seed + at) % 3]
      if (how !== 'overlap') await live.stop(how === 'kill')
      let next = deploy(stage, release, prng)
      if (how === 'overlap') await sleep(400).then(() => live.stop())
      if (!(await next.started())) {
        await next.stop()
        expect([how, next.errors[0]?.message]).toEqual(['kill', expect.stringMatching(/under way/)])
        const again = deploy(stage, live.release, prng)
        await sleep(LEASE_MS).then(again.started)
        await again.stop()
        next = deploy(stage, release, prng)
        expect([await next.started(), next.errors]).toEqual([true, []])
      }
      live = next
    }
    isWriting = false
    await writing
    await stage.hasRead(orders.length)
    await eventually(async () => expect((await stage.admin.describe(name)).lag).toBe(0))
  } finally {
    isWriting = false
    await Promise.all([writing, live.stop()])
  }
  const texts = async (topic: string): Promise<number[][]> =>
    (await stage.records(`${name}-${topic}`))
      .map((record) => record.text().split(' ').map(Number))
      .sort(([a = 0], [b = 0]) => a - b)
  const [taken, ids] = [await texts('taken'), [...orders.keys()]]
  const joined = taken.flatMap(([id = 0, release]) => (release === 2 ? [[id, orders[id]]] : []))
  expect(taken.map(([id]) => id)).toEqual(ids)
  expect(await texts('joined')).toEqual(joined)
  expect(await tableOf(stage, 'sums')).toEqual(totals(ids, (id) => id % 3, Number))
  expect(await tableOf(stage, 'rates')).toEqual(
    totals(ids, (id) => `${id % SHOPS}/${id - (id % WINDOW_MS)}`),
  )
  const sizes = Object.entries(await tableOf(stage, 'sizes')).filter(([, size]) => size !== 0)
  expect(Object.fromEntries(sizes)).toEqual(totals(shops, (value) => value % 2))
}

test.each(Array.from({ length: SEEDS }, (_, at) => at + 1))(
  'each record is processed wholly by one release, seed %i',
  (seed) => run(seed),
)

test.each(RELEASE_MUTANTS)('the releases notice if %s', async (_, mutant) => {
  const library = await loadMutant<Library>('src/process/process.ts', mutant)
  const seeds = async (): Promise<void> => {
    for (const seed of [1, 2, 3]) await run(seed, library)
  }
  await expect(seeds()).rejects.toThrow(/expected/)
})
