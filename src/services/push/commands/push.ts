// `push` manages the delivery of topics to URLs. The brokers validate each request.
import { randomBytes } from 'node:crypto'
import { Command, Option } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { collect, withClient, withListing } from '../../../cli/commands/common.ts'
import type { ListingFlags } from '../../../cli/commands/common.ts'
import { CheckFailedError, confirm, type Io } from '../../../cli/io.ts'
import { printLines, printRows } from '../../../cli/output.ts'
import { requestPush } from '../../../manage/client/admin/pushes.ts'
import { writeSecret } from '../../../manage/secure/private-files.ts'
import type { PushActions, PushChanged, PushResult } from '../ports/pushes.ts'
import { changeOf, fromOf, recordOf, withOptions, type DefinitionFlags } from './flags.ts'
import { ROWS_MAX, counted, printPush, pushRow, resultText } from './reports.ts'

/** Standard Webhooks asks for 24 to 64. */
const SECRET_BYTES = 32
const SECRET_HELP = 'the signing secret; give two files while the receiver changes over'

type Flags = ListingFlags & DefinitionFlags & { readonly from?: string; readonly yes?: true }

type Noted = Partial<Pick<PushChanged, 'notes'>>

const named = (verb: string, description: string): Command =>
  withListing(new Command(verb)).description(description).argument('<name>')

const send = <Action extends keyof PushActions>(
  io: Io,
  flags: Flags,
  action: Action,
  request: PushActions[Action]['request'],
): Promise<PushResult<Action>> =>
  withClient(flags, io, (client) => requestPush(client, action, request))

const print = (io: Io, flags: Flags, result: unknown, ...lines: string[]): Promise<void> =>
  printLines(io.out, flags.json ? [JSON.stringify(result, null, 2)] : lines)

const printChange = (io: Io, flags: Flags, result: Noted, text: string): Promise<void> =>
  print(io, flags, result, text, ...(result.notes ?? []).map((note) => `note: ${note}`))

/** The `push` command with its subcommands. */
export function pushCommand(io: Io): Command {
  const toggle = (action: 'pause' | 'resume', description: string): Command =>
    named(action, description).action(
      async (name: string, flags: Flags & { readonly skip?: string }) => {
        const skip = flags.skip !== undefined && { skip: recordOf(flags.skip) }
        const result = await send(io, flags, action, { name, ...skip })
        await printChange(io, flags, result, `${action}d the push ${name}`)
      },
    )
  return new Command('push')
    .description("deliver a topic's records to a URL, as signed webhooks")
    .addCommand(secretCommand(io))
    .addCommand(createCommand(io))
    .addCommand(alterCommand(io))
    .addCommand(listCommand(io))
    .addCommand(describeCommand(io))
    .addCommand(toggle('pause', 'stop delivering until the push is resumed'))
    .addCommand(
      toggle('resume', 'end a pause, and retry the failed records now').option(
        '--skip <partition:offset>',
        'make this record a dead job',
      ),
    )
    .addCommand(replayCommand(io))
    .addCommand(dropCommand(io))
    .addCommand(testCommand(io))
    .addCommand(deleteCommand(io))
}

const secretCommand = (io: Io): Command =>
  new Command('secret')
    .description('write a new signing secret to a new file, for a push and its receiver')
    .argument('<file>')
    .action(async (file: string) => {
      await writeSecret(file, `whsec_${randomBytes(SECRET_BYTES).toString('base64')}`)
      await io.out.write(`wrote a secret to ${file}\n`)
    })

function createCommand(io: Io): Command {
  const command = named('create', "POST a topic's committed records to a URL")
    .requiredOption('--topic <name>', 'the topic')
    .requiredOption('--to <url>', 'the receiver')
    .requiredOption('--secret-file <file>', SECRET_HELP, collect)
    .option('--from <position>', 'end (default), start, an offset, an ISO time, or an age as -2h')
  return withOptions(command).action(async (name: string, flags: Flags & { topic: string }) => {
    const { url = '', secrets = [], ...rest } = await changeOf(flags)
    const from = flags.from !== undefined && { from: fromOf(flags.from) }
    const request = { ...rest, ...from, name, topic: flags.topic, url, secrets }
    const result = await send(io, flags, 'create', request)
    const isNew = result.changes.length > 0
    const text = isNew ? `created the push ${name}` : `the push ${name} exists already`
    await printChange(io, flags, result, text)
  })
}

