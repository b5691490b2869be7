// Runs processors against a real broker: sharing, time, state, formats, bad input and commands.
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CompressionTypes, Kafka, Partitioners, logLevel } from 'kafkajs'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { startBroker } from '../../src/main.ts'
import type { Processor } from '../../src/process/process.ts'
import { runCli } from '../support/cli.ts'
import { eventually } from '../support/wait.ts'
import { randomCase } from './programs.ts'
import { rowsOf } from './rows.ts'
import { SMALL, Fixture, countsUpTo, isCommit, type Options } from './fixture.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.kafka.port}`], logLevel: logLevel.NOTHING })
afterAll(() => broker.close())

const drain = (app: Processor) => app.step({ budgetMs: 120_000 })
const SEEDS = Number(process.env['PROCESS_BROKER_SEEDS'] ?? 2)

function windows(stage: Fixture, options?: Options): Processor {
  const app = stage.app(options)
  app
    .from(stage.input)
    .window({ type: 'tumbling', sizeMs: 10, emit: 'final' })
    .count('n')
    .to(stage.output)
  return app
}

const events = (stage: Fixture, partition: number, ...times: number[]) =>
  stage.log.produce(
    stage.input,
    times.map((timestamp) => ({ key: 'k', partition, timestamp })),
  )

/** Returns a `fetch` whose first request for `path` waits for `meanwhile`. */
function pausingAt(path: string, meanwhile: () => Promise<void>) {
  let pause: Promise<void> | undefined
  return async (url: string, init: RequestInit): Promise<Response> => {
    if (url.includes(path)) await (pause ??= meanwhile())
    return fetch(url, init)
  }
}

async function deleteRecords(topic: string): Promise<void> {
  const admin = kafka.admin()
  await admin.deleteTopicRecords({ topic, partitions: await admin.fetchTopicOffsets(topic) })
  await admin.disconnect()
}

test.each(Array.from({ length: SEEDS }, (_, at) => at + 1))(
  'random program %i agrees with the model',
  async (seed) => {
    const stage = new Fixture(broker)
    const app = stage.app({ delayMsMax: 0, cacheBytes: 4000, tasks: 3 })
    const { inputs, expected, tables } = randomCase(app, new Prng(seed), stage.name)
    for (const [topic, lists] of inputs) {
      await stage.log.createTopic(topic, {
        partitions: lists.length,
        settings: { 'retention.ms': '-1' },
      })
      const records = lists.flatMap((list, partition) => list.map((one) => ({ ...one, partition })))
      if (records.length > 0) await stage.log.produce(topic, records)
    }
    if (seed % 2 === 0) await drain(app)
    stage.start(app)
    for (const [topic, lines] of expected)
      expect((await stage.lines(lines.length, topic)).sort()).toEqual(lines)
    for (const [topic, rows] of tables) {
      await eventually(async () => {
        const changes = (await stage.records(topic)).map((one) => {
          return { key: Buffer.from(one.key ?? []).toString(), value: one.json<number | null>() }
        })
        expect(rowsOf(changes)).toEqual(rows)
      })
    }
  },
)

describe('workers', () => {
  test('share the tasks, and a clean stop hands over long before the lease ends', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const [first] = [0, 1].map(() => stage.start(stage.counter({ leaseMs: 3_600_000 })))
    await eventually(async () => {
      const { state, tasks } = await stage.admin.describe(stage.name)
      expect([state, new Set(tasks.map(({ worker }) => worker)).size]).toEqual(['running', 2])
    })
    await first?.stop()
    await stage.words('a', 'b', 'c', 'd')
    expect((await stage.lines(5)).sort()).toEqual(['a 1', 'a 2', 'b 1', 'c 1', 'd 1'])
  })

  test('wait for a missing input, which fails a step', async () => {
    const stage = new Fixture(broker)
    const text = /Step from\(p\d+-in\) finds no such topic: create it/
    await expect(drain(stage.counter())).rejects.toThrow(text)
    stage.start(stage.counter())
    await eventually(() => expect(stage.warnings[0]).toMatch(text))
    await stage.words('a')
    expect(await stage.lines(1)).toEqual(['a 1'])
  })

  test('go on while another program waits under their name', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    stage.start(stage.counter())
    await stage.lines(1)
    stage.start(stage.counter({ version: '2' }))
    await eventually(() => expect(stage.warnings[0]).toMatch(/Another program runs/))
    await expect(windows(stage).run()).rejects.toThrow(/another name/)
    await expect(stage.admin.reset(stage.name)).rejects.toThrow(/running workers/)
    await stage.words('a')
    expect(await stage.lines(2)).toEqual(countsUpTo('a', 2))
  })
})

