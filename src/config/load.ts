// Loads and validates the startup settings. Precedence: defaults < file < environment < flags. An
// unknown name is an error that suggests the closest known name. Settings without effect, and
// values that only earlier versions accepted, produce warnings. This module does no I/O. The caller
// reads the file and the environment, and logs the warnings.
import { redactName, redactUrls } from '../base/redact.ts'
import { UsageError } from '../base/errors.ts'
import { BROKER_SETTINGS, brokerSetting } from './broker-settings.ts'
import type { BrokerSettings } from './broker-values.ts'
import { brokerValues, ipLimits } from './broker-values.ts'
import { RENAMED, fromKafka } from './kafka/from-kafka.ts'
import { isLoopback, isWildcard } from '../peer/internal-listener.ts'
import { IGNORED_NAMES, ignoredReason } from './kafka/names.ts'
import { consequenceOf, foundingFault } from './kafka/consequences.ts'
import { isProviderSetting, resolveReferences } from './kafka/providers.ts'
import { KAFKA_VARIABLES, KUBERNETES, kafkaVariables } from './kafka/variables.ts'
import { nearest } from './nearest.ts'
import { addressWarnings } from './advertised.ts'
import { noEffectWarning } from './kafka/no-effect.ts'
import { exposureWarnings, hasSecuredListener, misspelledSetting } from './security/checks.ts'
import { JAAS, jaasWarnings } from './security/jaas.ts'
import { listenerSecurity } from './security/listeners.ts'
import type { SettingReader } from './security/table.ts'
import { LISTENER_PREFIX, settingReader } from './security/table.ts'
import { SECURITY_TABLES } from './security/tables.ts'
import { authenticates } from './security/tls.ts'
import { canonical, settingFault } from './setting.ts'
import { authenticatesHttp } from './security/http.ts'

/** The prefix of environment variables that hold settings. */
const ENVIRONMENT_PREFIX = 'STRATALOG_'

/** Prefixed variables that belong to the launcher and the CLI. */
const NOT_SETTINGS = new Set(['RUNTIME', 'CONFIG', 'BOOTSTRAP', 'PROFILE', 'URL'])

const SECURITY_OVERRIDDEN =
  'A flag or variable such as --kafka replaces the secured listeners with plaintext: remove it'

/** The source of a value. `place` describes the exact location for messages. */
export interface Origin {
  readonly source: 'default' | 'file' | 'environment' | 'flag'
  readonly place: string
}

/** The validated startup settings. */
export interface LoadedSettings {
  /** Explicitly configured values by name. Defaults are not included. */
  readonly values: ReadonlyMap<string, string>
  readonly origins: ReadonlyMap<string, Origin>
  /** One message for each setting that was ignored or adjusted. */
  readonly warnings: readonly string[]
  /** One message for each advertised address that others may be unable to use. */
  readonly addressWarnings: readonly string[]
  /** Why these settings must not start a new cluster, or null. An existing one only warns. */
  readonly foundingFault: string | null
}

/** The inputs of `loadSettings`. */
export interface Sources {
  /** A parsed file, with dotted names or equivalent nested maps. See readSettingsFile(). */
  readonly file?: {
    readonly path: string
    readonly content: unknown
    readonly warnings?: readonly string[]
  }
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** `key=value` pairs. If a key repeats, the last value wins. */
  readonly flags?: readonly string[]
  /** Returns the text of a secret's `.file` form. Without it, such secrets stay unset. */
  readonly readSecret?: (setting: string, path: string) => string
  /** Returns the text of a file that a `${provider:...}` reference names. Throws UsageError. */
  readonly readReferenced?: (path: string) => string
}

/** The environment variable of a setting. */
export const environmentName = (name: string): string =>
  ENVIRONMENT_PREFIX + name.toUpperCase().replaceAll(/[.-]/g, '_')

