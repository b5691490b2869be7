// Carries Raft messages over peer links. A voter dials every member, so an election and the first
// commit after it need no handshake. Other members respond on the link that the voter opened.
// Messages are dropped while a link is down or congested, and Raft repeats them.
//
// A frame is a flag byte and a piece of one message. The flag is 1 if more pieces follow.
import { concatBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { LinkHandler, PeerLink, Peers } from '../../peer/peers.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Message } from '../../raft/messages.ts'
import { SNAPSHOT_BYTES_MAX } from './raft-format.ts'
import { decodeMessage, encodeMessage } from './raft-wire.ts'
import { brokerIdOf, raftIdOf } from './stored-log.ts'

const PIECE_BYTES = MiB / 2
const QUEUED_BYTES_MAX = 16 * MiB
const LAST = Uint8Array.of(0)
const MORE = Uint8Array.of(1)

/** Receives the events of a transport. */
export interface TransportListener {
  onMessage(message: Message): void
  /** Called when a link has opened. Earlier messages in either direction may be lost. */
  onConnected(brokerId: number): void
}

/** The Raft links of one broker. */
export class RaftTransport {
  readonly #peers: Peers
  readonly #listener: TransportListener
  readonly #dials = new Map<number, Cancel>()
  readonly #outbound = new Map<number, PeerLink>()
  readonly #inbound = new Map<number, PeerLink>()

  constructor(peers: Peers, listener: TransportListener) {
    this.#peers = peers
    this.#listener = listener
  }

  /** Starts accepting links. */
  start(): void {
    this.#peers.serve('raft', (link) => this.#attach(link, this.#inbound))
  }

  /** Keeps links open to exactly these brokers. */
  connect(brokerIds: readonly number[]): void {
    for (const id of this.#dials.keys()) if (!brokerIds.includes(id)) this.#hangUp(id)
    for (const id of brokerIds) if (!this.#dials.has(id)) this.#dial(id)
  }

  /** Replaces the link to a broker that has restarted or moved, without waiting for a backoff. */
  redial(brokerId: number): void {
    if (!this.#dials.has(brokerId)) return
    this.#hangUp(brokerId)
    this.#dial(brokerId)
  }

  send(message: Message): void {
    const id = brokerIdOf(message.to)
    const link = this.#outbound.get(id) ?? this.#inbound.get(id)
    if (link === undefined || link.queuedBytes > QUEUED_BYTES_MAX) return
    let rest = encodeMessage(message)
    for (; rest.length > PIECE_BYTES; rest = rest.subarray(PIECE_BYTES)) {
      link.send([MORE, rest.subarray(0, PIECE_BYTES)])
    }
    link.send([LAST, rest])
  }

  #dial(id: number): void {
    const cancel = this.#peers.dial('raft', id, (link) => this.#attach(link, this.#outbound))
    this.#dials.set(id, cancel)
  }

  #hangUp(id: number): void {
    this.#dials.get(id)?.()
    this.#dials.delete(id)
    this.#outbound.delete(id)
  }

  #attach(link: PeerLink, links: Map<number, PeerLink>): LinkHandler {
    const route = { from: raftIdOf(link.peerId), to: raftIdOf(this.#peers.selfId) }
    const pieces: Uint8Array[] = []
    links.set(link.peerId, link)
    this.#listener.onConnected(link.peerId)
    return {
      onFrame: (frame) => {
        const pieceView = frame.subarray(1)
        if (pieceView.length > PIECE_BYTES || pieces.length * PIECE_BYTES > SNAPSHOT_BYTES_MAX) {
          throw new FormatError('A Raft message is too large')
        }
        if (frame[0] === MORE[0]) {
          pieces.push(new Uint8Array(pieceView))
          return
        }
        const bytes =
          pieces.length === 0 ? pieceView : concatBytes([...pieces.splice(0), pieceView])
        // A newer link of the same peer may have opened and closed since.
        if (links === this.#inbound) links.set(link.peerId, link)
        this.#listener.onMessage(decodeMessage(bytes, route))
      },
      onClose: () => {
        if (links.get(link.peerId) === link) links.delete(link.peerId)
      },
    }
  }
}
