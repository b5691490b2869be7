// Runs Apache Kafka as a benchmark target, with broker and controller in one process. The JVM uses
// the options of Kafka's start script and a 1 GiB heap. Maven packages are cached in the system's
// temporary directory.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { exists, freePort, makeDirectory, removeDirectory } from '../process.ts'
import { run, sleep, startListening } from '../process.ts'
import { dropTopic, makeTopic } from '../targets/ours.ts'
import type { Target } from '../targets/target.ts'

const VERSION = '4.3.1'
const HEAP = '1G'
const GC_FLAGS = [
  ...['-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  '-XX:InitiatingHeapOccupancyPercent=35',
]
/** Time for the broker to register with the controller. Topic creation fails until then. */
const SETTLE_MS = 2000

/** Kafka's packages on this machine. */
export class KafkaHome {
  readonly #home: string

  private constructor(home: string) {
    this.#home = home
  }

  /** Downloads the packages unless they are cached. Returns null without Java or Maven. */
  static async open(): Promise<KafkaHome | null> {
    if (!(await exists('java', '-version'))) return null
    const home = join(tmpdir(), `stratalog-bench-kafka-${VERSION}`)
    const complete = join(home, 'complete')
    if (!existsSync(complete)) {
      if (!(await exists('mvn', '-version'))) return null
      mkdirSync(home, { recursive: true })
      const pom = fileURLToPath(new URL('pom.xml', import.meta.url))
      const jars = `-DoutputDirectory=${join(home, 'jars')}`
      const scope = '-DincludeScope=runtime'
      await run(['mvn', '-q', '-B', '-f', pom, 'dependency:copy-dependencies', jars, scope])
      writeFileSync(complete, '')
    }
    return new KafkaHome(home)
  }

  /** Runs a Kafka tool and returns its output. */
  tool(main: string, args: readonly string[]): Promise<string> {
    return run([...this.#java(['-Xmx512M']), main, ...args])
  }

  /** Starts a broker; `settings` go into its properties. */
  async start(parent: string, settings: Readonly<Record<string, string>> = {}): Promise<Target> {
    const directory = makeDirectory(parent)
    const port = await freePort()
    const controller = await freePort()
    const properties = join(directory, 'server.properties')
    const lines = Object.entries({ ...propertiesOf({ directory, port, controller }), ...settings })
    writeFileSync(properties, lines.map(([name, value]) => `${name}=${value}\n`).join(''))
    const id = await this.#newId()
    await this.tool('kafka.tools.StorageTool', [
      ...['format', '--cluster-id', id, '--config', properties],
      ...['--initial-controllers', `1@127.0.0.1:${String(controller)}:${await this.#newId()}`],
    ])
    const began = performance.now()
    const running = await startListening(
      [...this.#java([`-Xms${HEAP}`, `-Xmx${HEAP}`, ...GC_FLAGS]), 'kafka.Kafka', properties],
      port,
    )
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
      stop: running.stop,
      remove: async () => {
        await running.stop()
        removeDirectory(directory)
      },
    }
  }

  async #newId(): Promise<string> {
    const printed = await this.tool('kafka.tools.StorageTool', ['random-uuid'])
    return printed.trim().split('\n').at(-1) ?? ''
  }

  #java(options: readonly string[]): string[] {
    return ['java', ...options, '-cp', join(this.#home, 'jars', '*')]
  }
}

function propertiesOf(place: {
  readonly directory: string
  readonly port: number
  readonly controller: number
}): Record<string, string> {
  const plain = `PLAINTEXT://127.0.0.1:${String(place.port)}`
  const controller = `127.0.0.1:${String(place.controller)}`
  return {
    'process.roles': 'broker,controller',
    'node.id': '1',
    'controller.quorum.bootstrap.servers': controller,
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'PLAINTEXT',
    listeners: `${plain},CONTROLLER://${controller}`,
    'advertised.listeners': `${plain},CONTROLLER://${controller}`,
    'log.dirs': join(place.directory, 'data'),
    // Deleted topics leave the disk at once, so that runs do not add up.
    'log.segment.delete.delay.ms': '1000',
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'share.coordinator.state.topic.replication.factor': '1',
    'share.coordinator.state.topic.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
  }
}
