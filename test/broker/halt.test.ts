// A failed assertion halts the broker, wherever it is thrown and whoever catches it. Each test
// plants one in production code.
import { spawn } from 'node:child_process'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { AssertionError, assert } from '../../src/base/assert.ts'
import { Partitions } from '../../src/broker/partitions/partitions.ts'
import { HealthProbes } from '../../src/broker/health/probes.ts'
import { PartitionLog } from '../../src/log/partition/partition-log.ts'
import { LogStore } from '../../src/log/store/log-store.ts'
import { startBroker } from '../../src/main.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { testFolder } from '../support/scratch.ts'
import { Client, BrokerFixture, batchOf, valuesIn } from './fixture.ts'
import { Api, createTopic, fetch as fetchRecords, produce } from './requests.ts'

const planted = (): never => {
  throw new AssertionError('Planted')
}

function swallowed(): void {
  try {
    assert(false, 'Planted')
  } catch {
    // A careless error boundary.
  }
}

/** Runs `bug` after the next append, so that the log is half updated. */
function plantInAppend(bug: () => void): void {
  const original = Reflect.get(PartitionLog.prototype, 'append') as (...all: unknown[]) => never
  vi.spyOn(PartitionLog.prototype, 'append').mockImplementationOnce(function (
    this: PartitionLog,
    ...all
  ) {
    const result = original.apply(this, all)
    bug()
    return result
  })
}

const filesOf = (directory: string): Map<string, string> =>
  new Map(
    fs
      .readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && /\.(seg|tail)$/.test(entry.name))
      .map((entry) => path.join(entry.parentPath, entry.name))
      .map((file) => [file, fs.readFileSync(file, 'latin1')]),
  )

afterEach(() => vi.restoreAllMocks())

test.each([
  ['thrown', planted],
  ['swallowed', swallowed],
])('An assertion %s in an append is neither acknowledged nor flushed', async (_, bug) => {
  const lab = await BrokerFixture.disk({}, 'silent')
  try {
    const client = await lab.client()
    const bystander = await lab.client()
    const topic = await createTopic(client, { name: 'orders' })
    await produce(client, topic, batchOf(['kept']))
    const before = filesOf(lab.directory ?? '')
    plantInAppend(bug)
    await expect(produce(client, topic, batchOf(['half']))).rejects.toThrow('closed')
    expect(await lab.broker.failed).toMatchObject({ name: 'AssertionError', message: 'Planted' })
    await bystander.closed
    await lab.broker.close()
    expect(filesOf(lab.directory ?? '')).toEqual(before)
    const meta = fs.readFileSync(path.join(lab.directory ?? '', 'meta.json'), 'utf8')
    expect(JSON.parse(meta)).toMatchObject({ clean: false })
    const { records } = await fetchRecords(await lab.restart(), topic, 0)
    expect(valuesIn(records)).toEqual(['kept'])
  } finally {
    await lab.close()
  }
})

test('An assertion behind an HTTP route fails the request and closes the broker', async () => {
  const lab = await BrokerFixture.disk({}, 'silent')
  try {
    const url = `http://127.0.0.1:${lab.broker.http.port}`
    vi.spyOn(HealthProbes.prototype, 'whyNotStop').mockImplementation(() => {
      swallowed()
      return Promise.resolve(null)
    })
    expect((await fetch(`${url}/stopz`)).status).toBe(500)
    expect((await lab.broker.failed).message).toBe('Planted')
    await vi.waitFor(() => expect(fetch(`${url}/healthz`)).rejects.toThrow(), 30_000)
  } finally {
    await lab.close()
  }
})

test('An assertion in a background task stops a broker whose log never closes', async () => {
  const broker = await startBroker({ memory: true, logLevel: 'silent' })
  const client = await Client.connect(broker.kafka)
  await createTopic(client, { name: 'orders' })
  vi.spyOn(LogStore.prototype, 'removeTopic').mockImplementation(planted)
  const close = vi.spyOn(LogStore.prototype, 'close').mockReturnValue(new Promise(() => undefined))
  client.call(Api.deleteTopics, 5, { topicNames: ['orders'] }).catch(() => undefined)
  expect((await broker.failed).message).toBe('Planted')
  await broker.close()
  const [store] = close.mock.contexts as LogStore[]
  close.mockRestore()
  await store?.close().catch(() => undefined)
})

test('An assertion during the start fails it', async () => {
  vi.spyOn(Partitions.prototype, 'start').mockImplementation(swallowed)
  await expect(startBroker({ memory: true, logLevel: 'silent' })).rejects.toThrow('Planted')
})

test('An assertion during the shutdown prevents the clean mark', async () => {
  const lab = await BrokerFixture.disk({}, 'silent')
  vi.spyOn(Partitions.prototype, 'leave').mockImplementation(() => {
    swallowed()
    return Promise.resolve()
  })
  await expect(lab.broker.close()).rejects.toThrow('Planted')
  const meta = fs.readFileSync(path.join(lab.directory ?? '', 'meta.json'), 'utf8')
  fs.rmSync(lab.directory ?? '', { recursive: true })
  expect(JSON.parse(meta)).toMatchObject({ clean: false })
})

test('An exception in a timer is reported and does not crash the embedding program', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const machine = cluster.machine(1)
    machine.broker.store?.clock.after(5, () => {
      throw new TypeError('Planted')
    })
    await cluster.until(() => machine.state === 'down')
    expect(machine.failure?.message).toBe('Planted')
  }))

test.each(['leader', 'follower'])('The cluster survives an assertion in a %s', (role) =>
  SimCluster.run({}, async (cluster) => {
    const topic = await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]] })
    await cluster.client.produce(topic, ['a'])
    const machine = cluster.machine(role === 'leader' ? 1 : 2)
    const { broker } = machine
    cluster.buggyId = machine.id
    // The machine would end the process in the next turn. The halt alone must be enough.
    machine.kill = () => undefined
    swallowed()
    const before = machine.files.list().map((file) => machine.files.read(file))
    await cluster.client.produce(topic, ['b'])
    await cluster.until(() => !cluster.machine(3).broker.member.image().isLive(machine.id))
    expect(await cluster.client.readAll(topic)).toMatchObject([{ value: 'a' }, { value: 'b' }])
    await broker.close()
    const isSame = (file: string, i: number): boolean =>
      Buffer.compare(machine.files.read(file), before[i] ?? new Uint8Array(0)) === 0
    expect(machine.files.list().every(isSame)).toBe(true)
  }),
)

test('The process exits with 1, although a timer is left', async () => {
  const directory = testFolder()
  const source = (file: string): string => new URL(`../../src/${file}`, import.meta.url).href
  const plant = `import { AssertionError } from '${source('base/assert.ts')}'
    setInterval(() => {}, 1000)
    process.on('SIGUSR2', () => new AssertionError('Planted'))`
  const child = spawn(process.execPath, [
    ...['--import', `data:text/javascript,${encodeURIComponent(plant)}`],
    ...[new URL(source('cli/main.ts')).pathname, 'start', '--data-dir', directory],
    ...['--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0'],
  ])
  try {
    let said = ''
    child.stderr.on('data', (chunk) => (said += String(chunk)))
    child.stdout.once('data', () => child.kill('SIGUSR2'))
    expect(await new Promise((resolve) => child.once('close', resolve))).toBe(1)
    expect(said).toContain('broker halted by a bug')
  } finally {
    child.kill('SIGKILL')
  }
})
