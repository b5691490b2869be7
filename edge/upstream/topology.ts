// A standalone gateway's view of the cluster: the brokers it can reach and the partitions they
// lead. It starts from the configured URLs and learns the rest from the brokers. The view only
// orders the candidates for a request, since every broker forwards to the leader.
//
// Behind a proxy or tunnel, an advertised address may be unreachable or belong to someone else. It
// therefore gets no request until a probe shows a broker of the same cluster there. Requests never
// wait for probes, and share only values, as Workers require.
import { assert } from '../../src/base/assert.ts'
import { Cache } from '../../src/base/collections/cache.ts'
import { ROUTING } from '../../src/cluster/gateway-routing.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'
import { advertisedUrl, isConfidential, probe, type Fetch, type Probed } from './discovery.ts'
import { HealthMonitor } from './health-monitor.ts'

/**
 * Consecutive missed health checks after which a broker counts as hung. A busy broker may miss
 * some, so the limit is higher if there is no other broker or store to fall back to.
 */
const MISSES_MAX = 2
const MISSES_MAX_ALONE = 4
/** Minimum interval between rounds of probes. */
const REFRESH_MS = 5_000
/** Maximum number of discovered brokers that one request tries, besides the leader. */
const DISCOVERED_TRIES_MAX = 4
/** Maximum number of cached leaders. */
const LEADERS_MAX = 100_000

/** How a gateway discovers brokers. */
export interface Discovery {
  /** Maximum probes in one round. Further brokers get their turn in later rounds. */
  readonly probesMax: number
  /** Keeps a round alive after the request that started it has ended. */
  background(work: Promise<void>): void
}

/** The broker addresses and the HTTP client. */
export interface TopologyOptions {
  /** URLs of the brokers' HTTP ports, such as `http://broker-1:8080`. At least one. */
  readonly urls: readonly string[]
  readonly fetch: Fetch
  readonly clock: Clock
  /** Whether a store can take over from the brokers. If so, a hung broker is abandoned sooner. */
  readonly hasFallback?: boolean
  /** Whether `fetch` adds credentials. It then contacts no advertised address in plaintext. */
  readonly hasCredentials?: boolean
  /** If absent, the gateway uses only `urls`. */
  readonly discovery?: Discovery
}

/** One address of a broker, or of a proxy in front of brokers. */
export interface Peer {
  readonly url: string
  readonly health: HealthMonitor
  /** The cluster that advertised the address, or null for a configured one. */
  readonly clusterId: string | null
  /** `suspect` peers are a last resort. `unverified` peers get only probes. */
  state: 'unverified' | 'good' | 'suspect'
  probedMs: number
}

/** Tracks the brokers and the leaders of partitions. */
export class Topology {
  readonly #options: TopologyOptions
  /** Peers by URL, the configured ones first. */
  readonly #peers = new Map<string, Peer>()
  /** Peers by advertised `host:port`. */
  #advertised = new Map<string, Peer>()
  /** The leader's advertised `host:port`, by route. */
  readonly #leaders = new Cache<string, string>({ entriesMax: LEADERS_MAX })
  /** The peer that last succeeded. */
  #preferred: Peer | undefined
  #refreshedMs = -Infinity

  constructor(options: TopologyOptions) {
    assert(options.urls.length > 0, 'An upstream has an address')
    this.#options = options
    for (const url of options.urls) this.#add(url.replace(/\/+$/, ''), null)
  }

