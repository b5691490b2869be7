// Carries Raft messages over peer channels. A voter dials every member, so an election and the
// first commit after it need no handshake. Other members respond on the channel that the voter
// opened. Messages are dropped while a channel is down or congested, and Raft repeats them.
//
// A frame is a flag byte and a piece of one message. The flag is 1 if more pieces follow.
import { concatBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { ChannelHandler, PeerChannel, Peers } from '../../peer/peers.ts'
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
  /** Called when a channel has opened. Earlier messages in either direction may be lost. */
  onConnected(brokerId: number): void
}

/** The Raft channels of one broker. */
export class RaftTransport {
  readonly #peers: Peers
  readonly #listener: TransportListener
  readonly #dials = new Map<number, Cancel>()
  readonly #outbound = new Map<number, PeerChannel>()
  readonly #inbound = new Map<number, PeerChannel>()

  constructor(peers: Peers, listener: TransportListener) {
    this.#peers = peers
    this.#listener = listener
  }

  /** Starts accepting channels. */
  start(): void {
    this.#peers.serve('raft', (channel) => this.#attach(channel, this.#inbound))
  }

  /** Keeps channels open to exactly these brokers. */
  connect(brokerIds: readonly number[]): void {
    for (const id of this.#dials.keys()) if (!brokerIds.includes(id)) this.#hangUp(id)
    for (const id of brokerIds) if (!this.#dials.has(id)) this.#dial(id)
  }

  /**
   * Replaces the channel to a broker that has restarted or moved, without waiting for a backoff.
   */
  redial(brokerId: number): void {
    if (!this.#dials.has(brokerId)) return
    this.#hangUp(brokerId)
    this.#dial(brokerId)
  }

  send(message: Message): void {
    const id = brokerIdOf(message.to)
    const channel = this.#outbound.get(id) ?? this.#inbound.get(id)
    if (channel === undefined || channel.queuedBytes > QUEUED_BYTES_MAX) return
    let rest = encodeMessage(message)
    for (; rest.length > PIECE_BYTES; rest = rest.subarray(PIECE_BYTES)) {
      channel.send([MORE, rest.subarray(0, PIECE_BYTES)])
    }
    channel.send([LAST, rest])
  }

  #dial(id: number): void {
    const cancel = this.#peers.dial('raft', id, (channel) => this.#attach(channel, this.#outbound))
    this.#dials.set(id, cancel)
  }

  #hangUp(id: number): void {
    this.#dials.get(id)?.()
    this.#dials.delete(id)
    this.#outbound.delete(id)
  }

  #attach(channel: PeerChannel, channels: Map<number, PeerChannel>): ChannelHandler {
    const route = { from: raftIdOf(channel.peerId), to: raftIdOf(this.#peers.selfId) }
    const pieces: Uint8Array[] = []
    channels.set(channel.peerId, channel)
    this.#listener.onConnected(channel.peerId)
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
        // A newer channel of the same peer may have opened and closed since.
        if (channels === this.#inbound) channels.set(channel.peerId, channel)
        this.#listener.onMessage(decodeMessage(bytes, route))
      },
      onClose: () => {
        if (channels.get(channel.peerId) === channel) channels.delete(channel.peerId)
      },
    }
  }
}
