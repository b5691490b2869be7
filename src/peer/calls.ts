// The one way in which brokers call each other. A service defines a method (methods.ts), serves it
// with `handle`, and calls it in one of three forms:
//
//   one broker    `call` throws if it fails, and `tryCall` returns null
//   many brokers  `callAll` returns each broker's response or error
//   a leader      `atLeader` of ClusterLog repeats `call` through a failover
//
// A call to this broker runs the handler directly, without encoding and without a deadline. A call
// that gets no outcome from its handler fails with a CallError, which says why.
import { OperatingError, type KafkaError, type OperatingErrorKind } from '../base/errors.ts'
import type { Address } from '../ports/network.ts'
import type { Schema } from '../wire/schema.ts'

/** The default time limit. It is short, so that the retry of a call soon reaches a new leader. */
export const CALL_MS = 2500

/** The kinds of channel that carry calls. `forward` is for calls that carry records. */
export type CallKind = 'calls' | 'forward'

/** A remote procedure. Its schemas use the channel's version, clamped to their own range. */
export interface PeerMethod<Q, R> {
  readonly key: number
  readonly request: Schema<Q>
  readonly response: Schema<R>
  /** Defaults to `calls`. */
  readonly channel?: CallKind
}

/** Serves a method. It owns the request's bytes. `signal` aborts when the caller has given up. */
export type MethodHandler<Q, R> = (request: Q, from: number, signal: AbortSignal) => R | Promise<R>

/** Limits of one call. */
export interface CallOptions {
  /** Monotonic time at which the call fails with `retry`. Defaults to `timeoutMs` from now. */
  readonly deadlineMs?: number
  /** Defaults to `CALL_MS`. */
  readonly timeoutMs?: number
  /** Cancels the call, which then throws the abort reason. */
  readonly signal?: AbortSignal
}

/** Why a call got no outcome from its handler. */
export type CallFailure =
  | 'unreachable' // the connection failed or was refused: the handler has not run
  | 'unstarted' // a queue was full or the time was over: the handler has not run
  | 'unserved' // the broker is too old to know the method, or is still starting
  | 'unanswered' // the request was sent: the handler may have run
  | 'stopped' // this broker is stopping: the handler may have run

/** The failure of a call itself, as opposed to an error that its handler has thrown. */
export class CallError extends OperatingError {
  readonly failure: CallFailure

  constructor(
    failure: CallFailure,
    message: string,
    kind: OperatingErrorKind = 'retry',
    cause?: unknown,
  ) {
    super(kind, message, cause)
    this.failure = failure
  }
}

/** Returns why a call has failed, or null if the error is no CallError. */
export const failureOf = (error: unknown): CallFailure | null =>
  error instanceof CallError ? error.failure : null

/** The outcomes of one call to many brokers, by broker id and in the order of the given ids. */
export interface Outcomes<R> {
  readonly responses: Map<number, R>
  readonly errors: Map<number, OperatingError | KafkaError>
}

/** Calls between brokers. Each is sent at most once. */
export interface Calls {
  readonly selfId: number
  /** Serves a method. Until then, calls of it fail as `unserved`. */
  handle<Q, R>(method: PeerMethod<Q, R>, handler: MethodHandler<Q, NoInfer<R>>): void
  /** Calls one broker. Throws a CallError, or the handler's KafkaError or OperatingError. */
  call<Q, R>(
    method: PeerMethod<Q, R>,
    to: number | Address,
    request: NoInfer<Q>,
    options?: CallOptions,
  ): Promise<R>
  /**
   * Like `call`, but returns null if another broker fails with an OperatingError, or if `to` is -1,
   * as the leader of a partition without one is.
   */
  tryCall<Q, R>(
    method: PeerMethod<Q, R>,
    to: number,
    request: NoInfer<Q>,
    options?: CallOptions,
  ): Promise<R | null>
  /** Calls the brokers concurrently, and waits for all of them. Only a bug is thrown. */
  callAll<Q, R>(
    method: PeerMethod<Q, R>,
    to: readonly number[],
    request: NoInfer<Q>,
    options?: CallOptions,
  ): Promise<Outcomes<R>>
}
