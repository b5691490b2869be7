// One processor of worker.ts: its inputs, its worker processes, and what the broker shows of it.
import { ok } from 'node:assert'
import { fork } from 'node:child_process'
import { join } from 'node:path'
import { connect, type Log, type LogRecord, type NewRecord } from '../../../src/client/client.ts'
import { Processors } from '../../../src/process/admin.ts'
import type { Message } from '../../../src/process/core/shuffle.ts'
import type { ProcessorOptions } from '../../../src/process/process.ts'
import { SUFFIX, shuffleTopicOf, stateTopicOf } from '../../../src/process/runtime/layout.ts'
import { untilNone } from '../../support/wait.ts'
import type { Launch } from './worker.ts'

const TASKS = 4
const PARTITIONS = 3
const PART_RECORDS = 48
const STREAMS = ['clicks', 'orders', 'payments']
const WAIT_MS = 30_000
/** The start of a window, and recent enough for retention. */
const START_MS = Math.floor(Date.now() / 25_000) * 25_000 - 3_600_000
/** The number of results in each output after all five parts. */
const OUTPUTS = {
  totals: 241,
  regrouped: 241,
  windows: 50,
  paid: 240,
  billed: 240,
  bills: 50,
  counted: 240,
  dated: 240,
  reminders: 245,
  quoted: 240,
}

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const textOf = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()

/** Timestamps are left out, because those of a total depend on the order of arrival. */
const lineOf = ({ key, value, headers }: LogRecord): string =>
  [key, value, ...headers.map(([, bytes]) => bytes)].map(textOf).join(' ')

/** The sorted results of each output. */
export type Results = Record<string, string[]>

/** A worker process. */
export interface Worker {
  /** Its warnings. */
  readonly messages: readonly string[]
  /** Makes the reads of a topic's partition hang, or of all partitions. */
  stall(topic: string, partition?: number): Promise<void>
  stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void>
}

/** A processor and its topics, whose names all start with `name`. */
export class Fixture {
  readonly name: string
  readonly url: string
  readonly #log: Log
  readonly #note: (text: string) => void

  constructor(name: string, url: string, note: (text: string) => void) {
    this.name = name
    this.url = url
    this.#log = connect({ url })
    this.#note = note
  }

