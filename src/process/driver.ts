// Runs a program in memory, for tests. It uses the task of a real worker, with one partition for
// each topic. Every call returns with all its results, and the clock moves only when told.
import { bytesOfData, type Data, type NewRecord } from '../client/records.ts'
// A bundle compresses better if it begins with the codecs.
import { decodeText, encodeText, parseJson } from './core/values.ts'
import { integer, timeOf } from './core/error.ts'
import { targetsOf, type Program, type Written } from './core/graph.ts'
import { planOf } from './core/plan.ts'
import { noProgress, type Counts, type Progress } from './core/progress.ts'
import { Item, type StreamRecord, type Window } from './core/record.ts'
import type { Message } from './core/shuffle.ts'
import { State, type Entry, type Range, type Store } from './core/state.ts'
import { Task, type Stored } from './core/task.ts'
import type { Format } from './operators/topics.ts'
import { Processor } from './processor.ts'
import { warningsAtStart } from './runtime/control/succession.ts'
import { checkTableKey } from './runtime/outbox.ts'

/** A record of an output. */
export type Result<V> = StreamRecord<V, Window | undefined>

/** A store in memory. */
export class MemoryStore implements Store {
  readonly entries: Map<string, string> = new Map()

  get(key: string): string | null {
    return this.entries.get(key) ?? null
  }

  scan({ after, before, limit }: Range): Entry[] {
    return [...this.entries.keys()]
      .filter((key) => key > after && key < before)
      .sort()
      .toSpliced(limit)
      .map((key) => [key, this.get(key)])
  }

  apply(entries: readonly Entry[]): void {
    for (const [key, value] of entries) {
      if (value === null) this.entries.delete(key)
      else this.entries.set(key, value)
    }
  }
}

function textOf(data: Data | undefined): string | null {
  if (typeof data === 'string') return data
  const bytes = bytesOfData(data)
  return bytes && decodeText(bytes)
}

function valueOf(text: string | null, format: Format | undefined): unknown {
  if (text === null || format === 'text') return text
  if (format === 'bytes') return encodeText(text)
  try {
    return parseJson(text)
  } catch {
    return text // An unchanged input or a dead letter need not be JSON.
  }
}

/** A processor without a broker. A failing record throws from the call that has caused it. */
export class TestDriver {
  readonly #program: Program
  readonly #store = new MemoryStore()
  readonly #state = new State(this.#store)
  readonly #progress: Progress = noProgress(1)
  readonly #task: Task
  readonly #topics = new Map<string, { readonly records: Item[]; returned: number }>()
  readonly #unread: Item[] = []
  readonly #messages: Message[] = []
  readonly #effects: Promise<unknown>[] = []
  #nowMs: number