const NAMES: readonly string[] = [
  ...BROKER_SETTINGS.map(({ name }) => name),
  ...RENAMED,
  ...IGNORED_NAMES,
  'config.providers',
]

const environmentNames = new Map(NAMES.map((name) => [environmentName(name), name]))

/** Maps the variable of a listener's override, without the prefix, to its setting. */
function overrideNamed(variable: string): string | undefined {
  const [, rest] = /^listener_name_(.+)$/.exec(variable.toLowerCase()) ?? []
  const row = BROKER_SETTINGS.find(
    ({ name, perListener }) => perListener && rest?.endsWith(`_${name.replaceAll('.', '_')}`),
  )
  if (rest === undefined || row === undefined) return undefined
  const owner = rest.slice(0, -row.name.length - 1)
  const dotted = (_: string, mechanism: string): string => `.${mechanism.replaceAll('_', '-')}`
  const split = owner.replace(/_(plain|oauthbearer|scram_sha_\d+)$/, dotted)
  return `${LISTENER_PREFIX}${row.name.startsWith('ssl.') ? owner : split}.${row.name}`
}

/** Maps the variable of a provider's setting, without the prefix, to that setting. */
const providerNamed = (variable: string): string | undefined =>
  variable.startsWith('CONFIG_PROVIDERS_') ? variable.toLowerCase().replaceAll('_', '.') : undefined

const unknownSettingError = (place: string, name: string, names: readonly string[]): UsageError => {
  const suggestion = nearest(name, names)
  const hint =
    suggestion === null
      ? 'run "stratalog config explain" for all names'
      : `did you mean ${suggestion}?`
  return new UsageError(`Unknown setting ${redactName(name)} ${place}: ${hint}`)
}

const scalar = (value: unknown, name: string, path: string): string => {
  if (Array.isArray(value)) return value.map((item) => scalar(item, name, path)).join(',')
  if (['string', 'number', 'boolean', 'bigint'].includes(typeof value)) return String(value)
  throw new UsageError(`Setting ${name} in ${path} must be text, a number, true, false or a list`)
}

const flatten = function* (
  value: unknown,
  prefix: string,
  path: string,
): Generator<readonly [string, string]> {
  if (value === null || value === undefined) return
  // An unquoted secret can parse as a map, whose keys must not be reported as names.
  const isSecret = brokerSetting(prefix)?.type === 'password' && !Object.hasOwn(value, 'file')
  if (typeof value !== 'object' || Array.isArray(value) || isSecret) {
    yield [prefix, scalar(value, prefix, path)]
    return
  }
  for (const [key, inner] of Object.entries(value)) {
    yield* flatten(inner, prefix === '' ? key : `${prefix}.${key}`, path)
  }
}

/** Returns where a setting was given, or undefined if it has its default. */
type PlaceOf = (name: string) => string | undefined

/** Returns the first conflict among the settings that form a cluster, or null. */
const findClusterConflict = (settings: BrokerSettings, placeOf: PlaceOf): string | null => {
  const { peers, join, internal, internalTls } = settings
  const named = (name: string): string => `(setting ${name} ${placeOf(name)})`
  const list = named(peers.length > 0 ? 'cluster.peers' : 'cluster.join')
  const missing = Object.entries(internalTls).filter(([, path]) => path === null)
  if (missing.length === 1 || missing.length === 2) {
    const names = missing.map(([part]) => `internal.tls.${part}.file`).join(' and ')
    return `Mutual TLS needs a certificate, its key and a CA: set ${names} too`
  }
  if (peers.length > 0 && join.length > 0) {
    return 'Use either --peer, to found a cluster, or --join, to join a running one'
  }
  const dialed = [...peers, ...join]
  const invalid = dialed.find(({ host, port }) => isWildcard(host) || port < 1 || port > 65_535)
  if (invalid !== undefined) {
    return `No broker can dial ${invalid.host}:${invalid.port}: correct --peer or --join ${list}`
  }
  for (const [index, { id, host, port }] of peers.entries()) {
    const first = peers.findIndex((p) => p.id === id || (p.host === host && p.port === port))
    if (first < index) {
      const entry = `--peer ${id}@${host}:${port}`
      return `${entry} repeats an id or an address: give each broker its own ${list}`
    }
  }
  const remote = dialed.find(({ host }) => !isLoopback(host))
  if (remote !== undefined && !internal.isChosen) {
    if (peers.length > 0) {
      return (
        `--peer has no entry for node id ${settings.nodeId}: correct --node-id, add the entry, ` +
        `or set --internal ${list}`
      )
    }
    return (
      `The broker at ${remote.host} cannot reach this one on loopback: ` +
      'set --internal (internal.listen) to an address of this machine'
    )
  }
  if (!internal.isChosen || internal.fault === null) return null
  return `${internal.fault} ${placeOf('internal.listen') ? named('internal.listen') : list}`
}

