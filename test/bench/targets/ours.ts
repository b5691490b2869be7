// Runs Stratalog as a benchmark target, using the launcher and the command line as a user would.
import { makeDirectory, removeDirectory, run, start } from '../process.ts'
import { ROOT, STRATALOG } from './target.ts'
import type { Target, TopicSpec } from './target.ts'

/** Broker options. An explicit `directory` is reused and never removed. */
export interface OurOptions {
  readonly parent: string
  readonly directory?: string
  readonly settings?: Readonly<Record<string, string>>
  /** Further flags of `start`. */
  readonly flags?: readonly string[]
}

/** A running Stratalog broker. */
export interface OurTarget extends Target {
  readonly httpPort: number
  /** Starts the stopped broker again, on the same files and with new ports for clients. */
  again(): Promise<OurTarget>
}

/** Starts our broker and waits until it serves. */
export async function startOurs(options: OurOptions): Promise<OurTarget> {
  const directory = options.directory ?? makeDirectory(options.parent)
  const settings = Object.entries(options.settings ?? {})
  const began = performance.now()
  const { running, match } = await start(
    [
      ...[STRATALOG, 'start', '--data-dir', directory],
      ...['--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0'],
      ...(options.flags ?? []),
      ...settings.flatMap(([name, value]) => ['--set', `${name}=${value}`]),
    ],
    { ready: /ready kafka=[^\s:]+:(\d+).* http=[^\s:]+:(\d+)/, cwd: ROOT },
  )
  const readyMs = performance.now() - began
  const port = Number(match[1])
  return {
    system: 'ours',
    port,
    httpPort: Number(match[2]),
    pid: running.pid,
    directory,
    readyMs,
    makeTopic: (topic) => makeTopic(port, topic, { 'ack.after': topic.ackAfter }),
    dropTopic: (name) => dropTopic(port, name),
    stop: running.stop,
    again: () => startOurs({ ...options, directory }),
    remove: async () => {
      await running.stop()
      if (options.directory === undefined) removeDirectory(directory)
    },
  }
}

/** Creates a topic on any Kafka-compatible broker. */
export async function makeTopic(
  port: number,
  topic: TopicSpec,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  await run(
    [
      ...[STRATALOG, 'topic', 'create', topic.name, '--partitions', String(topic.partitions)],
      ...['--bootstrap', `127.0.0.1:${String(port)}`],
      ...Object.entries({ ...settings, ...topic.settings }).flatMap(([name, value]) => [
        '--config',
        `${name}=${value}`,
      ]),
    ],
    ROOT,
  )
}

/** Deletes a topic on any Kafka-compatible broker. */
export async function dropTopic(port: number, name: string): Promise<void> {
  const words = [STRATALOG, 'topic', 'delete', name]
  await run([...words, '--bootstrap', `127.0.0.1:${String(port)}`], ROOT)
}
