// Checks that apply once a listener is secured. A misspelled `ssl.*` or `listener.name.*` setting
// is only a warning on a plaintext broker. Here it is an error, because it could leave a listener
// open.
import { isLoopback } from '../../peer/internal-listener.ts'
import { BROKER_SETTINGS, brokerSetting, overriddenSetting } from '../broker-settings.ts'
import type { BrokerSettings } from '../broker-values.ts'
import { IGNORED_NAMES } from '../kafka/names.ts'
import { nearest } from '../nearest.ts'
import { listenerSecurity, mappedListeners } from './listeners.ts'
import type { SettingReader } from './table.ts'
import { LISTENER_PREFIX } from './table.ts'
import { HTTP_LISTENER, authenticates } from './tls.ts'
import { httpAccess } from './http.ts'

/** Whether any Kafka listener uses TLS or SASL. */
export const hasSecuredListener = (read: SettingReader): boolean =>
  listenerSecurity(read).some(({ protocol }) => protocol !== 'PLAINTEXT')

function nameFault(name: string, listeners: readonly string[]): string | null {
  const prefix = listeners
    .map((listener) => `${LISTENER_PREFIX}${listener}.`)
    .filter((each) => name.startsWith(each))
    .reduce((longest, each) => (each.length > longest.length ? each : longest), '')
  if (prefix === '' && name.startsWith(LISTENER_PREFIX)) {
    return `Setting ${name} names no listener: write a name from listeners, in lower case`
  }
  const own = name.slice(prefix.length)
  const isTls =
    own.startsWith('ssl.') ||
    brokerSetting(`ssl.${own}`) !== undefined ||
    overriddenSetting(name)?.name.startsWith('ssl.') === true
  if (!isTls || brokerSetting(own) !== undefined || IGNORED_NAMES.includes(own)) return null
  const known = BROKER_SETTINGS.map((setting) => setting.name)
  const suggestion = brokerSetting(`ssl.${own}`)?.name ?? nearest(own, known)
  const hint = suggestion === null ? 'remove it' : `did you mean ${prefix}${suggestion}?`
  return `Unknown setting ${name}: ${hint}`
}

/** Returns the first misspelled name among the given ones, as a message, or null. */
export function misspelledSetting(read: SettingReader, names: readonly string[]): string | null {
  if (!hasSecuredListener(read) && !read.boolean('http.tls.enable')) return null
  const served = listenerSecurity(read).map(({ name }) => name)
  const listeners = [...served, ...mappedListeners(read), HTTP_LISTENER].map((name) =>
    name.toLowerCase(),
  )
  return names.map((name) => nameFault(name, listeners)).find((fault) => fault !== null) ?? null
}

/** Whether every Kafka listener requires authentication, but the internal listener does not. */
export const authenticatesOnlyClients = (values: BrokerSettings, read: SettingReader): boolean =>
  values.clusterKeyFile === null &&
  values.internalTls.ca === null &&
  listenerSecurity(read).every((listener) => authenticates(read, listener))

/** Yields a warning for each way around the security of the Kafka listeners. */
export function* exposureWarnings(values: BrokerSettings, read: SettingReader): Generator<string> {
  const { internal, internalTls, peers, join } = values
  const listeners = listenerSecurity(read)
  const usesTls = listeners.some((listener) => listener.usesTls)
  if (!usesTls && !read.boolean('http.tls.enable') && read.text('ssl.keystore.location') !== null) {
    yield (
      'Setting ssl.keystore.location has no effect, because no listener uses TLS: ' +
      'check listeners and listener.security.protocol.map'
    )
  }
  const isPlain = !read.boolean('http.tls.enable') && !isLoopback(values.httpListen.host)
  if (isPlain && httpAccess(read) !== null) {
    yield 'HTTP clients send their credentials in plain text: set http.tls.enable=true'
  }
  if (internalTls.ca !== null) return
  const expectsPeers = internal.isChosen || peers.length + join.length > 0
  if (expectsPeers && authenticatesOnlyClients(values, read)) {
    yield (
      'Any process on this machine can act as a broker on the internal port: ' +
      'set cluster.key.file'
    )
  }
  if (!isLoopback(internal.listen.host) && usesTls) {
    yield 'Clients use TLS, but brokers replicate in plain text: set internal.tls.*'
  }
}
