// Tests `startBroker` as an embedded API: in memory, on disk, with several brokers, and closed
// under load. Leak checks inspect the process's handles, ports and files.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Kafka, logLevel } from 'kafkajs'
import type { Producer } from 'kafkajs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { OperatingError, UsageError } from '../src/base/errors.ts'
import { connect } from '../src/client/client.ts'
import { startBroker } from '../src/main.ts'
import type { RunningBroker, StartBrokerOptions } from '../src/main.ts'
import { suiteFolder } from './support/scratch.ts'

const free = { host: '127.0.0.1', port: 0 }
const main = fileURLToPath(new URL('../src/main.ts', import.meta.url))
const folder = suiteFolder()

const client = (broker: RunningBroker, retries = 5): Kafka =>
  new Kafka({
    brokers: [`${broker.kafka.host}:${broker.kafka.port}`],
    logLevel: logLevel.NOTHING,
    retry: { retries, initialRetryTime: 20 },
  })

async function produce(broker: RunningBroker, topic: string, values: string[]): Promise<void> {
  const producer = client(broker).producer()
  await producer.connect()
  await producer.send({ topic, messages: values.map((value) => ({ value })) })
  await producer.disconnect()
}

async function consume(broker: RunningBroker, topic: string, count: number): Promise<string[]> {
  const consumer = client(broker).consumer({ groupId: `g-${topic}` })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const values: string[] = []
  await new Promise<void>((resolve) => {
    void consumer.run({
      eachMessage: ({ message }) => {
        if (values.push(String(message.value)) === count) resolve()
        return Promise.resolve()
      },
    })
  })
  await consumer.disconnect()
  return values
}

const failure = (options: StartBrokerOptions): Promise<Error> =>
  startBroker({ logLevel: 'silent', ...options }).then(
    async (broker) => {
      await broker.close()
      return new Error('it started')
    },
    (error: unknown) => error as Error,
  )

/** Node lists a closed handle as active until a later event-loop turn. */
const SETTLE = `const settle = async () => {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve))
  return process.getActiveResourcesInfo()
}`

/** Runs a module in a separate process and directory, and parses its output as JSON. */
async function runIsolated(
  source: string,
): Promise<{ readonly result: unknown; readonly files: string[] }> {
  const cwd = await mkdtemp(join(folder, 'alone-'))
  const text = `import { startBroker } from ${JSON.stringify(main)}\n${SETTLE}\n${source}`
  const args = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', text]
  const done = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: 60_000 })
  expect(done.stderr).toBe('')
  expect(done.status).toBe(0)
  return { result: JSON.parse(done.stdout), files: await readdir(cwd) }
}

