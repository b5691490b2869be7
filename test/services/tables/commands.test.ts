// Runs the table commands against a real broker.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { runCli, type RunOptions } from '../../support/cli.ts'

let broker: RunningBroker

beforeAll(async () => {
  broker = await startBroker({ memory: true })
}, 60_000)
afterAll(() => broker.close())

const run = (line: string, options?: RunOptions) =>
  runCli(['table', ...line.split(' '), '--url', `http://127.0.0.1:${broker.http.port}`], options)

async function out(line: string, options?: RunOptions): Promise<string> {
  const outcome = await run(line, options)
  expect([outcome.code, outcome.err]).toEqual([0, ''])
  return outcome.out
}

it('manages a table and its keys', async () => {
  await out('create t --partitions 1 --history 1h --index n=$.n')
  expect(await out('list')).toMatch(/^t +1 +1 +ordered +n$/m)
  expect(await out('put t a {"n":12345678901234567890}')).toBe('revision 0\n')
  await out('put t ..', { input: [Uint8Array.of(255)] })
  expect([...(await run('get t ..')).bytes]).toEqual([255])
  expect(await out('increment t c --by 9007199254740993')).toBe('9007199254740993\n')
  expect(await out('scan t --limit 2')).toBe(
    '..\t1\t{"base64":"/w=="}\na\t0\t{"n":12345678901234567890}\n',
  )
  expect(await run('put t a x --if-absent')).toMatchObject({ code: 3, out: '' })
  await out('put t a {"n":1,"m":2} --if-revision 0')
  expect(await out('index t --add m=$.m --remove n')).toMatch(/^INDEX +PATH\nm +\$\.m\n$/)
  await expect.poll(async () => (await run('query t {"m":2} --count')).out).toBe('1\n')
  expect(JSON.parse(await out('query t {"m":2} --json'))).toMatchObject({ key: 'a', revision: 3 })
  expect(await out('describe t')).toMatch(/keys: +3\n/)
  await out('delete t a')
  expect((await run('get t a')).code).toBe(3)
  expect(await out('history t a --descending --limit 1')).toBe('a\t4\tdeleted\n')
  const stop = new AbortController()
  const watching = { stopped: stop.signal, onOut: () => stop.abort() }
  expect(await out('watch t --prefix c', watching)).toBe('c\t2\t9007199254740993\n')
  await out('drop t')
  const advice = expect.stringContaining('stratalog table create t') as string
  expect(await run('get t a')).toMatchObject({ code: 1, err: advice })
}, 60_000)

it('create fails for a topic whose keys are in the wrong partitions', async () => {
  const kafka = (line: string, options?: RunOptions) =>
    runCli([...line.split(' '), '--bootstrap', `127.0.0.1:${broker.kafka.port}`], options)
  await kafka('topic create old --partitions 2 --config cleanup.policy=compact')
  for (const n of [0, 1]) await kafka(`produce old --key k --partition ${n}`, { input: ['v\n'] })
  const problem = expect.stringContaining('the key at offset 0 of partition') as string
  expect(await run('create old')).toMatchObject({ code: 3, out: '', err: problem })
}, 60_000)

it('asks for --url instead of guessing the HTTP port of other brokers', async () => {
  const { code, err } = await runCli([
    'table',
    'list',
    '--bootstrap',
    `127.0.0.1:${broker.kafka.port}`,
  ])
  expect([code, err]).toEqual([2, expect.stringContaining('--url')])
})

it('index keeps the indexes that others add meanwhile', async () => {
  await out('create many --partitions 1')
  const names = ['a', 'b', 'c']
  await Promise.all(names.map((name) => out(`index many --add ${name}=$.${name}`)))
  const { indexes } = JSON.parse(await out('describe many --json')) as { indexes: object }
  expect(Object.keys(indexes).sort()).toEqual(names)
})

it('create says that a new time to live does not reach counters', async () => {
  await out('create hits --partitions 1 --ttl 1h')
  await out('increment hits a')
  expect((await run('create hits --ttl 0')).err).toContain('existing counters')
})
