// The interface of a benchmark target. The bare server, Stratalog and Kafka implement it.
import { fileURLToPath } from 'node:url'

/** When a batch is acknowledged; Kafka's `write` is its page cache and `fsync` flush.messages=1. */
export type AckAfter = 'memory' | 'write' | 'fsync'

/** The names of the systems, in the order in which they take turns. */
export const SYSTEMS = ['bare', 'ours', 'kafka'] as const

/** The name of one system. */
export type System = (typeof SYSTEMS)[number]

/** A running server. */
export interface Target {
  readonly system: System
  readonly port: number
  readonly pid: number
  /** The data directory. */
  readonly directory: string
  /** Startup time in milliseconds. */
  readonly readyMs: number
  makeTopic(topic: TopicSpec): Promise<void>
  dropTopic(name: string): Promise<void>
  /** Stops the server and keeps its files. */
  stop(how?: { readonly kill: boolean }): Promise<void>
  /** Stops the server and removes its files. */
  remove(): Promise<void>
}

/** A topic of one row. */
export interface TopicSpec {
  readonly name: string
  readonly partitions: number
  readonly ackAfter: AckAfter
  readonly settings?: Readonly<Record<string, string>>
}

/** The repository's root, from where programs are started. */
export const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

/** Environment variable that selects the launcher of another checkout. */
export const LAUNCHER_VARIABLE = 'BENCH_LAUNCHER'

/** The launcher under test. */
export const STRATALOG = process.env[LAUNCHER_VARIABLE] ?? `${ROOT}bin/stratalog`