  /** Yields the peers to try for a request, best first. */
  *candidates(route: string): Generator<Peer, void, undefined> {
    const leader = this.#advertised.get(this.#leaders.get(route) ?? '')
    const first = [leader, this.#preferred].find((peer) => peer?.state === 'good')
    if (first !== undefined) yield first
    const rest = [...this.#peers.values()].filter((peer) => peer !== first)
    const inState = (wanted: Peer['state']): Peer[] => rest.filter(({ state }) => state === wanted)
    let discovered = 0
    for (const peer of [...inState('good'), ...inState('suspect')]) {
      if (peer.clusterId === null || discovered++ < DISCOVERED_TRIES_MAX) yield peer
    }
  }

  /** The number of peers in a state. */
  count(state: Peer['state']): number {
    return [...this.#peers.values()].filter((peer) => peer.state === state).length
  }

  /** Records that `peer` served a request, and learns from the response's headers. */
  served(peer: Peer, route: string, headers: Headers): void {
    if (peer.state === 'unverified') return
    peer.state = headers.has(ROUTING.isolated) ? 'suspect' : 'good'
    this.#preferred = peer
    if (!headers.has(ROUTING.cluster)) return
    const leader = headers.get(ROUTING.leader)
    if (leader !== null) this.#leaders.set(route, leader)
    this.#refreshIfDue()
  }

  /** Records that `peer` is unreachable or unavailable. */
  failed(peer: Peer): void {
    if (peer.state === 'good') peer.state = 'suspect'
    if (this.#advertised.size > 0) this.#refreshIfDue()
  }

  /** Refreshes the view until cancelled, so that an idle gateway also knows all brokers. */
  watch(): Cancel {
    let cancel: Cancel
    const tick = (): void => {
      this.#refreshIfDue()
      cancel = this.#options.clock.after(this.#refreshedMs + REFRESH_MS - this.#nowMs(), tick)
    }
    if (this.#options.discovery === undefined) return () => undefined
    tick()
    return () => cancel()
  }

  #refreshIfDue(): void {
    const { discovery } = this.#options
    if (discovery === undefined || this.#nowMs() < this.#refreshedMs + REFRESH_MS) return
    this.#refreshedMs = this.#nowMs()
    discovery.background(this.#refresh({ startMs: this.#refreshedMs, left: discovery.probesMax }))
  }

  /** Probes the peers that have waited longest, and then any that their responses add. */
  async #refresh(round: { readonly startMs: number; left: number }): Promise<void> {
    const due = [...this.#peers.values()]
      .filter(({ probedMs }) => probedMs < round.startMs)
      .sort((a, b) => a.probedMs - b.probedMs)
      .slice(0, round.left)
    round.left -= due.length
    const probes = due.map(async (peer) => {
      peer.probedMs = round.startMs
      this.#onProbed(peer, await probe(this.#options, peer.url))
      await this.#refresh(round)
    })
    await Promise.all(probes)
  }

  #onProbed(peer: Peer, probed: Probed | null): void {
    if (this.#peers.get(peer.url) !== peer) return
    if (probed === null) {
      // A configured URL may be an older broker, or a proxy that passes only some paths.
      if (peer.clusterId !== null && peer.state === 'good') peer.state = 'suspect'
    } else if (peer.clusterId !== null && peer.clusterId !== probed.clusterId) {
      peer.state = 'unverified'
    } else {
      peer.health.recordResponse()
      peer.state = probed.isolated ? 'suspect' : 'good'
      if (!probed.isolated || this.#advertised.size === 0) this.#adopt(probed)
    }
  }

  /** Replaces the discovered peers with those that a broker has listed. */
  #adopt({ clusterId, addresses }: Probed): void {
    const urls = new Map<string, string>()
    for (const address of addresses) {
      const url = advertisedUrl(address, this.#options.urls)
      if (url === null || (this.#options.hasCredentials === true && !isConfidential(url))) continue
      urls.set(url, address)
    }
    for (const peer of this.#peers.values()) {
      if (peer.clusterId === null || (peer.clusterId === clusterId && urls.has(peer.url))) continue
      peer.state = 'unverified'
      this.#peers.delete(peer.url)
    }
    this.#advertised = new Map(
      [...urls].map(([url, at]) => [at, this.#peers.get(url) ?? this.#add(url, clusterId)]),
    )
  }

  #add(url: string, clusterId: string | null): Peer {
    const { fetch, clock, hasFallback = false } = this.#options
    const check = async (signal: AbortSignal): Promise<void> => {
      const { body } = await fetch(`${url}/healthz`, { signal })
      await body?.cancel()
    }
    const isOther = (other: Peer): boolean => other.url !== url && other.state !== 'unverified'
    const missesMax = (): number =>
      hasFallback || [...this.#peers.values()].some(isOther) ? MISSES_MAX : MISSES_MAX_ALONE
    const health = new HealthMonitor(clock, check, missesMax)
    const state = clusterId === null ? 'good' : 'unverified'
    const peer: Peer = { url, health, clusterId, state, probedMs: -Number.MAX_VALUE }
    this.#peers.set(url, peer)
    return peer
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}
