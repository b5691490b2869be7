// The Kafka listener. It accepts connections up to its limits and closes those that are idle or
// stall while holding contended memory. If file descriptors run out before `max.connections` is
// reached, a new connection evicts the longest-idle one. That client reconnects on demand.
// At either limit, connections that have not completed SASL are evicted first.
import { must } from '../../base/assert.ts'
import { FairSet } from '../../base/collections/fair-set.ts'
import { OperatingError, UnservedError } from '../../base/errors.ts'
import { nextTurn } from '../../base/slices.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { BrokerSettings, NamedAddress } from '../../config/broker-values.ts'
import { sleep } from '../../flow/backoff.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Address, Connection, ConnectionHandler, Listener } from '../../ports/network.ts'
import { REFUSED } from '../../ports/network.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { canonicalHost } from '../../security/acl/hosts.ts'
import type { Identity } from '../../security/identity.ts'
import { requestLatency } from '../telemetry/path-metrics.ts'
import type { ConnectionHost, ListenerPolicy, Rejection, RequestSource } from './connection-host.ts'
import { KafkaConnection } from './connection.ts'
import { fetchApi } from './fetch/fetch-path.ts'
import { produceApi } from './produce-path.ts'

const SWEEP_MS = 1000
/** Time allowed for sending the last responses at shutdown. */
const DRAIN_MS = 2000

/** The limit on TLS connections that have not completed SASL. Each holds about 60 KiB. */
const AWAITING_OVER_TLS_MAX = 1024
/** Minimum idle time before a connection can be evicted. */
const EVICTION_IDLE_MS = 2000

/** Limits that all listen addresses share. */
export interface ListenerLimits {
  /** `max.connections`. Further connections are rejected. */
  readonly connectionsMax: number
  /** File descriptors available for connections. */
  readonly descriptorsMax: number
  readonly connectionsPerIpMax: number
  /** Replaces that limit for single addresses. */
  readonly connectionsByIpMax: ReadonlyMap<string, number>
  /** Idle timeout, or -1 for none. */
  readonly idleMaxMs: number
}

type Paths = Pick<
  ConnectionHost,
  'produce' | 'fetch' | 'dispatch' | 'log' | 'frames' | 'responseMemory' | 'limits' | 'quotas'
>

/** Accepts Kafka clients. */
export class KafkaListener implements ConnectionHost {
  readonly clock: Clock
  readonly limits: ConnectionHost['limits']
  readonly frames: ConnectionHost['frames']
  readonly quotas: ConnectionHost['quotas']
  readonly responseMemory: ConnectionHost['responseMemory']
  readonly log: ConnectionHost['log']
  readonly produce: ConnectionHost['produce']
  readonly fetch: ConnectionHost['fetch']
  readonly latency: ConnectionHost['latency']
  readonly dispatch: ConnectionHost['dispatch']
  coarseNowMs: number
  /** Each unsupported API version is logged once. */
  readonly #unserved = new LogLimiter({ windowMs: Infinity, linesMax: 100 })
  readonly #telemetry: Telemetry
  readonly #acceptLimits: ListenerLimits
  readonly #connections = new Map<number, KafkaConnection>()
  readonly #perIp = new Map<string, number>()
  /** Evicted connections that have not closed yet. */
  readonly #evicted = new Set<number>()
  readonly #listeners: Listener[] = []
  /** Connections that are paused until `serve`, by id. Null afterwards. */
  #early: Map<number, Connection> | null = new Map()
  #policies: ReadonlyMap<string, ListenerPolicy> = new Map()
  /** The connections that have not completed SASL, and those among them that use TLS. */
  readonly #awaitingSasl = new FairSet<KafkaConnection>()
  readonly #awaitingOverTls = new FairSet<KafkaConnection>()
  #nextId = 1
  readonly #evasions = new LogLimiter()
  #cancelSweep: Cancel = () => undefined
  #closing = false
  readonly #failures: { value: number }
  readonly #refusals: { value: number }

