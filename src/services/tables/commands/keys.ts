// The commands that read and write the keys of a table. Listings print one entry a line as they
// arrive, so a table may be larger than memory. A missing key or a failed condition exits with 3.
import { buffer } from 'node:stream/consumers'
import { Command } from 'commander'
import { toBase64 } from '../../../base/base64.ts'
import { UsageError } from '../../../base/errors.ts'
import { exactNumbers, withTable, withUrl, type TableFlags } from '../../../cli/http.ts'
import { CheckFailedError, type Io } from '../../../cli/io.ts'
import { duration, wholeNumber } from '../../../cli/values.ts'
import { StratalogError } from '../../../client/error.ts'
import type { Change, Version } from '../../../client/table/entry.ts'
import type { KeyRange, ListOptions, Table, Where } from '../../../client/table/table.ts'
import { query } from '../../../client/transport.ts'

type Text = 'revision' | 'ifRevision' | 'ttl' | 'type' | 'context' | 'by' | 'limit' | 'orderBy'
type Flags = TableFlags &
  KeyRange &
  Readonly<Partial<Record<Text, string> & Record<'ifAbsent' | 'descending' | 'count', true>>>

const UNSIGNED = { min: 0, max: Number.MAX_SAFE_INTEGER }
const SIBLINGS = 300
const encoder = new TextEncoder()

const reading = (name: string, description: string): Command =>
  withUrl(new Command(name))
    .description(description)
    .argument('<table>')
    .option('--consistency <level>', 'linearizable (default), or any replica')

const writing = (name: string, description: string): Command =>
  withUrl(new Command(name))
    .description(description)
    .argument('<table>')
    .argument('<key>')
    .option('--if-revision <n>', 'only if the key has this revision')

const withRange = (command: Command): Command =>
  command
    .option('--prefix <text>', 'only keys that start with it')
    .option('--from <key>', 'the lowest key')
    .option('--to <key>', 'only keys below it')

const withOrder = (command: Command): Command =>
  command.option('--descending', 'reverse the order').option('--limit <n>', 'stop after n entries')

const rangeOf = ({ prefix, from, to }: Flags): KeyRange => ({ prefix, from, to })

const orderOf = ({ descending, limit }: Flags): ListOptions => ({
  descending,
  limit: limit === undefined ? undefined : wholeNumber(limit, '--limit', UNSIGNED),
})

const jsonOf = (value: unknown): string =>
  JSON.stringify(value, function (this: Record<string, unknown>, name, converted: unknown) {
    const own = this[name]
    return own instanceof Uint8Array ? { base64: toBase64(own) } : converted
  })

/** Formats an entry as JSON, or as its key, revision and values with tabs between them. */
function lineOf({ values, ...entry }: Version<unknown>, isJson: boolean): string {
  if (isJson) return `${jsonOf({ ...entry, ...(values.length > 1 && { values }) })}\n`
  const { key, revision } = entry
  const name = typeof key === 'string' && !/[\p{Cc}"]/u.test(key) ? key : jsonOf(key)
  return `${name}\t${revision}\t${values.map(jsonOf).join('\t') || 'deleted'}\n`
}

function print(
  io: Io,
  name: string,
  flags: Flags,
  read: (table: Table<unknown>) => AsyncIterable<Version<unknown>>,
): Promise<void> {
  return withTable(name, flags, io, async ({ table }) => {
    for await (const entry of read(table)) await io.out.write(lineOf(entry, flags.json === true))
  })
}

function getCommand(io: Io): Command {
  return reading('get', 'print a value byte for byte')
    .argument('<key>')
    .option('--revision <n>', 'the version that was current at this revision')
    .action((name: string, key: string, flags: Flags) =>
      withTable(name, flags, io, async ({ table, transport, path }) => {
        const { consistency, revision: text } = flags
        const revision = text === undefined ? text : wholeNumber(text, '--revision', UNSIGNED)
        const missing = new CheckFailedError('The key does not exist')
        if (flags.json !== true) {
          const encoded = toBase64(encoder.encode(key)).replaceAll('/', '_')
          const parameters = query({ encoding: 'base64url', consistency, revision })
          try {
            const options = { signal: io.stopped }
            const open = await transport.open(`${path}/keys/${encoded}${parameters}`, options)
            await io.out.write(new Uint8Array(await open.receive(open.response.arrayBuffer())))
            if (io.out.isTerminal) await io.out.write('\n')
            return
          } catch (error) {
            if (!(error instanceof StratalogError)) throw error
            if (error.type.endsWith(':unknown-key')) throw missing
            if (error.status !== SIBLINGS) throw error
            throw new CheckFailedError('The key has siblings: add --json to see them all')
          }
        }
        const entry = await table.get(key, { revision })
        if (entry === null) throw missing
        await io.out.write(lineOf(entry, true))
      }),
    )
}

async function write(io: Io, name: string, flags: Flags, change: Change<unknown>): Promise<void> {
  const { ifRevision: text, ifAbsent, ttl, context } = flags
  if (text !== undefined && ifAbsent) throw new UsageError('Pass --if-revision or --if-absent')
  const ifRevision =
    text === undefined ? ifAbsent && 'absent' : wholeNumber(text, '--if-revision', UNSIGNED)
  const ttlMs = ttl === undefined ? ttl : ttl === '0' ? 0 : duration(ttl, '--ttl')
  const { applied, results, receipt } = await withTable(name, flags, io, ({ table }) =>
    table.batch([{ ...change, ...(ifRevision !== undefined && { ifRevision }), ttlMs, context }]),
  )
  const { revision = null, value } = results[0] ?? {}
  const found = revision === null ? 'no key' : `revision ${revision}`
  const state = receipt === undefined ? found : `waits in the intake with receipt ${receipt}`
  if (flags.json === true)
    await io.out.write(`${jsonOf(receipt === undefined ? results[0] : { receipt })}\n`)
  else if (applied) await io.out.write(`${value === undefined ? state : jsonOf(value)}\n`)
  if (!applied) throw new CheckFailedError(`The condition failed: found ${state}`)
}

function typeOf(bytes: Uint8Array): string {
  let type = 'application/octet-stream'
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
    type = 'text/plain; charset=utf-8'
    JSON.parse(text)
    return 'application/json'
  } catch {
    return type
  }
}

