// `query SQL` answers a question about topics with DuckDB, in this process. Each topic that the
// query names becomes a view of its Iceberg table, if `--store` has one, and of all later records.
import { Command } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError, UsageError } from '../../../base/errors.ts'
import {
  urlOption,
  withBootstrap,
  withClient,
  type ClientFlags,
} from '../../../cli/commands/common.ts'
import type { Io } from '../../../cli/io.ts'
import { startProgress } from '../../../cli/output.ts'
import type { Services } from '../../../cli/services.ts'
import { oneOf } from '../../../cli/values.ts'
import { validateTopicName } from '../../../cluster/topic-name.ts'
import type { Engine } from './sql/engine.ts'
import type { Sources } from './sql/files.ts'
import { RESULT_FORMATS, printResult, printable, withProgress } from './sql/results.ts'
import type { Statement } from './sql/statement.ts'

interface Flags extends ClientFlags {
  readonly store?: string
  readonly keyFile?: string
  readonly format: string
  readonly strict?: boolean
}

/** `notes` grows with the doubts about all topics. */
type Origin = Omit<Sources, 'folder' | 'onRead'> & { readonly notes?: readonly string[] }
type Tools = Required<Pick<Services, 'tier' | 'recordTools'>>

const NOTES_MAX = 20

/** The `query` command. */
export function queryCommand(io: Io, services: Tools): Command {
  return withBootstrap(new Command('query'))
    .description('run a SQL query on topics')
    .argument('<sql>', "a SELECT statement in DuckDB's dialect, with topics as tables")
    .option('--store <url>', 'read this bucket; add --bootstrap for the records that it lacks')
    .option('--key-file <file>', 'master keys (default: as in the environment of a broker)')
    .option('--format <format>', RESULT_FORMATS.join(', '), 'table')
    .option('--strict', 'fail if a record cannot be decoded, or a value is left out or rounded')
    .addOption(urlOption())
    .action(async (sql: string, flags: Flags) => {
      const format = oneOf(RESULT_FORMATS, flags.format, '--format')
      if (format === 'parquet' && io.out.isTerminal) {
        throw new UsageError('Parquet is binary: redirect the output to a file')
      }
      const { withEngine } = await import('./sql/engine.ts')
      const { analyse } = await import('./sql/statement.ts')
      await withEngine(io.stopped, async (engine) => {
        const statement = await analyse(engine, sql)
        const refusals = new Map<string, KafkaError>()
        if (statement.tables.size > 0) {
          await withOrigin(io, services, flags, async (origin) => {
            const notes = await createViews(io, engine, statement, origin, refusals)
            await report(io, [...(origin.notes ?? []), ...notes], flags)
          })
        }
        await printResult(io, engine, statement.sql, format).catch((error: unknown) => {
          throw explained(error, refusals)
        })
      })
    })
}

/** Says what the result lacks. With `--strict` there is then no result. */
async function report(io: Io, notes: readonly string[], { strict }: Flags): Promise<void> {
  const more = notes.length > NOTES_MAX ? [`there are ${notes.length - NOTES_MAX} more`] : []
  for (const note of [...notes.slice(0, NOTES_MAX), ...more]) {
    await io.err.write(`warning: ${printable(note)}\n`)
  }
  if (strict !== true || notes.length === 0) return
  throw new OperatingError('refused', 'The result would lack values, which --strict forbids')
}

/** DuckDB speaks of tables, and quotes the statement that wraps the user's query. */
function explained(error: unknown, refusals: ReadonlyMap<string, KafkaError>): unknown {
  if (!(error instanceof Error)) return error
  const [, name] = /Table with name "?(.+?)"? does not exist/.exec(error.message) ?? []
  if (name === undefined) {
    error.message = error.message.replace(/\s*\nLINE \d+: .*\n *\^+\s*$/, '')
    return error
  }
  const [, namespace, topic] = /^(topics|dead_letters)\.(.+)/.exec(name) ?? []
  let hint = error.message.includes('because schema')
    ? '; put a name with a dot in double quotes'
    : ''
  if (hint && namespace === 'topics') hint += `, and a topic without its namespace: "${topic}"`
  if (hint && namespace === 'dead_letters') {
    hint = `. Dead letters are rows of their topic: FROM "${topic}" WHERE kafka_error IS NOT NULL`
  }
  return (
    refusals.get(name) ?? new OperatingError('absent', `There is no topic or file ${name}${hint}`)
  )
}

