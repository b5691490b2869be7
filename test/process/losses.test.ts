// A processor stops, and names the remedy, if it would otherwise repeat or omit results.
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, expect, test, vi } from 'vitest'
import { startBroker } from '../../src/main.ts'
import type { Format, Processor } from '../../src/process/process.ts'
import { layoutOf } from '../../src/process/runtime/layout.ts'
import { runCli } from '../support/cli.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture, type Options } from './fixture.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

const drain = (app: Processor) => app.step({ budgetMs: 120_000 })

async function remove({ url }: Fixture, ...paths: string[]): Promise<void> {
  for (const path of paths)
    expect((await fetch(`${url}/v1/${path}`, { method: 'DELETE' })).ok).toBe(true)
}

function counter(stage: Fixture, options?: Options): Processor {
  const app = stage.app(options)
  app
    .from(stage.input)
    .groupBy((record) => record.text())
    .count('totals')
    .toTable(stage.output)
  return app
}

test.each<Format>(['text', 'json', 'registry'])('siblings are not read as %s', async (format) => {
  const stage = new Fixture(broker)
  const carts = stage.log.table(stage.input)
  await carts.define({ conflicts: 'siblings' })
  for (const item of ['tea', 'jam']) await carts.put('ada', [item])
  const copy = (options?: Options) => {
    const app = stage.app(options)
    app.table(stage.input, { format }).toTable(stage.output)
    return drain(app)
  }
  await expect(copy()).rejects.toThrow(/"ada".*has siblings.*'bytes'/)
  await carts.merge('ada', (all) => all.flat().sort())
  expect(await copy({ deadLetters: `${stage.name}-dead` })).toMatchObject({ deadLetters: 1 })
  expect(await stage.lines(2)).toEqual(['ada ["tea"]', 'ada ["jam","tea"]'])
})

test('a result that is too old for its topic fails alone', async () => {
  const stage = new Fixture(broker)
  const configEntries = [{ name: 'message.timestamp.before.max.ms', value: '3600000' }]
  const brokers = [`127.0.0.1:${broker.kafka.port}`]
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin()
  await admin.createTopics({ topics: [{ topic: stage.output, configEntries }] })
  await admin.disconnect()
  // The second record could pass the limit before its commit.
  const ages = [3_000_000, 3_597_000, 9_000_000, 0]
  await stage.log.produce(
    stage.input,
    ages.map((ms) => ({ value: 'a', timestamp: Date.now() - ms })),
  )
  const copy = (options?: Options) => {
    const app = stage.app(options)
    app.from(stage.input).to(stage.output)
    return drain(app)
  }
  await expect(copy()).rejects.toMatchObject({ step: `to(${stage.output})`, offset: 1 })
  expect(await copy({ deadLetters: `${stage.name}-dead` })).toMatchObject({ deadLetters: 2 })
  expect(await stage.records()).toHaveLength(2)
})

test.each([
  [{ 'tier.lock.mode': 'Compliance' }, 1_000_000],
  [{ 'tier.lock.mode': 'none' }, Infinity],
  [{ 'tier.lock.mode': 'governance', 'message.timestamp.type': 'LogAppendTime' }, Infinity],
])('a topic with %j takes results for %d ms', (own, ageMsMax) => {
  const settings = { 'retention.ms': '1000000', ...own }
  expect(layoutOf({ id: 'a', name: 'a', partitions: 1, settings })).toMatchObject({ ageMsMax })
})

test('a deleted output table stops the program until a reset', async () => {
  const stage = new Fixture(broker)
  await stage.words('a', 'b')
  await drain(counter(stage))
  await remove(stage, `tables/${stage.output}`)
  await stage.words('a')
  const refusal = /-out' was made anew, and lacks.*processor reset/
  await expect(drain(counter(stage))).rejects.toThrow(refusal)
  await expect(counter(stage).run()).rejects.toThrow(refusal)
  await stage.admin.reset(stage.name)
  await drain(counter(stage))
  const rows = ['a', 'b'].map(async (key) => (await stage.log.table(stage.output).get(key))?.value)
  expect(await Promise.all(rows)).toEqual([2, 1])
  expect(stage.warnings).toEqual([])
})

test('a new version goes on without the rows of a deleted output table, and says so', async () => {
  const stage = new Fixture(broker)
  await stage.words('a', 'b')
  await drain(counter(stage))
  await remove(stage, `tables/${stage.output}`)
  for (const count of [2, 3]) {
    await stage.words('a')
    await drain(counter(stage, { version: '2' }))
    expect((await stage.lines()).at(-1)).toBe(`a ${count}`)
    expect(stage.warnings.splice(0).length).toBe(Number(count === 2))
  }
})

