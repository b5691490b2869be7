// Runs `txn` and the commands that read records against real brokers, with a KafkaJS producer. The
// tests share one cluster, whose transactions have a single coordinator without a second replica.
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel, Partitioners, type Producer, type Transaction } from 'kafkajs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { services } from '../../../src/cli/wiring.ts'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { runCli, type RunOptions } from '../../support/cli.ts'
import { suiteFolder } from '../../support/scratch.ts'

const ANY_PORT = { host: '127.0.0.1', port: 0 }
const PATIENT = { timeout: 30_000, interval: 100 }
const COMMITTED = 'consume orders --partition 0 --until-end --isolation committed'

const root = suiteFolder()
const brokers = new Map<number, RunningBroker>()
const producers: Producer[] = []
const addresses = (): string[] =>
  [...brokers.values()].map(({ kafka }) => `127.0.0.1:${kafka.port}`)

const cli = (line: string, options: RunOptions = {}) =>
  runCli([...line.split(' '), '--bootstrap', addresses().join()], { services, ...options })

/** Runs a command, checks its exit code, and returns all that it printed. */
async function exits(code: number, line: string): Promise<string> {
  const { out, err, ...result } = await cli(line)
  expect(result.code, `${line}\n${out}${err}`).toBe(code)
  return out + err
}

const rows = async (line: string) =>
  JSON.parse(await exits(0, `${line} --json`)) as Record<string, number | string | null>[]

/** Opens a transaction with one record in each partition of `orders`. */
async function open(transactionalId: string, value: string): Promise<Transaction> {
  const kafka = new Kafka({ brokers: addresses(), logLevel: logLevel.NOTHING })
  const createPartitioner = Partitioners.DefaultPartitioner
  const producer = kafka.producer({ transactionalId, createPartitioner })
  producers.push(producer)
  await producer.connect()
  const transaction = await producer.transaction()
  const messages = [0, 1].map((partition) => ({ partition, value }))
  await transaction.send({ topic: 'orders', messages })
  return transaction
}

beforeAll(async () => {
  for (const nodeId of [1, 2, 3]) {
    const first = brokers.get(1)?.internal ?? null
    const broker = await startBroker({
      nodeId,
      dataDir: join(root, String(nodeId)),
      kafka: ANY_PORT,
      http: ANY_PORT,
      internal: ANY_PORT,
      ...(first !== null && { join: [first] }),
      logLevel: 'silent',
      settings: {
        'journal.file.bytes': String(2 ** 22),
        'cache.bytes': String(2 ** 24),
        'disk.reserve.bytes': '0',
        'remote.log.storage.system.enable': 'false',
        'broker.session.timeout.ms': '10000',
        'offsets.topic.num.partitions': '1',
        'transaction.state.log.num.partitions': '1',
        'transaction.state.log.replication.factor': '1',
        'transaction.state.log.min.isr': '1',
      },
    })
    brokers.set(nodeId, broker)
  }
  await exits(0, 'topic create orders --partitions 2 --replicas 3')
}, 60_000)

afterAll(async () => {
  await Promise.all(producers.map((producer) => producer.disconnect()))
  await Promise.all([...brokers.values()].map((broker) => broker.close()))
}, 60_000)

test.each([
  'txn abort',
  'txn abort app --topic orders',
  'txn abort --topic orders --partition 0',
  'txn abort --topic orders --partition 0 --producer x',
  'txn list --partition 0',
  'txn list --all --hanging',
  'txn list --topic orders --partition 2',
])('%s is a usage error', async (line) => {
  await exits(2, line)
})

test('an operator finds the producer that blocks a reader, and aborts it', async () => {
  expect(await exits(0, 'txn list')).toBe('no transaction is open\n')
  const stuck = await open('stuck', 'aborted')
  await (await open('fine', 'kept')).commit()
  await expect.poll(() => rows('txn list'), PATIENT).toMatchObject([{ id: 'stuck' }])
  expect(await rows('txn list --all')).toMatchObject([
    { id: 'fine', state: 'CompleteCommit', openMs: null },
    { id: 'stuck', state: 'Ongoing', timeoutMs: 60_000 },
  ])
  expect(await exits(0, 'txn describe stuck')).toMatch(/partitions: +orders-0,orders-1/)
  expect(await rows('txn list --topic orders --partition 1')).toMatchObject([
    { partition: 1, from: 0, id: 'stuck', state: 'Ongoing' },
  ])
  expect(await rows('txn list --hanging')).toEqual([])
  const stop = new AbortController()
  const { out, err } = await cli('consume orders --isolation committed', {
    stopped: stop.signal,
    onErr: () => stop.abort(),
  })
  expect(out).toBe('')
  expect(err).toContain("an open transaction in orders-0; see 'stratalog txn list --topic orders'")

  expect(await exits(0, 'txn abort stuck')).toContain('fenced the producer of stuck')
  expect(await exits(0, COMMITTED)).toBe('kept\n')
  await expect(stuck.commit()).rejects.toThrow()
  expect(await exits(0, 'txn abort stuck')).toBe('stuck has no open transaction\n')
  expect(await exits(1, 'txn abort other')).toContain('There is no transactional id other')
})

test('markers are no records and no lag', async () => {
  expect(await exits(0, 'consume orders --partition 0 --until-end')).toBe('aborted\nkept\n')
  expect(await exits(0, `${COMMITTED} --group g`)).toBe('kept\n')
  expect(await rows('group describe g')).toMatchObject({ lag: 0, partitions: [{ committed: 4 }] })
})

test('an abort by partition ends a live transaction in all its partitions', async () => {
  await open('live', 'aborted')
  const [{ producer } = {}] = await rows('txn list')
  const abort = `txn abort --topic orders --partition 0 --producer ${String(producer)}`
  expect(await exits(0, abort)).toContain('fenced the producer of live')
  expect(await rows('txn list --topic orders')).toEqual([])
  expect(await exits(0, abort)).toContain('has no open transaction in orders-0')
})

test('an abort without a coordinator needs --force, and dump shows the markers', async () => {
  await open('lost', 'aborted')
  const id = Number((await rows('txn list'))[0]?.['coordinator'])
  await expect
    .poll(
      async () => (await cli('cluster status')).out.match(/voter|controller$|controller /gm),
      PATIENT,
    )
    .toHaveLength(3)
  await must(brokers.get(id), 'The coordinator runs').close()
  brokers.delete(id)
  const advice = /txn abort .*/g
  const commands = (await exits(0, 'txn list --topic orders')).match(advice) ?? []
  expect(commands).toHaveLength(2)
  for (const command of commands) {
    expect(await exits(3, command)).toContain('add --force')
    expect(await exits(0, `${command} --force`)).toContain('aborted the hanging transaction')
  }
  expect(await rows('txn list --topic orders')).toEqual([])
  expect(await exits(0, COMMITTED)).toBe('kept\n')
  const dumps = await Promise.all(
    globSync(`${root}/${id}/**/*.seg`).map((file) => runCli(['dump', file], { services })),
  )
  const dumped = dumps.map(({ out }) => out).join()
  for (const outcome of ['commit', 'abort']) expect(dumped).toMatch(RegExp(`marker\\W+${outcome}`))
})
