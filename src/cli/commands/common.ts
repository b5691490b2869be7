// Flags and helpers that several commands share, including the lifecycle of the Kafka client.
import { Option } from 'commander'
import type { Command } from 'commander'
import type { Client } from '../client/client.ts'
import type { Io } from '../io.ts'
import { hostPort } from '../values.ts'

/** Flags of every client command. */
export interface ClientFlags {
  readonly bootstrap: string
}

/** Flags of every listing. */
export interface ListingFlags extends ClientFlags {
  readonly json?: true
}

/** Adds `--bootstrap`. */
export function withBootstrap(command: Command): Command {
  return command.addOption(
    new Option('--bootstrap <host:port>', 'address of any broker in the cluster')
      .default('127.0.0.1:9092')
      .env('STRATALOG_BOOTSTRAP'),
  )
}

/** Adds `--bootstrap` and `--json`. */
export function withListing(command: Command): Command {
  return withBootstrap(command).option('--json', 'print JSON')
}

/** Collects the values of a repeatable flag. */
export function collect(value: string, previous: readonly string[]): string[] {
  return [...previous, value]
}

/**
 * Runs `work` with a connected client, then closes the client. An interrupt closes it immediately,
 * which makes `work` fail. With `handlesStop`, the client stays open so that `work` can finish.
 */
export async function withClient<Result>(
  flags: ClientFlags,
  io: Io,
  work: (client: Client) => Promise<Result>,
  options: { readonly handlesStop: boolean } = { handlesStop: false },
): Promise<Result> {
  const bootstrap = hostPort(flags.bootstrap, '--bootstrap')
  const { Client } = await import('../client/client.ts')
  const client = await Client.connect(bootstrap, io.stopped)
  const close = (): void => client.close()
  if (!options.handlesStop) io.stopped.addEventListener('abort', close, { once: true })
  try {
    return await work(client)
  } finally {
    io.stopped.removeEventListener('abort', close)
    close()
  }
}

/** Resolves when the user asks the program to stop. */
export function waitForStop(stopped: AbortSignal): Promise<null> {
  return new Promise((resolve) => {
    if (stopped.aborted) resolve(null)
    else stopped.addEventListener('abort', () => resolve(null), { once: true })
  })
}
