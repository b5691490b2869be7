// The flags that define a link. The source's security flags are those of any client, with `from-`.
import { Option, type Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import type { ClientSecurity } from '../../../manage/client/dialer.ts'
import { resolveFlags, type Target } from '../../../cli/profile.ts'
import { addressText } from '../../../ports/network.ts'
import { byteCount, position } from '../../../cli/values.ts'
import type { LinkCredentials, LinkOptions, LinkRequest } from '../ports/links.ts'

/** The flags of `create`, `alter` and `reverse`, apart from the source's security. */
export interface DefinitionFlags extends Partial<
  Pick<LinkOptions, 'from' | 'topics' | 'acls' | 'schemas' | 'deletions'>
> {
  readonly groups?: readonly string[] | false
  readonly share?: readonly string[]
  readonly startTime?: string
  readonly bandwidth?: string
}

/** Collects a flag that takes commas and can be repeated. */
export function commaList(text: string, previous: readonly string[] | false = []): string[] {
  return [...(previous || []), ...text.split(',').flatMap((item) => item.trim() || [])]
}

/** Adds the source's addresses and security. */
export function withSource(command: Command): Command {
  const options = [
    new Option('--from <host:port,...>', 'brokers of the source').argParser<string[]>(commaList),
    new Option('--from-profile <file>', "a client's profile for the source"),
    new Option('--from-tls', 'use TLS and trust the public CAs'),
    new Option('--from-tls-ca <file>', 'use TLS and trust this CA'),
    new Option('--from-tls-cert <file>', 'client certificate for mutual TLS'),
    new Option('--from-tls-key <file>', 'its key, unless the same file holds it'),
    new Option('--from-user <name>', 'log in as this user'),
    new Option('--from-password-file <file>', "the user's password"),
    new Option('--from-mechanism <name>', 'SCRAM-SHA-256 (default), SCRAM-SHA-512 or PLAIN'),
    new Option('--from-token-file <file>', 'log in with this OAuth token'),
  ]
  for (const option of options) command.addOption(option.helpGroup('Source:'))
  return command
}

/** Adds the source and the choices of a link. */
export const withDefinition = (command: Command): Command =>
  withSource(command)
    .option('--topics <patterns>', "topics to mirror, as in 'shop.*,!shop.tmp'", commaList)
    .option('--groups <patterns>', 'groups and queues that follow', commaList)
    .option('--no-groups', 'let no group or queue follow')
    .option('--share <patterns>', 'tables that take writes in both clusters', commaList)
    .option('--acls', 'copy the ACLs of topics, groups and transactional ids')
    .option('--schemas', 'copy the schemas')
    .option('--deletions', 'delete a mirror when the source deletes its topic')
    .option(
      '--start-time <time>',
      "begin new mirrors at an ISO time, an age such as -2h, or 'start'",
    )
    .option('--bandwidth <bytes>', "limit per second for all brokers, such as 50MB, or 'none'")

/** Converts a client's security to that of a link. */
export async function linkCredentials(security: ClientSecurity): Promise<LinkCredentials> {
  const { tls } = security
  const login = await security.login?.()
  if (login !== undefined && 'isToken' in login)
    throw new UsageError('A link cannot log in with a delegation token: give it a user')
  return { ...(tls && { tls }), ...(login && { login }) }
}

/** Returns null if no flag concerns the source's security. */
async function sourceOf(flags: DefinitionFlags): Promise<Target | null> {
  const given = Object.entries(flags).flatMap(([key, value]: [string, unknown]) => {
    const name = key.replace(/^from(.)/, (_, first: string) => first.toLowerCase())
    return name === key ? [] : [[name, value] as const]
  })
  if (given.length === 0) return null
  return resolveFlags(Object.fromEntries(given)).catch((error: unknown) => {
    if (!(error instanceof UsageError)) throw error
    const text = error.message.replace(/ with --token-id and .*\),/, '')
    throw new UsageError(text.replaceAll(/(?<=^| )--(?!bootstrap)/g, '--from-'))
  })
}

function startOf(text: string): number | null {
  if (text === 'start') return null
  const isTime = /^(-\d+[smhd]$|\d{4}-)/.test(text)
  const start = isTime ? position(text, '--start-time', Date.now()) : null
  if (start?.kind === 'time') return start.timeMs
  throw new UsageError(`--start-time takes an ISO time, -2h or 'start', not '${text}'`)
}

/** Reads the flags and their files. The result has only the options that were given. */
export async function definitionOf(
  flags: DefinitionFlags,
): Promise<Pick<LinkRequest, 'options' | 'credentials'>> {
  const { topics, groups, share, acls, schemas, deletions, startTime, bandwidth } = flags
  const source = await sourceOf(flags)
  const all = {
    from: flags.from ?? (source?.hasBootstrap ? source.bootstrap.map(addressText) : undefined),
    topics,
    groups: groups === false ? [] : groups,
    sharedTables: share,
    acls,
    schemas,
    deletions,
    startMs: startTime && startOf(startTime),
    bytesPerSecond: bandwidth === 'none' ? null : bandwidth && byteCount(bandwidth, '--bandwidth'),
  }
  return {
    options: Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)),
    ...(source && { credentials: await linkCredentials(source.security) }),
  }
}
