// The interface through which brokers talk to each other, in two styles. A channel is an
// authenticated connection with an ordered stream of frames, which Raft and replication use. A call
// is one request and its response on a channel (calls.ts). PeerNetwork is the implementation.
import type { Cancel } from '../ports/clock.ts'
import type { CallKind, Calls } from './calls.ts'

/** The kinds of channel that carry frames. */
export type FrameKind = 'raft' | 'replication'

/** Each kind has its own channel, so heartbeats never queue behind records. */
export type ChannelKind = FrameKind | CallKind

/** Why a channel closed: the connection ended, the peer sent nothing, or this side closed it. */
export type CloseCause = 'reset' | 'silent' | 'local'

/** An authenticated connection. Frames arrive whole and in order until it closes. */
export interface PeerChannel {
  readonly peerId: number
  /** The highest protocol version that both sides support. */
  readonly version: number
  /** Bytes that the OS has not yet accepted. The sender must bound them. */
  readonly queuedBytes: number
  /**
   * Sends `parts` as one frame, which must not be empty. The caller must not modify the bytes until
   * `written` is called. That happens exactly once, also on a closed channel.
   */
  send(parts: readonly Uint8Array[], written?: () => void): void
  /** Closes the channel and discards unsent frames. No frame follows, and `onClose` comes later. */
  close(): void
}

/** Receives a channel's events. */
export interface ChannelHandler {
  /** The view is valid only until this call returns. A thrown FormatError closes the channel. */
  onFrame(frame: Uint8Array): void
  /** Called exactly once, and never from inside `send` or `close`. */
  onClose(cause: CloseCause): void
}

/** Creates the handler of a new channel. It may already send. */
export type OpenChannel = (channel: PeerChannel) => ChannelHandler

/** The other brokers of the cluster. */
export interface Peers extends Calls {
  /** Accepts channels of a kind. Until then, peers that dial one keep retrying. */
  serve(kind: ChannelKind, accept: OpenChannel): void
  /** Keeps one channel open until cancelled. Each attempt looks up the peer's address again. */
  dial(kind: ChannelKind, peerId: number, open: OpenChannel): Cancel
  /** Reports a dead process: a channel to it was reset, and its port then refused a connection. */
  onDown(listener: (peerId: number) => void): Cancel
}
