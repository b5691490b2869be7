// Runs Apache Kafka as a benchmark target, with broker and controller in one process. The JVM uses
// the options of Kafka's start script and a 1 GiB heap. Maven packages are cached in the system's
// temporary directory.
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { must } from '../../../src/base/assert.ts'
import { freePorts } from '../../support/ports.ts'
import { exists, makeDirectory, removeDirectory } from '../process.ts'
import { run, startListening } from '../process.ts'
import { dropTopic, makeTopic } from '../targets/ours.ts'
import type { Target } from '../targets/target.ts'

/** The version that pom.xml fetches. */
export const KAFKA_VERSION = '4.4.0'
const HEAP = '1G'
const GC_FLAGS = [
  ...['-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  '-XX:InitiatingHeapOccupancyPercent=35',
]
/** Time for the broker to register with the controller. Topic creation fails until then. */
const SETTLE_MS = 2000

type Properties = Readonly<Record<string, string>>

/** The ports and ids of one process. */
interface Node {
  readonly id: number
  readonly port: number
  /** The controller's `host:port`. */
  readonly controller: string
  readonly directoryId: string
  /** An additional SSL listener and its PEM file. */
  readonly tls: { readonly port: number; readonly keystore: string } | undefined
  /** Returns changes of the broker's properties. */
  readonly adjust: ((properties: Properties) => Properties) | undefined
}

/** A running broker. */
export interface KafkaTarget extends Target {
  /** Starts it on an empty directory with its ids and ports. It must be stopped. */
  formatAnew(): Promise<KafkaTarget>
  /** Starts the stopped broker again, on the same files and ports. */
  again(): Promise<Pick<Target, 'port' | 'stop'>>
}

/** Returns a Kafka UUID that cannot be mistaken for a flag. */
const newId = (): string => randomBytes(16).toString('base64url').replaceAll('-', 'A')

/** Kafka's packages on this machine. */
export class KafkaHome {
  readonly #home: string

  private constructor(home: string) {
    this.#home = home
  }

  /** Downloads the packages unless they are cached. Returns null without Java or Maven. */
  static async open(): Promise<KafkaHome | null> {
    if (!(await exists('java', '-version'))) return null
    const home = join(tmpdir(), `stratalog-bench-kafka-${KAFKA_VERSION}`)
    const complete = join(home, 'complete-with-mirror')
    if (!existsSync(complete)) {
      if (!(await exists('mvn', '-version'))) return null
      mkdirSync(home, { recursive: true })
      const pom = fileURLToPath(new URL('pom.xml', import.meta.url))
      const jars = `-DoutputDirectory=${join(home, 'jars')}`
      const scope = '-DincludeScope=runtime'
      const goals = ['validate', 'dependency:copy-dependencies']
      await run(['mvn', '-q', '-B', '-f', pom, ...goals, jars, scope])
      writeFileSync(complete, '')
    }
    return new KafkaHome(home)
  }

  /** Runs a Kafka tool and returns its output. */
  tool(main: string, args: readonly string[]): Promise<string> {
    return run([...this.#java(['-Xmx512M']), main, ...args])
  }

  /** Returns the command of a Kafka program that runs as a server. */
  server(main: string): string[] {
    return [...this.#java([`-Xms${HEAP}`, `-Xmx${HEAP}`, ...GC_FLAGS]), main]
  }

  /** Starts a single broker. */
  async start(parent: string, tls?: Node['tls'], adjust?: Node['adjust']): Promise<KafkaTarget> {
    return must((await this.startCluster(parent, 1, tls, adjust))[0], 'broker')
  }

  /** Starts brokers with the ids 1 to `count`. Each is also a voter. */
  async startCluster(
    parent: string,
    count: number,
    tls?: Node['tls'],
    adjust?: Node['adjust'],
  ): Promise<KafkaTarget[]> {
    const ports = await freePorts(2 * count)
    const nodes = ports.slice(0, count).map((port, at) => {
      const controller = `127.0.0.1:${String(ports[count + at])}`
      return { id: at + 1, port, controller, directoryId: newId(), tls, adjust }
    })
    const clusterId = newId()
    return Promise.all(nodes.map((node) => this.#startNode(parent, clusterId, node, nodes)))
  }

  async #startNode(
    parent: string,
    clusterId: string,
    node: Node,
    nodes: readonly Node[],
  ): Promise<KafkaTarget> {
    const { port } = node
    const directory = makeDirectory(parent)
    const properties = join(directory, 'server.properties')
    const usual = propertiesOf(directory, node, nodes)
    const lines = Object.entries({ ...usual, ...node.adjust?.(usual) })
    writeFileSync(properties, lines.map(([name, value]) => `${name}=${value}\n`).join(''))
    const voters = nodes.map(
      ({ id, controller, directoryId }) => `${id}@${controller}:${directoryId}`,
    )
    await this.tool('kafka.tools.StorageTool', [
      ...['format', '--cluster-id', clusterId, '--config', properties],
      ...['--initial-controllers', voters.join()],
    ])
    const began = performance.now()
    const launch = (limitMs?: number) =>
      startListening([...this.server('kafka.Kafka'), properties], port, limitMs)
    const running = await launch()
    const readyMs = performance.now() - began
    await sleep(SETTLE_MS)
    return {
      system: 'kafka',
      port,
      pid: running.pid,
      directory,
      readyMs,
      makeTopic: (topic) => {
        const isDurable = topic.ackAfter === 'fsync'
        return makeTopic(port, topic, isDurable ? { 'flush.messages': '1' } : {})
      },
      dropTopic: (name) => dropTopic(port, name),
      formatAnew: () => this.#startNode(parent, clusterId, node, nodes),
      again: async () => ({ port, stop: (await launch(900_000)).stop }),
      stop: running.stop,
      remove: async () => {
        await running.stop()
        removeDirectory(directory)
      },
    }
  }

  #java(options: readonly string[]): string[] {
    return ['java', ...options, '-cp', join(this.#home, 'jars', '*')]
  }
}

function propertiesOf(
  directory: string,
  { id, port, controller, tls }: Node,
  nodes: readonly Node[],
): Record<string, string> {
  const plain = `PLAINTEXT://127.0.0.1:${String(port)}`
  const clients = tls === undefined ? plain : `${plain},SSL://127.0.0.1:${String(tls.port)}`
  return {
    ...(tls && {
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT',
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': tls.keystore,
    }),
    'process.roles': 'broker,controller',
    'node.id': String(id),
    'controller.quorum.bootstrap.servers': nodes.map((node) => node.controller).join(),
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'PLAINTEXT',
    listeners: `${clients},CONTROLLER://${controller}`,
    'advertised.listeners': `${clients},CONTROLLER://${controller}`,
    'log.dirs': join(directory, 'data'),
    // The kernel sizes the buffers, as it does for our brokers. Kafka's own are small for loopback.
    'socket.send.buffer.bytes': '-1',
    'socket.receive.buffer.bytes': '-1',
    'replica.socket.receive.buffer.bytes': '-1',
    // Deleted topics leave the disk at once, so that runs do not add up.
    'log.segment.delete.delay.ms': '1000',
    'offsets.topic.replication.factor': String(nodes.length),
    'transaction.state.log.replication.factor': String(nodes.length),
    'transaction.state.log.min.isr': String(Math.min(nodes.length, 2)),
    'share.coordinator.state.topic.replication.factor': '1',
    'share.coordinator.state.topic.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
  }
}