  constructor(paths: Paths, clock: Clock, telemetry: Telemetry, acceptLimits: ListenerLimits) {
    this.clock = clock
    this.coarseNowMs = clock.monotonicMs()
    this.limits = paths.limits
    this.frames = paths.frames
    this.quotas = paths.quotas
    this.responseMemory = paths.responseMemory
    this.log = paths.log
    this.produce = paths.produce
    this.fetch = paths.fetch
    this.dispatch = paths.dispatch
    this.latency = {
      produce: requestLatency(telemetry, produceApi.key),
      fetch: requestLatency(telemetry, fetchApi.key),
    }
    this.#telemetry = telemetry
    this.#acceptLimits = acceptLimits
    this.#failures = telemetry.counter(
      'stratalog_connections_failed_total',
      'Connections closed because a request was invalid or failed.',
    )
    this.#refusals = telemetry.counter(
      'stratalog_connections_refused_total',
      'Connections rejected by a connection limit.',
    )
    telemetry.gauge(
      'stratalog_connections',
      'Open Kafka connections.',
      () => this.#connections.size,
    )
    telemetry.gauge(
      'stratalog_frames_partial_bytes',
      'Memory of partial frames.',
      () => this.frames.usedBytes,
    )
    telemetry.gauge(
      'stratalog_answers_fetched_bytes',
      'Bytes reserved for records in fetch responses.',
      () => this.responseMemory.usedBytes,
    )
    telemetry.gauge(
      'stratalog_answers_queued_bytes',
      'Response bytes waiting for clients to read them.',
      () => this.responseMemory.queuedBytes,
    )
  }

  /**
   * Binds every entry of `listeners`. Returns the first one's bound address and all advertised
   * endpoints. Requests are not read until `serve` is called.
   */
  async open(
    policies: ReadonlyMap<string, ListenerPolicy>,
    settings: Pick<BrokerSettings, 'listeners' | 'advertisedListeners'>,
    hostName: string,
  ): Promise<{ readonly address: Address; readonly endpoints: readonly NamedAddress[] }> {
    this.#policies = policies
    const endpoints: NamedAddress[] = []
    for (const entry of settings.listeners) {
      const { listener, host, port } =
        settings.advertisedListeners.find((other) => other.listener === entry.listener) ?? entry
      const advertised = { host: host === '' ? hostName : host, port }
      const policy = must(policies.get(listener), 'Every listener has a policy')
      try {
        const bound = await policy.transport.listen(entry, (socket) =>
          this.#accept(socket, advertised, policy),
        )
        this.#listeners.push(bound)
        if (port === 0) advertised.port = bound.port
        endpoints.push({ listener, ...advertised })
      } catch (error) {
        // Earlier versions bound only the first entry, and their configurations must still start.
        const isOptional = endpoints.length > 0 && policy.protocol === 'PLAINTEXT'
        if (!isOptional || !(error instanceof OperatingError)) throw error
        this.#telemetry.log('warn', 'listener not served', { listener, reason: error.message })
      }
    }
    this.#sweep()
    const { host, port } = must(this.#listeners[0], 'A broker has a listener')
    return { address: { host, port }, endpoints }
  }

  /** Starts reading requests, including those of clients that have already connected. */
  serve(): void {
    const early = this.#early?.values() ?? []
    this.#early = null
    this.#endRevoked()
    for (const connection of early) connection.resume()
  }

  #accept(connection: Connection, advertised: Address, policy: ListenerPolicy): ConnectionHandler {
    const ip = connection.peer.slice(0, connection.peer.lastIndexOf(':'))
    const fromIp = this.#perIp.get(ip) ?? 0
    const { connectionsPerIpMax, connectionsByIpMax: byIp } = this.#acceptLimits
    const own = byIp.size === 0 ? undefined : byIp.get(canonicalHost(ip))
    if (this.#closing || fromIp >= (own ?? connectionsPerIpMax) || !this.#makeRoom()) {
      this.#refusals.value++
      connection.destroy()
      return REFUSED
    }
    const admission = policy.admit(connection)
    if (admission === null) {
      connection.destroy()
      return REFUSED
    }
    this.#perIp.set(ip, fromIp + 1)
    const accepted = new KafkaConnection(this, connection, this.#nextId++, {
      ...admission,
      advertised,
    })
    if (this.#early !== null) {
      this.#early.set(accepted.id, connection)
      connection.pause()
    }
    this.#connections.set(accepted.id, accepted)
    if (accepted.awaitsSasl) this.#awaitingSasl.add(accepted, ip)
    if (policy.protocol === 'SASL_SSL') {
      const { size, victim } = this.#awaitingOverTls
      if (size >= AWAITING_OVER_TLS_MAX && victim !== undefined) this.#evict(victim)
      this.#awaitingOverTls.add(accepted, ip)
    }
    return accepted
  }

  /** Returns true if another connection fits, possibly after an eviction. */
  #makeRoom(): boolean {
    const { connectionsMax, descriptorsMax } = this.#acceptLimits
    const open = this.#connections.size - this.#evicted.size
    if (open < Math.min(connectionsMax, descriptorsMax)) return true
    const victim = this.#awaitingSasl.victim ?? (open < connectionsMax ? this.#longestIdle() : null)
    if (victim !== null) this.#evict(victim)
    return victim !== null
  }

  #evict(connection: KafkaConnection): void {
    if (connection.awaitsSasl) this.rejected(connection.identity, 'sasl-crowded')
    this.saslEnded(connection)
    this.#evicted.add(connection.id)
    connection.destroy()
  }

  saslEnded({ id }: RequestSource): void {
    const connection = this.#connections.get(id)
    if (connection === undefined) return
    this.#awaitingSasl.delete(connection)
    this.#awaitingOverTls.delete(connection)
  }

  #longestIdle(): KafkaConnection | null {
    let oldest: KafkaConnection | null = null
    for (const connection of this.#connections.values()) {
      if (!connection.idle || this.#evicted.has(connection.id)) continue
      if (oldest === null || connection.lastRequestMs < oldest.lastRequestMs) oldest = connection
    }
    const idleMs = oldest === null ? 0 : this.coarseNowMs - oldest.lastRequestMs
    return idleMs < EVICTION_IDLE_MS ? null : oldest
  }

  closed(connection: RequestSource & { readonly peer: string }): void {
    this.saslEnded(connection)
    this.#connections.delete(connection.id)
    this.#early?.delete(connection.id)
    this.#evicted.delete(connection.id)
    const ip = connection.peer.slice(0, connection.peer.lastIndexOf(':'))
    const left = (this.#perIp.get(ip) ?? 1) - 1
    if (left > 0) this.#perIp.set(ip, left)
    else this.#perIp.delete(ip)
  }

  rejected(from: Identity, why: Rejection): void {
    this.#policies.get(from.listener)?.rejected(from, why)
  }

  evadedQuota({ principal, host }: Identity): void {
    if (!this.#evasions.admits(this.coarseNowMs)) return
    const advice = 'set a connection_creation_rate for its address, or revoke it'
    this.#telemetry.log('warn', 'a client evades its quota', { principal, host, advice })
  }

  failed(connection: { readonly peer: string }, error: unknown, expected: boolean): void {
    this.#failures.value++
    const api = error instanceof UnservedError && `${error.apiKey}/${error.apiVersion}`
    if (api && this.#unserved.admits(this.coarseNowMs, api)) {
      const fields = { peer: connection.peer, reason: error.message }
      this.#telemetry.log('warn', 'closed a connection: unsupported request', fields)
    }
    const closed = error instanceof OperatingError && error.kind === 'closed'
    this.#telemetry.log(expected || closed ? 'debug' : 'error', 'connection failed', {
      peer: connection.peer,
      error: error instanceof Error ? (error.stack ?? error.message) : String(error),
    })
  }

  onMetadata({ before, image }: ImageDelta): void {
    if (image.security !== before.security) this.#endRevoked()
  }

  #endRevoked(): void {
    for (const connection of this.#connections.values()) {
      const { identity, isRevoked } = connection
      if (isRevoked || this.#policies.get(identity.listener)?.hasEnded(identity))
        connection.revoke()
    }
  }

  #sweep(): void {
    this.#endRevoked()
    this.coarseNowMs = this.clock.monotonicMs()
    const { idleMaxMs } = this.#acceptLimits
    for (const connection of this.#connections.values()) {
      if (this.#early === null && connection.overdue(this.coarseNowMs, idleMaxMs))
        connection.destroy()
    }
    this.#cancelSweep = this.clock.after(SWEEP_MS, () => this.#sweep())
  }

  /** Stops accepting, waits up to DRAIN_MS for requests in flight, then closes all connections. */
  async close(): Promise<void> {
    if (this.#closing) return
    this.#closing = true
    await Promise.all(this.#listeners.map((listener) => listener.close()))
    this.#cancelSweep()
    const until = this.clock.monotonicMs() + DRAIN_MS
    while (this.clock.monotonicMs() < until) {
      let busy = false
      for (const connection of this.#connections.values()) busy ||= !connection.idle
      if (!busy) break
      await sleep(this.clock, 20)
    }
    for (const connection of [...this.#connections.values()]) connection.destroy()
    await nextTurn(this.clock)
  }
}