/** Returns the first conflict between individually valid settings, or null. */
const findConflict = (settings: BrokerSettings, read: SettingReader): string | null => {
  const { listeners, advertisedListeners, allowsUnauthenticated } = settings
  if (settings.groupSessionMinMs > settings.groupSessionMaxMs) {
    return 'Setting group.min.session.timeout.ms is larger than group.max.session.timeout.ms'
  }
  if (settings.restoreNumber > 0 && (settings.storeUrl === null || !settings.usesStore)) {
    return 'Setting cluster.restore needs tiered storage, and the bucket as --store (store.url)'
  }
  const [first] = listeners
  const { host, port } = settings.httpListen
  if (port !== 0 && port === first?.port && host === first.host) {
    return `Kafka and HTTP share port ${port}: change --kafka (listeners) or --http (http.listen)`
  }
  const names = new Set(listeners.map(({ listener }) => listener))
  const unmatched = advertisedListeners.find(({ listener }) => !names.has(listener))
  if (unmatched !== undefined) {
    return `Setting advertised.listeners names ${unmatched.listener}, which is not among listeners`
  }
  if (allowsUnauthenticated) return null
  const open = listenerSecurity(read).filter((listener) => !authenticates(read, listener))
  const exposed = [
    ...listeners
      .filter(({ listener }) => open.some(({ name }) => name === listener))
      .map(({ listener, host }) => ({ what: `listener ${listener}`, host })),
    ...(authenticatesHttp(read) ? [] : [{ what: 'http.listen', host: settings.httpListen.host }]),
  ].find(({ host }) => !isLoopback(host))
  if (exposed === undefined) return null
  const where = exposed.host === '' ? 'all interfaces' : exposed.host
  return (
    `The ${exposed.what} would serve ${where} without authentication: ` +
    'run "stratalog secure init", or set network.unauthenticated.allow=true to allow this'
  )
}

/** Yields a warning for each valid combination that the broker cannot apply as written. */
function* combinationWarnings(
  { internal }: BrokerSettings,
  text: (name: string) => string | null,
): Generator<string> {
  if (internal.fault !== null) yield `${internal.fault}. Setting internal.listen is ignored`
  const [minLag, maxLag] = ['min', 'max'].map((end) => text(`log.cleaner.${end}.compaction.lag.ms`))
  if (Number(minLag) > Number(maxLag)) {
    yield (
      `Setting log.cleaner.min.compaction.lag.ms (${minLag}) is larger than ` +
      `log.cleaner.max.compaction.lag.ms (${maxLag}): both are read as ${minLag}`
    )
  }
}

/** An unvalidated setting from one source. */
interface RawSetting {
  readonly name: string
  readonly value: string
  readonly origin: Origin
}

const fromFile = function* (file: NonNullable<Sources['file']>): Generator<RawSetting> {
  const origin = { source: 'file', place: `in ${file.path}` } as const
  for (const [name, value] of flatten(file.content, '', file.path)) yield { name, value, origin }
}

