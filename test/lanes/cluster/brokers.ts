// Broker processes on the private network, and the frame of a cluster lane. A lane fails if a
// broker exits by itself or if a wait times out. It then keeps its directory, which has every
// broker's log. With LANE_KEEP set, a lane that passes keeps it too.
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { verifyReplicas } from '../../../src/manage/client/apis.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { surveyCluster } from '../../../src/manage/client/admin/cluster.ts'
import { partitionHealth } from '../../../src/cluster/health/partition-health.ts'
import type { Survey } from '../../../src/cluster/health/survey.ts'
import { newFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { untilNone } from '../../support/wait.ts'
import { addressOf, createNetwork, onHost } from './network.ts'

const KAFKA_PORT = 9092

/** A broker's address for clients. */
export const kafkaOf = (id: number): string => `${addressOf(id)}:${KAFKA_PORT}`
/** A broker's address for other brokers. */
export const internalOf = (id: number): string => `${addressOf(id)}:9192`

interface Running {
  readonly child: ChildProcess
  isReady: boolean
  mayExit: boolean
}

/** The brokers of one lane. Their ids start at 1. */
export class Brokers {
  readonly ids: readonly number[]
  readonly directory: string = newFolder('cluster')
  /** Settings for every later start, as `key=value`. */
  readonly settings: string[] = ['network.unauthenticated.allow=true']
  /** The URL of a broker's bucket. */
  storeOf: (id: number) => string = () => `file://${this.directory}/bucket`
  rackOf: ((id: number) => string) | null = null
  readonly #running = new Map<number, Running>()
  #damaged: number | null = null

  constructor(count: number) {
    this.ids = Array.from({ length: count }, (_, index) => index + 1)
  }

  /** Runs a lane, prints its result as one line of JSON, and exits. */
  async run(lane: () => Promise<object>): Promise<never> {
    process.on('uncaughtException', (error) => this.#fail(error))
    // The first process of a namespace ignores signals that it does not handle.
    for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => this.#fail(signal))
    createNetwork(this.ids)
    writeFileSync(join(this.directory, 'key'), randomUUID(), { mode: 0o600 })
    console.log(JSON.stringify(await lane()))
    await this.stop(this.ids, 'SIGKILL')
    if (process.env['LANE_KEEP'] === undefined) rmSync(this.directory, { recursive: true })
    process.exit(0)
  }

  /** Adds a line to the lane's own log. */
  note(text: string): void {
    appendFileSync(join(this.directory, 'lane.log'), `${new Date().toISOString()} ${text}\n`)
  }

  /** The directory that stands for a broker's disk. */
  diskOf(id: number): string {
    return join(this.directory, `disk${id}`)
  }

  /** Unpacks the commit that LANE_RELEASE names and returns its launcher. */
  unpackRelease(): string {
    const root = join(this.directory, 'release')
    mkdirSync(root)
    execFileSync('sh', ['-c', 'git archive "$LANE_RELEASE" | tar -x -C "$0"', root])
    symlinkSync(resolve('node_modules'), join(root, 'node_modules'))
    return join(root, 'bin/stratalog')
  }

  /** Starts members of a cluster. By default all brokers found it together. Does not wait. */
  start(ids: readonly number[], discovery?: readonly string[], launcher: string = LAUNCHER): void {
    const peers = discovery ?? this.ids.flatMap((id) => ['--peer', `${id}@${internalOf(id)}`])
    const key = ['--cluster-key-file', join(this.directory, 'key')]
    for (const id of ids) {
      this.launch(id, launcher, [
        '--internal',
        internalOf(id),
        '--set',
        `host.label=host${id}`,
        ...key,
        ...peers,
      ])
    }
  }

  /** Starts a broker of any version. Does not wait. */
  launch(id: number, launcher: string, flags: readonly string[]): void {
    const [command = '', ...args] = [
      ...[...onHost(id), launcher, 'start', '--node-id', `${id}`, '--kafka', kafkaOf(id)],
      ...['--data-dir', join(this.diskOf(id), 'data'), '--http', `${addressOf(id)}:8080`],
      ...['--store', this.storeOf(id), ...flags],
      ...(this.rackOf === null ? [] : ['--rack', this.rackOf(id)]),
      ...this.settings.flatMap((setting) => ['--set', setting]),
    ]
    const log = openSync(join(this.directory, `broker${id}.log`), 'a')
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', log] })
    closeSync(log)
    const running = { child, isReady: false, mayExit: false }
    this.#running.set(id, running)
    this.note(`broker ${id} starts`)
    child.stdout?.on('data', (data) => (running.isReady ||= String(data).includes('ready ')))
    child.on('exit', (code, signal) => {
      this.#running.delete(id)
      this.note(`broker ${id} exits with ${code ?? signal}`)
      const isClean = child.killed && (code === 0 || signal === 'SIGTERM' || signal === 'SIGKILL')
      const mayExit = running.mayExit || id === this.#damaged
      if (!isClean && !mayExit) this.#fail(`Broker ${id} exited with ${code ?? signal}`)
    })
  }

  /** Allows the running brokers to exit with an error, because their disks are about to fail. */
  expectExits(): void {
    for (const running of this.#running.values()) running.mayExit = true
  }

  /** Allows every process of one broker to exit with an error, because its files are damaged. */
  tolerateExits(id: number | null): void {
    this.#damaged = id
  }

  isRunning(id: number): boolean {
    return this.#running.has(id)
  }

  /** Throws if a broker has logged a broken assertion, or a loss outside the `lossy` topics. */
  expectNoDeclaredLoss(lossy: readonly string[] = []): void {
    const isExcused = (line: string): boolean =>
      lossy.some((topic) => new RegExp(`topic"?[=:]"?${topic}\\b`).test(line))
    const found = this.ids
      .flatMap((id) => readFileSync(join(this.directory, `broker${id}.log`), 'utf8').split('\n'))
      .find((line) => /AssertionError|records may be lost/.test(line) && !isExcused(line))
    if (found !== undefined) throw new Error(`A broker has logged: ${found}`)
  }

  signal(ids: readonly number[], signal: NodeJS.Signals): void {
    for (const id of ids) this.#running.get(id)?.child.kill(signal)
  }

  async stop(ids: readonly number[], signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.signal(ids, signal)
    await untilNone(`an exit after ${signal}`, () => ids.filter((id) => this.#running.has(id)))
  }

  async ready(ids: readonly number[] = this.ids): Promise<void> {
    await untilNone('the ready line', () =>
      ids.filter((id) => this.#running.get(id)?.isReady !== true),
    )
  }

  /** Waits until all brokers are up and all replicas are whole and caught up. */
  async healthy(): Promise<Survey> {
    await this.ready()
    let survey = await this.survey()
    await untilNone('a healthy cluster', async () => {
      const problems = this.#problemsOf(survey)
      if (problems.length > 0) survey = await this.survey()
      return problems
    })
    return survey
  }

  /** What keeps the cluster from being healthy now. */
  async problems(): Promise<string[]> {
    const waiting = this.ids.filter((id) => this.#running.get(id)?.isReady !== true)
    if (waiting.length > 0) return waiting.map((id) => `broker ${id} is not ready`)
    return this.survey().then(
      (survey) => this.#problemsOf(survey),
      (error: unknown) => [String(error)],
    )
  }

  /** The state of the cluster, as `cluster status` sees it. */
  async survey(): Promise<Survey> {
    const address = { host: addressOf(1), port: KAFKA_PORT }
    const client = await Client.connect(address, new AbortController().signal)
    return surveyCluster(client).finally(() => client.close())
  }

  /** Scrubs one broker as `cluster verify` does. Describes what it has found or left out. */
  async verify(id: number): Promise<string[]> {
    const address = { host: addressOf(id), port: KAFKA_PORT }
    const client = await Client.connect(address, new AbortController().signal)
    try {
      const node = await client.node(id)
      for (let scrubId = -1; ;) {
        const result = await node.call(verifyReplicas, { scrubId, topic: null })
        if (result.errorCode !== 0) return [`broker ${id}: ${result.errorMessage}`]
        const problems = [...result.findings, ...result.omissions]
        if (result.isDone) return problems.map((one) => JSON.stringify(one))
        scrubId = result.scrubId
        await pause(20)
      }
    } finally {
      client.close()
    }
  }

  /** Runs a command against one broker and returns its output. */
  async cli(args: readonly string[], id = 1): Promise<string> {
    return (await promisify(execFile)(LAUNCHER, [...args, '--bootstrap', kafkaOf(id)])).stdout
  }

  /** Creates a topic and returns the names of its partitions, such as `orders-0`. */
  async createTopic(
    name: string,
    size: { partitions: number; replicas: number },
    settings: readonly string[] = [],
  ): Promise<string[]> {
    const counts = ['--partitions', `${size.partitions}`, '--replicas', `${size.replicas}`]
    await this.cli([
      'topic',
      'create',
      name,
      ...counts,
      ...settings.flatMap((one) => ['--config', one]),
    ])
    return Array.from({ length: size.partitions }, (_, index) => `${name}-${index}`)
  }

  #problemsOf(survey: Survey): string[] {
    const unhealthy = partitionHealth(survey).filter(({ state }) => state !== 'healthy')
    return [
      ...this.ids.filter((id) => !survey.reports.has(id)).map((id) => `broker ${id} is down`),
      ...((survey.quorum?.caughtUp.length ?? 0) < 3
        ? ['fewer than three voters have caught up']
        : []),
      ...unhealthy.map(({ topic, ...health }) => `${topic.name} ${JSON.stringify(health)}`),
    ]
  }

  #fail(error: unknown): never {
    console.error('FAIL ', error, `\nThe logs and data are kept in ${this.directory}`)
    process.exit(1)
  }
}
