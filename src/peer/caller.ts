// The calling side of one channel. Calls wait for the channel to open, are sent in order, and
// complete in any order. A call is sent at most once. When the channel ends, its pending calls
// fail.
import type { OperatingErrorKind } from '../base/errors.ts'
import { KafkaError, OperatingError, asError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { MiB } from '../base/units.ts'
import type { Clock } from '../ports/clock.ts'
import { decode } from '../wire/codec.ts'
import type { Input } from '../wire/schema.ts'
import { CallError, type CallFailure, type PeerMethod } from './calls.ts'
import { CANCEL_KEY, REQUEST_HEADER, RESPONSE_HEADER, encoded, versionOn } from './messages.ts'
import type { ChannelHandler, PeerChannel } from './peers.ts'
import { refusalOf } from './refusals.ts'

/** The maximum number of pending calls on a channel. Further calls fail with `retry`. */
export const CALLS_MAX = 32_768
/** Calls also fail with `retry` while a channel has more unsent bytes than this. */
export const QUEUED_BYTES_MAX: number = 64 * MiB

interface Pending {
  readonly key: number
  send(channel: PeerChannel): void
  resolve(body: Reader, channelVersion: number): void
  reject(error: Error): void
}

/** Makes calls to one peer. */
export class Caller {
  readonly #clock: Clock
  readonly #target: string
  readonly #pending = new Map<number, Pending>()
  #channel: PeerChannel | null = null
  #nextId = 0

  /** `target` names the peer in messages. */
  constructor(clock: Clock, target: string) {
    this.#clock = clock
    this.#target = target
  }

  /** See `Calls.call`. */
  call<Q, R>(
    method: PeerMethod<Q, R>,
    request: Q,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<R> {
    if (this.#pending.size >= CALLS_MAX)
      return Promise.reject(this.#error('unstarted', 'too many calls wait'))
    const id = this.#nextId++
    const result = Promise.withResolvers<R>()
    const finish = (): void => {
      this.#pending.delete(id)
      cancelTimeout()
      signal?.removeEventListener('abort', onAbort)
    }
    const reject = (error: unknown): void => {
      finish()
      result.reject(error)
    }
    const abandon = (error: unknown): void => {
      this.#channel?.send([encoded(REQUEST_HEADER, { id, key: CANCEL_KEY })])
      reject(error)
    }
    const onAbort = (): void => abandon(signal?.reason)
    const cancelTimeout = this.#clock.after(timeoutMs, () =>
      abandon(this.#unanswered('it did not respond in time')),
    )
    signal?.addEventListener('abort', onAbort)
    const pending: Pending = {
      key: method.key,
      reject,
      resolve: (body, channelVersion) => {
        result.resolve(decode(method.response, versionOn(method.response, channelVersion), body))
        finish()
      },
      send: (channel) => {
        const body = encoded(method.request, request as Input<Q>, channel.version)
        channel.send([encoded(REQUEST_HEADER, { id, key: method.key }), body])
      },
    }
    this.#pending.set(id, pending)
    if (this.#channel !== null) this.#send(pending, this.#channel)
    return result.promise
  }

  /** Sends the waiting calls and returns the channel's handler. */
  open(channel: PeerChannel): ChannelHandler {
    this.#channel = channel
    for (const pending of this.#pending.values()) this.#send(pending, channel)
    return {
      onFrame: (frame) => this.#onResponse(frame, channel),
      onClose: () => this.fail(this.#unanswered('the connection closed before it responded')),
    }
  }

  /** Fails all pending calls. */
  fail(error: Error): void {
    for (const pending of this.#pending.values()) pending.reject(error)
  }

  #send(pending: Pending, channel: PeerChannel): void {
    try {
      if (channel.queuedBytes > QUEUED_BYTES_MAX)
        pending.reject(this.#error('unstarted', 'its queue is full'))
      else pending.send(channel)
    } catch (error) {
      // A request that cannot be encoded fails only its own call.
      pending.reject(asError(error))
    }
  }

  #onResponse(frame: Uint8Array, channel: PeerChannel): void {
    // The response outlives the borrowed frame.
    const reader = new Reader(new Uint8Array(frame))
    const { id, failure, code, message } = decode(RESPONSE_HEADER, 0, reader)
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    if (failure === '') pending.resolve(reader, channel.version)
    else if (failure === 'dropped') pending.reject(this.#unanswered('its response queue is full'))
    else if (failure === 'kafka') pending.reject(new KafkaError(code, message))
    else {
      const refusal = refusalOf(message, channel.peerId, pending.key)
      pending.reject(refusal ?? new OperatingError(failure as OperatingErrorKind, message))
    }
  }

  #unanswered(why: string): CallError {
    return this.#error(this.#channel === null ? 'unstarted' : 'unanswered', why)
  }

  #error(failure: CallFailure, why: string): CallError {
    return new CallError(failure, `Cannot call ${this.#target}: ${why}`)
  }
}
