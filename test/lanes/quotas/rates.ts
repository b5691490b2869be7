// Runs unmodified clients as fast as they can under a default quota for client ids. A rate counts
// the bytes of values over a fixed period that begins after the initial burst.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import { LAUNCHER } from '../../support/launcher.ts'

const RATE = 500_000
const WARM_UP_MS = 5000
const PERIOD_MS = 30_000
const TOLERANCE = 0.1
const VALUE = 'x'.repeat(5000)
const RECORDS = 6000

const bootstrap = process.argv[2] ?? ''
const input = `${VALUE}\n`.repeat(RECORDS)
const children: ChildProcess[] = []
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

const kafkaOf = (clientId: string) =>
  new kafkajs.Kafka({ clientId, brokers: [bootstrap], logLevel: kafkajs.logLevel.NOTHING })

function kcat(clientId: string, words: readonly string[]) {
  const child = spawn('kcat', ['-b', bootstrap, '-X', `client.id=${clientId}`, '-q', ...words])
  children.push(child)
  return child
}

const admin = kafkaOf('admin').admin()
await admin.connect()
await admin.createTopics({ topics: [{ topic: 'full' }] })
execFileSync('kcat', ['-b', bootstrap, '-P', '-t', 'full'], { input })
const quotas = ['producer', 'consumer'].flatMap((side) => ['--add', `${side}_byte_rate=${RATE}`])
execFileSync(LAUNCHER, [
  'quota',
  'alter',
  '--bootstrap',
  bootstrap,
  '--default',
  'client-id',
  ...quotas,
])

/** Starts a client and returns a function that reads its progress in records. */
type Start = (name: string) => Promise<() => Promise<number> | number>

const producing =
  (run: (topic: string) => unknown): Start =>
  async (topic) => {
    await admin.createTopics({ topics: [{ topic }] })
    run(topic)
    return async () => Number((await admin.fetchTopicOffsets(topic))[0]?.high)
  }

const kcatProducer = (acks: number): Start =>
  producing((topic) =>
    kcat(topic, ['-P', '-t', topic, '-X', `acks=${acks}`, '-X', 'batch.size=100000']).stdin.end(
      input,
    ),
  )

const CLIENTS: Readonly<Record<string, Start>> = {
  'librdkafka-producer': kcatProducer(-1),
  'librdkafka-producer-acks-0': kcatProducer(0),
  'kafkajs-producer': producing(async (topic) => {
    const producer = kafkaOf(topic).producer()
    const messages = Array.from({ length: 20 }, () => ({ value: VALUE }))
    await producer.connect()
    for (let sent = 0; sent < RECORDS; sent += messages.length)
      await producer.send({ topic, messages })
  }),
  'librdkafka-consumer': (name) => {
    let records = 0
    kcat(name, ['-C', '-u', '-t', 'full', '-f', '.']).stdout.on(
      'data',
      (dots: Uint8Array) => (records += dots.length),
    )
    return Promise.resolve(() => records)
  },
  'kafkajs-consumer': async (groupId) => {
    let records = 0
    const consumer = kafkaOf(groupId).consumer({ groupId })
    await consumer.connect()
    await consumer.subscribe({ topic: 'full', fromBeginning: true })
    await consumer.run({ eachMessage: () => Promise.resolve(void records++) })
    return () => records
  },
}

await Promise.all(
  Object.entries(CLIENTS).map(async ([name, start]) => {
    const progress = await start(name)
    while ((await progress()) === 0) await sleep(200)
    await sleep(WARM_UP_MS)
    const before = await progress()
    const startMs = performance.now()
    await sleep(PERIOD_MS)
    const bytes = ((await progress()) - before) * VALUE.length
    const share = (1000 * bytes) / (performance.now() - startMs) / RATE
    const verdict = Math.abs(share - 1) <= TOLERANCE ? 'ok  ' : 'FAIL'
    console.log(`${verdict}  ${name}: ${(100 * share).toFixed(1)} % of the quota`)
  }),
)
process.exit(0)
