// The TLS settings of the Kafka listeners and the HTTP listener, with Kafka's names. Earlier
// versions ignored all of `ssl.*`, so values are validated only for listeners that use TLS.
import { UsageError, asError } from '../../base/errors.ts'
import type { ServerTls, TlsPlan, TlsSource, TlsStore, TlsVersion } from '../../ports/tls.ts'
import { principalMapper } from '../../security/tls/principal-rules.ts'
import { rowsOf } from '../setting.ts'
import type { ListenerSecurity } from './listeners.ts'
import { listenerSecurity } from './listeners.ts'
import type { SettingReader, SettingTable } from './table.ts'
import { secretRows } from './table.ts'

/** The name of the HTTP listener in `listener.name.http.ssl.*`. */
export const HTTP_LISTENER = 'http'

const VERSIONS: readonly TlsVersion[] = ['TLSv1.2', 'TLSv1.3']
const CLIENT_AUTH = 'ssl.client.auth'
const RULES = 'ssl.principal.mapping.rules'
const KEYSTORE = {
  type: 'ssl.keystore.type',
  file: 'ssl.keystore.location',
  inline: 'ssl.keystore.certificate.chain',
  password: 'ssl.keystore.password',
}
const TRUSTSTORE = {
  type: 'ssl.truststore.type',
  file: 'ssl.truststore.location',
  inline: 'ssl.truststore.certificates',
  password: 'ssl.truststore.password',
}

function fileSource(read: SettingReader, name: string): TlsSource | undefined {
  const path = read.text(name) ?? ''
  return path === '' ? undefined : { setting: read.nameOf(name), path }
}

/** Returns the source that the settings `file` or `inline` give. A listener's own wins. */
function sourceOf(read: SettingReader, file: string, inline: string): TlsSource | undefined {
  const text = read.text(inline) ?? ''
  const isOwn = (name: string): boolean => read.nameOf(name) !== name
  const fromText = text === '' ? undefined : { setting: read.nameOf(inline), text }
  if (isOwn(inline) && !isOwn(file)) return fromText
  return fileSource(read, file) ?? fromText
}

const passwordOf = (read: SettingReader, name: string): TlsSource | undefined =>
  sourceOf(read, `${name}.file`, name)

function storeOf(read: SettingReader, names: typeof KEYSTORE): TlsStore | undefined {
  // Java reads a PKCS12 file as type JKS too, so only the content can rule out JKS.
  if (!/^(PEM|PKCS12|JKS|)$/i.test(read.text(names.type)?.trim() ?? '')) {
    throw new UsageError(`Setting ${read.nameOf(names.type)} must be PEM or PKCS12`)
  }
  const source = sourceOf(read, names.file, names.inline)
  return source && { ...source, password: passwordOf(read, names.password) }
}

/** Only SSL listeners inherit the unprefixed setting (KIP-684). */
export function clientAuthOf(read: SettingReader, inherits: boolean): string {
  const name = read.nameOf(CLIENT_AUTH)
  if (!inherits && name === CLIENT_AUTH) return 'none'
  const value = (read.text(CLIENT_AUTH) ?? '').trim().toLowerCase()
  if (['none', 'requested', 'required'].includes(value)) return value
  throw new UsageError(
    `Invalid value ${value} for setting ${name}: use none, requested or required`,
  )
}

function clientsOf(read: SettingReader, listener: string, inherits: boolean): ServerTls['clients'] {
  const mode = clientAuthOf(read, inherits)
  if (mode === 'none') return undefined
  const truststore = storeOf(read, TRUSTSTORE)
  // The runtime's default would let every public certificate authority issue identities.
  if (truststore === undefined) {
    throw new UsageError(
      `Listener ${listener} verifies client certificates: set ssl.truststore.location to their CA`,
    )
  }
  try {
    principalMapper(read.text(RULES) ?? '')
  } catch (error) {
    throw new UsageError(
      `Invalid value for setting ${read.nameOf(RULES)}: ${asError(error).message}`,
    )
  }
  return { truststore, isRequired: mode === 'required' }
}