/** Connects to the bucket, the brokers or both. */
async function withOrigin(
  io: Io,
  services: Tools,
  flags: Flags,
  work: (origin: Origin) => Promise<void>,
): Promise<void> {
  const { resolveTarget } = await import('../../../cli/profile.ts')
  const target = await resolveTarget(flags)
  const withBrokers = async (store: Origin['store']): Promise<void> => {
    const { brokerLogs } = await import('./sql/broker-logs.ts')
    const tools = await services.recordTools()
    await withClient(target, io, (client) => {
      const notes: string[] = []
      const open = async (): Promise<Origin['registry']> => {
        const { RegistryClient } = await import('../../schemas/commands/lookup.ts')
        const own = new RegistryClient(flags, io)
        await own.pairWith(client, (text) => notes.push(text))
        return own
      }
      let opening: ReturnType<typeof open> | undefined
      const connect = () => (opening ??= open())
      const registry: Origin['registry'] = {
        source: async (key, topic) => (await connect()).source(key, topic),
        origins: async (topic) => (await connect()).origins(topic),
        version: async (...call) => (await connect()).version(...call),
      }
      return work({ logs: brokerLogs(client, tools), store, tools, registry, notes })
    })
  }
  if (flags.store === undefined) return withBrokers(null)
  const { readArchiveOwner, withTier } = await import('../../../cli/commands/tier/archives.ts')
  await withTier(services.tier, { ...flags, store: flags.store }, async (tools) => {
    const { store } = tools
    await readArchiveOwner(store)
    if (target.hasBootstrap === true) return withBrokers(store)
    const { archiveLogs, archivedSchemas } = await import('./sql/logs.ts')
    const logs = archiveLogs(tools, io.stopped)
    await work({ logs, store, tools, registry: archivedSchemas(logs, tools) })
  })
}

/**
 * Returns what the views lack. ACLs also refuse names that are no topics, such as those of `WITH`.
 * They go to `refusals`.
 */
async function createViews(
  io: Io,
  engine: Engine,
  { sql, tables, fields, names, expected }: Statement,
  origin: Origin,
  refusals: Map<string, KafkaError>,
): Promise<string[]> {
  const { gatherFiles } = await import('./sql/files.ts')
  const { doubtsOf, gatherJoined, unreadRenames } = await import('./sql/joined.ts')
  const { ambiguousNames } = await import('../core/rows/review.ts')
  const { countRows, createView } = await import('./sql/view.ts')
  const progress = startProgress(io, 'read')
  const notes: string[] = []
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
    const gathering = gatherJoined(
      sources,
      { fields, times },
      (from, first) => gatherFiles(from, topic, times, fields?.length !== 0, first),
      (files) => countRows(engine, files, times),
    )
    const files = await gathering.finally(() => progress.clear())
    const usesErrors = /kafka_(error|bytes)/i.test(sql)
    const needs = { fields, times, usesErrors, expected: (times && expected.get(name)) ?? [] }
    const lacks = await withProgress(io, engine, createView(engine, name, files, needs))
    lacks.push(
      ...unreadRenames(files, fields),
      ...doubtsOf(files.columns, fields),
      ...ambiguousNames(files.columns, names, fields === null),
    )
    if (origin.logs.isArchive && files.files.length + files.deadLetters.length === 0) {
      lacks.push('the bucket has none of its records; add --bootstrap to read the brokers')
    }
    notes.push(...lacks.map((note) => `${name}: ${note}`))
  }
  return notes
}
