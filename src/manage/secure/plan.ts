// Assigns ids and ports to the brokers of a secure cluster, and renders their settings files. This
// module does no I/O.
import { isIP } from 'node:net'
import { UsageError } from '../../base/errors.ts'
import { isLoopback, isWildcard } from '../../peer/internal-listener.ts'
import { addressText, type Address } from '../../ports/network.ts'
import { hostPort } from '../host-port.ts'

/** The address from which those of all listeners derive. */
export interface Placed extends Address {
  /** The addresses in the broker's settings file, which the operator may have changed. */
  readonly advertised?: Readonly<Partial<Record<Service, string | undefined>>>
}

/** A broker with the address of its SASL listener. */
export interface PlannedBroker extends Placed {
  readonly id: number
  /** The names in its certificate. */
  readonly hosts: readonly string[]
  /** A removed broker keeps its id, so that no other gets it. */
  readonly isRemoved?: boolean
}

/** The choices that apply to all brokers. */
export interface ClusterPlan {
  readonly brokers: readonly PlannedBroker[]
  readonly admin: string
  readonly store?: string
  readonly encrypt?: boolean
  readonly encryptedOnly?: boolean
}

/** The name of the settings file in a broker's folder. */
export const SETTINGS_FILE = 'stratalog.yaml'

/** The gaps leave room for several brokers on one machine. */
export const PORT_OFFSETS = { sasl: 0, internal: 100, mtls: 200, https: 300 } as const
const PORT_DEFAULT = 9092
const PORT_MAX = 65_535 - PORT_OFFSETS.https
const DNS_NAME = /^(?![\d.]+$)(?=.{1,253}$)[a-z\d][a-z\d-]{0,62}(\.[a-z\d][a-z\d-]{0,62})*$/

type Service = keyof typeof PORT_OFFSETS

/** Returns the `HOST:PORT` of one of a broker's listeners. */
export const addressOf = ({ host, port, advertised }: Placed, service: Service): string =>
  advertised?.[service] ?? addressText({ host, port: port + PORT_OFFSETS[service] })

/** Returns the address of one listener on every broker. */
export const bootstrapOf = (brokers: readonly Placed[], service: Service): string[] =>
  brokers.map((broker) => addressOf(broker, service))

/** Returns the name of a broker's folder. */
export const brokerFolder = ({ id }: PlannedBroker): string => `broker-${id}`

/** Returns `existing` plus one broker for each `HOST` or `HOST:PORT`. Throws UsageError. */
export function planBrokers(
  existing: readonly PlannedBroker[],
  addresses: readonly string[],
  otherHosts: readonly string[],
): PlannedBroker[] {
  const brokers = [...existing]
  for (const text of addresses) {
    const given = isIP(text) === 0 && /:[^\]]*$/.test(text) ? hostPort(text, 'A broker') : null
    const host = parseHost(given?.host ?? text)
    const isLocal = isLoopback(host)
    if (brokers.some((other) => isLoopback(other.host) !== isLocal)) {
      throw new UsageError(
        'Other machines cannot reach a loopback address; use one for all brokers or none',
      )
    }
    const neighbors = brokers.filter(
      (other) => bindHost(other.host) === bindHost(host) && (isLocal || other.host === host),
    )
    const port = given?.port ?? (neighbors.at(-1)?.port ?? PORT_DEFAULT - 1) + 1
    const offsets: number[] = Object.values(PORT_OFFSETS)
    const isTaken = neighbors.some((other) => offsets.includes(Math.abs(other.port - port)))
    if (port < 1 || port > PORT_MAX || isTaken) {
      const ports = offsets.map((offset) => port + offset).join(', ')
      throw new UsageError(`The broker at ${host} cannot have ports ${ports}; choose another port`)
    }
    const hosts = [
      host,
      ...(isLocal ? ['localhost', '127.0.0.1'] : []),
      ...otherHosts.map(parseCertifiedName),
    ]
    brokers.push({ id: (brokers.at(-1)?.id ?? 0) + 1, host, port, hosts: [...new Set(hosts)] })
  }
  return brokers
}

