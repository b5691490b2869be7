// Implements the Network port over TLS for a broker's Kafka listeners and its internal listener. On
// the internal listener both sides present a certificate, and the dialer also checks the host name.
import { isIP } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { UsageError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CertificateFacts } from '../../ports/machine.ts'
import type { Network } from '../../ports/network.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { RejectionReporter, TlsPlan, TlsTransport } from '../../ports/tls.ts'
import { descriptorLimit, handshakeShare } from '../descriptors/limit.ts'
import { onBothLoopbacks } from '../network.ts'
import { openTls } from '../sockets/node-socket.ts'
import type { TlsService } from './acceptor.ts'
import { listenTls } from './acceptor.ts'
import type { TlsEndpoint } from './certificates.ts'
import { ServerCertificates } from './certificates.ts'
import { connectorOf } from './client.ts'

const INTERNAL_HANDSHAKES_MAX = 256
const INTERNAL_ADVICE =
  'give every broker internal.tls files from the same CA, with its internal host in the certificate'
const KAFKA_ADVICE = "set its security.protocol to the listener's, SSL or SASL_SSL"

/** The TLS transports of one broker. */
export interface BrokerTls {
  readonly ports: {
    readonly tlsListeners: ReadonlyMap<string, TlsTransport>
    readonly internalNetwork?: Network
  }
  readonly http: TlsEndpoint | undefined
  readonly httpLimits: { readonly handshakesMax: number }
  /** The file descriptors that the pending handshakes of clients can hold. */
  readonly descriptors: number
  certificates(): CertificateFacts[]
  close(): void
}

/** The inputs of `openBrokerTls`. */
export interface BrokerTlsDeps {
  readonly telemetry: Telemetry
  readonly clock: Clock
  readonly reporter: RejectionReporter
  readonly hasClusterKey: boolean
  /** Each listener's host and the setting that supplied it. */
  readonly advertised: readonly Readonly<Record<'listener' | 'host' | 'source', string>>[]
}

const listenOf = (endpoint: TlsEndpoint, service: Omit<TlsService, 'secured'>): Network['listen'] =>
  onBothLoopbacks((address, accept) =>
    listenTls(address, endpoint, {
      ...service,
      secured: (socket, certificate) => openTls(socket, accept, certificate),
    }),
  )

/** Creates the network between brokers. */
export const internalNetwork = (endpoint: TlsEndpoint): Network => ({
  listen: listenOf(endpoint, {
    handshakesMax: INTERNAL_HANDSHAKES_MAX,
    plaintextAdvice: INTERNAL_ADVICE,
  }),
  connect: (...call) => {
    const { context, trusted } = endpoint.current
    const track = (socket: TLSSocket): void => {
      if (!endpoint.peers.admit(socket, socket.getPeerCertificate().raw, trusted)) socket.destroy()
    }
    return connectorOf(() => context, INTERNAL_ADVICE, track)(...call)
  },
})

/**
 * Throws UsageError if a listener's client certificates could also pass on the internal listener.
 * Without a cluster key, such a client could join as a broker. For example, the brokers trust a
 * root CA, and the listener trusts an intermediate CA that this root has signed.
 *
 * A CA of the listener is refused if it is a CA of the brokers, has signed one, or was signed by
 * one. It is also refused if its issuer is unknown, because it may then descend from one.
 */
function checkSeparateAuthorities(internal: TlsEndpoint, { current, options }: TlsEndpoint): void {
  const own = internal.current.trusted
  const isKnown = (name: string): boolean =>
    current.trusted.some(({ subject }) => subject === name) ||
    own.some(({ issuer }) => issuer === name)
  const isShared = current.trusted.some(
    (ca) =>
      !isKnown(ca.issuer) ||
      own.some(
        ({ subject, issuer }) => [subject, issuer].includes(ca.subject) || ca.issuer === subject,
      ),
  )
  if (!isShared) return
  throw new UsageError(
    `The clients of listener ${options.listener} could act as brokers, because ` +
      'internal.tls.ca.file may trust their CA: set cluster.key.file too, or use a separate CA',
  )
}

function warnOfUnnamedHost({ options, current }: TlsEndpoint, deps: BrokerTlsDeps): void {
  const { listener } = options
  const { host = '', source } = deps.advertised.find((each) => each.listener === listener) ?? {}
  if (host === '') return
  const match = isIP(host) === 0 ? current.leaf.checkHost(host) : current.leaf.checkIP(host)
  if (match !== undefined) return
  const about =
    `Listener ${listener} advertises ${host}, which its certificate does not name: ` +
    `the host comes from ${source}; advertise another, or reissue the certificate`
  deps.telemetry.log('warn', 'configuration warning', { about })
}

/** Loads and watches the certificates of all listeners. Throws UsageError. */
export async function openBrokerTls(plan: TlsPlan, deps: BrokerTlsDeps): Promise<BrokerTls> {
  const { reporter } = deps
  const listeners = plan.kafka.length + (plan.http === null ? 0 : 1)
  const handshakesMax = handshakeShare(descriptorLimit(), listeners)
  const certificates = new ServerCertificates(deps.telemetry, deps.clock)
  try {
    const kafka: TlsEndpoint[] = []
    for (const options of plan.kafka) kafka.push(await certificates.open(options, reporter))
    const http = plan.http ? await certificates.open(plan.http, reporter) : undefined
    const internal = plan.internal && (await certificates.open(plan.internal, reporter))
    if (internal !== null && !deps.hasClusterKey) {
      for (const other of [...kafka, http]) if (other) checkSeparateAuthorities(internal, other)
    }
    for (const endpoint of [...kafka, http, internal])
      if (endpoint) warnOfUnnamedHost(endpoint, deps)
    const service = { handshakesMax, plaintextAdvice: KAFKA_ADVICE }
    const tlsListeners = new Map<string, TlsTransport>(
      kafka.map((each) => [
        each.options.listener,
        (own, admits) => ({ listen: listenOf(each, { ...service, reporter: own, admits }) }),
      ]),
    )
    return {
      ports: { tlsListeners, ...(internal && { internalNetwork: internalNetwork(internal) }) },
      http,
      httpLimits: { handshakesMax },
      descriptors: handshakesMax * listeners,
      certificates: () => certificates.facts(),
      close: () => certificates.close(),
    }
  } catch (error) {
    certificates.close()
    throw error
  }
}
