// The interface through which brokers talk to each other, in two styles. A link is an ordered
// stream of frames, which Raft and replication use. A call is one request and its response
// (calls.ts). Both run over authenticated connections. PeerNetwork is the implementation.
import type { Cancel } from '../ports/clock.ts'
import type { CallChannel, Calls } from './calls.ts'

/** A channel that carries links. */
export type LinkChannel = 'raft' | 'replication'

/** Each channel has its own TCP connection, so heartbeats never queue behind records. */
export type Channel = LinkChannel | CallChannel

/** Why a link closed: the connection ended, the peer sent nothing, or this side closed it. */
export type CloseCause = 'reset' | 'silent' | 'local'

/** An authenticated connection. Frames arrive whole and in order until it closes. */
export interface PeerLink {
  readonly peerId: number
  /** The highest protocol version that both sides support. */
  readonly version: number
  /** Bytes that the OS has not yet accepted. The sender must bound them. */
  readonly queuedBytes: number
  /**
   * Sends `parts` as one frame, which must not be empty. The caller must not modify the bytes until
   * `written` is called. That happens exactly once, also on a closed link.
   */
  send(parts: readonly Uint8Array[], written?: () => void): void
  /** Closes the link and discards unsent frames. No frame follows, and `onClose` comes later. */
  close(): void
}

/** Receives a link's events. */
export interface LinkHandler {
  /** The view is valid only until this call returns. A thrown FormatError closes the link. */
  onFrame(frame: Uint8Array): void
  /** Called exactly once, and never from inside `send` or `close`. */
  onClose(cause: CloseCause): void
}

/** Creates the handler of a new link. It may already send. */
export type OpenLink = (link: PeerLink) => LinkHandler

/** The other brokers of the cluster. */
export interface Peers extends Calls {
  /** Accepts links on a channel. Until then, peers that dial it keep retrying. */
  serve(channel: Channel, accept: OpenLink): void
  /** Keeps one link open until cancelled. Each attempt looks up the peer's address again. */
  dial(channel: Channel, peerId: number, open: OpenLink): Cancel
  /** Reports a dead process: a link to it was reset, and its port then refused a connection. */
  onDown(listener: (peerId: number) => void): Cancel
}
