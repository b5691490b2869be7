// The interface through which brokers talk to each other, in two styles. A link is an ordered
// stream of frames, which Raft and replication use. A call is one request and its response. Both
// run over authenticated connections. PeerNetwork in peer-network.ts is the implementation.
import { OperatingError } from '../base/errors.ts'
import type { Cancel } from '../ports/clock.ts'
import type { Address } from '../ports/network.ts'
import type { Input, Schema } from '../wire/schema.ts'

/** A channel that carries links. */
export type LinkChannel = 'raft' | 'replication'

/** A channel that carries calls. `forward` is for calls that carry records. */
export type CallChannel = 'calls' | 'forward'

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

/** A remote procedure. Its schemas use the link's version, clamped to their own range. */
export interface PeerMethod<Q, R> {
  readonly key: number
  readonly request: Schema<Q>
  readonly response: Schema<R>
  /** Defaults to `calls`. */
  readonly channel?: CallChannel
}

/** Serves a method. It owns the request's bytes. `signal` aborts when the caller has given up. */
export type MethodHandler<Q, R> = (
  request: Q,
  from: number,
  signal: AbortSignal,
) => Input<R> | Promise<Input<R>>

/** Limits of one call. */
export interface CallOptions {
  /** Monotonic time at which the call fails with `retry`. */
  readonly deadlineMs: number
  /** Cancels the call, which then throws the abort reason. */
  readonly signal?: AbortSignal
}

/** The `retry` error of a call that was sent but got no response. Its handler may have run. */
export class UnansweredError extends OperatingError {
  constructor(message: string) {
    super('retry', message)
  }
}

/** Whether a failed call may have run although its handler reported no outcome. */
export const isUnanswered = (error: unknown): boolean => error instanceof UnansweredError

/** The other brokers of the cluster. */
export interface Peers {
  readonly selfId: number
  /** Accepts links on a channel. Until then, peers that dial it keep retrying. */
  serve(channel: Channel, accept: OpenLink): void
  /** Keeps one link open until cancelled. Each attempt looks up the peer's address again. */
  dial(channel: Channel, peerId: number, open: OpenLink): Cancel
  /** Serves a method. Until then, calls of it fail with `retry`. */
  handle<Q, R>(method: PeerMethod<Q, R>, handler: MethodHandler<Q, R>): void
  /** Runs this broker's handler. Nothing is encoded, so the handler must return every field. */
  callHere<Q, R>(method: PeerMethod<Q, R>, request: Q, signal?: AbortSignal): Promise<R>
  /**
   * Calls a method once, on another broker. Rethrows the handler's KafkaError or OperatingError.
   * Throws `refused` if the peer rejects this broker. Throws `retry` if the peer is unreachable or
   * does not respond. See `isUnanswered`.
   */
  call<Q, R>(
    method: PeerMethod<Q, R>,
    to: number | Address,
    request: Input<Q>,
    options: CallOptions,
  ): Promise<R>
  /** Reports a dead process: a link to it was reset, and its port then refused a connection. */
  onDown(listener: (peerId: number) => void): Cancel
}
