// `table create | list | describe | index | drop` manage tables. The commands for keys are in
// keys.ts. All of them use HTTP, because Kafka's protocol cannot read by key.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { withTable, withUrl, type Connection, type TableFlags } from '../../../cli/http.ts'
import { collect } from '../../../cli/commands/common.ts'
import { CheckFailedError, type Io } from '../../../cli/io.ts'
import { printFields, printRows, printStatus } from '../../../cli/output.ts'
import { duration, keyValue, oneOf, wholeNumber } from '../../../cli/values.ts'
import { StratalogError } from '../../../client/error.ts'
import type { TableDefinition, TableInfo } from '../../../client/table/table.ts'
import { backOff } from '../../../client/transport.ts'
import { keyCommands } from './keys.ts'

const COUNT = { min: 1, max: 1_000_000 }
/** Limits the backoff between polls to about a second. */
const POLL_STEPS_MAX = 3
/** Attempts of a change of indexes that others keep changing. */
const ATTEMPTS_MAX = 10
const KEPT_EXPIRY =
  'note: existing counters, and keys with their own time to live, keep their expiry\n'
const CONFLICTS = ['ordered', 'siblings', 'last-write-wins'] as const

/** The `table` command with its subcommands. */
export function tableCommand(io: Io): Command {
  const command = new Command('table').description('manage tables, and read and write their keys')
  const managing = [createCommand, listCommand, describeCommand, indexCommand, dropCommand]
  for (const create of [...managing, ...keyCommands]) command.addCommand(create(io))
  return command
}

const printJson = (io: Io, value: unknown): Promise<void> =>
  io.out.write(`${JSON.stringify(value, null, 2)}\n`)

const pairsOf = (texts: readonly string[], flag: string): Record<string, string> =>
  Object.fromEntries(
    texts.map((text) => keyValue(text, flag, flag === '--config' ? undefined : 'id=$.id')),
  )

type CreateFlags = TableFlags &
  Readonly<Partial<Record<'partitions' | 'replicas' | 'conflicts' | 'ttl' | 'history', string>>> &
  Readonly<Record<'index' | 'config', readonly string[]>>

function createCommand(io: Io): Command {
  return withUrl(new Command('create'))
    .description('create a table, change its settings, or turn a compacted topic into one')
    .argument('<table>')
    .option('--partitions <n>', 'number of partitions, which cannot change (default: 6)')
    .option('--replicas <n>', 'replication factor (default: set by the broker)')
    .option('--conflicts <mode>', `${CONFLICTS.join(', ')} (default: ordered)`)
    .option('--ttl <duration>', 'time to live of the keys, such as 30m')
    .option('--history <duration>', 'how long replaced values stay readable')
    .option(
      '--index <name=path>',
      'such as city=$.city; repeatable; replaces all indexes',
      collect,
      [],
    )
    .option('--config <key=value>', 'a topic setting; repeatable', collect, [])
    .action(async (name: string, flags: CreateFlags) => {
      const { partitions, replicas, conflicts, ttl, history, index } = flags
      const definition = {
        ...(partitions && { partitions: wholeNumber(partitions, '--partitions', COUNT) }),
        ...(replicas && { replicas: wholeNumber(replicas, '--replicas', COUNT) }),
        ...(conflicts && { conflicts: oneOf(CONFLICTS, conflicts, '--conflicts') }),
        ...(ttl && { ttlMs: ttl === '0' ? 0 : duration(ttl, '--ttl') }),
        ...(history && { historyMs: history === '0' ? 0 : duration(history, '--history') }),
        ...(index.length > 0 && { indexes: pairsOf(index, '--index') }),
        settings: pairsOf(flags.config, '--config'),
      }
      const made = await withTable(name, flags, io, async (connection) => {
        const defined = await connection.table.define(definition)
        const info = await awaitBuild(io, connection)
        if (ttl !== undefined && info?.keys !== 0) await io.err.write(KEPT_EXPIRY)
        return defined
      })
      if (flags.json === true) await printJson(io, made)
      else await printStatus(io, false, `defined table ${name}`)
    })
}