const fromEnvironment = function* (
  environment: NonNullable<Sources['environment']>,
): Generator<RawSetting> {
  for (const [variable, value] of Object.entries(environment)) {
    if (!variable.startsWith(ENVIRONMENT_PREFIX) || value === undefined) continue
    const rest = variable.slice(ENVIRONMENT_PREFIX.length)
    const name = environmentNames.get(variable) ?? overrideNamed(rest) ?? providerNamed(rest)
    if (name === undefined) {
      if (NOT_SETTINGS.has(rest) || KUBERNETES.test(rest)) continue
      throw unknownSettingError('in the environment', variable, [...environmentNames.keys()])
    }
    yield { name, value, origin: { source: 'environment', place: `from ${variable}` } }
  }
}

const fromFlags = function* (flags: readonly string[]): Generator<RawSetting> {
  const origin = { source: 'flag', place: 'on the command line' } as const
  for (const flag of flags) {
    const at = flag.indexOf('=')
    if (at < 1) throw new UsageError(`Cannot read --set ${redactName(flag)}: write --set key=value`)
    yield { name: flag.slice(0, at), value: flag.slice(at + 1), origin }
  }
}

/** Returns the entries of each source, lowest precedence first. */
function rawSources(sources: Sources, warnings: string[]): RawSetting[][] {
  const { environment = {}, flags = [] } = sources
  const file = sources.file === undefined ? [] : [...fromFile(sources.file)]
  const own = [[...fromEnvironment(environment)], [...fromFlags(flags)]]
  const enabling = [file, ...own].flat().findLast(({ name }) => name === KAFKA_VARIABLES)
  const variables = kafkaVariables(environment, enabling?.value.trim().toLowerCase() === 'true')
  warnings.push(...variables.warnings)
  const kafka = variables.settings.map(({ variable, name, value }): RawSetting => {
    return { name, value, origin: { source: 'environment', place: `from ${variable}` } }
  })
  return [file, kafka, ...own]
}

/** Ignored settings that the translation or the search for consequences reads. */
const CONSULTED = /^(controller\.(listener\.names|quorum\.(voters|bootstrap))|process\.roles$)/

/** Replaces references and relative paths, and drops the settings of the providers. */
function resolved(raw: RawSetting[][], sources: Sources, warnings: string[]): RawSetting[][] {
  const written = new Map(raw.flat().map((entry) => [entry.name, entry]))
  const providers = {
    setting: (name: string) => written.get(name)?.value,
    environment: sources.environment ?? {},
    read:
      sources.readReferenced ??
      ((path: string): never => {
        throw new UsageError(`${path} cannot be read here`)
      }),
  }
  const directory = sources.file?.path.replace(/[^/]*$/, '') ?? ''
  const resolve = (entry: RawSetting): RawSetting[] => {
    const { name, origin } = entry
    const setting = brokerSetting(name)
    const isOldKey = name === 'delegation.token.master.key'
    if (setting === undefined && ignoredReason(name) !== null && !isOldKey && !CONSULTED.test(name))
      return [entry]
    // An overridden reference may name a file that this machine lacks.
    if (entry.value.includes('${') && written.get(name) !== entry) return []
    const isSecret = setting?.type === 'password' || isOldKey
    const referrer = { ...entry, place: origin.place, isSecret }
    const value = resolveReferences(referrer, providers, (warning) => warnings.push(warning))
    const isRelative = origin.source === 'file' && setting?.isPath === true && /^[^/]/.test(value)
    return [{ name, value: isRelative ? directory + value : value, origin }]
  }
  return raw.map((source) => source.filter(({ name }) => !isProviderSetting(name)).flatMap(resolve))
}

