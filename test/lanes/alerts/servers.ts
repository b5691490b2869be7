// The processes of the lane. They use fixed ports, because the lane has its own network namespace.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, globSync, mkdirSync, openSync, writeSync } from 'node:fs'
import { resolve } from 'node:path'
import { must } from '../../../src/base/assert.ts'
import { cli } from '../../monitoring/cluster.ts'
import { untilNone } from '../../support/wait.ts'

/** A `stratalog` command that runs until it is stopped. */
export class Server {
  readonly #command: string
  #child: ChildProcess | null = null
  /** The end of its output. */
  output = ''

  constructor(command: string) {
    this.#command = command
  }

  get child(): ChildProcess {
    return must(this.#child, 'The server has started')
  }

  /** Starts it with further flags. Does not wait. */
  launch(flags = ''): void {
    const child = spawn('stratalog', `${this.#command} ${flags}`.trim().split(/ +/))
    this.#child = child
    this.output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => (this.output = (this.output + String(data)).slice(-100_000)))
    }
  }

  async start(flags = ''): Promise<void> {
    this.launch(flags)
    await untilNone('the ready line', () => {
      if (this.child.exitCode !== null) throw new Error(this.output)
      return /^ready /m.test(this.output) ? [] : [this.output]
    })
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (this.child.kill(signal)) await once(this.child, 'exit')
  }
}

/** Turns settings into flags. Retention and compaction run as often as the short alerts expect. */
export const flagsOf = (settings: Readonly<Record<string, string | number>>): string =>
  Object.entries({
    'log.retention.check.interval.ms': 500,
    'log.cleaner.backoff.ms': 500,
    ...settings,
  })
    .map(([name, value]) => `--set ${name}=${value}`)
    .join(' ')

/** Mounts a memory file system, so that other work on the machine's disk cannot raise an alert. */
export function mountDisk(path: string): void {
  mkdirSync(path, { recursive: true })
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=4g', 'tmpfs', path])
}

/** Overwrites a few bytes of a file. */
export function damage(path: string, at: number): void {
  const file = openSync(path, 'r+')
  writeSync(file, 'damaged', at)
  closeSync(file)
}

/** A cluster of one broker without TLS, for faults that need no other broker. */
export class LoneBroker {
  readonly server: Server
  readonly disk: string
  /** The Kafka port. HTTP uses the next one. */
  readonly port: number

  constructor(name: string, port: number, flags: string) {
    this.disk = resolve(name)
    this.port = port
    mountDisk(this.disk)
    const addresses = `--kafka 127.0.0.1:${port} --http 127.0.0.1:${port + 1}`
    this.server = new Server(`start --data-dir ${this.disk}/data ${addresses} ${flags}`)
  }

  cli(command: string, input = ''): Promise<string> {
    return cli(`${command} --bootstrap 127.0.0.1:${this.port}`, input)
  }

  /** Produces about this many megabytes. */
  fill(topic: string, megabytes: number): Promise<string> {
    return this.cli(`produce ${topic} --key k`, `${'x'.repeat(100_000)}\n`.repeat(megabytes * 10))
  }

  /** Reads a record over HTTP and ignores the response. */
  async read(topic: string, from: number): Promise<void> {
    const path = `/v1/topics/${topic}/partitions/0/records?offset=${from}`
    await (await fetch(`http://127.0.0.1:${this.port + 1}${path}`)).arrayBuffer()
  }

  /** The sorted files of its disk that match a glob. */
  files(pattern: string): string[] {
    return globSync(`${this.disk}/${pattern}`).sort()
  }
}
