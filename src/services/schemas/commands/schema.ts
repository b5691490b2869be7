// `schema list | get | register | check | delete | compatibility | mode` use the REST API of the
// built-in schema registry.
import { extname } from 'node:path'
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { withTable, withUrl, withRegistry, type TableFlags } from '../../../cli/http.ts'
import { collect } from '../../../cli/commands/common.ts'
import { CheckFailedError, type Io } from '../../../cli/io.ts'
import { printFields, printRows, printStatus } from '../../../cli/output.ts'
import { readText } from '../../../manage/text-files.ts'
import { oneOf } from '../../../cli/values.ts'
import { SCHEMA_TYPES, WARNING_HEADER } from '../ports/schemas.ts'
import { pathOf, type VersionJson } from '../../../manage/client/admin/registry.ts'
import { importCommand } from './import.ts'

const EXTENSIONS: Readonly<Record<string, string>> = {
  '.avsc': 'avro',
  '.json': 'json',
  '.proto': 'protobuf',
}
const TYPES = SCHEMA_TYPES.map((type) => type.toLowerCase())

/** The `schema` command with its subcommands. */
export function schemaCommand(io: Io): Command {
  const command = new Command('schema').description('manage the schemas of the built-in registry')
  const subcommands = [listCommand, getCommand, registerCommand, checkCommand, deleteCommand]
  for (const create of subcommands) command.addCommand(create(io))
  return command
    .addCommand(
      settingCommand(
        io,
        'compatibility',
        'backward, forward, full, each also with _transitive, or none',
      ),
    )
    .addCommand(settingCommand(io, 'mode', 'readwrite, readonly, readonly_override or import'))
    .addCommand(importCommand(io))
}

function listCommand(io: Io): Command {
  return withUrl(new Command('list'))
    .description('list the latest version of each subject, or all versions of one')
    .argument('[subject]')
    .option('--deleted', 'include soft-deleted versions')
    .action(async (wanted: string | undefined, flags: TableFlags & { deleted?: true }) => {
      const deleted = `deleted=${String(flags.deleted === true)}`
      const rows = await withRegistry(flags, io, async (call) => {
        const found = []
        for (const name of wanted === undefined
          ? await call<string[]>(`GET /subjects?${deleted}`)
          : [wanted]) {
          const path = `GET ${pathOf('subjects', name)}/versions`
          for (const item of wanted === undefined
            ? ['latest']
            : await call<number[]>(`${path}?${deleted}`)) {
            type Json = VersionJson & { schemaType: string; deleted?: true }
            const { subject, version, id, ...json } = await call<Json>(`${path}/${item}?${deleted}`)
            const state = flags.deleted && { deleted: json.deleted === true }
            found.push({ subject, version, id, type: json.schemaType.toLowerCase(), ...state })
          }
        }
        return found
      })
      const empty = 'there are no schemas; add one with: stratalog schema register SUBJECT FILE'
      await printRows(io, rows, { json: flags.json === true, empty })
    })
}

function getCommand(io: Io): Command {
  return withUrl(new Command('get'))
    .description('print the text of a schema')
    .argument('[subject]')
    .argument('[version]', 'a number', 'latest')
    .option('--id <id>', 'the id that a record carries, instead of a subject')
    .option('--context <name>', 'the context of the id')
    .action(
      async (
        subject: string | undefined,
        version: string,
        flags: TableFlags & { id?: string; context?: string },
      ) => {
        const { id, json } = flags
        if ((subject === undefined) === (id === undefined))
          throw new UsageError('Pass a subject or --id')
        const path =
          id === undefined
            ? pathOf('subjects', subject) + pathOf('versions', version)
            : pathOf('schemas/ids', id)
        const root = flags.context === undefined ? '' : pathOf('contexts', flags.context)
        const found = await withRegistry(flags, io, (call) =>
          call<VersionJson>(`GET ${root}${path}`),
        )
        await io.out.write(
          `${json === true ? JSON.stringify(found, null, 2) : found.schema.trimEnd()}\n`,
        )
      },
    )
}

type SchemaFlags = TableFlags & { type?: string; reference: string[]; normalize?: true }

