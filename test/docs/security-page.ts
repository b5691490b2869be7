// Runs the examples of docs/guides/security.md in an empty directory. Only the port numbers are
// changed. A block marked `fails` must exit with an error, and its stated output is on standard
// error.
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Example, examples, fencedBlocks } from '../readme.ts'

const root = new URL('../..', import.meta.url).pathname
const COMMAND_MS = 120_000

export const PAGE = readFileSync(join(root, 'docs/guides/security.md'), 'utf8')
export const LOGINS = ['scram', 'mtls'] as const

/** Returns the block with a client's settings. */
export function snippetOf(page: string, client: string, login: string): string {
  const block = fencedBlocks(page).find(({ words }) => words.join() === `${client},${login}`)
  assert(block !== undefined, `The page lacks ${client} with ${login}`)
  return block.text
}

/** One run of the page. The brokers stay up until `close`. */
export class PageRun {
  readonly page: string
  readonly folder: string
  /** The standard error of all brokers. */
  log = ''
  readonly #brokers: ChildProcess[] = []
  readonly #env = {
    ...process.env,
    PATH: `${root}bin:${process.env['PATH']}`,
    STRATALOG_GROUP_INITIAL_REBALANCE_DELAY_MS: '0',
    NO_PROXY: '127.0.0.1',
  }
  #exports = ''

  constructor(folder: string, basePort: number) {
    this.folder = folder
    this.page = PAGE.replaceAll(/(?<=:)9[0-3]9\d\b/g, (port) => `${Number(port) - 9092 + basePort}`)
  }

  get password(): string {
    return readFileSync(join(this.folder, 'alice.password'), 'utf8').trim()
  }

  /** Runs a program in the folder and returns its output. Rejects if it fails. */
  async exec(file: string, ...args: readonly string[]): Promise<string> {
    const options = { cwd: this.folder, env: this.#env, timeout: COMMAND_MS }
    return (await promisify(execFile)(file, args, options)).stdout
  }

  async runShellExamples(): Promise<void> {
    for (const example of examples(this.page)) await this.#run(example)
  }

  async #run({ block: { text, words }, output }: Example): Promise<void> {
    if (words.includes('background')) {
      await Promise.all(
        text
          .trim()
          .split('\n')
          .map((line) => this.#start(line)),
      )
      return
    }
    const running = this.exec('bash', '-eo', 'pipefail', '-c', this.#exports + text)
    this.#exports += text.match(/^export .*\n/gm)?.join('') ?? ''
    if (words.includes('fails')) {
      return assert.rejects(running, ({ code, stderr }: { code: number; stderr: string }) => {
        // A command reports a slow broker, which a busy machine causes.
        assert.deepEqual([code, stderr.replace(/^waiting for .*\n/gm, '')], [1, output])
        return true
      })
    }
    const printed = await running
    if (output !== null) assert.equal(printed, output)
  }

  #start(line: string): Promise<void> {
    const options = { cwd: this.folder, env: this.#env }
    const broker = spawn('bash', ['-c', `${this.#exports}exec ${line}`], options)
    this.#brokers.push(broker)
    broker.stderr.on('data', (chunk) => (this.log += String(chunk)))
    return new Promise((resolve, reject) => {
      broker.stdout.on('data', (chunk) => {
        if (/^ready /m.test(String(chunk))) resolve()
      })
      broker.on('close', () => reject(new Error(`${line} ended:\n${this.log}`)))
    })
  }

  /** Produces, consumes in a group and expects a denial, with the page's KafkaJS settings. */
  async runKafkaJs(login: string): Promise<void> {
    const library = createRequire(import.meta.url).resolve('kafkajs')
    const program = `
      import { rejects } from 'node:assert'
      import { readFileSync } from 'node:fs'
      import { Kafka } from ${JSON.stringify(library)}
      const password = readFileSync('alice.password', 'utf8').trim()
      ${snippetOf(this.page, 'KafkaJS', login)}
      const value = 'shop-kafkajs-${login}'
      const producer = kafka.producer()
      await producer.connect()
      await producer.send({ topic: 'orders', messages: [{ value }] })
      await rejects(producer.send({ topic: 'payroll', messages: [{ value }] }), /Not authorized/)
      const consumer = kafka.consumer({ groupId: value })
      await consumer.subscribe({ topic: 'orders', fromBeginning: true })
      process.exitCode = 1
      await consumer.run({
        eachMessage: ({ message }) => String(message.value) === value && process.exit(0),
      })`
    await this.exec(process.execPath, '--input-type=module', '--eval', program)
  }

  async close(): Promise<void> {
    const running = this.#brokers.filter((broker) => broker.kill('SIGKILL'))
    await Promise.all(running.map((broker) => once(broker, 'exit')))
  }
}