describe('time', () => {
  test('passes an idle partition, and survives a restart', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, { partitions: 3 })
    await events(stage, 0, 1, 2, 15)
    const first = stage.start(windows(stage))
    expect(await stage.lines(1)).toEqual(['k 2'])
    await first.stop()
    await events(stage, 1, 3)
    expect(await drain(windows(stage))).toMatchObject({ read: 1, late: 1, written: 0 })
  })

  test('waits for a partition with unfetched records, however silent it is', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, { partitions: 2 })
    await events(stage, 0, 1, 50)
    await events(stage, 1, 2, 3)
    const slow: Options['fetch'] = async (url, init) => {
      if (url.includes('-in/partitions/1/records')) await stage.hasRead(2)
      return fetch(url, init)
    }
    stage.start(windows(stage, { fetch: slow, idleMs: 0 }))
    expect(await stage.lines(1)).toEqual(['k 3'])
  })

  test('a join waits for its table, whatever the partitions and partitioners', async () => {
    const stage = new Fixture(broker)
    const table = `${stage.name}-table`
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const [topic, partitions] of [
      [table, 3],
      [stage.input, 2],
    ] as const) {
      await stage.log.createTopic(topic, { partitions })
      await stage.log.produce(
        topic,
        keys.map((key, at) => ({ key, value: at, partition: at % partitions })),
      )
    }
    const app = stage.app({
      fetch: async (url, init) => {
        if (url.includes('-table/partitions')) await stage.hasRead(keys.length)
        return fetch(url, init)
      },
    })
    app.from(stage.input).joinTable('j', app.table(table), { type: 'left' }).to(stage.output)
    stage.start(app)
    expect((await stage.lines(6)).sort()).toEqual(
      keys.map((key, at) => `${key} {"left":${at},"right":${at}}`),
    )
  })

  test('more windows than a commit holds close at once', async () => {
    const stage = new Fixture(broker)
    await stage.log.produce(
      stage.input,
      [1, 2, 3, 10].map((timestamp) => ({ value: 0, timestamp })),
    )
    const app = stage.app({ tasks: 1 })
    app
      .from(stage.input)
      .flatMap(({ offset }) => Array.from({ length: 20_000 }, (_, at) => `${offset}-${at}`))
      .groupBy(({ value }) => value)
      .window({ type: 'tumbling', sizeMs: 10, emit: 'final' })
      .count('n')
      .groupBy(() => 'all')
      .count('closed')
      .toTable(stage.output)
    stage.start(app)
    await eventually(async () =>
      expect((await stage.log.table(stage.output).get('all'))?.value).toBe(60_000),
    )
    expect((await stage.lines()).length).toBeGreaterThan(1)
  })
})

