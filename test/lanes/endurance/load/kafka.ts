// Runs the clients of kafka.py, and passes their reports to the tally.
import { spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { BOOTSTRAP } from '../fixture.ts'
import type { Load } from './load.ts'

type Line =
  | { kind: 'acknowledged'; topic: string; counts: Record<string, number>; latenciesMs: number[] }
  | { kind: 'read'; runs: [topic: string, stream: string, from: number, to: number][] }
  | { kind: 'count'; name: string }
  | { kind: 'held' }

const WRITERS = 3
const READ_TOPICS = ['events', 'debits', 'invoices', 'clicks', 'credits']

/** Starts the clients. They end with the load. */
export function startKafkaClients(load: Load): void {
  const { site, tally, signal } = load
  const settings = {
    'bootstrap.servers': BOOTSTRAP,
    'security.protocol': 'SASL_SSL',
    'ssl.ca.location': site.path('east/ca.crt'),
    'sasl.mechanism': 'SCRAM-SHA-256',
    'sasl.username': 'shop',
    'sasl.password': site.password,
  }
  const words = [join(import.meta.dirname, 'kafka.py'), JSON.stringify(settings)]
  const log = openSync(site.path('librdkafka.txt'), 'a')
  const child = spawn(process.env['LANE_PYTHON'] ?? '', words, { stdio: ['pipe', 'pipe', log] })
  closeSync(log)
  signal.addEventListener('abort', () => child.kill('SIGKILL'))
  child.on('exit', () => {
    if (!signal.aborted) throw new Error('The Kafka clients have failed: see librdkafka.txt')
  })
  for (const topic of READ_TOPICS) tally.reading('Kafka', topic)
  load.writers += WRITERS
  load.onHold = (isHeld) => {
    if (!isHeld) load.writers += WRITERS
    child.stdin?.write(isHeld ? 'hold\n' : 'go\n')
  }
  createInterface({ input: child.stdout as NodeJS.ReadableStream }).on('line', (text) => {
    const line = JSON.parse(text) as Line
    if (line.kind === 'held') load.writers--
    else if (line.kind === 'count') load.count(line.name)
    else if (line.kind === 'read') {
      for (const [topic, ...run] of line.runs) tally.reading('Kafka', topic).seeRun(...run)
    } else {
      for (const [stream, count] of Object.entries(line.counts))
        tally.acknowledged.set(stream, count)
      for (const ms of line.latenciesMs) load.observe(line.topic, ms)
    }
  })
}