const withSchema = (command: Command): Command =>
  withUrl(command)
    .argument('<subject>', 'such as TOPIC-value')
    .argument('<file>')
    .option('--type <type>', `${TYPES.join(', ')} (default: by .avsc, .json or .proto)`)
    .option(
      '--reference <name=subject[:version]>',
      'a schema that it uses; repeatable',
      collect,
      [],
    )

async function bodyOf(file: string, flags: SchemaFlags): Promise<object> {
  const type = flags.type?.toLowerCase() ?? EXTENSIONS[extname(file)]
  if (type === undefined) throw new UsageError(`Pass --type with one of ${TYPES.join(', ')}`)
  const references = flags.reference.map((text) => {
    const [, name, subject, version = -1] = /^([^=]+)=(.+?)(?::(\d+))?$/.exec(text) ?? []
    if (name === undefined) throw new UsageError('--reference must look like money.proto=money:1')
    return { name, subject, version: Number(version) }
  })
  const schemaType = oneOf(TYPES, type, '--type').toUpperCase()
  return { schemaType, references, schema: await readText(file, 'the schema') }
}

function registerCommand(io: Io): Command {
  return withSchema(new Command('register'))
    .description('add a schema to a subject, and print its version and id')
    .option('--normalize', 'sort what has no meaningful order')
    .action(async (subject: string, file: string, flags: SchemaFlags) => {
      const body = await bodyOf(file, flags)
      const query = `normalize=${String(flags.normalize === true)}`
      const request = `POST ${pathOf('subjects', subject)}/versions?${query}`
      const { version, id } = await withRegistry(flags, io, (call) =>
        call<VersionJson>(request, body),
      )
      await printFields(io, { subject, version, id }, flags.json === true)
    })
}

function checkCommand(io: Io): Command {
  return withSchema(new Command('check'))
    .description('test whether a subject would accept a schema')
    .action(async (subject: string, file: string, flags: SchemaFlags) => {
      const body = await bodyOf(file, flags)
      const request = `POST ${pathOf('compatibility/subjects', subject)}/versions?verbose=true`
      const { messages } = await withRegistry(flags, io, (call) =>
        call<{ messages: string[] }>(request, body),
      )
      if (messages.length > 0)
        throw new CheckFailedError(`The schema is incompatible: ${messages.join('; ')}`)
      await printStatus(io, flags.json === true, 'the schema is compatible')
    })
}

function deleteCommand(io: Io): Command {
  return withUrl(new Command('delete'))
    .description('soft-delete a subject or one version; consumers can still read its records')
    .argument('<subject>')
    .argument('[version]')
    .option('--permanent', 'remove what is soft-deleted; its records can no longer be decoded')
    .action(
      async (
        subject: string,
        version: string | undefined,
        flags: TableFlags & { permanent?: true },
      ) => {
        const path =
          pathOf('subjects', subject) + (version === undefined ? '' : pathOf('versions', version))
        const deleted = await withTable('', flags, io, async ({ transport }) => {
          const request = { method: 'DELETE', signal: io.stopped }
          const query = `?permanent=${String(flags.permanent === true)}`
          const { response, receive } = await transport.open(path + query, request)
          const warning = response.headers.get(WARNING_HEADER)
          if (warning !== null) await io.err.write(`warning: ${warning}\n`)
          return (await receive(response.json())) as number | number[]
        })
        await printFields(io, { subject, deleted }, flags.json === true)
      },
    )
}

function settingCommand(io: Io, name: 'compatibility' | 'mode', values: string): Command {
  return withUrl(new Command(name))
    .description(`print or change the ${name} of a subject, or the default`)
    .argument('[subject]')
    .option('--set <value>', values)
    .option('--unset', 'return to the default')
    .action(
      async (subject: string | undefined, flags: TableFlags & { set?: string; unset?: true }) => {
        const path = pathOf(name === 'mode' ? name : 'config', subject)
        const { mode, compatibilityLevel = '' } = await withRegistry(flags, io, async (call) => {
          if (flags.unset === true) await call(`DELETE ${path}`)
          if (flags.set !== undefined) await call(`PUT ${path}`, { [name]: flags.set })
          return call<{ mode?: string; compatibilityLevel?: string }>(
            `GET ${path}?defaultToGlobal=true`,
          )
        })
        await printFields(io, { [name]: mode ?? compatibilityLevel }, flags.json === true)
      },
    )
}
