// Test fixture: processors, topics and outputs with a prefix of their own, on a given broker.
import { rmSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import { connect, type Log, type LogRecord } from '../../src/client/client.ts'
import { Processors } from '../../src/process/admin.ts'
import * as library from '../../src/process/process.ts'
import type { Processor, ProcessorOptions } from '../../src/process/process.ts'
import { newFolder } from '../support/folders.ts'
import { eventually } from '../support/wait.ts'

export type Options = Partial<ProcessorOptions>
export type Library = Pick<typeof library, 'processor'>

/** Few partitions make a broker's first transaction quick. */
export const SMALL = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

/** Returns `key 1` to `key N`. */
export const countsUpTo = (key: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${key} ${at + 1}`)

export const isCommit = (url: string): boolean => url.endsWith('/v1/transactions')

let serial = 0

export class Fixture {
  readonly name = `p${++serial}`
  readonly input = `${this.name}-in`
  readonly output = `${this.name}-out`
  readonly folder = newFolder('process')
  readonly warnings: string[] = []
  url: string
  readonly #library: Library
  readonly #apps: Processor[] = []
  readonly #runs: Promise<void>[] = []

  constructor(broker: { http: { port: number } }, using: Library = library) {
    this.url = `http://127.0.0.1:${broker.http.port}`
    this.#library = using
    onTestFinished(async () => {
      await Promise.all(this.#apps.map((app) => app.stop()))
      rmSync(this.folder, { recursive: true })
      await Promise.all(this.#runs)
    })
  }

  get log(): Log {
    return connect({ url: this.url })
  }

  get admin(): Processors {
    return new Processors({ url: this.url })
  }

  app(options: Options = {}): Processor {
    const { url, name, folder: stateDir } = this
    const onWarning = (text: string): number => this.warnings.push(text)
    const quick = { tasks: 2, commitMs: 5, idleMs: 50 }
    const app = this.#library.processor({ url, name, stateDir, onWarning, ...quick, ...options })
    this.#apps.push(app)
    return app
  }

  counter(options?: Options): Processor {
    const app = this.app(options)
    app
      .from(this.input)
      .groupBy((record) => record.text())
      .count('totals')
      .to(this.output)
    return app
  }

  /** Runs a processor that must not fail. */
  start(app: Processor): Processor {
    this.#runs.push(app.run({ signal: new AbortController().signal }))
    return app
  }

  async words(...words: string[]): Promise<void> {
    await this.log.produce(
      this.input,
      words.map((value) => ({ value })),
    )
  }

  async records(topic = this.output): Promise<LogRecord[]> {
    const { partitions = 0 } = (await this.log.topics()).find(({ name }) => name === topic) ?? {}
    const records: LogRecord[] = []
    for (let partition = 0; partition < partitions; partition++) {
      let page = await this.log.read(topic, partition)
      for (records.push(...page.records); page.nextOffset < page.end; records.push(...page.records))
        page = await this.log.read(topic, partition, { offset: page.nextOffset })
    }
    return records
  }

  /** Waits for at least `count` records, and returns all as `key value`. */
  lines(count = 0, topic = this.output): Promise<string[]> {
    return eventually(async () => {
      const records = await this.records(topic)
      if (records.length < count)
        throw new Error(`${topic} has ${records.length} of ${count}. ${this.warnings.join(' ')}`)
      return records.map((one) => `${Buffer.from(one.key ?? []).toString()} ${one.text()}`)
    })
  }

  /** Checks that the output counts each word of the input once. */
  async expectCounted(): Promise<void> {
    const words = Map.groupBy(await this.records(this.input), (record) => record.text())
    const expected = [...words].flatMap(([word, { length }]) => countsUpTo(word, length))
    expect((await this.lines(expected.length)).sort()).toEqual(expected.sort())
  }

  /** Waits until the tasks have committed at least `count` inputs. */
  async hasRead(count: number): Promise<void> {
    await eventually(async () => {
      const offsets = await this.log.offsets(`${this.name}.processor`, this.input)
      if (offsets.reduce((sum, { offset }) => sum + offset, 0) < count) throw new Error('Unread')
    })
  }
}
