// `link` manages the links of the cluster that holds the mirrors. Only `reverse` works against
// either cluster.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { withClient, withListing, type ListingFlags } from '../../../cli/commands/common.ts'
import { confirm, type Io } from '../../../cli/io.ts'
import { printRows } from '../../../cli/output.ts'
import { addressText } from '../../../ports/network.ts'
import { lastCopies } from '../core/problems.ts'
import { hasEnded, listed } from '../core/status.ts'
import type { LinkRequest } from '../ports/links.ts'
import { cutOver, type CutoverFlags } from './cutover.ts'
import { commaList, definitionOf, withDefinition, withSource } from './flags.ts'
import type { DefinitionFlags } from './flags.ts'
import { NEVER_FOLLOWS, linkRow, printJson, printLink, printParagraph } from './reports.ts'
import { requestLink, requestLinks } from './requests.ts'

type Flags = CutoverFlags & DefinitionFlags

const FORGOTTEN =
  'note: A reversal now copies no new topics, ACLs or deletions, unless you have reversed the ' +
  'link already'

const named = (verb: string, description: string): Command =>
  withListing(new Command(verb)).description(description).argument('<name>')

const planned = (verb: string, description: string): Command =>
  named(verb, description)
    .option('--dry-run', 'print the plan and change nothing')
    .option('--yes', 'do not ask')

/** The `link` command with its subcommands. */
export function linkCommand(io: Io): Command {
  const plain = (action: 'status' | 'pause', description: string): Command =>
    named(action, description).action((name: string, flags: Flags) =>
      send(io, flags, { action, name }),
    )
  const takeover = (action: 'promote' | 'failover', description: string): Command =>
    planned(action, description).action((name: string, flags: Flags) =>
      withClient(flags, io, (client) => cutOver(io, client, { action, name }, flags)),
    )
  return new Command('link')
    .description('mirror another cluster, and take over from it')
    .addCommand(createCommand(io))
    .addCommand(alterCommand(io))
    .addCommand(listCommand(io))
    .addCommand(plain('status', "show a link's topics, lag and problems"))
    .addCommand(plain('pause', 'stop copying until the link is resumed'))
    .addCommand(resumeCommand(io))
    .addCommand(deleteCommand(io))
    .addCommand(takeover('promote', 'take over from a running source, and lose nothing'))
    .addCommand(takeover('failover', 'take over from a source that is gone'))
    .addCommand(reverseCommand(io))
}

async function send(io: Io, flags: ListingFlags, request: LinkRequest): Promise<void> {
  const status = await withClient(flags, io, (client) => requestLink(client, request))
  if (flags.json) await printJson(io, status)
  else if (request.action === 'status') await printLink(io, status)
  else await io.out.write(`the link ${status.name} is ${status.state}\n`)
}

function createCommand(io: Io): Command {
  return withDefinition(
    named('create', 'mirror all topics and groups of Stratalog or Kafka, or some'),
  )
    .option('--dry-run', 'try the source, print its topics and change nothing')
    .action(async (name: string, flags: Flags) => {
      const request = { action: 'create', name, ...(await definitionOf(flags)) } as const
      if (request.options?.from === undefined)
        throw new UsageError('Name the source with --from HOST:PORT')
      if (flags.json) return send(io, flags, { ...request, dryRun: flags.dryRun === true })
      await withClient(flags, io, async (client) => {
        // A new link has no topics yet, but its plan has.
        const plan = await requestLink(client, { ...request, dryRun: true })
        if (!flags.dryRun) await requestLink(client, request)
        await printLink(io, plan)
      })
      const outcome = flags.dryRun
        ? 'this was a dry run; nothing was changed'
        : `created the link; follow it with 'stratalog link status ${name}'`
      await printParagraph(io, [NEVER_FOLLOWS, outcome])
    })
}

/** The link would also follow the source's earlier deletions. */
async function confirmDeletions(
  io: Io,
  flags: Flags,
  { name, options }: LinkRequest,
): Promise<void> {
  if (flags.yes || (options?.deletions !== true && options?.topics === undefined)) return
  const status = await withClient(flags, io, (client) =>
    requestLink(client, { action: 'status', name }),
  )
  const doomed = lastCopies(status, options)
  if (doomed.length > 0)
    await confirm(io, `The link would delete the last copies of ${listed(doomed)}`)
}