/** Waits until the brokers have checked the keys of a former topic, as far as they tell. */
async function awaitBuild(io: Io, { transport, path }: Connection): Promise<TableInfo | null> {
  for (let polls = 0; !io.stopped.aborted; polls++) {
    const info = await transport
      .json<TableInfo>(path, { retriesMax: 0, signal: io.stopped })
      // The definition is stored, even if this user may not describe it or a partition is down.
      .catch(() => null)
    if (info?.problem !== undefined) throw new CheckFailedError(info.problem)
    if (info === null || info.progress === 1) return info
    await backOff(Math.min(polls, POLL_STEPS_MAX), io.stopped)
  }
  return null
}

function listCommand(io: Io): Command {
  return withUrl(new Command('list'))
    .description('list tables')
    .action(async (flags: TableFlags) => {
      const tables = await withTable('', flags, io, ({ transport }) =>
        transport.json<(TableDefinition & { name: string })[]>('/v1/tables', {
          signal: io.stopped,
        }),
      )
      const rows = tables.map(({ name, partitions, replicas, conflicts, indexes }) => {
        return { name, partitions, replicas, conflicts, indexes: Object.keys(indexes) }
      })
      const empty = 'there are no tables; create one with: stratalog table create NAME'
      await printRows(io, rows, { json: flags.json === true, empty })
    })
}

const percent = (share = 0): string => `${Math.floor(share * 100)}%`

function describeCommand(io: Io): Command {
  return withUrl(new Command('describe'))
    .description("print a table's settings, its number of keys and the progress of its indexes")
    .argument('<table>')
    .action(async (name: string, flags: TableFlags) => {
      const info = await withTable(name, flags, io, ({ table }) => table.describe())
      if (flags.json === true) return printJson(io, info)
      const { indexes, indexProgress, progress, ...fields } = info
      const lines = Object.entries(indexes).map(([index, path]): [string, string] => {
        return [`index ${index}`, `${path} (${percent(indexProgress[index])} built)`]
      })
      const built = percent(progress)
      await printFields(io, { ...fields, built, ...Object.fromEntries(lines) }, false)
    })
}

function indexCommand(io: Io): Command {
  return withUrl(new Command('index'))
    .description('add or remove secondary indexes; the table stays available')
    .argument('<table>')
    .option('--add <name=path>', 'an index such as city=$.address.city; repeatable', collect, [])
    .option('--remove <name>', 'an index to remove; repeatable', collect, [])
    .action(async (name: string, flags: TableFlags & Record<'add' | 'remove', string[]>) => {
      const { add, remove, json = false } = flags
      if (add.length + remove.length === 0) throw new UsageError('Pass --add or --remove')
      const added = pairsOf(add, '--add')
      const { indexes } = await withTable(name, flags, io, async ({ table }) => {
        for (let attempt = 1; ; attempt++) {
          const { id, indexes: old } = await table.describe()
          const unknown = remove.find((index) => !Object.hasOwn(old, index))
          if (unknown !== undefined) throw new UsageError(`The table has no index '${unknown}'`)
          const kept = Object.entries(old).filter(([index]) => !remove.includes(index))
          const indexes = { ...Object.fromEntries(kept), ...added }
          if (id === undefined) return table.define({ indexes })
          try {
            return await table.define({ indexes, ifId: id, ifIndexes: old })
          } catch (error) {
            if (!(error instanceof StratalogError)) throw error
            // An older gateway knows no conditions, like a broker that gives no id.
            if (isUnknownMember(error)) return table.define({ indexes })
            if (error.status !== 412 || attempt === ATTEMPTS_MAX) throw error
          }
        }
      })
      const rows = Object.entries(indexes).map(([index, path]) => ({ index, path }))
      await printRows(io, rows, { json, empty: 'the table has no indexes' })
    })
}

/** Released gateways refuse an unknown member of a body with a plain 400 and these words. */
const isUnknownMember = ({ detail }: StratalogError): boolean => detail.includes('Expected only')

function dropCommand(io: Io): Command {
  return withUrl(new Command('drop'))
    .description('delete a table and all its keys')
    .argument('<table>')
    .action(async (name: string, flags: TableFlags) => {
      const request = { method: 'DELETE', retriesMax: 0, signal: io.stopped }
      await withTable(name, flags, io, ({ transport, path }) => transport.json(path, request))
      await printStatus(io, flags.json === true, `dropped table ${name}`)
    })
}