test.each(['run', 'step'])('%s repeats nothing without its group and its state', async (first) => {
  const stage = new Fixture(broker)
  await stage.words('a', 'b')
  const app = stage.counter()
  if (first === 'step') await drain(app)
  else stage.start(app)
  await stage.lines(2)
  await app.stop()
  const own = `${stage.name}.processor`
  const topics = ['state-0', 'state-1', 'shuffle'].map((end) => `topics/${own}.${end}`)
  await remove(stage, `admin/groups/${own}`, ...topics)
  await expect(drain(stage.counter())).rejects.toThrow(/deleted or not restored.*reset/)
  await expect(stage.counter().run()).rejects.toThrow(/deleted or not restored.*reset/)
  await stage.expectCounted()
  await stage.admin.reset(stage.name, 'end')
  await stage.words('c')
  await drain(stage.counter())
  await stage.expectCounted()
})

test.each([{}, { 'cleanup.policy': 'compact,delete' }])(
  'a changelog that retention can shorten gets a warning: %j',
  async (settings) => {
    const stage = new Fixture(broker)
    const changelog = `${stage.name}.processor.state-1`
    await stage.log.createTopic(changelog, { partitions: 1, settings })
    await stage.words('a')
    stage.start(stage.counter())
    await stage.lines(1)
    expect(stage.warnings).toEqual([
      `Retention would delete state in '${changelog}': set cleanup.policy=compact.`,
    ])
  },
)

test('a new partition stops the program if it has lost unread records', async () => {
  const stage = new Fixture(broker)
  const { input: topic } = stage
  const brokers = [`127.0.0.1:${broker.kafka.port}`]
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin()
  const expire = async (partition: number): Promise<void> => {
    const records = ['a', 'b'].map((value) => ({ value, partition }))
    await eventually(() => stage.log.produce(topic, records))
    await admin.fetchTopicOffsets(topic)
    await admin.deleteTopicRecords({ topic, partitions: [{ partition, offset: '1' }] })
  }
  const copy = (gaps: 'stop' | 'skip') => {
    const app = stage.app()
    app.from(topic, { gaps }).to(stage.output)
    return drain(app)
  }
  await stage.log.createTopic(topic, { partitions: 1 })
  await expire(0)
  expect(await copy('stop')).toMatchObject({ read: 1 })
  await admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] })
  await expire(1)
  await admin.disconnect()
  await expect(copy('stop')).rejects.toThrow(/offset 0 of .*-in-1, but records up to 1 were/)
  expect(await copy('skip')).toMatchObject({ read: 1 })
})

const reset = ({ admin, name }: Fixture, to: 'start' | 'end' | number) => admin.reset(name, to)

test('a reset names an input that has the earlier results', async () => {
  const stage = new Fixture(broker)
  const middle = `${stage.name}-middle`
  const count = () => {
    const app = stage.app()
    app
      .from(stage.input)
      .groupBy((record) => record.text())
      .to(middle)
    app.from(middle).count('totals').to(stage.output)
    return drain(app)
  }
  await stage.words('a')
  await count()
  expect(await reset(stage, 'end')).toEqual([])
  expect(await reset(stage, 'start')).toEqual([expect.stringContaining(`delete '${middle}'`)])
  await remove(stage, `topics/${middle}`)
  expect(await reset(stage, 'start')).toEqual([])
  await count()
  expect(await stage.lines(2)).toEqual(['a 1', 'a 1'])
})

test('a reset names an input that has lost records after the chosen position', async () => {
  const stage = new Fixture(broker)
  const { input: topic } = stage
  const hoursAgo = (hours: number): number => Date.now() - hours * 3_600_000
  for (const hours of [5, 3, 1])
    await stage.log.produce(topic, [{ value: 'a', timestamp: hoursAgo(hours) }])
  await drain(counter(stage))
  expect(await reset(stage, 'start')).toEqual([])
  const brokers = [`127.0.0.1:${broker.kafka.port}`]
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  await admin.fetchTopicOffsets(topic)
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '1' }] })
  await admin.disconnect()
  for (const to of ['start', hoursAgo(6)] as const)
    expect(await reset(stage, to)).toEqual([expect.stringContaining(`'${topic}' no longer has`)])
  for (const to of ['end', hoursAgo(2)] as const) expect(await reset(stage, to)).toEqual([])
})

test('the command warns of a compacted stream at a reset', async () => {
  const stage = new Fixture(broker)
  const table = stage.log.table(stage.input)
  await table.define()
  await table.put('k', 'a')
  await drain(counter(stage))
  const { code, err } = await runCli(['processor', 'reset', stage.name, '--url', stage.url])
  expect([code, err]).toEqual([0, expect.stringMatching(/^warning: '.*-in' is compacted/)])
})