function alterCommand(io: Io): Command {
  return withDefinition(named('alter', "change a link's choices, or replace all its credentials"))
    .option('--no-acls', 'stop copying ACLs')
    .option('--no-schemas', 'stop copying schemas')
    .option('--no-deletions', 'keep the mirrors of deleted topics')
    .option('--yes', 'delete the mirrors of deleted topics without asking')
    .action(async (name: string, flags: Flags) => {
      const change = await definitionOf(flags)
      if (Object.keys({ ...change.options }).length === 0 && change.credentials === undefined)
        throw new UsageError('Name something to change, such as --topics or --bandwidth')
      const request = { action: 'alter', name, ...change } as const
      await confirmDeletions(io, flags, request)
      await send(io, flags, request)
    })
}

function listCommand(io: Io): Command {
  return withListing(new Command('list'))
    .description('list the links with their lag')
    .action(async (flags: ListingFlags) => {
      const links = await withClient(flags, io, (client) =>
        requestLinks(client, { action: 'list', name: '' }),
      )
      if (flags.json) await printJson(io, links)
      else await printRows(io, links.map(linkRow), { json: false, empty: 'no links' })
    })
}

function resumeCommand(io: Io): Command {
  return named('resume', 'copy again after a pause, or call a promotion off')
    .option('--accept-loss', 'skip the records that the source deleted before they were copied')
    .option('--accept-source', 'follow a source that was emptied, restored or set back')
    .action((name: string, flags: Flags & Pick<LinkRequest, 'acceptLoss' | 'acceptSource'>) => {
      const { acceptLoss = false, acceptSource } = flags
      // An older broker refuses a field that it does not know.
      const consent = { acceptLoss, ...(acceptSource && { acceptSource }) }
      return send(io, flags, { action: 'resume', name, ...consent })
    })
}

function deleteCommand(io: Io): Command {
  return named('delete', 'delete a link and its credentials; its mirrors stay, read-only')
    .option('--yes', 'on a former source: make its topics writable without asking')
    .action(async (name: string, flags: Flags) => {
      const [left] = await withClient(flags, io, async (client) => {
        const { state, topics, source } = await requestLink(client, { action: 'status', name })
        if (state === 'handed-over' && !flags.yes) {
          const names = listed(topics.map((topic) => topic.name))
          await confirm(io, `Both clusters would take writes to ${names}`)
        }
        const rest = await requestLinks(client, { action: 'delete', name })
        if (hasEnded(state) && source.kind === 'stratalog') await io.err.write(`${FORGOTTEN}\n`)
        return rest
      })
      if (flags.json) return printJson(io, left ?? null)
      await io.out.write(`deleted the link ${name}\n`)
      if (left?.state !== 'deleted') return
      await printParagraph(io, [
        `these mirrors stay read-only: ${listed(left.topics.map((topic) => topic.name))}`,
        `a new link adopts them, and 'stratalog link failover ${name}' makes them writable`,
      ])
    })
}

function reverseCommand(io: Io): Command {
  const description = 'make the former source a mirror; run it there with --from, or here without'
  return withSource(planned('reverse', description))
    .option(
      '--here <host:port,...>',
      'without --from: where the former source finds this cluster',
      commaList,
    )
    .action(async (name: string, flags: Flags & { readonly here?: string[] }) => {
      const request = { action: 'reverse', name, ...(await definitionOf(flags)) } as const
      await withClient(flags, io, async (client) => {
        const own = client.brokers.map(addressText)
        const { from } = request.options ?? {}
        if (flags.here && flags.from) throw new UsageError('--here excludes --from')
        // A profile of the new source names it, whichever cluster gets the request.
        const isHere = flags.here !== undefined || (from?.some((one) => own.includes(one)) ?? true)
        const passedOn = { ...request, options: {}, here: flags.here ?? own }
        await cutOver(io, client, isHere && !flags.from ? passedOn : request, flags)
      })
    })
}
