// Chooses and checks the address of the internal listener, on which brokers reach each other.
//
// Earlier versions ignored `internal.listen`, and several lone brokers often share a machine with
// Kafka on 9092, 9093 and so on. The default therefore follows the Kafka port at a distance, and a
// lone broker replaces an unusable address instead of refusing to start.
import type { Address } from '../ports/network.ts'

/** The default internal port is the Kafka port plus this number. */
const PORT_DISTANCE = 100

/** The settings that decide the internal address. */
export interface InternalInputs {
  readonly listen: Address | null
  readonly advertised: Address | null
  /** This broker's entry in `cluster.peers`. */
  readonly ownPeer: Address | null
  /** Whether neither `cluster.peers` nor `cluster.join` is set. */
  readonly isLone: boolean
  /** Whether a cluster key or TLS is configured. */
  readonly isAuthenticated: boolean
  /** The Kafka listeners, then the HTTP listener. */
  readonly clientListeners: readonly Address[]
}

/** Where an address comes from: a setting, or the data directory of an earlier start. */
export type AddressSource = 'internal.listen' | 'internal.advertised' | 'cluster.peers' | 'stored'

/** The sources of the internal addresses, which errors name. */
export type AddressSources = Readonly<Record<'listen' | 'advertised', AddressSource>>

/** How to change the address of each source. */
export const ADDRESS_REMEDIES: Readonly<Record<AddressSource, string>> = {
  'internal.listen': 'correct --internal (internal.listen)',
  'internal.advertised': 'correct internal.advertised',
  'cluster.peers': "correct this broker's entry in --peer (cluster.peers), or its --node-id",
  stored: 'set --internal (internal.listen), because this is the address of an earlier start',
}

/** The resolved settings of the internal listener. */
export interface InternalListener {
  readonly listen: Address
  /** An empty host stands for the machine's name, and port 0 for the bound port. */
  readonly advertised: Address
  /** Whether the operator chose `listen`. */
  readonly isChosen: boolean
  readonly sources: AddressSources
  /** Why the chosen address is unusable, or null. A lone broker uses the default instead. */
  readonly fault: string | null
}

/** Whether only this machine can reach `host`. */
export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host)

/** Whether `host` stands for all interfaces. */
export const isWildcard = (host: string): boolean => ['', '0.0.0.0', '::'].includes(host)

const overlap = (a: Address, b: Address): boolean =>
  a.port !== 0 &&
  a.port === b.port &&
  (a.host === b.host || [a, b].some(({ host }) => isWildcard(host) || host === 'localhost'))

/** Resolves the internal listener's addresses. */
export function internalListener(inputs: InternalInputs): InternalListener {
  const chosen = inputs.listen ?? inputs.ownPeer
  const listed = inputs.ownPeer === null ? 'internal.listen' : 'cluster.peers'
  const sources: AddressSources = {
    listen: inputs.listen === null ? listed : 'internal.listen',
    advertised: inputs.advertised === null ? listed : 'internal.advertised',
  }
  const fault = chosen && faultOf(chosen, sources.listen, inputs)
  const isChosen = chosen !== null && (fault === null || !inputs.isLone)
  const listen = isChosen ? chosen : defaultAddress(inputs.clientListeners)
  const bound = { host: isWildcard(listen.host) ? '' : listen.host, port: 0 }
  return {
    listen,
    advertised: inputs.advertised ?? inputs.ownPeer ?? bound,
    isChosen,
    sources,
    fault,
  }
}

function defaultAddress(clientListeners: readonly Address[]): Address {
  const kafkaPort = clientListeners[0]?.port ?? 0
  const address = { host: '127.0.0.1', port: kafkaPort + PORT_DISTANCE }
  const isTaken = clientListeners.some((other) => overlap(address, other))
  return kafkaPort === 0 || address.port > 65_535 || isTaken ? { ...address, port: 0 } : address
}

function faultOf(address: Address, source: AddressSource, inputs: InternalInputs): string | null {
  if (inputs.clientListeners.some((other) => overlap(address, other))) {
    const remedy = ADDRESS_REMEDIES[source]
    return `The internal port ${address.port} is also a Kafka or HTTP port: ${remedy}`
  }
  if (isLoopback(address.host) || inputs.isAuthenticated) return null
  return (
    `The internal listener would serve ${address.host} without authentication: give all brokers ` +
    'the same --cluster-key-file (create it with "openssl rand -hex 32"), or set internal.tls.*'
  )
}