describe('state', () => {
  test('survives new steps, new partitions, a new input topic and a damaged file', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const first = stage.start(stage.counter())
    await stage.lines(1)
    await first.stop()
    const folder = join(stage.folder, `${stage.name}.state`)
    for (const file of readdirSync(folder)) writeFileSync(join(folder, file), 'x'.repeat(9000))
    await fetch(`${stage.url}/v1/topics/${stage.input}`, { method: 'DELETE' })
    await stage.log.createTopic(stage.input, { partitions: 5 })
    await stage.log.produce(
      stage.input,
      [0, 4].map((partition) => ({ value: 'A', partition })),
    )
    const app = stage.app()
    const words = app
      .from(stage.input)
      .map((one) => one.text().toLowerCase())
      .groupBy(({ value }) => value)
    words.count('added').count('totals').to(stage.output)
    stage.start(app)
    expect(await stage.lines(3)).toEqual(countsUpTo('a', 3))
  })

  test('is not reinterpreted, dropped or lost in silence', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    await drain(stage.counter())
    const other = stage.app()
    other.from(stage.input).reduce('totals', (a) => a)
    await expect(drain(other)).rejects.toThrow(/reduce\(totals\).*new name/)
    await expect(drain(stage.counter({ tasks: 3 }))).rejects.toThrow(/into 2 tasks/)
    await expect(drain(windows(stage))).rejects.toThrow("retired: ['totals']")
    await drain(windows(stage, { retired: ['totals'] }))
    await fetch(`${stage.url}/v1/tables/${stage.name}.processor.state-0`, { method: 'DELETE' })
    await expect(drain(windows(stage))).rejects.toThrow(/does not fit its offsets/)
  })

  test('survives a stop during its restore', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    await drain(stage.counter())
    const stopping: Processor = stage.counter({
      fetch: (url, init) => {
        if (/state-\d\/partitions/.test(url)) void stopping.stop()
        return fetch(url, init)
      },
    })
    await stopping.run()
    await stage.words('a')
    stage.start(stage.counter())
    expect(await stage.lines(2)).toEqual(countsUpTo('a', 2))
  })

  test('is not read whole by a step, which makes progress with any budget', async () => {
    const stage = new Fixture(broker)
    await stage.words(...Array.from({ length: 10_000 }, (_, at) => `word ${at}`))
    const { read, done, wakeInMs } = await stage.counter().step({ budgetMs: 1 })
    expect([read > 0, done, wakeInMs]).toEqual([true, false, 0])
    expect(await drain(stage.counter())).toMatchObject({ done: true, wakeInMs: null })
    await stage.words('word 7')
    let bytes = 0
    const counting: Options['fetch'] = async (url, init) => {
      const response = await fetch(url, init)
      const { byteLength } = await response.clone().arrayBuffer()
      bytes += byteLength
      return response
    }
    expect(await drain(stage.counter({ fetch: counting }))).toMatchObject({ read: 1, written: 1 })
    expect(bytes).toBeLessThan(20_000)
    expect((await stage.lines(10_001)).slice(10_000)).toEqual(['word 7 2'])
  })

  test('holds values near the limit', async () => {
    const stage = new Fixture(broker)
    const app = stage.app({ tasks: 1 })
    const add = (total: string): string => (total ? `${total}!` : 'x'.repeat(990_000))
    app
      .from(stage.input)
      .groupBy((one) => one.text())
      .aggregate('a', { initial: () => '', add })
      .map(({ value }) => value.length)
      .to(stage.output)
    for (const _ of [1, 2]) {
      await stage.words(...Array.from({ length: 20 }, (_, at) => `${at}`))
      await drain(app)
    }
    expect((await stage.lines(40)).at(-1)).toBe('19 990001')
  })
})