  /** Creates the inputs and their schemas. */
  async create(): Promise<void> {
    for (const input of [...STREAMS, 'customers', 'avro'])
      await this.#log.createTopic(`${this.name}-${input}`, { partitions: PARTITIONS })
    for (const output of Object.keys(OUTPUTS))
      await this.#log.createTopic(`${this.name}-${output}`, { partitions: 1 })
    for (const [side, type] of Object.entries({ key: 'string', value: 'int' })) {
      const response = await fetch(`${this.url}/subjects/${this.name}-avro-${side}/versions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ schema: JSON.stringify(type) }),
      })
      ok(response.ok, await response.text())
    }
  }

  /** Writes one of five parts: a record for each second, in order in each partition. */
  async write(part: number): Promise<void> {
    const seconds = range(PART_RECORDS).map((at) => part * PART_RECORDS + at)
    const recordOf = (second: number, laterMs = 0): NewRecord => ({
      key: `k${second % 5}`,
      value: second,
      partition: second % PARTITIONS,
      timestamp: START_MS + 1000 * second + laterMs,
    })
    const timestamp = START_MS + 1000 * part * PART_RECORDS - 1
    const rows = range(5).map((at) => ({ key: `k${at}`, value: { part }, timestamp }))
    const all = seconds.map((second) => recordOf(second))
    const payments = seconds.filter((second) => second % 5 !== part)
    await this.#log.produce(`${this.name}-customers`, rows)
    // The first record after the upgrade is late, unless the window's time was lost.
    await this.#log.produce(`${this.name}-clicks`, part === 3 ? [recordOf(0), ...all] : all)
    await this.#log.produce(`${this.name}-orders`, all)
    await this.#log.produce(
      `${this.name}-payments`,
      payments.map((second) => recordOf(second, 500)),
    )
    await this.#log.produce(`${this.name}-avro`, all, { schema: 'latest', keySchema: 'latest' })
  }

  /** Moves the time of some partitions past all windows and timers. */
  async close(partitions: readonly number[] = range(PARTITIONS)): Promise<void> {
    const timestamp = START_MS + 600_000
    const records = partitions.map((partition) => ({ value: 0, partition, timestamp }))
    for (const input of STREAMS) await this.#log.produce(`${this.name}-${input}`, records)
    await this.#log.produce(`${this.name}-customers`, records, { key: 'nobody' })
  }

  /** Starts a worker. If that exits by itself, the lane fails. */
  start(root: string, mode: Launch['mode'], more: Partial<ProcessorOptions>): Worker {
    const options = { name: this.name, url: this.url, tasks: TASKS, leaseMs: 3000, ...more }
    const launch: Launch = { root, mode, options }
    const child = fork(join(import.meta.dirname, 'worker.ts'), [JSON.stringify(launch)])
    const messages: string[] = []
    child.on('message', (text: string) => {
      messages.push(text)
      this.#note(`${this.name} ${child.pid}: ${text}`)
    })
    const exit = new Promise<void>((resolve) =>
      child.on('exit', (code, signal) => {
        ok(child.killed && !code, `A worker of ${this.name} exited with ${code ?? signal}`)
        resolve()
      }),
    )
    return {
      messages,
      stall(topic, partition) {
        const part = `/${topic}/partitions/${partition ?? ''}`
        child.send(part)
        return untilNone('a stall', () => (messages.includes(`stalls ${part}`) ? [] : [part]))
      },
      stop(signal) {
        child.kill(signal)
        return exit
      },
    }
  }

  /** Waits until so many workers hold tasks, and the streams are read. */
  read(workers = 0): Promise<void> {
    const all = new Processors({ url: this.url })
    const pending = async (): Promise<string[]> => {
      const { inputs, tasks } = await all.describe(this.name)
      const behind = inputs.filter(({ topic, lag }) => lag !== 0 && !topic.endsWith('customers'))
      const holders = new Set(tasks.flatMap(({ worker }) => worker ?? []))
      return [...behind.map(({ topic }) => topic), ...(holders.size < workers ? ['a worker'] : [])]
    }
    return this.wait('the inputs', () => pending().catch((error: unknown) => [String(error)]))
  }

  /** Waits until the streams are read, and no record is under way. */
  async rest(workers = 0): Promise<void> {
    await this.read(workers)
    await this.wait('the shuffle', () => this.underWay())
  }

  /** Like `until`, with a shorter limit. */
  wait(what: string, pending: Parameters<typeof untilNone>[1]): Promise<void> {
    return untilNone(`${what} of ${this.name}`, pending, { limitMs: WAIT_MS })
  }

  /** Returns the steps to which records are under way between tasks. */
  async underWay(): Promise<string[]> {
    const topic = shuffleTopicOf(this.name)
    const offsets = await this.#log.offsets(this.name + SUFFIX, topic)
    const steps = new Set<string>()
    for (const task of range(TASKS)) {
      const offset = offsets.find(({ partition }) => partition === task)?.offset
      for (const record of await this.#records(topic, task, offset))
        for (const { name } of record.json<Message | null>()?.routes ?? []) steps.add(name)
    }
    return [...steps]
  }

  /** Returns the joins that hold records, as of each task's last commit. */
  async holding(): Promise<string[]> {
    const offsets = await this.#log.offsets(this.name + SUFFIX, shuffleTopicOf(this.name))
    return offsets.flatMap(({ metadata = '' }) => /held by (\S+)/.exec(metadata)?.[1] ?? [])
  }

  /** Returns the keys of the committed state. */
  async stateKeys(): Promise<string[]> {
    const entries = new Map<string, Uint8Array | null>()
    for (const task of range(TASKS))
      for (const record of await this.#records(stateTopicOf(this.name, task), 0))
        entries.set(textOf(record.key), record.value)
    return [...entries].flatMap(([key, value]) => (value === null ? [] : key))
  }

  /** Waits until each output has as many results as it should. */
  complete(): Promise<void> {
    return this.wait('the results', async () => {
      const results = await this.results()
      return Object.entries(OUTPUTS).flatMap(([output, count]) => {
        const found = results[output]?.length ?? 0
        return found < count ? `${output} has ${found} of ${count}` : []
      })
    })
  }

  async results(): Promise<Results> {
    const results: Results = {}
    for (const output of Object.keys(OUTPUTS)) {
      const records = await this.#records(`${this.name}-${output}`, 0)
      results[output] = records.map(lineOf).sort()
    }
    return results
  }

  async #records(topic: string, partition: number, from?: number): Promise<LogRecord[]> {
    const records: LogRecord[] = []
    for (let offset = from ?? 0; ;) {
      const page = await this.#log.read(topic, partition, { offset, isolation: 'read_committed' })
      records.push(...page.records)
      if (page.nextOffset === offset || page.nextOffset >= page.end) return records
      offset = page.nextOffset
    }
  }
}