function putCommand(io: Io): Command {
  return writing('put', 'store a value')
    .argument('[value]', 'the value (default: standard input)')
    .option('--if-absent', 'only if the key does not exist')
    .option('--ttl <duration>', 'time to live, such as 30m')
    .option('--type <type>', 'media type (default: JSON, text or bytes, as the value looks)')
    .option('--context <context>', 'the context of an earlier read, in a table with siblings')
    .action(async (name: string, key: string, text: string | undefined, flags: Flags) => {
      const value = text === undefined ? await buffer(io.input) : encoder.encode(text)
      await write(io, name, flags, { key, value, contentType: flags.type ?? typeOf(value) })
    })
}

function deleteCommand(io: Io): Command {
  return writing('delete', 'delete a key')
    .option('--context <context>', 'the context of an earlier read, in a table with siblings')
    .action((name: string, key: string, flags: Flags) =>
      write(io, name, flags, { op: 'delete', key }),
    )
}

function incrementCommand(io: Io): Command {
  return writing('increment', 'add to an integer and print the sum')
    .option('--by <n>', 'the step, which may be negative (default: 1)')
    .option('--ttl <duration>', 'time to live, such as 30m')
    .action((name: string, key: string, flags: Flags) =>
      write(io, name, flags, { op: 'increment', key, by: flags.by ?? 1 }),
    )
}

function scanCommand(io: Io): Command {
  return withOrder(withRange(reading('scan', 'print keys, revisions and values in order'))).action(
    (name: string, flags: Flags) =>
      print(io, name, flags, (table) => table.scan({ ...rangeOf(flags), ...orderOf(flags) })),
  )
}

function whereOf(text: string): Where {
  try {
    return JSON.parse(text, exactNumbers) as Where
  } catch (cause) {
    throw new UsageError('The condition must be JSON, such as {"total": {"gte": 10}}', { cause })
  }
}

function queryCommand(io: Io): Command {
  return withOrder(reading('query', 'print the entries that match a condition on indexes'))
    .argument('[condition]', 'JSON such as {"city": "Oslo", "total": {"gte": 10}}', '{}')
    .option('--order-by <index>', 'order by this index (default: by key)')
    .option('--count', 'print only their number')
    .action(async (name: string, text: string, flags: Flags) => {
      const where = whereOf(text)
      const options = { ...orderOf(flags), orderBy: flags.orderBy }
      if (flags.count !== true)
        return print(io, name, flags, (table) => table.query(where, options))
      await io.out.write(`${await withTable(name, flags, io, ({ table }) => table.count(where))}\n`)
    })
}

function watchCommand(io: Io): Command {
  return withRange(reading('watch', 'print the current entries and then each change')).action(
    (name: string, flags: Flags) => print(io, name, flags, (table) => table.watch(rangeOf(flags))),
  )
}

function historyCommand(io: Io): Command {
  return withOrder(reading('history', 'print the kept versions of a key'))
    .argument('<key>')
    .action((name: string, key: string, flags: Flags) =>
      print(io, name, flags, (table) => table.history(key, orderOf(flags))),
    )
}

/** The factories of the commands. */
export const keyCommands: readonly ((io: Io) => Command)[] = [
  getCommand,
  putCommand,
  deleteCommand,
  incrementCommand,
  scanCommand,
  queryCommand,
  watchCommand,
  historyCommand,
]
