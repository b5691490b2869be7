// Fills a topic in three phases, one for each schema. The first is archived before it has a table.
// During the others, the broker that writes the table is killed again and again.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { must } from '../../../src/base/assert.ts'
import { readTable } from '../../../src/services/iceberg/core/reader.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers, kafkaOf } from '../cluster/brokers.ts'
import { addressOf } from '../cluster/network.ts'

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '30000' },
    kills: { type: 'string', default: '2' },
    engines: { type: 'string', default: 'duckdb,pyiceberg,spark' },
  },
})
const [rows, kills] = [Number(values.rows), Number(values.kills)]
const WAIT_MS = 600_000
const HTTP = `http://${addressOf(1)}:8080`
const brokers = new Brokers(3)
const bucket = `file://${brokers.directory}/bucket`

/** Runs a Python program of this lane, and returns the JSON that it prints. */
async function python(command: string, script: string, ...args: unknown[]): Promise<unknown> {
  const env = { ...process.env, HOME: brokers.directory, SPARK_LOCAL_IP: '127.0.0.1' }
  const argv = [join(import.meta.dirname, script), ...args.map(String)]
  const options = { env, cwd: brokers.directory }
  const child = spawn(command, argv, { ...options, stdio: ['ignore', 'pipe', 'inherit'] })
  const [output, exit] = await Promise.all([text(child.stdout), once(child, 'exit')])
  if (exit[0] !== 0) throw new Error(`${script} ${args.join(' ')} failed: ${output}`)
  return JSON.parse(output)
}

const client = (...args: unknown[]): Promise<unknown> => {
  const common = [brokers.ids.map(kafkaOf).join(), HTTP]
  return python(process.env['LANE_PYTHON'] ?? '', 'client.py', ...common, ...args)
}

async function boundsOf(topic: string, partition: number): Promise<Record<string, number>> {
  const response = await fetch(`${HTTP}/v1/topics/${topic}/partitions/${partition}`)
  return (await response.json()) as Record<string, number>
}

async function killWriter(round: number): Promise<void> {
  const { image } = await brokers.healthy()
  const { leader } = must(image.topicByName('events')?.partitions.get(0), 'The topic exists')
  await pause((round * 370) % 1500)
  await brokers.stop([leader], 'SIGKILL')
  brokers.start([leader])
  await brokers.healthy()
}

async function untilInTable(name: string): Promise<void> {
  const topic = must((await brokers.healthy()).image.topicByName(name), 'The topic exists')
  const store = await openObjectStore(bucket, {})
  for (const partition of topic.partitions.keys()) {
    const lacking = async (): Promise<string[]> => {
      const { end = Infinity } = await boundsOf(name, partition)
      const next = (await readTable(store, topic.id))?.nextOffsets[partition] ?? 0
      return next >= end ? [] : [`${name}-${partition} is at ${next} of ${end}`]
    }
    await untilNone('the table', lacking, { limitMs: WAIT_MS })
  }
  await store.close()
}

await brokers.run(async () => {
  brokers.settings.push(
    'transaction.state.log.num.partitions=3',
    'log.retention.check.interval.ms=1000',
    'tier.snapshot.interval.ms=1000',
  )
  brokers.start(brokers.ids)
  await brokers.healthy()
  const table = ['iceberg.enable=true', 'iceberg.commit.interval.ms=1000']
  for (const name of ['clicks', 'scattered']) {
    await brokers.createTopic(name, { partitions: 1, replicas: 3 }, ['retention.ms=-1', ...table])
  }
  await brokers.createTopic('events', { partitions: 3, replicas: 3 }, [
    ...['remote.storage.enable=true', 'tier.upload.max.lag.ms=1000', 'segment.bytes=1048576'],
    ...['local.retention.ms=1', 'retention.ms=-1', 'iceberg.snapshot.retention.ms=10000'],
  ])
  const ids = (await client('prepare')) as number[]
  const produce = (phase: number, from: number, to: number): Promise<unknown> =>
    client('produce', ids.join(), phase, Math.round(from * rows), Math.round(to * rows), rows)
  // The newest sealed segment stays on disk.
  for (let step = 0; step < 3; step++) {
    await produce(0, step / 9, (step + 1) / 9)
    await pause(2500)
  }
  const local = async (): Promise<string[]> =>
    ((await boundsOf('events', 0))['localStart'] ?? 0) > 0 ? [] : ['offset 0 is on disk']
  await untilNone('the archive', local, { limitMs: WAIT_MS })
  await brokers.cli(['topic', 'alter', 'events', ...table.flatMap((one) => ['--config', one])])
  const rounds = Math.max(kills, 2)
  for (let round = 0; round < rounds; round++) {
    const at = (done: number): number => (1 + (2 * done) / rounds) / 3
    const producing = produce(round < rounds / 2 ? 1 : 2, at(round), at(round + 1))
    await Promise.all([producing, round < kills && killWriter(round)])
  }
  const expected = JSON.stringify(await client('consume', ids.join()))
  for (const name of ['events', 'clicks', 'scattered']) await untilInTable(name)
  brokers.expectNoDeclaredLoss()
  await brokers.stop(brokers.ids, 'SIGKILL')

  const flags = ['--store', bucket, '--http', '127.0.0.1:8080']
  const gateway = spawn('bin/stratalog', ['gateway', ...flags], { stdio: ['ignore', 'ignore', 2] })
  const ready = (): Promise<string[]> =>
    fetch('http://127.0.0.1:8080/readyz').then(
      () => [],
      () => ['no response'],
    )
  await untilNone('the gateway', ready, { limitMs: WAIT_MS })
  const engines = values.engines.split(',')
  for (const engine of engines) {
    const command = `${process.env['LANE_ENGINES']}/venv/bin/python`
    const found = JSON.stringify(await python(command, 'engines.py', engine))
    if (found !== expected) throw new Error(`${engine} reads ${found}, the consumer ${expected}`)
    brokers.note(`${engine} agrees`)
  }
  gateway.kill()
  return { kills, engines, ...(JSON.parse(expected) as object) }
})