describe('startBroker() in memory', () => {
  test('serves produce and consume, isolated from a second broker', async () => {
    const brokers = await Promise.all([
      startBroker({ memory: true }),
      startBroker({ memory: true }),
    ])
    expect(brokers[0].kafka.port).not.toBe(brokers[1].kafka.port)
    for (const [i, broker] of brokers.entries()) await produce(broker, 'same', [`of ${String(i)}`])
    const [one, two] = await Promise.all(brokers.map((broker) => consume(broker, 'same', 1)))
    expect([one, two]).toEqual([['of 0'], ['of 1']])
    await Promise.all(brokers.map((broker) => broker.close()))
  })

  test('starts in less than 100 ms once it is warm', async () => {
    // A busy machine delays some starts, so use the fastest.
    let fastest = Infinity
    for (let tries = 0; tries < 40 && fastest >= 100; tries++) {
      const started = performance.now()
      const broker = await startBroker({ memory: true })
      fastest = Math.min(fastest, performance.now() - started)
      await broker.close()
    }
    expect(fastest).toBeLessThan(100)
  })

  test(
    'leaves no handle and no file: the process ends by itself',
    { timeout: 30_000 },
    async () => {
      const { result, files } = await runIsolated(`
      const before = await settle()
      const broker = await startBroker({ memory: true })
      const during = process.getActiveResourcesInfo().length
      await broker.close()
      const after = await settle()
      console.log(JSON.stringify({ before, during, after }))
    `)
      const { before, during, after } = result as Record<string, string[]>
      expect(Number(during)).toBeGreaterThan(before?.length ?? 0)
      expect(after).toEqual(before)
      expect(files).toEqual([])
    },
  )

  test('releases its ports on close, which is idempotent', async () => {
    const broker = await startBroker({ memory: true })
    const closing = broker.close()
    await Promise.all([closing, broker.close()])
    await broker.close()
    for (const { host, port } of [broker.kafka, broker.http]) {
      if (port === 0) continue
      const server = createServer()
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject)
        server.listen(port, host, resolve)
      })
      await new Promise((resolve) => server.close(resolve))
    }
  })

  test('closes promptly after an HTTP consumer stops iterating', async () => {
    const broker = await startBroker({ memory: true })
    const log = connect({ url: `http://127.0.0.1:${broker.http.port}` })
    await log.createTopic('left', { partitions: 1 })
    await log.produce('left', [{ value: 1 }])
    for await (const record of log.consume('left', { from: 'start' })) {
      expect(record.json()).toBe(1)
      break
    }
    // By now `fetch` has opened another connection in advance.
    await new Promise((resolve) => setTimeout(resolve, 500))
    const started = performance.now()
    await broker.close()
    expect(performance.now() - started).toBeLessThan(2_000)
  })

  test('closes in the middle of traffic', async () => {
    const broker = await startBroker({ memory: true })
    const producers = await Promise.all(
      Array.from({ length: 4 }, async () => {
        const producer = client(broker, 0).producer()
        await producer.connect()
        return producer
      }),
    )
    await produce(broker, 'busy', ['first'])
    let sent = 0
    const flood = async (producer: Producer): Promise<void> => {
      for (;;) {
        await producer.send({ topic: 'busy', messages: [{ value: 'x'.repeat(10_000) }] })
        sent++
      }
    }
    const floods = producers.map((producer) => flood(producer).catch(() => 'cut off'))
    while (sent < 20) await new Promise((resolve) => setImmediate(resolve))
    await broker.close()
    expect(await Promise.all(floods)).toEqual(Array(4).fill('cut off'))
    await Promise.all(producers.map((producer) => producer.disconnect()))
  })
})

describe('startBroker() on a directory', () => {
  test('keeps the data from one run to the next', async () => {
    const options = { dataDir: join(folder, 'kept'), kafka: free, http: free } as const
    const values = Array.from({ length: 100 }, (_, i) => `value ${String(i)}`)
    const first = await startBroker({ ...options })
    await produce(first, 'kept', values)
    await first.close()
    const second = await startBroker({ ...options })
    expect(await consume(second, 'kept', 100)).toEqual(values)
    await second.close()
  })

  test('leaves no handle behind, and no lock', { timeout: 30_000 }, async () => {
    const { result } = await runIsolated(`
      const before = await settle()
      const free = { host: '127.0.0.1', port: 0 }
      for (let i = 0; i < 2; i++) {
        const broker = await startBroker({ dataDir: 'd', kafka: free, http: free })
        await broker.close()
      }
      console.log(JSON.stringify({ before, after: await settle() }))
    `)
    const { before, after } = result as Record<string, string[]>
    expect(after).toEqual(before)
  })
})

describe('startBroker() without its directory', () => {
  test('reports the error on close and still releases its ports', async () => {
    const dataDir = join(folder, 'gone')
    // The embedded store would recreate its directory during the removal.
    const settings = { 'remote.log.storage.system.enable': 'false' }
    const options = { dataDir, settings, kafka: free, http: free }
    const broker = await startBroker({ ...options, logLevel: 'silent' })
    await produce(broker, 'orders', ['a'])
    await rm(dataDir, { recursive: true, force: true })
    await writeFile(dataDir, 'no segment can be made here')
    // A write in flight may hit the error first. In that case `failed` reports it.
    const reported = broker.close().then(
      () => broker.failed,
      (error: unknown) => error,
    )
    expect(await reported).toBeInstanceOf(OperatingError)
    const again = await startBroker({ memory: true, kafka: broker.kafka, http: broker.http })
    await again.close()
  })
})

