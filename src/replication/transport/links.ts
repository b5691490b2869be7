// The replication links of one broker and the replicas that use them. Each pair of brokers shares
// one link, which the broker with the lower id dials.
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import type { LinkHandler, PeerLink, Peers } from '../../peer/peers.ts'
import type { Cancel } from '../../ports/clock.ts'
import { Link, type Endpoint, type LinkHost } from './link.ts'

/** A local replica that is told when links open and close. */
export interface LinkedEndpoint extends Endpoint {
  connect(peer: number): void
  disconnect(peer: number): void
}

/** A reset counts as a death for this long, unless a probe confirms it. */
const PROOF_MS = 3000

/** Routes messages between local replicas and other brokers. */
export class Links {
  readonly #host: LinkHost
  readonly #links = new Map<number, Link>()
  readonly #dials = new Map<number, Cancel>()
  /** When each peer's last link was reset. Its process has probably ended. */
  readonly #resetMs = new Map<number, number>()
  /** Peers whose process is known to have ended. */
  readonly #dead = new Set<number>()
  readonly #endpoints = new Map<string, LinkedEndpoint>()
  readonly #freeSlots: number[] = []
  #peers: Peers | null = null

  constructor(host: Omit<LinkHost, 'find'>) {
    const find = (identity: PartitionIdentity): Endpoint | undefined =>
      this.#endpoints.get(partitionDirectory(identity))
    this.#host = { ...host, find }
  }

  /** Starts accepting links. */
  start(peers: Peers): void {
    this.#peers = peers
    peers.serve('replication', (link) => this.#accept(link))
    peers.onDown((id) => this.#dead.add(id))
  }

  /** Keeps links to exactly these brokers. */
  setBrokers(ids: readonly number[]): void {
    const peers = this.#peers
    if (peers === null) return
    for (const [id, cancel] of this.#dials) {
      if (ids.includes(id)) continue
      cancel()
      this.#dials.delete(id)
    }
    for (const id of ids) {
      if (id <= peers.selfId || this.#dials.has(id)) continue
      this.#dials.set(
        id,
        peers.dial('replication', id, (link) => this.#accept(link)),
      )
    }
  }

  /** The open link to a broker. */
  to(peer: number): Link | undefined {
    return this.#links.get(peer)
  }

  /** Whether the link was reset by a death. A live peer or a proxy can reset it too. */
  wasReset(peer: number): boolean {
    const atMs = this.#resetMs.get(peer)
    if (atMs === undefined) return false
    return this.#dead.has(peer) || this.#host.store.clock.monotonicMs() < atMs + PROOF_MS
  }

  /** Registers a replica and returns its slot. */
  add(endpoint: LinkedEndpoint): number {
    const slot = this.#freeSlots.pop() ?? this.#endpoints.size
    this.#endpoints.set(partitionDirectory(endpoint.identity), endpoint)
    return slot
  }

  remove({ identity, slot }: Endpoint): void {
    if (this.#endpoints.delete(partitionDirectory(identity))) this.#freeSlots.push(slot)
  }

  /** Returns credit that a full disk held back, and tells peers whether this broker can lead. */
  grant(): void {
    for (const link of this.#links.values()) link.grant()
  }

  close(): void {
    this.setBrokers([])
    this.#peers = null
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
  }

  #accept(peerLink: PeerLink): LinkHandler {
    const { peerId } = peerLink
    const link = new Link(peerLink, this.#host)
    this.#drop(peerId)
    if (this.#peers === null) link.close()
    else {
      this.#links.set(peerId, link)
      this.#resetMs.delete(peerId)
      this.#dead.delete(peerId)
      for (const endpoint of this.#endpoints.values()) endpoint.connect(peerId)
    }
    return {
      onFrame: (frame) => link.receive(frame),
      onClose: (cause) => {
        if (this.#links.get(peerId) !== link) return
        if (cause === 'reset') this.#resetMs.set(peerId, this.#host.store.clock.monotonicMs())
        this.#drop(peerId)
      },
    }
  }

  #drop(peer: number): void {
    const link = this.#links.get(peer)
    if (link === undefined) return
    this.#links.delete(peer)
    link.close()
    for (const endpoint of this.#endpoints.values()) endpoint.disconnect(peer)
  }
}