function alterCommand(io: Io): Command {
  const command = named('alter', 'change a push or its secret; it then runs with your rights')
    .option('--to <url>', 'another receiver; it needs --secret-file, and gets no old header')
    .option('--secret-file <file>', SECRET_HELP, collect)
  return withOptions(command)
    .addOption(new Option('--no-headers', 'remove the fixed headers').conflicts('headersFile'))
    .option('--no-ordered', 'send records in any order')
    .option('--no-filter', 'send all records')
    .action(async (name: string, flags: Flags) => {
      const result = await send(io, flags, 'alter', { ...(await changeOf(flags)), name })
      const changes = result.changes.join(', ') || 'nothing'
      await printChange(io, flags, result, `changed in the push ${name}: ${changes}`)
    })
}

const listCommand = (io: Io): Command =>
  withListing(new Command('list'))
    .description('list the pushes with their state and lag')
    .action(async (flags: Flags) => {
      const pushes = await send(io, flags, 'list', {})
      if (flags.json) await print(io, flags, pushes)
      else await printRows(io, pushes.map(pushRow), { json: false, empty: 'no pushes' })
    })

const describeCommand = (io: Io): Command =>
  named('describe', "show a push's state, lag, recent attempts and dead jobs").action(
    (name: string, flags: Flags) =>
      withClient(flags, io, async (client) => {
        const push = await requestPush(client, 'describe', { name })
        const page = { name, limit: ROWS_MAX }
        const dead = push.deadJobs ? await requestPush(client, 'dead', page) : null
        await (flags.json ? print(io, flags, { ...push, dead }) : printPush(io, push, dead))
      }),
  )

const replayCommand = (io: Io): Command =>
  named('replay', 'send records or the dead jobs again, with their former ids')
    .option(
      '--from <position>',
      'start, an offset of each partition, an ISO time, or an age as -2h',
    )
    .addOption(new Option('--dead', 'the dead jobs').conflicts('from'))
    .action(async (name: string, flags: Flags & { readonly dead?: true }) => {
      if (flags.from === undefined && !flags.dead) throw new UsageError('Give --from or --dead')
      const from = flags.from === undefined ? 'dead' : fromOf(flags.from)
      const result = await send(io, flags, 'replay', { name, from })
      const count = counted(result.records, flags.dead ? 'dead job' : 'record')
      await printChange(io, flags, result, `the push ${name} sends ${count} again`)
    })

const dropCommand = (io: Io): Command =>
  named('drop', 'delete the dead jobs, and clear the losses').action(
    async (name: string, flags: Flags) => {
      const result = await send(io, flags, 'drop', { name })
      await print(io, flags, result, `dropped ${counted(result.records, 'dead job')}`)
    },
  )

const testCommand = (io: Io): Command =>
  named('test', 'send one signed trial request; exit 3 unless the receiver accepts it').action(
    async (name: string, flags: Flags) => {
      const attempt = await send(io, flags, 'test', { name })
      const text = resultText(attempt)
      const lines = attempt.error ? [] : [`the receiver accepted it: ${text}`]
      await print(io, flags, attempt, ...lines)
      if (attempt.error) throw new CheckFailedError(`The trial request has failed: ${text}`)
    },
  )

const deleteCommand = (io: Io): Command =>
  named('delete', 'delete a push with its progress and its dead jobs')
    .option('--yes', 'do not ask if records are undelivered')
    .action((name: string, flags: Flags) =>
      withClient(flags, io, async (client) => {
        const { lagRecords, deadJobs } = await requestPush(client, 'describe', { name })
        const left = `${counted(lagRecords, 'record')} and ${counted(deadJobs, 'dead job')}`
        if ((lagRecords !== 0 || deadJobs !== 0) && !flags.yes)
          await confirm(io, `The push ${name} would never deliver ${left}`)
        const result = { ...(await requestPush(client, 'delete', { name })), lagRecords, deadJobs }
        await printChange(io, flags, result, `deleted the push ${name}, with ${left} undelivered`)
      }),
    )