  /** See `testDriver`. */
  constructor(app: Processor, now: number | Date) {
    this.#nowMs = timeOf(now)
    this.#program = { ...planOf(Processor.programOf(app)), idleMs: 0 }
    for (const text of warningsAtStart(Processor.programOf(app))) Processor.warn(app, text)
    this.#task = new Task(this.#program, {
      index: 0,
      state: this.#state,
      progress: this.#progress,
      inherited: [],
      serial: 0,
      skips: new Map(),
      topicOf: (id) => ({ id, partitions: 1 }),
      now: () => this.#nowMs,
      bytes: () => 0,
      mustPause: () => this.#task.isFull,
      write: ({ topic, isTable, format }, record) => {
        if (isTable) checkTableKey(record.key)
        this.#append(topic, record, format)
      },
      send: (_, message) => this.#messages.push(message),
      waitFor: (effect) => {
        this.#effects.push(effect)
        effect.catch(() => undefined)
      },
    })
  }

  /** The wall clock in Unix ms. */
  get now(): number {
    return this.#nowMs
  }

  get counts(): Counts {
    return { ...this.#progress.counts }
  }

  /** Processes records, which have the form of the client's. The default timestamp is `now`. */
  send(topic: string, ...records: (NewRecord | readonly NewRecord[])[]): void {
    if (!this.#task.inputs.some(({ source }) => source.topic === topic))
      throw new TypeError(`No step reads the topic '${topic}'`)
    for (const { key, value, headers = [], timestamp = this.#nowMs } of records.flat()) {
      if (key === undefined && value === undefined)
        throw new TypeError('A record must have a key or a value')
      const pairs = (Array.isArray(headers) ? headers : Object.entries(headers)) as [string, Data][]
      this.#append(topic, {
        key: textOf(key),
        value: textOf(value),
        timestamp: timeOf(new Date(timestamp)),
        headers: pairs.map(([name, data]) => [name, textOf(data)]),
      })
      this.#settle()
    }
  }

  /** Moves the wall clock. As in a worker, event time follows it only with `delayMsMax`. */
  advance(ms: number): void {
    const endMs = this.#nowMs + integer('The time to advance', ms)
    do {
      this.#nowMs = Math.max(this.#nowMs, Math.min(endMs, this.#task.timerAtMs))
      this.#settle()
    } while (this.#nowMs < endMs)
  }

  /** Moves the event time of all inputs, as a record with this timestamp would. */
  advanceEventTime(to: number | Date): void {
    for (const { allClocks } of this.#task.inputs)
      for (const clock of allClocks) clock.adopt(timeOf(to))
    this.#settle()
  }

  /** Returns the records of an output since the last call. */
  read<V = unknown>(topic: string): Result<V>[] {
    const log = this.#output(topic)
    const fresh = log.records.toSpliced(0, log.returned)
    log.returned = log.records.length
    return fresh as Result<V>[]
  }

  /** Returns the last value of each key of an output, as a table would hold them. */
  table<V = unknown>(topic: string): Map<string | null, V> {
    const values = new Map<string | null, V>()
    for (const { key, value } of this.#output(topic).records) {
      if (value === null) values.delete(key)
      else values.set(key, value as V)
    }
    return values
  }

  /** Waits for the promises of `forEach` and `mapAsync`, and processes their results. */
  async effects(): Promise<void> {
    while (this.#effects.length > 0) {
      await Promise.all(this.#effects.splice(0))
      this.#settle()
    }
  }

  #output(topic: string): { readonly records: Item[]; returned: number } {
    if (!targetsOf(this.#program).some((target) => target.topic === topic))
      throw new TypeError(`No step writes the topic '${topic}'`)
    return this.#topics.get(topic) ?? { records: [], returned: 0 }
  }

  #append(topic: string, record: Omit<Written, 'origin'>, format?: Format): void {
    const { key, timestamp, headers } = record
    const log = this.#topics.get(topic) ?? { records: [], returned: 0 }
    const text = textOf(record.value)
    const origin = { topic, partition: 0, offset: log.records.length }
    const item = new Item(key, valueOf(text, format), timestamp, origin)
    item.stored = text ?? undefined
    item.headers = headers
    const { 'window-start': start, 'window-end': end } = Object.fromEntries(headers)
    if (start !== undefined) item.window = { start: Number(start), end: Number(end) }
    log.records.push(item)
    this.#topics.set(topic, log)
    if (this.#task.inputs.some(({ source }) => source.topic === topic)) this.#unread.push(item)
  }

  #endOf(topic: string): number {
    return this.#topics.get(topic)?.records.length ?? 0
  }

  #settle(): void {
    const task = this.#task
    for (let isDone = false; !isDone;) {
      const [message] = this.#messages
      const item = message === undefined ? this.#unread.shift() : undefined
      if (message !== undefined && task.receive(message)) this.#messages.shift()
      for (const input of task.inputs)
        if (input.source.topic === item?.topic) task.read(input, storedOf(item))
      for (const { source, position, allClocks } of this.#unread.length === 0 ? task.inputs : []) {
        position.time = this.#endOf(source.topic)
        for (const clock of allClocks) clock.adopt(clock.offer(this.#nowMs))
      }
      isDone = task.advance() && !task.isLooping && this.#unread.length === 0
      for (const probe of [...task.gates.values()].flatMap((gate) => gate.ask() ?? [])) {
        probe.ends = new Map(probe.topics.map((topic) => [topic, [this.#endOf(topic)]]))
        isDone = false
      }
      if (message === undefined || task.isFull) task.flush()
      this.#store.apply(this.#state.seal())
      this.#state.confirm()
    }
  }
}

/** Presents a record as one that was read from a topic. */
export function storedOf({
  topic,
  partition,
  offset,
  timestamp,
  key,
  stored,
  headers,
}: Item): Stored {
  return {
    topic,
    partition,
    offset,
    timestamp,
    key: () => key,
    text: () => stored ?? null,
    bytes: () => (stored === undefined ? null : encodeText(stored)),
    headers: () => headers,
  }
}

/** Returns a driver for a finished program. Its clock starts at `now`, by default the present. */
export const testDriver = (
  app: Processor,
  { now = Date.now() }: { readonly now?: number | Date } = {},
): TestDriver => new TestDriver(app, now)
