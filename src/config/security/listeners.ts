// The security protocol of each Kafka listener, and the limits that apply before a client has
// authenticated. The TLS settings are in tls.ts.
import { listItems, rowsOf } from '../setting.ts'
import type { SettingReader, SettingTable } from './table.ts'

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
const MAP = 'listener.security.protocol.map'

/** Kafka's security protocols. */
export type SecurityProtocol = (typeof PROTOCOLS)[number]

/** The security of one Kafka listener. */
export interface ListenerSecurity {
  /** In upper case. */
  readonly name: string
  readonly protocol: SecurityProtocol
  readonly usesTls: boolean
  readonly usesSasl: boolean
}

const protocolNamed = (name: string | undefined): SecurityProtocol | undefined =>
  PROTOCOLS.find((protocol) => protocol === name)

const mapEntries = (text: string): string[][] =>
  listItems(text).map((item) => item.split(':').map((part) => part.trim().toUpperCase()))

function checkMap(text: string): string | null {
  const entries = mapEntries(text)
  if (entries.some((entry) => entry.length !== 2 || protocolNamed(entry[1]) === undefined)) {
    return `it must list NAME:PROTOCOL, where PROTOCOL is one of ${PROTOCOLS.join(', ')}`
  }
  const names = new Set(entries.map(([name]) => name))
  return names.size < entries.length ? 'it names a listener twice' : null
}

function protocolOf(read: SettingReader, name: string): SecurityProtocol | undefined {
  const entry = mapEntries(read.text(MAP) ?? '').find(([listener]) => listener === name)
  return protocolNamed(entry?.[1] ?? name)
}

/** Returns the names in the protocol map. Some may belong to Kafka's controllers. */
export const mappedListeners = (read: SettingReader): string[] =>
  mapEntries(read.text(MAP) ?? '').map(([name = '']) => name)

/** Returns the security of each entry of `listeners`, in order. */
export function listenerSecurity(read: SettingReader): ListenerSecurity[] {
  return read.list('listeners').map((item) => {
    const name = item.slice(0, item.indexOf(':')).toUpperCase()
    const protocol = protocolOf(read, name) ?? 'PLAINTEXT'
    const usesTls = protocol.endsWith('SSL')
    return { name, protocol, usesTls, usesSasl: protocol.startsWith('SASL') }
  })
}

/** An unmapped name means plaintext, unless the settings suggest that it should be secured. */
function conflict(read: SettingReader): string | null {
  const listeners = listenerSecurity(read)
  const isSecured = listeners.some(({ protocol }) => protocol !== 'PLAINTEXT')
  const unmapped = listeners.find(
    ({ name }) => protocolOf(read, name) === undefined && (isSecured || /SSL|SASL/.test(name)),
  )
  if (unmapped === undefined) return null
  return (
    `Listener ${unmapped.name} has no security protocol: add ${unmapped.name}:PROTOCOL to ` +
    `${MAP}, where PROTOCOL is one of ${PROTOCOLS.join(', ')}`
  )
}

/** The settings of listener security. */
export const LISTENER_TABLE: SettingTable = {
  conflict,
  settings: [
    rowsOf('string')(
      MAP,
      PROTOCOLS.map((protocol) => `${protocol}:${protocol}`).join(),
      'Security protocol of each listener, as NAME:PROTOCOL.',
      { check: checkMap },
    ),
    rowsOf('int')(
      'connection.authentication.timeout.ms',
      10_000,
      'Time limit for a TLS handshake, and for a SASL exchange.',
      { min: 100, perListener: true },
    ),
    rowsOf('int')(
      'sasl.server.max.receive.size',
      524_288,
      'Maximum size of a request before SASL authentication.',
      { min: 1024, max: 1_048_576, perListener: true },
    ),
  ],
}