describe('formats', () => {
  test('compressed and binary records pass unchanged, and aborted ones not at all', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input)
    const producer = kafka.producer({
      transactionalId: stage.name,
      createPartitioner: Partitioners.DefaultPartitioner,
    })
    await producer.connect()
    const [key, value] = [Buffer.from([0, 255, 128]), Buffer.alloc(5000, 0xfe)]
    for (const end of ['abort', 'commit'] as const) {
      const transaction = await producer.transaction()
      const messages = [{ key, value, headers: { h: key } }]
      await transaction.send({ topic: stage.input, compression: CompressionTypes.GZIP, messages })
      await transaction[end]()
    }
    await producer.disconnect()
    const app = stage.app()
    app.from(stage.input).to(stage.output)
    app
      .from(stage.input, { format: 'bytes' })
      .reduce('r', (a) => a)
      .to(stage.output)
    stage.start(app)
    await stage.lines(2)
    const bytes = { key: new Uint8Array(key), value: new Uint8Array(value) }
    expect(await stage.records()).toMatchObject([{ ...bytes, headers: [['h', bytes.key]] }, bytes])
  })

  test('registered schemas decode and encode, and a misfit becomes a dead letter', async () => {
    const stage = new Fixture(broker)
    const schema = JSON.stringify({
      type: 'record',
      name: 'N',
      fields: [{ name: 'n', type: 'int' }],
    })
    for (const topic of [stage.input, stage.output]) {
      const headers = { 'content-type': 'application/json' }
      await fetch(`${stage.url}/subjects/${topic}-value/versions`, {
        method: 'POST',
        headers,
        body: JSON.stringify({ schema }),
      })
    }
    await stage.log.produce(
      stage.input,
      [2, 3, 4].map((n) => ({ value: { n } })),
      { schema: 'latest' },
    )
    const halve = (options?: Options) => {
      const app = stage.app(options)
      app
        .from<{ n: number }>(stage.input, { format: 'registry' })
        .map(({ value }) => ({ n: value.n / 2 }))
        .to(stage.output, { format: 'registry' })
      return drain(app)
    }
    await expect(halve()).rejects.toMatchObject({ step: `to(${stage.output})`, offset: 1 })
    expect(await halve({ deadLetters: `${stage.name}-dead` })).toMatchObject({ deadLetters: 1 })
    await stage.lines(2)
    expect((await stage.records()).map(({ value }) => [value?.[0], value?.[5]])).toEqual([
      [0, 2],
      [0, 4],
    ])
    expect(await stage.lines(1, `${stage.name}-dead`)).toEqual([' {"n":1.5}'])
  })

  test("a misfit does not displace a table's value of the same commit", async () => {
    const stage = new Fixture(broker)
    await fetch(`${stage.url}/subjects/${stage.output}-value/versions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schema: '"int"' }),
    })
    await stage.words('1', '1.5')
    const app = stage.app({ tasks: 1, deadLetters: `${stage.name}-dead` })
    app
      .from(stage.input)
      .groupBy(() => 'k')
      .toTable(stage.output, { format: 'registry' })
    expect(await drain(app)).toMatchObject({ written: 1, deadLetters: 1 })
    expect(await stage.log.table(stage.output).get('k')).not.toBeNull()
  })
})

describe('a record that throws', () => {
  test.each(['run', 'step'])(
    'stops %s right before it, until it may be a dead letter',
    async (mode) => {
      const stage = new Fixture(broker)
      await stage.words('1', '2', 'poison')
      const sums = (options?: Options): Processor => {
        const app = stage.app(options)
        app
          .from<number>(stage.input)
          .groupBy(() => 'k')
          .reduce('sum', (a, b) => a + b)
          .to(stage.output)
        return app
      }
      const error = { step: 'reduce(sum)', topic: stage.input, partition: 0, offset: 2 }
      const cause: unknown = expect.any(SyntaxError)
      await expect(mode === 'run' ? sums().run() : drain(sums())).rejects.toMatchObject({
        ...error,
        cause,
      })
      expect(await stage.lines(2)).toEqual(['k 1', 'k 3'])
      const { state, tasks } = await stage.admin.describe(stage.name)
      expect([state, tasks.find((task) => task.error)]).toMatchObject(['failed', { error }])
      await drain(sums({ deadLetters: `${stage.name}-dead` }))
      expect(await stage.lines(1, `${stage.name}-dead`)).toEqual(['k poison'])
      await stage.hasRead(3)
      expect(await stage.admin.describe(stage.name)).toMatchObject({ state: 'stopped', lag: 0 })
    },
  )

  test('in an asynchronous effect is not committed', async () => {
    const stage = new Fixture(broker)
    await stage.words('1', '2')
    const app = stage.app()
    app.from(stage.input).forEach(async ({ value }) => {
      await stage.log.topics()
      if (value === 2) throw new Error('no')
    })
    for (const _ of [1, 2]) await expect(drain(app)).rejects.toMatchObject({ offset: 1 })
  })

  test.each([
    [1, 2e6, /to\(.*max.message.bytes/],
    [20, 6e5, /from\(.*8 MiB.*last in to\(/],
    [8, 6e5, null],
  ])('for %i results of %i bytes: %s', async (count, bytes, text) => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const app = stage.app({ tasks: 1 })
    app
      .from(stage.input)
      .flatMap(() => Array<string>(count).fill('x'.repeat(bytes)))
      .to(stage.output)
    if (text !== null) await expect(drain(app)).rejects.toThrow(text)
    else expect(await drain(app).then(() => stage.lines(count))).toHaveLength(count)
  })
})

test('deleted inputs and deleted messages are not skipped in silence', async () => {
  const stage = new Fixture(broker)
  const admin = kafka.admin()
  await stage.words('a')
  await drain(stage.counter({ tasks: 1 }))
  await stage.words('a')
  await deleteRecords(stage.input)
  await expect(drain(stage.counter({ tasks: 1 }))).rejects.toThrow(/from\(.*gaps: 'skip'/)
  await stage.words('a')
  let losesMessages = false
  const app = stage.app({
    tasks: 1,
    fetch: async (url, init) => {
      if (losesMessages && url.includes('shuffle/'))
        await deleteRecords(`${stage.name}.processor.shuffle`)
      return fetch(url, init)
    },
  })
  app
    .from(stage.input, { gaps: 'skip' })
    .groupBy(() => 'a')
    .count('totals')
    .to(stage.output)
  await drain(app)
  expect(await stage.lines(2)).toEqual(countsUpTo('a', 2))
  await stage.words('a')
  const configEntries = [{ name: 'cleanup.policy', value: 'delete' }]
  const name = `${stage.name}.processor.shuffle`
  await admin.alterConfigs({ validateOnly: false, resources: [{ type: 2, name, configEntries }] })
  losesMessages = true
  await expect(drain(app)).rejects.toThrow(/processor reset/)
  await admin.disconnect()
})

describe('an interruption', () => {
  test('loses no records of a partition that was empty before', async () => {
    const stage = new Fixture(broker)
    const { input: topic } = stage
    await stage.log.createTopic(topic)
    await drain(stage.counter({ tasks: 1 }))
    await stage.words('a')
    await deleteRecords(topic)
    await expect(drain(stage.counter({ tasks: 1 }))).rejects.toThrow("gaps: 'skip'")
  })

  test.each([
    ['read', '-in/partitions/', []],
    ['commit', '/v1/transactions', ['old 1']],
  ])('before the first %s may hide a new input', async (_, path, earlier) => {
    const stage = new Fixture(broker)
    await stage.words('old')
    const replaced = Promise.withResolvers<void>()
    const pausing = pausingAt(path, async () => {
      await fetch(`${stage.url}/v1/topics/${stage.input}`, { method: 'DELETE' })
      await stage.words('a', 'b')
      replaced.resolve()
    })
    const app = stage.counter({
      tasks: 1,
      fetch: async (url, init) => {
        // A waiting read would notice the deletion.
        if (url.includes('-in/partitions/0/records?offset')) await replaced.promise
        const isEmpty = isCommit(url) && !Buffer.from(init.body as Uint8Array).includes('old')
        return isEmpty ? fetch(url, init) : pausing(url, init)
      },
    })
    stage.start(app)
    await eventually(async () => expect(await stage.lines()).toContain('b 1'))
    await app.stop()
    await stage.words('end')
    await drain(stage.counter({ tasks: 1 }))
    await eventually(async () => expect(await stage.lines()).toContain('end 1'))
    expect(await stage.lines()).toEqual([...earlier, 'a 1', 'b 1', 'end 1'])
  })

  test.each(['-in/partitions/', '/offsets'])('at %s may hide a new input', async (path) => {
    const stage = new Fixture(broker)
    await stage.words('old')
    await drain(stage.counter({ tasks: 1 }))
    const pausing = pausingAt(path, async () => {
      await globalThis.fetch(`${stage.url}/v1/topics/${stage.input}`, { method: 'DELETE' })
      await stage.words('a', 'b')
    })
    let hasLease = false
    const fetch: Options['fetch'] = (url, init) => {
      hasLease ||= url.endsWith('/batch')
      return hasLease ? pausing(url, init) : globalThis.fetch(url, init)
    }
    for (const _ of [1, 2]) await drain(stage.counter({ tasks: 1, fetch }))
    expect(await stage.lines(3)).toEqual(['old 1', 'a 1', 'b 1'])
  })

  test('is no failure if the successor has read the deleted records', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    await drain(stage.counter({ tasks: 1 }))
    const fetch = pausingAt('-in/partitions/', async () => {
      await stage.words('a')
      await eventually(async () =>
        expect(await drain(stage.counter({ tasks: 1 }))).toMatchObject({ done: true }),
      )
      await deleteRecords(stage.input)
    })
    await drain(stage.counter({ tasks: 1, leaseMs: 1000, fetch }))
    expect(await stage.lines(2)).toEqual(countsUpTo('a', 2))
  })

  test("of a conflict's body is no failure", async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const refusals = [new Response('{"type":', { status: 409 })]
    const cutting: Options['fetch'] = async (url, init) =>
      (isCommit(url) && refusals.pop()) || fetch(url, init)
    expect(await drain(stage.counter({ tasks: 1, fetch: cutting }))).toMatchObject({ written: 1 })
  })

  test.each([
    [429, '-in/partitions/'],
    [503, 'state-0/partitions/'],
  ])('by a %i at %s does not start the task again', async (status, path) => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const refusals = [new Response(null, { status })]
    const refusing: Options['fetch'] = async (url, init) =>
      (url.includes(path) && refusals.pop()) || fetch(url, init)
    stage.start(stage.counter({ tasks: 1, fetch: refusing }))
    await stage.lines(1)
    expect(stage.warnings.join()).not.toMatch(new RegExp(`starts again.*${status}`))
  })
})

test('first records in several tasks move the time, except one that is years ahead', async () => {
  const stage = new Fixture(broker)
  await stage.log.createTopic(stage.input, { partitions: 3 })
  await events(stage, 0, Date.now())
  stage.start(windows(stage, { tasks: 3 }))
  await stage.hasRead(1)
  await events(stage, 1, 1)
  await stage.hasRead(2)
  await events(stage, 2, 10)
  expect(await stage.lines(1)).toEqual(['k 1'])
  await events(stage, 0, 11, 20)
  expect(await stage.lines(2)).toEqual(['k 1', 'k 2'])
})

test('a quota that outlasts the leases moves no task, and starts none again', async () => {
  const stage = new Fixture(broker)
  const table = stage.log.table<{ worker: string; phase: string }>(`${stage.name}.processor`)
  const tasks = () => Promise.all([0, 1].map(async (at) => (await table.get(`task/${at}`))?.value))
  let phase: 'before' | 'throttled' | 'first back' | 'after' = 'before'
  const later: string[] = []
  await stage.words('a', 'b')
  for (const isFirst of [true, false]) {
    const limited: Options['fetch'] = async (url, init) => {
      if (phase === 'throttled' || (phase === 'first back' && !isFirst))
        return new Response(null, { status: 429, headers: { 'retry-after': '0.1' } })
      if (phase !== 'before') later.push(url)
      const response = await fetch(url, init)
      if (phase === 'first back' && url.endsWith('/batch')) phase = 'after'
      return response
    }
    stage.start(stage.counter({ leaseMs: 8000, fetch: limited }))
  }
  const owners = await eventually(async () => {
    const running = (await tasks()).filter((task) => task?.phase === 'running')
    expect(new Set(running.map((task) => task?.worker)).size).toBe(2)
    return running.map((task) => task?.worker)
  })
  const live = async () =>
    (await Promise.all(owners.map((id) => table.get(`worker/${id}`)))).filter(Boolean).length
  phase = 'throttled'
  await stage.words('a', 'b')
  await eventually(async () => expect(await live()).toBe(0))
  phase = 'first back'
  await eventually(async () => expect(await live()).toBe(2))
  await stage.expectCounted()
  // A task that starts reads the group's offsets.
  expect(later.filter((url) => url.endsWith('/offsets'))).toEqual([])
})

test('the commands list, describe, reset and delete', async () => {
  const stage = new Fixture(broker)
  const { name } = stage
  const cli = (...words: string[]) => runCli(['processor', ...words, '--url', stage.url])
  await stage.words('a')
  await drain(stage.counter())
  await stage.hasRead(1)
  await stage.words('a')
  expect((await cli('list')).out).toMatch(new RegExp(`^${name} +stopped +0 +2 +1 `, 'm'))
  expect((await cli('describe', name)).out).toMatch(/count\(totals\) +groupBy/)
  expect(await cli('reset', name)).toMatchObject({ code: 0 })
  await drain(stage.counter({ tasks: 1 }))
  expect(await cli('reset', name, '--to', 'end')).toMatchObject({ code: 0 })
  await stage.words('a')
  await drain(stage.counter())
  expect(await stage.lines(4)).toEqual(['a 1', 'a 1', 'a 2', 'a 1'])
  expect(await cli('delete', name)).toMatchObject({ code: 0 })
  expect((await stage.log.topics()).filter((one) => one.name.startsWith(`${name}.`))).toEqual([])
  expect((await cli('describe', name)).err).toContain('There is no processor')
})
