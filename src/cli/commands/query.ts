// `query SQL` answers a question about topics with DuckDB, in this process. Each topic that the
// query names becomes a view of its Iceberg table, if `--store` has one, and of all later records.
import { Command } from 'commander'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, UsageError } from '../../base/errors.ts'
import { validateTopicName } from '../../cluster/topic-name.ts'
import type { Io } from '../io.ts'
import { startProgress } from '../output.ts'
import type { Services } from '../services.ts'
import type { Engine } from '../sql/engine.ts'
import type { Sources } from '../sql/files.ts'
import { RESULT_FORMATS, printResult, withProgress } from '../sql/results.ts'
import type { Statement } from '../sql/statement.ts'
import { oneOf } from '../values.ts'
import { urlOption, withBootstrap, withClient, type ClientFlags } from './common.ts'

interface Flags extends ClientFlags {
  readonly store?: string
  readonly keyFile?: string
  readonly format: string
}

type Origin = Omit<Sources, 'folder' | 'onRead'>
type Tools = Required<Pick<Services, 'tier' | 'recordTools'>>

/** The `query` command. */
export function queryCommand(io: Io, services: Tools): Command {
  return withBootstrap(new Command('query'))
    .description('run a SQL query on topics')
    .argument('<sql>', "a SELECT statement in DuckDB's dialect, with topics as tables")
    .option('--store <url>', 'read this bucket; add --bootstrap for the records that it lacks')
    .option('--key-file <file>', 'master keys (default: as in the environment of a broker)')
    .option('--format <format>', RESULT_FORMATS.join(', '), 'table')
    .addOption(urlOption())
    .action(async (sql: string, flags: Flags) => {
      const format = oneOf(RESULT_FORMATS, flags.format, '--format')
      if (format === 'parquet' && io.out.isTerminal) {
        throw new UsageError('Parquet is binary: redirect the output to a file')
      }
      const { withEngine } = await import('../sql/engine.ts')
      const { analyse } = await import('../sql/statement.ts')
      await withEngine(io.stopped, async (engine) => {
        const statement = await analyse(engine, sql)
        const refusals = new Map<string, KafkaError>()
        if (statement.tables.size > 0) {
          await withOrigin(io, services, flags, (origin) =>
            createViews(io, engine, statement, origin, refusals),
          )
        }
        await printResult(io, engine, statement.sql, format).catch((error: unknown) => {
          const [, name = ''] = /Table with name (\S+) does not exist/.exec(String(error)) ?? []
          throw refusals.get(name) ?? error
        })
      })
    })
}

/** Connects to the bucket, the brokers or both. */
async function withOrigin(
  io: Io,
  services: Tools,
  flags: Flags,
  work: (origin: Origin) => Promise<void>,
): Promise<void> {
  const { resolveTarget } = await import('../profile.ts')
  const target = await resolveTarget(flags)
  const withBrokers = async (store: Origin['store']): Promise<void> => {
    const { brokerLogs } = await import('../sql/broker-logs.ts')
    const tools = await services.recordTools()
    const schemaOf: Origin['schemaOf'] = async (key) => {
      const { RegistryClient } = await import('../client/schemas.ts')
      return new RegistryClient(flags, io).source(key)
    }
    await withClient(target, io, (client) =>
      work({ logs: brokerLogs(client, tools), store, tools, schemaOf }),
    )
  }
  if (flags.store === undefined) return withBrokers(null)
  const { readArchiveOwner, withTier } = await import('./tier/archives.ts')
  await withTier(services.tier, { ...flags, store: flags.store }, async (tools) => {
    const { store } = tools
    await readArchiveOwner(store)
    if (target.hasBootstrap === true) return withBrokers(store)
    const { archiveLogs, archivedSchemas } = await import('../sql/logs.ts')
    const logs = archiveLogs(tools, io.stopped)
    await work({ logs, store, tools, schemaOf: archivedSchemas(logs, tools) })
  })
}

/** ACLs also refuse names that are no topics, such as those of `WITH`. They go to `refusals`. */
async function createViews(
  io: Io,
  engine: Engine,
  { tables, fields }: Statement,
  origin: Origin,
  refusals: Map<string, KafkaError>,
): Promise<void> {
  const { gatherFiles } = await import('../sql/files.ts')
  const { createView } = await import('../sql/view.ts')
  const progress = startProgress(io, 'read')
  let [records, bytes] = [0, 0]
  const onRead = (count: number, size: number): void => {
    io.stopped.throwIfAborted()
    progress.show((records += count), (bytes += size))
  }
  for (const [name, times] of tables) {
    // DuckDB resolves other names, such as those of files, or reports them.
    if (validateTopicName(name) !== null) continue
    const topic = await origin.logs.topic(name).catch((error: unknown) => {
      if (!(error instanceof KafkaError) || error.code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        throw error
      refusals.set(name, error)
      return null
    })
    if (topic === null) continue
    const sources = { ...origin, folder: engine.folder, onRead }
    const files = await gatherFiles(sources, topic, times).finally(() => progress.clear())
    await withProgress(io, engine, createView(engine, name, files, fields))
  }
}
