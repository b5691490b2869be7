// Runs a broker process on each runtime with Kafka clients and the command line. Acknowledged
// records must survive `kill -9`, and SIGTERM must give exit code 0.
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { services } from '../src/cli/wiring.ts'
import { Queue } from '../src/client/client.ts'
import { startProcess, type BrokerProcess } from './support/broker-process.ts'
import { runCli } from './support/cli.ts'
import { suiteFolder } from './support/scratch.ts'

const folder = suiteFolder()

const start = (runtime: string, dataDir: string, more: object = {}): Promise<BrokerProcess> =>
  startProcess(dataDir, { env: { STRATALOG_RUNTIME: runtime, ...more } })

const kafkaOf = ({ bootstrap }: BrokerProcess): Kafka =>
  new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING, retry: { initialRetryTime: 50 } })

const queueOf = ({ http }: BrokerProcess): Queue =>
  new Queue({ url: `http://${http}`, topic: 'library', group: 'workers' })

const values = Array.from({ length: 200 }, (_, i) => `value ${String(i)} ${'x'.repeat(i)}`)

async function produceAsLibrary(broker: BrokerProcess): Promise<void> {
  const producer = kafkaOf(broker).producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (let i = 0; i < values.length; i += 50) {
    const messages = values.slice(i, i + 50).map((value) => ({ value }))
    await producer.send({ topic: 'library', messages })
  }
  await producer.disconnect()
}

/** Reads to the end as the group's only member, which commits what it read. */
async function consumeAsGroup(broker: BrokerProcess, groupId: string): Promise<string[]> {
  const consumer = kafkaOf(broker).consumer({ groupId, sessionTimeout: 10_000 })
  await consumer.connect()
  await consumer.subscribe({ topic: 'library', fromBeginning: true })
  const read: string[] = []
  await new Promise<void>((resolve) => {
    void consumer.run({
      eachMessage: ({ message }) => {
        if (read.push(String(message.value)) === values.length) resolve()
        return Promise.resolve()
      },
    })
  })
  await consumer.disconnect()
  return read
}

/** All bytes but the line feed, which ends a record, in records of many lengths. */
function binaryLines(): Uint8Array {
  const bytes = Uint8Array.from({ length: 60_000 }, (_, i) => (i * 7 + (i >> 8)) & 0xff)
  return bytes.map((byte, i) => (i === bytes.length - 1 ? 10 : byte === 10 && i % 3 ? 11 : byte))
}

describe.each(['node', 'deno', 'bun'])('a broker on %s', (runtime) => {
  test(
    'serves clients, survives kill -9 with all it acknowledged, and ends by SIGTERM',
    { timeout: 240_000 },
    async () => {
      const dataDir = join(folder, runtime)
      const first = await start(runtime, dataDir)
      const health = await fetch(`http://${first.http}/readyz`)
      expect([health.status, await health.text()]).toEqual([200, expect.any(String)])
      await produceAsLibrary(first)
      expect(await consumeAsGroup(first, 'readers')).toEqual(values)

      const at = ['--bootstrap', first.bootstrap]
      const create = ['topic', 'create', 'bytes', '--partitions', '2', ...at]
      expect(await runCli(create, { services })).toMatchObject({ code: 0, err: '' })
      const bytes = binaryLines()
      for (const codec of ['none', 'zstd']) {
        const args = ['produce', 'bytes', '--partition', '0', '--compression', codec, ...at]
        expect(await runCli(args, { services, input: [bytes] })).toMatchObject({
          code: 0,
          err: '',
        })
      }
      const whole = Buffer.concat([bytes, bytes])
      const consume = ['consume', 'bytes', '--partition', '0', '--until-end']
      const read = await runCli([...consume, ...at], { services })
      expect(Buffer.compare(read.bytes, whole)).toBe(0)

      // A thread validates this batch, and logs an error if it cannot.
      const large = ['produce', 'bytes', '--partition', '1', '--compression', 'gzip', ...at]
      const lines = [Buffer.from(`${'x'.repeat(500_000)}\n`)]
      expect(await runCli(large, { services, input: lines })).toMatchObject({ code: 0, err: '' })

      const jobs = await queueOf(first).receive({ limit: 50 })
      expect(jobs.map((job) => job.text())).toEqual(values.slice(0, 50))
      const queue = queueOf(first)
      await Promise.all(jobs.slice(1).map((job) => queue.acknowledge(job)))

      await first.end('SIGKILL')
      expect(first.child.signalCode).toBe('SIGKILL')
      expect(first.said()).not.toContain('worker thread failed')
      const second = await start(runtime, dataDir)
      const again = await runCli([...consume, '--bootstrap', second.bootstrap], { services })
      expect(Buffer.compare(again.bytes, whole)).toBe(0)
      expect(await consumeAsGroup(second, 'others')).toEqual(values)
      const rest = await queueOf(second).receive({ limit: 1000, waitMs: 10_000 })
      expect(rest.map((job) => job.text())).toEqual(values.toSpliced(1, 49))
      const described = await runCli(
        ['group', 'describe', 'readers', '--json', '--bootstrap', second.bootstrap],
        { services },
      )
      expect(described.out).toContain(`"lag": 0`)

      expect(await second.end('SIGTERM')).toBe(0)
      expect(second.child.signalCode).toBeNull()
    },
  )
})

test('A running broker saves its compile cache, so that it starts fast after a kill', async () => {
  const cache = join(folder, 'compiled')
  const broker = await start('node', join(folder, 'cold'), { NODE_COMPILE_CACHE: cache })
  onTestFinished(async () => void (await broker.end('SIGKILL')))
  const saved = async (): Promise<number> => (await readdir(cache, { recursive: true })).length
  await expect.poll(saved).toBeGreaterThan(1000)
})
