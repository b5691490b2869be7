// The serving side of calls. Handlers start in the order of their requests and run concurrently. A
// handler's signal aborts when the caller cancels the call or the channel closes, so this side
// needs no timers.
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { FormatError, KafkaError, OperatingError, asError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { decode } from '../wire/codec.ts'
import type { Input } from '../wire/schema.ts'
import { CALLS_MAX, QUEUED_BYTES_MAX } from './caller.ts'
import type { MethodHandler, PeerMethod } from './calls.ts'
import type { ResponseHeader } from './messages.ts'
import { CANCEL_KEY, REQUEST_HEADER, RESPONSE_HEADER, encoded, versionOn } from './messages.ts'
import type { PeerLog } from './peer-log.ts'
import type { ChannelHandler, PeerChannel } from './peers.ts'
import { overloaded, unserved } from './refusals.ts'

const MESSAGE_LENGTH_MAX = 4096

/** Decodes a request, runs its handler and returns the encoded response. */
type Serve = (body: Reader, channel: PeerChannel, signal: AbortSignal) => Promise<Uint8Array>

type Served = Readonly<{ name: string; serve: Serve; handler: unknown }>

/** Serves the methods of one broker on all its channels. */
export class Callee {
  readonly #selfId: number
  readonly #log: PeerLog
  readonly #methods = new Map<number, Served>()

  constructor(selfId: number, log: PeerLog) {
    this.#selfId = selfId
    this.#log = log
  }

  /** See `Calls.handle`. */
  handle<Q, R>(method: PeerMethod<Q, R>, handler: MethodHandler<Q, R>): void {
    assert(!this.#methods.has(method.key), 'Each method has its own key')
    const serve: Serve = async (body, { version, peerId }, signal) => {
      const request = decode(method.request, versionOn(method.request, version), body)
      return encoded(method.response, (await handler(request, peerId, signal)) as Input<R>, version)
    }
    this.#methods.set(method.key, { name: method.request.name, serve, handler })
  }

  /** Runs the handler for this broker itself. */
  async callHere<Q, R>({ key }: PeerMethod<Q, R>, request: Q, signal?: AbortSignal): Promise<R> {
    const handler = this.#methods.get(key)?.handler as MethodHandler<Q, R> | undefined
    if (handler === undefined) throw unserved(this.#selfId, key)
    const response = await handler(request, this.#selfId, signal ?? new AbortController().signal)
    return response
  }

  /** Returns the handler of an inbound channel. */
  accept(channel: PeerChannel): ChannelHandler {
    const running = new Map<number, AbortController>()
    const cancel = (id: number): void =>
      running.get(id)?.abort(new OperatingError('closed', 'The caller has cancelled the call'))
    return {
      onFrame: (frame) => {
        // The request outlives the borrowed frame.
        const body = new Reader(new Uint8Array(frame))
        const { id, key } = decode(REQUEST_HEADER, 0, body)
        if (key === CANCEL_KEY) cancel(id)
        else if (running.has(id)) throw new FormatError('Two calls have the same id')
        else void this.#respond(channel, running, { id, key, body })
      },
      onClose: () => {
        for (const id of running.keys()) cancel(id)
      },
    }
  }

  async #respond(
    channel: PeerChannel,
    running: Map<number, AbortController>,
    { id, key, body }: { readonly id: number; readonly key: number; readonly body: Reader },
  ): Promise<void> {
    const method = this.#methods.get(key)
    const abort = new AbortController()
    running.set(id, abort)
    try {
      if (method === undefined) throw unserved(this.#selfId, key)
      if (running.size > CALLS_MAX) throw overloaded(this.#selfId)
      const response = await method.serve(body, channel, abort.signal)
      if (abort.signal.aborted) return
      const isFull = channel.queuedBytes > QUEUED_BYTES_MAX
      if (isFull) channel.send([encoded(RESPONSE_HEADER, { id, failure: 'dropped' })])
      else channel.send([encoded(RESPONSE_HEADER, { id }), response])
    } catch (error) {
      if (abort.signal.aborted) return
      const failure = this.#describe(method?.name ?? '', asError(error))
      channel.send([encoded(RESPONSE_HEADER, { id, ...failure })])
    } finally {
      running.delete(id)
    }
  }

  #describe(method: string, error: Error): Omit<ResponseHeader, 'id'> {
    const message = error.message.substring(0, MESSAGE_LENGTH_MAX)
    if (error instanceof OperatingError) return { failure: error.kind, code: 0, message }
    if (error instanceof KafkaError) return { failure: 'kafka', code: error.code, message }
    this.#log.callFailed(method, error)
    return { failure: 'kafka', code: ErrorCode.UNKNOWN_SERVER_ERROR, message }
  }
}