describe('startBroker() rejects', () => {
  test('an unknown setting, with a suggestion', async () => {
    const error = await failure({ memory: true, settings: { 'num.partitons': '2' } })
    expect(error).toBeInstanceOf(UsageError)
    expect(error.message).toContain('did you mean num.partitions?')
  })

  test('an invalid value, and a missing or malformed file', async () => {
    const value = await failure({ memory: true, settings: { 'num.partitions': 'many' } })
    expect(value).toBeInstanceOf(UsageError)
    const absent = await failure({ memory: true, configFile: join(folder, 'none.yaml') })
    expect(absent).toBeInstanceOf(UsageError)
    expect(absent.message).toMatch(
      /^Cannot read the configuration file .*none\.yaml: there is no such file$/,
    )
    const path = join(folder, 'bad.yaml')
    await writeFile(path, 'a: [b')
    expect((await failure({ memory: true, configFile: path })).message).toContain('bad.yaml')
  })

  test('a public address without an opt-in', async () => {
    const error = await failure({ memory: true, kafka: { host: '0.0.0.0', port: 0 } })
    expect(error).toBeInstanceOf(UsageError)
    expect(error.message).toContain('set network.unauthenticated.allow=true')
  })

  test('a port that is taken, and leaves nothing behind', async () => {
    const server = createServer()
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    const dataDir = join(folder, 'taken')
    const error = await failure({ dataDir, kafka: { host: '127.0.0.1', port }, http: free })
    expect(error).toBeInstanceOf(OperatingError)
    expect(error.message).toContain(`127.0.0.1:${String(port)}`)
    await new Promise((resolve) => server.close(resolve))
    const broker = await startBroker({ dataDir, kafka: { host: '127.0.0.1', port }, http: free })
    await broker.close()
  })

  test('a data directory that is locked, belongs to another node, or is a file', async () => {
    const dataDir = join(folder, 'locked')
    const options = { dataDir, kafka: free, http: free } as const
    const broker = await startBroker(options)
    const locked = await failure(options)
    expect(locked).toBeInstanceOf(OperatingError)
    expect(locked.message).toContain(`held by process ${String(process.pid)}`)
    await broker.close()
    const other = await failure({ ...options, nodeId: 7 })
    expect(other).toBeInstanceOf(OperatingError)
    expect(other.message).toContain('belongs to node')
    const file = join(folder, 'file')
    await writeFile(file, '')
    const error = await failure({ ...options, dataDir: file })
    expect(error).toBeInstanceOf(OperatingError)
    expect(error.message).toContain(file)
    expect(existsSync(join(folder, 'data'))).toBe(false)
  })
})

test('the counters of a topic end with it, and start anew with its successor', async () => {
  const broker = await startBroker({ memory: true, logLevel: 'silent' })
  onTestFinished(() => broker.close())
  const url = `http://127.0.0.1:${broker.http.port}`
  const counts = async (): Promise<string[]> =>
    (await (await fetch(`${url}/metrics`)).text()).match(/(?<=produced_records_total)\{.*/g) ?? []
  const log = connect({ url })
  for (const topic of ['kept', 'brief']) await log.produce(topic, [{ value: 1 }, { value: 2 }])
  await fetch(`${url}/v1/topics/brief`, { method: 'DELETE' })
  expect(await counts()).toEqual(['{topic="kept"} 2'])
  await log.produce('brief', [{ value: 3 }])
  expect(await counts()).toEqual(['{topic="kept"} 2', '{topic="brief"} 1'])
})
