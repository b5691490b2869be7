// The replication channels of one broker and the replicas that use them. Each pair of brokers
// shares one channel, which the broker with the lower id dials.
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import type { ChannelHandler, PeerChannel, Peers } from '../../peer/peers.ts'
import type { Cancel } from '../../ports/clock.ts'
import { Channel, type Endpoint, type ChannelHost } from './channel.ts'

/** A local replica that is told when channels open and close. */
export interface ConnectedEndpoint extends Endpoint {
  connect(peer: number): void
  disconnect(peer: number): void
}

/** A reset counts as a death for this long, unless a probe confirms it. */
const PROOF_MS = 3000

/** Routes messages between local replicas and other brokers. */
export class Channels {
  readonly #host: ChannelHost
  readonly #channels = new Map<number, Channel>()
  readonly #dials = new Map<number, Cancel>()
  /** When each peer's last channel was reset. Its process has probably ended. */
  readonly #resetMs = new Map<number, number>()
  /** Peers whose process is known to have ended. */
  readonly #dead = new Set<number>()
  readonly #endpoints = new Map<string, ConnectedEndpoint>()
  readonly #freeSlots: number[] = []
  #peers: Peers | null = null

  constructor(host: Omit<ChannelHost, 'find'>) {
    const find = (identity: PartitionIdentity): Endpoint | undefined =>
      this.#endpoints.get(partitionDirectory(identity))
    this.#host = { ...host, find }
  }

  /** Starts accepting channels. */
  start(peers: Peers): void {
    this.#peers = peers
    peers.serve('replication', (channel) => this.#accept(channel))
    peers.onDown((id) => this.#dead.add(id))
  }

  /** Keeps channels to exactly these brokers. */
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
        peers.dial('replication', id, (channel) => this.#accept(channel)),
      )
    }
  }

  /** The open channel to a broker. */
  to(peer: number): Channel | undefined {
    return this.#channels.get(peer)
  }

  /** Whether the channel was reset by a death. A live peer or a proxy can reset it too. */
  wasReset(peer: number): boolean {
    const atMs = this.#resetMs.get(peer)
    if (atMs === undefined) return false
    return this.#dead.has(peer) || this.#host.store.clock.monotonicMs() < atMs + PROOF_MS
  }

  /** Registers a replica and returns its slot. */
  add(endpoint: ConnectedEndpoint): number {
    const slot = this.#freeSlots.pop() ?? this.#endpoints.size
    this.#endpoints.set(partitionDirectory(endpoint.identity), endpoint)
    return slot
  }

  remove({ identity, slot }: Endpoint): void {
    if (this.#endpoints.delete(partitionDirectory(identity))) this.#freeSlots.push(slot)
  }

  /** Returns credit that a full disk held back, and tells peers whether this broker can lead. */
  grant(): void {
    for (const channel of this.#channels.values()) channel.grant()
  }

  close(): void {
    this.setBrokers([])
    this.#peers = null
    for (const channel of this.#channels.values()) channel.close()
    this.#channels.clear()
  }

  #accept(peerChannel: PeerChannel): ChannelHandler {
    const { peerId } = peerChannel
    const channel = new Channel(peerChannel, this.#host)
    this.#drop(peerId)
    if (this.#peers === null) channel.close()
    else {
      this.#channels.set(peerId, channel)
      this.#resetMs.delete(peerId)
      this.#dead.delete(peerId)
      for (const endpoint of this.#endpoints.values()) endpoint.connect(peerId)
    }
    return {
      onFrame: (frame) => channel.receive(frame),
      onClose: (cause) => {
        if (this.#channels.get(peerId) !== channel) return
        if (cause === 'reset') this.#resetMs.set(peerId, this.#host.store.clock.monotonicMs())
        this.#drop(peerId)
      },
    }
  }

  #drop(peer: number): void {
    const channel = this.#channels.get(peer)
    if (channel === undefined) return
    this.#channels.delete(peer)
    channel.close()
    for (const endpoint of this.#endpoints.values()) endpoint.disconnect(peer)
  }
}
