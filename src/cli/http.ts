// Connects the commands that use HTTP to a broker's HTTP port or a gateway. They take the same
// login flags and profiles as the commands that speak Kafka's protocol.
import { Option, type Command } from 'commander'
import { isConfidential } from '../../edge/upstream/discovery.ts'
import { OperatingError, UsageError } from '../base/errors.ts'
import { StratalogError, UnknownOutcomeError } from '../client/error.ts'
import { Table } from '../client/table/table.ts'
import { Transport, type ConnectOptions } from '../client/transport.ts'
import { callsOf, type Call } from '../manage/client/admin/registry.ts'
import { withListing, type ListingFlags } from './commands/common.ts'
import type { Io } from './io.ts'
import type { Target } from './profile.ts'
import { httpAddress, SAVED_LOGIN_REFUSED, savedToken } from './sign-on/saved.ts'
import { addressText } from '../ports/network.ts'
import { oneOf } from './values.ts'

/** The flags of every table command. */
export interface TableFlags extends ListingFlags {
  readonly consistency?: string
}

/** A connection for one command. */
export interface Connection {
  readonly transport: Transport
  /** The path of the table. */
  readonly path: string
  readonly table: Table<unknown>
}

/** Creates `--url`. */
export const httpUrlOption = (): Option =>
  new Option('--url <url>', "a broker's HTTP port or a gateway (default: http://127.0.0.1:8080)")
    .env('STRATALOG_URL')
    .helpGroup('Connection:')

/** Adds `--url`, the login flags and `--json`. */
export const withUrl = (command: Command): Command =>
  withListing(command).addOption(httpUrlOption())

const LOGINS =
  'pass a valid --user and --password-file, or a key or token in --token-file. A certificate ' +
  "needs the broker's listener.name.http.ssl.client.auth. For single sign-on, run 'stratalog login'"

/** `JSON.rawJSON` is newer than the type library. */
const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown }

/** A reviver after which `JSON.stringify` writes each number with its original digits. */
export function exactNumbers(_: string, value: unknown, parsed?: { source?: string }): unknown {
  const source = typeof value === 'number' ? parsed?.source : undefined
  return source === undefined || source === String(value) ? value : rawJSON(source)
}

/** Without `--url`, a cluster with TLS is taken to have the ports that `secure init` assigns. */
export async function urlOf({ url, bootstrap, hasBootstrap, security }: Target): Promise<string> {
  if (url !== undefined) {
    if (/^https?:\/\//.test(url) && URL.canParse(url)) return url
    throw new UsageError('--url must look like http://127.0.0.1:8080')
  }
  const [first] = bootstrap
  if (security.tls !== undefined && first !== undefined) {
    const { PORT_OFFSETS } = await import('../manage/secure/plan.ts')
    const listener = security.tls.cert === undefined ? PORT_OFFSETS.sasl : PORT_OFFSETS.mtls
    return `https://${addressText({ ...first, port: first.port - listener + PORT_OFFSETS.https })}`
  }
  if (hasBootstrap !== true) return 'http://127.0.0.1:8080'
  throw new UsageError("This command uses HTTP: pass a broker's HTTP port as --url")
}

async function loginOf({ security }: Target, url: string): Promise<Partial<ConnectOptions>> {
  const login = await security.login?.()
  if (login === undefined) return {}
  if (!isConfidential(url)) throw new UsageError('A login needs a --url that starts with https://')
  if ('token' in login) return { token: login.token }
  return { login }
}

/**
 * Runs `work` with the options that reach the HTTP port, and words a failure to do so. Flags
 * without credentials get the login that is saved for the port. A target is used as it is.
 */
export async function withHttp<Result>(
  flags: ListingFlags | Target,
  io: Io,
  work: (options: ConnectOptions) => Promise<Result>,
): Promise<Result> {
  const { hasCredentials, resolveFlags } = await import('./profile.ts')
  const { trustingFetch } = await import('../platform/http/trusting-fetch.ts')
  const target = 'security' in flags ? flags : await resolveFlags(flags)
  const url = await urlOf(target)
  const { ca, cert, key } = target.security.tls ?? {}
  if (cert !== undefined && ca === undefined) throw new UsageError('--tls-cert requires --tls-ca')
  if (target.security.tls !== undefined && !url.startsWith('https:')) {
    throw new UsageError('TLS needs a --url that starts with https://')
  }
  const isGiven = 'security' in flags || hasCredentials(target)
  const saved = isGiven ? null : await savedToken([httpAddress(url)])
  // Only a command that is already running waits for the identity provider.
  await saved?.()
  const login =
    saved === null ? await loginOf(target, url) : { token: () => saved().catch(asUnsent) }
  const trusting = ca === undefined ? null : trustingFetch(ca, cert && key ? { cert, key } : {})
  const options = { url, ...login, ...(trusting && { fetch: trusting.fetch }) }
  try {
    // Fail at once for a wrong address, instead of retrying or reporting an unknown outcome.
    await new Transport(options)
      .json('/healthz', { retriesMax: 0, signal: io.stopped })
      .catch((error: unknown) => {
        if (!(error instanceof StratalogError)) throw error
        if (error.status === 0) throw unreachable(url, error)
      })
    return await work(options)
  } catch (error) {
    if (error instanceof StratalogError && error.status === 401) {
      const reason = saved === null ? LOGINS : SAVED_LOGIN_REFUSED
      throw new OperatingError('refused', `Cannot log in at ${url}: ${reason}`, error)
    }
    throw error
  } finally {
    trusting?.close()
  }
}

/** Runs `work` with a connection, and words its failures for the terminal. */
export async function withTable<Result>(
  name: string,
  flags: TableFlags,
  io: Io,
  work: (connection: Connection) => Promise<Result>,
): Promise<Result> {
  const { consistency: text = 'linearizable' } = flags
  const consistency = oneOf(['linearizable', 'any'], text, '--consistency')
  try {
    return await withHttp(flags, io, (options) => {
      const transport = new Transport(options)
      const table = new Table(transport, name, {
        consistency,
        reviver: exactNumbers,
        signal: io.stopped,
      })
      return work({ transport, table, path: `/v1/tables/${encodeURIComponent(name)}` })
    })
  } catch (error) {
    if (error instanceof StratalogError && error.type.endsWith(':unknown-table')) {
      const remedy = `create it with: stratalog table create ${name}`
      throw new OperatingError('refused', `Table ${name} does not exist; ${remedy}`, error)
    }
    if (!(error instanceof UnknownOutcomeError)) throw error
    throw new OperatingError('fenced', `The write may have happened. ${error.detail}`, error)
  }
}

/** Runs `work` against the schema registry that the flags name. */
export const withRegistry = <T>(
  flags: TableFlags,
  io: Io,
  work: (call: Call) => Promise<T>,
): Promise<T> => withTable('', flags, io, ({ transport }) => work(callsOf(transport, io)))

/** Turns an outage of the identity provider into an error that the client retries. */
function asUnsent(cause: unknown): never {
  if (!(cause instanceof OperatingError) || cause.kind !== 'retry') throw cause
  const problem = { type: 'urn:stratalog:problem:unavailable', detail: cause.message }
  throw new StratalogError(503, problem, { cause })
}

function unreachable(url: string, error: Error): OperatingError {
  let cause = error
  while (cause.cause instanceof Error) cause = cause.cause
  return new OperatingError('refused', `Cannot reach ${url}: ${cause.message}; check --url`, error)
}
