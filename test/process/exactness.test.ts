// Exactly once through pauses, lost requests and logs that go back. Mutants prove each scenario.
import { cpSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { services } from '../../src/cli/wiring.ts'
import { connect } from '../../src/client/client.ts'
import { startBroker } from '../../src/main.ts'
import { runCli } from '../support/cli.ts'
import { loadMutant } from '../mutants/load.ts'
import { COMMIT_MUTANTS, MODEL_MUTANTS } from '../mutants/process.ts'
import { suiteFolder } from '../support/scratch.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture, countsUpTo, isCommit } from './fixture.ts'
import type { Library, Options } from './fixture.ts'
import type * as tasks from './tasks.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 60_000 })
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const root = suiteFolder()
const shared = await startBroker({ memory: true, settings: SMALL })
afterAll(async () => {
  await shared.close()
})

const onDisk = (dataDir: string, settings = {}) =>
  startBroker({ dataDir, kafka: ANY_PORT, http: ANY_PORT, settings: { ...SMALL, ...settings } })

const hasResults = (stage: Fixture, url: string, { body }: RequestInit): boolean =>
  isCommit(url) && Buffer.from(body as Uint8Array).includes(stage.output)

/** Sends each request to the fixture's present broker, as a changed DNS name would. */
const following = (stage: Fixture) => (url: string, init: RequestInit) =>
  fetch(url.replace(new URL(url).origin, stage.url), init)

/** Returns the counts of `a` once a later word has been counted. */
async function countsOfA(stage: Fixture): Promise<string[]> {
  await stage.words('end')
  await eventually(async () => expect(await stage.lines()).toContain('end 1'))
  return (await stage.lines()).filter((line) => line.startsWith('a '))
}

/** A worker pauses in a timer's commit, which moves no offset. It wakes after its successor. */
async function pause(library?: Library): Promise<boolean> {
  const stage = new Fixture(shared, library)
  const alarms = (options: Options) => {
    const app = stage.app({ tasks: 1, ...options })
    app
      .from(stage.input)
      .process('alarm', {
        onRecord: (_, key) => key.setTimer('ring', key.now + 300, 'wall'),
        onTimer: (_, key) => key.emit(1),
      })
      .to(stage.output)
    return stage.start(app)
  }
  const [paused, woken, sent] = [0, 1, 2].map(() => Promise.withResolvers<void>())
  let isPaused = false
  await stage.log.produce(stage.input, [{ key: 'k' }])
  const sleeper = alarms({
    leaseMs: 1000,
    fetch: async (url, init) => {
      const isLast = hasResults(stage, url, init)
      if (isLast) paused?.resolve()
      if ((isPaused ||= isLast)) await woken?.promise
      return isLast
        ? fetch(url, { ...init, signal: null }).finally(sent?.resolve)
        : fetch(url, init)
    },
  })
  await paused?.promise
  alarms({})
  await stage.lines(1).finally(woken?.resolve)
  await sent?.promise
  await sleeper.stop()
  await stage.log.produce(stage.output, [{ key: 'end' }])
  await eventually(async () => expect(await stage.lines()).toContain('end '))
  return isDeepStrictEqual(await stage.lines(), ['k 1', 'end '])
}

/** Commits lose their request, lose their response, or arrive after the task has started again. */
async function doubt(library?: Library): Promise<boolean> {
  const stage = new Fixture(shared, library)
  const faults: string[] = []
  let delayed: (() => Promise<Response>) | null = null
  let hasOvertaken = false
  const faulty: Options['fetch'] = async (url, init) => {
    if (!hasResults(stage, url, init)) return fetch(url, init)
    hasOvertaken ||= (await delayed?.())?.ok === true
    delayed = null
    const fault = faults.pop()
    if (fault === undefined) return fetch(url, init)
    if (fault === 'response') await fetch(url, init)
    if (fault === 'delay') delayed = () => fetch(url, { ...init, signal: null })
    throw new Error('The connection broke')
  }
  await stage.words('a')
  stage.start(stage.counter({ tasks: 1, fetch: faulty }))
  await stage.lines(1)
  for (const fault of ['request', 'response', 'delay']) {
    faults.push(fault)
    await stage.words('a')
    await eventually(() => expect(faults).toEqual([]))
  }
  return isDeepStrictEqual(await countsOfA(stage), countsUpTo('a', 4)) && !hasOvertaken
}

/** The log goes back, and other commits fill its offsets, while a worker keeps its local copy. */
async function rewind(library?: Library): Promise<boolean> {
  const folder = mkdtempSync(join(root, 'rewind'))
  let broker = await onDisk(join(folder, 'data'))
  const stage = new Fixture(broker, library)
  const count = async (words: string[], options?: Options): Promise<void> => {
    const app = stage.start(stage.counter({ tasks: 1, ...options }))
    for (const word of words) {
      const { length } = await stage.lines()
      await stage.words(word)
      await stage.lines(length + 1)
    }
    await app.stop()
  }
  const restart = async (from: string): Promise<void> => {
    await broker.close()
    if (from === 'data') cpSync(join(folder, 'data'), join(folder, 'old'), { recursive: true })
    broker = await onDisk(join(folder, from))
    stage.url = `http://127.0.0.1:${broker.http.port}`
  }
  try {
    await count(['a'])
    await restart('data')
    await count(['a'])
    await restart('old')
    await count(['b', 'b', 'b', 'b', 'b'], { stateDir: join(folder, 'elsewhere') })
    await count(['a'])
    return (await stage.lines()).at(-1) === 'a 2'
  } finally {
    await broker.close()
  }
}

/** The input gains a partition, whose first record is older than the next one of the others. */
async function growth(library?: Library): Promise<boolean> {
  const stage = new Fixture(shared, library)
  const write = (partition: number, ...times: number[]) =>
    stage.log.produce(
      stage.input,
      times.map((timestamp) => ({ key: 'k', partition, timestamp })),
    )
  const app = stage.app({ tasks: 1, idleMs: 60_000 })
  app
    .from(stage.input)
    .window({ type: 'tumbling', sizeMs: 10, emit: 'final' })
    .count('n')
    .to(stage.output)
  await write(0, 1, 11)
  stage.start(app)
  await stage.lines(1)
  const flags = ['--partitions', '2', '--bootstrap', `127.0.0.1:${shared.kafka.port}`]
  await runCli(['topic', 'alter', stage.input, ...flags])
  await eventually(() => write(1, 12, 21))
  await write(0, 22)
  return (await stage.lines(2))[1] === 'k 2'
}

const SCENARIOS = { pause, doubt, rewind, growth }

test.each(Object.entries(SCENARIOS))('results are exact after a %s', async (_, scenario) => {
  expect(await scenario()).toBe(true)
})

test.each(COMMIT_MUTANTS)('a scenario notices if %s', async (_, scenario, mutant) => {
  expect(await SCENARIOS[scenario](await loadMutant('src/process/process.ts', mutant))).toBe(false)
})

test.each(MODEL_MUTANTS)('the model notices if %s', async (_, mutant) => {
  const { simulate } = await loadMutant<typeof tasks>('test/process/tasks.ts', mutant)
  expect(() => {
    for (let seed = 1; seed <= 100; seed++) {
      const { outputs, expected } = simulate(seed)
      expect(outputs).toEqual(expected)
    }
  }).toThrow()
})

test('a diskless input gets archived state and results, like a tiered one', async () => {
  const broker = await onDisk(join(root, 'diskless'))
  onTestFinished(() => broker.close())
  const stage = new Fixture(broker)
  await stage.log.createTopic(stage.input, { settings: { 'storage.mode': 'bucket' } })
  await stage.words('a')
  await stage.counter({ tasks: 1 }).step({ budgetMs: 120_000 })
  for (const part of ['.processor', '.processor.shuffle', '.processor.state-0', '-out']) {
    const response = await fetch(`${stage.url}/v1/topics/${stage.name}${part}`)
    expect(await response.json(), part).toMatchObject({
      settings: { 'remote.storage.enable': 'true' },
    })
  }
})

test('a running worker follows a restore that takes its last commits away', async () => {
  const store = `file://${join(root, 'bucket')}`
  const settings = {
    'store.url': store,
    'tier.check.interval.ms': '50',
    'tier.snapshot.interval.ms': '100',
    'tier.upload.max.lag.ms': '1000',
  }
  let broker = await onDisk(join(root, 'lost'), settings)
  const stage = new Fixture(broker)
  const restore = (...flags: string[]) =>
    runCli(['tier', 'restore', '--store', store, '--data-dir', join(root, 'new'), ...flags], {
      services,
    })
  await stage.log.createTopic(stage.input, { settings: { 'remote.storage.enable': 'true' } })
  await stage.words('a', 'a', 'b', 'd')
  const app = stage.start(stage.counter({ fetch: following(stage) }))
  await stage.lines(4)
  const countedMs = Date.now()
  let topics = 0
  const at = await eventually(async () => {
    // The controller records a moment only after a change.
    if (topics++ % 10 === 0) await stage.log.createTopic(`change-${topics}`)
    const { out } = await restore('--dry-run')
    const cut = /cut.*?(\d{4}-\S+Z)/i.exec(out)?.[1] ?? ''
    expect(Date.parse(cut), out).toBeGreaterThan(countedMs)
    expect(out).not.toContain('are lost')
    return new Date().toISOString()
  })
  await stage.words('a', 'a', 'b', 'd')
  await eventually(async () => expect(await stage.lines()).toContain('a 4'))
  await broker.close()
  expect(await restore('--at', at)).toMatchObject({ code: 0 })
  broker = await onDisk(join(root, 'new'), settings)
  try {
    stage.url = `http://127.0.0.1:${broker.http.port}`
    await stage.words('a', 'b', 'd')
    await stage.expectCounted()
    expect(await stage.lines()).not.toContain('a 4')
  } finally {
    await app.stop()
    await broker.close()
  }
})

test("a running worker follows a link's failover that takes its last commits away", async () => {
  const [source, target] = [await onDisk(join(root, 'east')), await onDisk(join(root, 'west'))]
  onTestFinished(() => Promise.all([source.close(), target.close()]).then(() => undefined))
  const stage = new Fixture(source)
  const url = `http://127.0.0.1:${target.http.port}`
  const link = async (...words: string[]): Promise<void> => {
    const flags = ['--bootstrap', `127.0.0.1:${target.kafka.port}`]
    const { code, err } = await runCli(['link', ...words, ...flags], { services })
    expect(code, err).toBe(0)
  }
  await stage.words('a', 'b', 'd')
  stage.start(stage.counter({ fetch: following(stage) }))
  await stage.lines(3)
  await link('create', 'east', '--from', `127.0.0.1:${source.kafka.port}`)
  await eventually(async () => {
    await stage.words('a', 'b', 'd')
    const [position] = await connect({ url }).offsets(`${stage.name}.processor`, stage.input)
    expect(position?.offset).toBeGreaterThan(3)
  })
  await link('pause', 'east')
  await stage.words('a', 'b', 'd')
  await stage.expectCounted()
  await source.close()
  await link('failover', 'east', '--yes')
  stage.url = url
  await stage.words('a', 'b', 'd')
  await stage.expectCounted()
})

test('a worker warns of its own topics if its input is archived only later', async () => {
  const broker = await onDisk(join(root, 'tiered-later'))
  onTestFinished(() => broker.close())
  const stage = new Fixture(broker)
  await stage.words('a')
  await stage.counter().step({ budgetMs: 60_000 })
  expect(stage.warnings).toEqual([])
  const words = ['topic', 'alter', stage.input, '--config', 'remote.storage.enable=true']
  await runCli([...words, '--bootstrap', `127.0.0.1:${broker.kafka.port}`])
  await eventually(async () => {
    await stage.counter().step({ budgetMs: 60_000 })
    expect(stage.warnings.join()).toContain(`A restore would lose '${stage.name}.processor`)
  })
})
