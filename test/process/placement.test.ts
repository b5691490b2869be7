// A processor tells when a key of a table can lie in two partitions, and else stays quiet.
import { crc32 } from 'node:zlib'
import { afterAll, expect, test, vi } from 'vitest'
import { startBroker } from '../../src/main.ts'
import type { Processor, Stream } from '../../src/process/process.ts'
import { runCli } from '../support/cli.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

const ROWS = Array.from({ length: 40 }, (_, at) => ({ key: `key-${at}`, value: 'row' }))
const WARNING = expect.stringMatching(/table\(p\d+-in\) can lie in two partitions.*new topic/)

const drain = (app: Processor) => app.step({ budgetMs: 60_000 })

async function stageOf(partitions: number): Promise<Fixture> {
  const stage = new Fixture(broker)
  await stage.log.createTopic(stage.input, { partitions })
  return stage
}

async function grow({ input, log }: Fixture): Promise<void> {
  const flags = ['--partitions', '5', '--bootstrap', `127.0.0.1:${broker.kafka.port}`]
  expect(await runCli(['topic', 'alter', input, ...flags])).toMatchObject({ code: 0 })
  await eventually(() => log.read(input, 4))
}

function copier(stage: Fixture, format: 'text' | 'registry' = 'text'): Processor {
  const app = stage.app()
  app.table(stage.input, { format }).to(stage.output)
  return app
}

test.each<[string, (rows: Stream<unknown>, app: Processor, stage: Fixture) => unknown]>([
  ['an output', (rows, _, { name }) => rows.toTable(`${name}-copy`)],
  ['a regrouped total', (rows) => rows.groupBy(() => 'all').count('n')],
  ['joinRows', (rows) => rows.joinRows('j', rows)],
  ['joinTable', (rows, app, { output }) => app.from(output).joinTable('j', rows)],
])('a table that has grown before %s reads it causes a warning', async (_, build) => {
  const stage = await stageOf(2)
  await stage.log.createTopic(stage.output)
  await stage.log.produce(stage.input, ROWS)
  await grow(stage)
  const app = stage.app()
  build(app.table(stage.input, { format: 'text' }), app, stage)
  await drain(app)
  expect(stage.warnings).toEqual([WARNING])
})

test('a table that grows later causes a warning at each start, until it is replaced', async () => {
  const stage = await stageOf(1)
  await stage.log.produce(stage.input, ROWS)
  await drain(copier(stage))
  expect(stage.warnings).toEqual([])
  await grow(stage)
  await drain(copier(stage))
  const worker = stage.start(copier(stage))
  await eventually(() => expect(stage.warnings).toEqual([WARNING, WARNING]))
  await worker.stop()
  await fetch(`${stage.url}/v1/topics/${stage.input}`, { method: 'DELETE' })
  await stage.log.createTopic(stage.input, { partitions: 5 })
  await stage.log.produce(stage.input, ROWS)
  await drain(copier(stage))
  expect(stage.warnings).toEqual([WARNING, WARNING, expect.stringMatching(/made anew/)])
})

test('a stream may grow, and so may a table without rows', async () => {
  const [stream, table] = [await stageOf(2), await stageOf(2)]
  await stream.log.produce(stream.input, ROWS)
  await drain(copier(table))
  await Promise.all([stream, table].map(grow))
  await table.log.produce(table.input, ROWS)
  await Promise.all([stream.counter(), copier(table)].map(drain))
  expect([stream.warnings, table.warnings]).toEqual([[], []])
})

/** FNV-1a as a signed number, from the test vectors of its authors. */
const FNV = { a: 0xe40c292c | 0, b: 0xe70c2de5 | 0, foo: 0xa9f37ed7 | 0, foobar: 0xbf9cf968 | 0 }

test.each([
  ['librdkafka', ROWS.map(({ key }) => ({ key, partition: crc32(key) % 7 }))],
  ['Sarama', Object.entries(FNV).map(([key, hash]) => ({ key, partition: Math.abs(hash % 7) }))],
])('the partitioner of %s causes a warning only beside another', async (_, records) => {
  const stage = await stageOf(7)
  await stage.log.produce(stage.input, records)
  await drain(copier(stage))
  expect(stage.warnings).toEqual([])
  await stage.log.produce(stage.input, ROWS)
  await drain(copier(stage))
  expect(stage.warnings).toEqual([WARNING])
})

test.each([false, true])('encoded keys are judged by their bytes, grown: %s', async (grows) => {
  const stage = await stageOf(3)
  for (const part of ['key', 'value']) {
    const [headers, body] = [{ 'content-type': 'application/json' }, '{"schema":"\\"string\\""}']
    const url = `${stage.url}/subjects/${stage.input}-${part}/versions`
    await fetch(url, { method: 'POST', headers, body })
  }
  const records = ROWS.map(({ key, value }) => ({ key: JSON.stringify(key), value }))
  await stage.log.produce(stage.input, records, { schema: 'latest', keySchema: 'latest' })
  if (grows) await grow(stage)
  expect(await drain(copier(stage, 'registry'))).toMatchObject({ written: ROWS.length })
  expect(stage.warnings).toEqual(grows ? [WARNING] : [])
})