/** Normalizes a DNS name or an IP address. Throws UsageError if clients cannot dial it. */
function parseHost(text: string): string {
  const host = text.toLowerCase().replace(/^\[(.*)\]$/, '$1')
  const isValid = isIP(host) === 0 ? DNS_NAME.test(host) : !isWildcard(host) && !host.includes('%')
  if (isValid) return host
  throw new UsageError(
    `A certificate needs the DNS name or IP address that clients dial, not '${text}'`,
  )
}

/** Also accepts a wildcard such as `*.example.com`. TLS clients reject one with fewer labels. */
export function parseCertifiedName(text: string): string {
  const [, domain = ''] = /^\*\.(.+\..+)$/.exec(text.toLowerCase()) ?? []
  return DNS_NAME.test(domain) ? `*.${domain}` : parseHost(text)
}

/** A public address may belong to a NAT gateway, so such a broker listens on all interfaces. */
function bindHost(host: string): string {
  if (isLoopback(host)) return isIP(host) === 0 ? '127.0.0.1' : host
  return isIP(host) === 6 ? '::' : '0.0.0.0'
}

/** Returns the settings that differ between brokers. */
export function ownSettings(broker: PlannedBroker): Readonly<Record<string, string | number>> {
  const bound = { host: bindHost(broker.host), port: broker.port }
  const listeners = (at: Address): string =>
    `SASL_SSL://${addressOf(at, 'sasl')},SSL://${addressOf(at, 'mtls')}`
  return {
    'node.id': broker.id,
    'data.dir': `./data-${broker.id}`,
    listeners: listeners(bound),
    'advertised.listeners': listeners(broker),
    'http.listen': addressOf(bound, 'https'),
    'http.advertised': addressOf(broker, 'https'),
    'internal.listen': addressOf(bound, 'internal'),
    'internal.advertised': addressOf(broker, 'internal'),
  }
}

const ENCRYPTION = `
# Encryption at rest. Back up the key, and keep it off the data disk.
encryption.key.file: encryption.key
encryption.disk.enable: true
`

/** Returns the settings file of a founding broker. */
export function settingsFile(broker: PlannedBroker, plan: ClusterPlan): string {
  const peers = plan.brokers.map((peer) => `${peer.id}@${addressOf(peer, 'internal')}`)
  const lines = Object.entries({
    ...ownSettings(broker),
    ...(peers.length > 1 && { 'cluster.peers': peers.join(',') }),
    ...(plan.store !== undefined && { 'store.url': plan.store }),
  }).map(([name, value]) => `${name}: ${JSON.stringify(value)}`)
  return `# data.dir is relative to the working directory. Other paths are relative to this file.
${lines.join('\n')}

# TLS for Kafka clients and for HTTP.
ssl.keystore.location: broker.pem
http.tls.enable: true

# Clients of the SSL listener need a certificate, and HTTP accepts one. Its common name is the user.
listener.name.ssl.ssl.client.auth: required
listener.name.http.ssl.client.auth: requested
ssl.truststore.location: client-ca.crt
ssl.principal.mapping.rules: 'RULE:^CN=([^,]+)$/$1/'

# Clients of the SASL_SSL listener need a password or a delegation token.
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
sasl.initial.credentials.file: credentials
delegation.token.secret.key.file: token.key

# Other brokers need a broker's certificate and the cluster key.
internal.tls.cert.file: broker.pem
internal.tls.key.file: broker.pem
internal.tls.ca.file: ca.crt
cluster.key.file: cluster.key

# Only super users have rights without an ACL.
authorizer.class.name: StandardAuthorizer
super.users: User:${plan.admin}
audit.log.enable: true
audit.log.key.file: audit.key
${plan.encrypt === true ? ENCRYPTION : ''}`
}