function serverTlsOf(settings: SettingReader, listener: string, inherits: boolean): ServerTls {
  const read = settings.forListener(listener)
  const keystore = storeOf(read, KEYSTORE)
  if (keystore === undefined) {
    throw new UsageError(
      `Listener ${listener} uses TLS and has no certificate: set ssl.keystore.location, or run ` +
        '"stratalog secure init"',
    )
  }
  const versions = VERSIONS.filter((each) => read.list('ssl.enabled.protocols').includes(each))
  if (versions.length === 0) {
    const name = read.nameOf('ssl.enabled.protocols')
    throw new UsageError(`Setting ${name} must list ${VERSIONS.join(' or ')}`)
  }
  return {
    listener,
    keystore,
    key: sourceOf(read, 'ssl.key.location', 'ssl.keystore.key'),
    keyPassword: passwordOf(read, 'ssl.key.password'),
    clients: clientsOf(read, listener, inherits),
    versions,
    cipherSuites: read.list('ssl.cipher.suites'),
    handshakeMs: read.number('connection.authentication.timeout.ms'),
  }
}

function internalTlsOf(read: SettingReader): ServerTls | null {
  const [keystore, key, truststore] = ['cert', 'key', 'ca'].map((part) => {
    const setting = `internal.tls.${part}.file`
    const path = read.text(setting)
    return path === null ? undefined : { setting, path }
  })
  if (keystore === undefined || truststore === undefined) return null
  const clients = { truststore, isRequired: true }
  return { listener: 'internal', keystore, key, clients, versions: ['TLSv1.3'], handshakeMs: 3000 }
}

/** Returns null if no listener uses TLS. Throws UsageError if settings are missing or invalid. */
export function tlsPlan(read: SettingReader): TlsPlan | null {
  const kafka = listenerSecurity(read)
    .filter(({ usesTls }) => usesTls)
    .map(({ name, usesSasl }) => serverTlsOf(read, name, !usesSasl))
  const http = read.boolean('http.tls.enable') ? serverTlsOf(read, HTTP_LISTENER, false) : null
  const internal = internalTlsOf(read)
  return kafka.length === 0 && http === null && internal === null ? null : { kafka, http, internal }
}

/** Whether every client of the listener must prove an identity. */
export const authenticates = (read: SettingReader, listener: ListenerSecurity): boolean =>
  listener.usesSasl ||
  (listener.usesTls && clientAuthOf(read.forListener(listener.name), true) === 'required')

const string = rowsOf('string')
const password = rowsOf('password')
const PATH = { isPath: true }
const DETECTED = 'The content decides between PEM and PKCS12. JKS is not supported.'

const perListener = [
  string('ssl.keystore.location', null, 'File with the certificate chain and its key.', PATH),
  string('ssl.keystore.type', null, `Format of the keystore. ${DETECTED}`),
  ...secretRows('ssl.keystore.password', 'Password of a PKCS12 keystore.'),
  password('ssl.keystore.certificate.chain', null, 'PEM certificate chain, in place of a file.'),
  password('ssl.keystore.key', null, 'PEM private key, in place of a file.'),
  string(
    'ssl.key.location',
    null,
    'File with the PEM private key, if the keystore has none.',
    PATH,
  ),
  ...secretRows('ssl.key.password', 'Password of an encrypted private key.'),
  string('ssl.truststore.location', null, 'File with the CAs of client certificates.', PATH),
  string('ssl.truststore.type', null, `Format of the truststore. ${DETECTED}`),
  ...secretRows('ssl.truststore.password', 'Password of a PKCS12 truststore.'),
  password('ssl.truststore.certificates', null, 'PEM certificates of the CAs, in place of a file.'),
  string(CLIENT_AUTH, 'none', 'Whether clients present a certificate: none, requested, required.'),
  string(RULES, 'DEFAULT', "Rules that map a client certificate's subject to a user name."),
  rowsOf('list')('ssl.enabled.protocols', VERSIONS.join(), 'Accepted TLS versions.', {
    blankable: true,
  }),
  rowsOf('list')('ssl.cipher.suites', '', 'Accepted cipher suites, by IANA name.', {
    blankable: true,
  }),
]

/** The TLS settings. */
export const TLS_TABLE: SettingTable = {
  settings: [
    ...perListener.map((row) => ({ ...row, perListener: true })),
    rowsOf('boolean')('http.tls.enable', 'false', 'Whether http.listen serves HTTPS, using ssl.*.'),
  ],
  conflict: (read) => {
    try {
      tlsPlan(read)
      return null
    } catch (error) {
      if (error instanceof UsageError) return error.message
      throw error
    }
  },
}
