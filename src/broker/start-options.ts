// The options of `startBroker` and their translation into settings. Validation is in src/config.
import { UsageError } from '../base/errors.ts'
import type { LoadedSettings } from '../config/load.ts'
import { loadSettings } from '../config/load.ts'
import type { ParsedSettingsFile } from '../config/settings-file.ts'
import { Settings } from '../config/settings.ts'
import { addressText } from '../ports/network.ts'

/** A network address. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/** Options of `startBroker`. All have defaults. */
export interface StartBrokerOptions {
  /** The data directory. Defaults to `./data`. Ignored if `memory` is set. */
  readonly dataDir?: string
  /** Keep all data in memory and listen on free ports. Intended for tests. */
  readonly memory?: boolean
  readonly kafka?: HostPort
  readonly http?: HostPort
  readonly nodeId?: number
  readonly clusterId?: string
  /** The listen address for other brokers. Defaults to the Kafka port plus 100, on loopback. */
  readonly internal?: HostPort
  /** The brokers that found a cluster together, including this one, by internal address. */
  readonly peers?: readonly (HostPort & { readonly nodeId: number })[]
  /** Internal addresses of a running cluster to join. */
  readonly join?: readonly HostPort[]
  /** The file with the cluster's shared key. Beyond loopback, it or mutual TLS is required. */
  readonly clusterKeyFile?: string
  /** Aborts a start that waits for other brokers. It has no effect once the broker has started. */
  readonly signal?: AbortSignal
  readonly rack?: string
  /** The object store URL. Defaults to a directory inside the data directory. */
  readonly store?: string
  /** URLs of additional stores, keyed by the name that topics use in `tier.stores`. */
  readonly mirrors?: Readonly<Record<string, string>>
  /** Settings by name, as with `--set`. */
  readonly settings?: Readonly<Record<string, string>>
  readonly configFile?: string
  /** Environment variables for settings and store credentials. Defaults to none. */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** The minimum level logged to stderr. Defaults to `warn`. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | 'silent'
}

/** Returns the options as `name=value` flags. If a name repeats, the last value wins. */
export function settingFlags(options: StartBrokerOptions): string[] {
  const flags: string[] = []
  const add = (name: string, value: string | number | undefined): void => {
    if (value !== undefined) flags.push(`${name}=${value}`)
  }
  if (options.memory === true) {
    add('listeners', 'PLAINTEXT://127.0.0.1:0')
    add('http.listen', '127.0.0.1:0')
    add('journal.file.bytes', 4 * 1024 * 1024)
    add('cache.bytes', 32 * 1024 * 1024)
    add('group.initial.rebalance.delay.ms', 0)
  }
  add('data.dir', options.dataDir)
  add('listeners', options.kafka && `PLAINTEXT://${addressText(options.kafka)}`)
  add('http.listen', options.http && addressText(options.http))
  add('node.id', options.nodeId)
  add('cluster.id', options.clusterId)
  add('internal.listen', options.internal && addressText(options.internal))
  add('cluster.peers', options.peers?.map((peer) => `${peer.nodeId}@${addressText(peer)}`).join())
  add('cluster.join', options.join?.map(addressText).join())
  add('cluster.key.file', options.clusterKeyFile)
  add('broker.rack', options.rack)
  add('store.url', options.store)
  const mirrors = Object.entries(options.mirrors ?? {}).map(([name, url]) => `${name}=${url}`)
  if (mirrors.length > 0) add('store.mirrors', mirrors.join(','))
  for (const [name, value] of Object.entries(options.settings ?? {})) add(name, value)
  return flags
}

type ReadFile = (path: string) => Uint8Array

/** Loads the settings. Precedence: defaults < file < environment < `options`. */
export async function resolveSettings(
  options: StartBrokerOptions,
  read: ReadFile,
): Promise<{ readonly settings: Settings } & Pick<LoadedSettings, 'warnings' | 'foundingFault'>> {
  const loaded = loadSettings({
    ...(options.configFile === undefined
      ? {}
      : { file: await readConfig(options.configFile, read) }),
    ...(options.environment === undefined ? {} : { environment: options.environment }),
    flags: settingFlags(options),
    readSecret: (setting, path) => new TextDecoder().decode(readFile(setting, path, read)),
    readReferenced: referenceReader(read),
  })
  const settings = new Settings(loaded.values)
  // A lone broker tolerates an unusable internal.listen only because earlier versions ignored it.
  const { fault } = settings.broker.internal
  if (options.internal !== undefined && fault !== null) throw new UsageError(fault)
  return {
    settings,
    warnings: [...loaded.warnings, ...loaded.addressWarnings],
    foundingFault: loaded.foundingFault,
  }
}

/** Returns the reader of the files that `${provider:...}` references name. */
export const referenceReader =
  (read: ReadFile) =>
  (path: string): string =>
    new TextDecoder().decode(readFile('the file', path, read))

function readFile(what: string, path: string, read: ReadFile): Uint8Array {
  try {
    return read(path)
  } catch (cause) {
    const { code = String(cause) } = cause as { readonly code?: string }
    const reason = code === 'ENOENT' ? 'there is no such file' : code
    throw new UsageError(`Cannot read ${what} ${path}: ${reason}`)
  }
}

/** Reads a file of broker settings, or of auth settings. Throws UsageError. */
export async function readConfig(
  path: string,
  read: ReadFile,
  kind: 'broker' | 'access' = 'broker',
): Promise<ParsedSettingsFile> {
  const isBroker = kind === 'broker'
  const bytes = readFile(isBroker ? 'the configuration file' : 'http.auth.file', path, read)
  const { readSettingsFile } = await import('../config/settings-file.ts')
  return readSettingsFile(path, bytes, { intAsBigInt: isBroker, allowsProperties: isBroker })
}