/** A limit of 0 turns the overrides into an allow list. Without them it would admit no client. */
function* adjustIpLimit(values: Map<string, string>): Generator<string> {
  const name = 'max.connections.per.ip'
  const { limits, unusable } = ipLimits(values.get(`${name}.overrides`) ?? '')
  if (unusable.length > 0) {
    yield `Setting ${name}.overrides takes IP:COUNT: ignoring ${redactUrls(unusable.join(', '))}`
  }
  if (Number(values.get(name)) !== 0 || limits.length > 0) return
  values.set(name, '1')
  yield `Invalid value 0 for setting ${name}: ${name}.overrides admits no address; it is read as 1`
}

/** Merges and validates all sources. Throws UsageError for the first invalid setting. */
export const loadSettings = (sources: Sources): LoadedSettings => {
  const values = new Map<string, string>()
  const origins = new Map<string, Origin>()
  const warnings: string[] = [...(sources.file?.warnings ?? [])]
  const set = ({ name, value, origin }: RawSetting): void => {
    const setting = brokerSetting(name)
    if (setting === undefined) throw unknownSettingError(origin.place, name, NAMES)
    // Runtimes substitute U+FFFD for invalid UTF-8 in variables and arguments.
    if (value.includes('\ufffd')) {
      throw new UsageError(`The value of setting ${name} is not UTF-8 (${origin.place})`)
    }
    const fault = settingFault(setting, value)
    const accepted = fault === null ? value : canonical(setting, value)
    if (accepted === null) throw new UsageError(`${fault} (${origin.place})`)
    if (fault !== null) warnings.push(`${fault} (${origin.place}); it is read as ${accepted}`)
    values.set(name, accepted)
    origins.set(name, origin)
  }
  const text = (name: string): string | null => {
    const setting = brokerSetting(name)
    const value = values.get(name) ?? setting?.default ?? null
    return setting === undefined || value === null ? null : canonical(setting, value)
  }
  const read = settingReader(text)
  const raw = resolved(rawSources(sources, warnings), sources, warnings)
  const written = new Map(raw.flat().map((entry) => [entry.name, entry]))
  const notes: (RawSetting & { readonly note: string })[] = []
  for (const source of raw) {
    const translated = fromKafka(source, written)
    const wasSecured = hasSecuredListener(read)
    for (const entry of translated.settings) set(entry)
    if (wasSecured && !hasSecuredListener(read)) warnings.push(SECURITY_OVERRIDDEN)
    notes.push(...translated.notes)
  }
  for (const [file, origin] of [...origins]) {
    const name = file.replace(/\.file$/, '')
    if (name === file || brokerSetting(name)?.type !== 'password') continue
    if (values.has(name)) throw new UsageError(`Set either ${name} or ${file}, not both`)
    const value = sources.readSecret?.(file, values.get(file) ?? '').replace(/\r?\n$/, '')
    if (value !== undefined) set({ name, value, origin })
  }
  for (const [name, { place }] of origins) {
    const setting = brokerSetting(name)
    if (setting?.noEffect !== undefined) warnings.push(noEffectWarning(setting, place))
    if (name.endsWith(JAAS)) warnings.push(...jaasWarnings(read, name))
  }
  warnings.push(...adjustIpLimit(values))
  const settings = brokerValues(text)
  for (const { name, note, origin } of notes) {
    const consequence = consequenceOf(name, written, settings)
    const about = consequence && `Setting ${redactName(name)} has no effect here: ${consequence}`
    warnings.push(`${about ?? note} (${origin.place})`)
  }
  let fault = misspelledSetting(read, [...written.keys()])
  for (const table of SECURITY_TABLES) fault ??= table.conflict?.(read) ?? null
  const placeOf: PlaceOf = (name) => origins.get(name)?.place
  fault ??= findConflict(settings, read) ?? findClusterConflict(settings, placeOf)
  if (fault !== null) throw new UsageError(fault)
  warnings.push(...combinationWarnings(settings, text), ...exposureWarnings(settings, read))
  const addresses = [...addressWarnings(settings, placeOf)]
  const founding = foundingFault(written, settings)
  if (founding !== null) warnings.push(founding)
  return { values, origins, warnings, addressWarnings: addresses, foundingFault: founding }
}
