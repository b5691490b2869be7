// Flags and helpers that several commands share, including the lifecycle of the Kafka client.
import { Help, Option } from 'commander'
import type { Command } from 'commander'
import type { Client } from '../../manage/client/client.ts'
import type { Io } from '../io.ts'
import type { ClientFlags, Target } from '../profile.ts'

export type { ClientFlags }

/** Flags of every listing. */
export interface ListingFlags extends ClientFlags {
  readonly json?: true
}

/** Adds `--bootstrap` and the other connection flags. */
export function withBootstrap(
  command: Command,
  { readsEnvironment }: { readonly readsEnvironment: boolean } = { readsEnvironment: true },
): Command {
  const bootstrap = new Option(
    '--bootstrap <host:port,...>',
    'any brokers of the cluster (default: 127.0.0.1:9092)',
  )
  const profile = new Option('--profile <file>', 'YAML file with these options')
  const options = [
    readsEnvironment ? bootstrap.env('STRATALOG_BOOTSTRAP') : bootstrap,
    readsEnvironment ? profile.env('STRATALOG_PROFILE') : profile,
    new Option('--tls', 'use TLS and trust the public CAs'),
    new Option('--tls-ca <file>', 'use TLS and trust this CA'),
    new Option('--tls-cert <file>', 'client certificate for mutual TLS'),
    new Option('--tls-key <file>', 'its key, unless the same file holds it'),
    new Option('--user <name>', 'log in as this user'),
    new Option('--password-file <file>', "the user's password"),
    new Option('--mechanism <name>', 'SCRAM-SHA-256 (default), SCRAM-SHA-512 or PLAIN'),
    new Option('--token-id <id>', 'log in with this delegation token'),
    new Option('--token-file <file>', 'its HMAC, or without an id an OAuth token'),
  ]
  for (const option of options) command.addOption(option.helpGroup('Connection:'))
  if (readsEnvironment) command.hook('preAction', dropForeignUrl)
  // List the command's own options first, although they are added later.
  return command.configureHelp({
    groupItems: (...items) => new Map([...new Help().groupItems(...items)].reverse()),
  })
}

/** If `--bootstrap` overrides the environment, `STRATALOG_URL` may belong to another cluster. */
function dropForeignUrl(command: Command): void {
  const flags = command.opts<{ bootstrap?: string; url?: string }>()
  const usual = process.env['STRATALOG_BOOTSTRAP'] ?? flags.bootstrap
  if (flags.bootstrap !== usual && command.getOptionValueSource('url') === 'env') delete flags.url
}

/** Adds the connection flags and `--json`. */
export function withListing(command: Command): Command {
  return withBootstrap(command).option('--json', 'print JSON')
}

/** Creates the flag that names an HTTP port. */
export const urlOption = (): Option =>
  new Option('--url <url>', "for schemas: a broker's HTTP port (default: http://127.0.0.1:8080)")
    .env('STRATALOG_URL')
    .helpGroup('Connection:')

/** Collects the values of a repeatable flag. */
export function collect(value: string, previous: readonly string[] = []): string[] {
  return [...previous, value]
}

/**
 * Runs `work` with a connected client, then closes the client. An interrupt closes it immediately,
 * which makes `work` fail. With `handlesStop`, the client stays open so that `work` can finish.
 */
export async function withClient<Result>(
  flags: ClientFlags | Target,
  io: Io,
  work: (client: Client) => Promise<Result>,
  options: { readonly handlesStop: boolean } = { handlesStop: false },
): Promise<Result> {
  const { resolveTarget } = await import('../profile.ts')
  const { bootstrap, security } = 'security' in flags ? flags : await resolveTarget(flags)
  const { Client } = await import('../../manage/client/client.ts')
  let wasThrottled = false
  const onThrottle = (): void => {
    if (!wasThrottled) void io.err.write('note: a quota is slowing this client down\n')
    wasThrottled = true
  }
  const client = await Client.connect(bootstrap, io.stopped, { ...security, onThrottle })
  const interrupt = (): void => client.interrupt()
  if (!options.handlesStop) io.stopped.addEventListener('abort', interrupt, { once: true })
  try {
    return await work(client)
  } finally {
    io.stopped.removeEventListener('abort', interrupt)
    client.close()
  }
}

/** Resolves when the user asks the program to stop. */
export function waitForStop(stopped: AbortSignal): Promise<null> {
  return new Promise((resolve) => {
    if (stopped.aborted) resolve(null)
    else stopped.addEventListener('abort', () => resolve(null), { once: true })
  })
}
