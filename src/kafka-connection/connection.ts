// A client's connection to a Kafka broker, for the command line and for links. It negotiates
// versions, logs in, and pipelines requests, whose responses arrive in order. Any failure closes
// the connection and rejects all requests, so the owner must open another.
//
// The owner's `Dialer` supplies the transport, the limits and the words of each error.
import { asError, FormatError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { KiB } from '../base/units.ts'
import { STRATALOG_FEATURE, VERSION } from '../base/version.ts'
import { Writer } from '../base/writer.ts'
import type { Cancel } from '../ports/clock.ts'
import type { Address, ConnectionHandler } from '../ports/network.ts'
import { ownMessages } from '../wire/cluster-admin.ts'
import { decode } from '../wire/codec.ts'
import { FrameAssembler, writeRequestFrame } from '../wire/frame.ts'
import { readResponseHeader } from '../wire/headers.ts'
import { apiVersionsRequest, apiVersionsResponse } from '../wire/messages/18-api-versions.ts'
import type { Api } from '../wire/registry.ts'
import type { Input } from '../wire/schema.ts'
import { operation, type Dialer, type Failure, type Operation, type Stream } from './dialer.ts'

/** All brokers from Kafka 2.4 on serve version 3. */
const API_VERSIONS = operation(apiVersionsRequest, apiVersionsResponse, 3)
const SOFTWARE = { clientSoftwareName: 'stratalog', clientSoftwareVersion: VERSION }
/** A smaller response frees the reused buffer, so an idle connection holds no memory. */
const REUSED_BYTES_MIN = 256 * KiB
const UNASKED = 'A response has an unknown correlation id'

/** An encoded request. */
interface Outgoing {
  readonly correlationId: number
  readonly apiVersion: number
  readonly bytes: Uint8Array
}

/** A request in flight. One without an API waits for the transport to connect. */
interface Waiter extends PromiseWithResolvers<Uint8Array> {
  readonly api: Api | null
  readonly sentMs: number
}

/** A connection with negotiated versions. It takes requests once `open` has resolved. */
export class BrokerConnection {
  readonly address: Address
  /** If set, the bytes of a response are valid only until the next request. */
  reusesMemory = false
  readonly #dialer: Dialer
  readonly #frames: FrameAssembler
  readonly #versions = new Map<number | null, { readonly min: number; readonly max: number }>([
    [API_VERSIONS.api.key, { min: 0, max: API_VERSIONS.versionMax }],
  ])
  readonly #waiting: Waiter[] = []
  /** The requests that are held back. Each function sends one. The callers bound their number. */
  readonly #held: (() => void)[] = []
  /** The reason is the error that has closed the connection. */
  readonly #closing = new AbortController()
  #stream: Stream | null = null
  #correlationId = 0
  #responses = 0
  #heardMs = 0
  #throttledMs = 0
  #loginDueMs = Infinity
  #cancelWatch: Cancel | null = null
  #cancelHold: Cancel | null = null

  constructor(dialer: Dialer, address: Address) {
    this.address = address
    this.#dialer = dialer
    const { frameBytesMax, preallocateBytesMax } = dialer.limits
    this.#frames = new FrameAssembler(frameBytesMax, { preallocateBytesMax, copiesAll: true })
  }

  /** Whether it may take further requests. Unless it logs in again, it retires with its session. */
  get isUsable(): boolean {
    if (this.#closing.signal.aborted) return false
    return this.#dialer.holdsRequests || this.#waiting.length > 0 || this.#now < this.#loginDueMs
  }

  /** The monotonic time until which the broker throttles this client (KIP-219). */
  get throttledMs(): number {
    return this.#throttledMs
  }

  /** How long the oldest request has waited for its response, or 0 if none is in flight. */
  get waitingMs(): number {
    const [oldest] = this.#waiting
    return oldest === undefined ? 0 : this.#now - oldest.sentMs
  }

  get #now(): number {
    return this.#dialer.clock.monotonicMs()
  }

  /** Connects, negotiates versions and logs in. A failure closes the connection. */
  async open(): Promise<void> {
    await this.#connect()
    const { apiKeys, supportedFeatures } = await this.#ask(API_VERSIONS, SOFTWARE)
    for (const { apiKey, minVersion: min, maxVersion: max } of apiKeys)
      this.#versions.set(apiKey, { min, max })
    // Stratalog announces its own APIs by a feature.
    const level = supportedFeatures.find(({ name }) => name === STRATALOG_FEATURE)?.maxVersion
    if ((level ?? -1) >= this.#dialer.ownLevelMin)
      for (const [, request] of ownMessages) this.#versions.set(request.key, request)
    await this.#logIn()
    this.#closing.signal.throwIfAborted()
  }

  /** Whether the broker serves any version of an API. */
  serves({ api }: Operation<unknown, unknown>): boolean {
    return this.#versions.has(api.key)
  }

  /** The version that `call` uses, or -1 if the broker lacks the API. */
  versionOf({ api, versionMax }: Operation<unknown, unknown>): number {
    return Math.min(versionMax, this.#versions.get(api.key)?.max ?? -1)
  }

  /**
   * Sends a request and resolves with the response. `body` is copied before this returns. Byte
   * fields of the response are views that stay valid until `recycle`.
   */
  async call<Q, R>(operation: Operation<Q, R>, body: Input<Q>): Promise<R> {
    const request = this.#encode(operation, body)
    return this.#whenReady(() => this.#send(operation, request))
  }

  /** Sends a request that has no response (Produce with acks=0). Resolves once the OS has it. */
  async sendOneWay<Q, R>(operation: Operation<Q, R>, body: Input<Q>): Promise<void> {
    const { bytes } = this.#encode(operation, body)
    const { signal } = this.#closing
    await this.#whenReady(async () => {
      signal.throwIfAborted()
      await new Promise<void>((written) => this.#stream?.write([bytes], written))
      signal.throwIfAborted()
    })
  }

  /** Releases a response buffer for reuse. The caller must not read that response again. */
  recycle({ buffer }: Uint8Array): void {
    if (buffer instanceof ArrayBuffer) this.#frames.recycle(buffer)
  }

  /** Rejects all requests. Idempotent. */
  close(reason?: string): void {
    this.#fail({ kind: 'closed', reason })
  }

  #connect(): Promise<unknown> {
    const { signal } = this.#closing
    const handler: ConnectionHandler = {
      receiveInto: () => this.#frames.room(),
      onBytes: (view) => this.#receive(view),
      onDrain: () => undefined,
      onClose: (cause) => this.#fail({ kind: 'disconnected', cause, responses: this.#responses }),
    }
    const connected = this.#expect(null)
    this.#dialer.connect(this.address, handler, signal).then(
      (stream) => {
        this.#stream = stream
        if (signal.aborted) stream.destroy()
        this.#waiting.shift()?.resolve(new Uint8Array(0))
      },
      (error: unknown) => this.#fail({ kind: 'unreachable', cause: asError(error) }),
    )
    return connected
  }

  /** Logs in if there are credentials. A failure closes the connection. */
  async #logIn(): Promise<void> {
    const { logIn, limits } = this.#dialer
    if (logIn === undefined) return
    try {
      const lifetimeMs = await logIn((operation, body) => this.#ask(operation, body), this.address)
      this.#loginDueMs = lifetimeMs > 0 ? this.#now + lifetimeMs * limits.sessionShare : Infinity
    } catch (error) {
      this.#abort(asError(error))
    }
  }

  #whenReady<Result>(send: () => Promise<Result>): Promise<Result> {
    if (!this.#dialer.holdsRequests) return send()
    const now = this.#now
    if (this.#held.length === 0 && now >= this.#throttledMs && now < this.#loginDueMs) return send()
    return new Promise((resolve) => {
      if (this.#held.push(() => resolve(send())) > 1) return
      if (now >= this.#throttledMs) void this.#release()
      else {
        const release = (): void => void this.#release()
        this.#cancelHold = this.#dialer.clock.after(this.#throttledMs - now, release)
      }
    })
  }

  async #release(): Promise<void> {
    if (this.#now >= this.#loginDueMs) await this.#logIn()
    for (const send of this.#held.splice(0)) send()
  }

  /** Sends a request ahead of those that are held back. */
  #ask<Q, R>(operation: Operation<Q, R>, body: Input<Q>): Promise<R> {
    return this.#send(operation, this.#encode(operation, body))
  }

  #encode<Q, R>(operation: Operation<Q, R>, body: Input<Q>): Outgoing {
    this.#closing.signal.throwIfAborted()
    const { api, request: schema } = operation
    const apiVersion = this.versionOf(operation)
    if (apiVersion < Math.max(api.min, this.#versions.get(api.key)?.min ?? 0))
      throw this.#dialer.explain({ kind: 'unserved', api }, this.address)
    const { clientId } = this.#dialer
    const correlationId = (this.#correlationId = (this.#correlationId + 1) & 0x7fffffff)
    const writer = new Writer(1024)
    writeRequestFrame(writer, api, { schema, apiVersion, correlationId, clientId, body })
    return { correlationId, apiVersion, bytes: writer.bytes() }
  }

  async #send<Q, R>({ api, response: schema }: Operation<Q, R>, request: Outgoing): Promise<R> {
    this.#closing.signal.throwIfAborted()
    const arriving = this.#expect(api)
    this.#stream?.write([request.bytes])
    const frame = await arriving
    try {
      if (new Reader(frame).int32() !== request.correlationId) throw new FormatError(UNASKED)
      const reader = new Reader(frame)
      readResponseHeader(reader, api, request.apiVersion)
      const response = decode(schema, request.apiVersion, reader)
      this.#throttle((response as { readonly throttleTimeMs?: number }).throttleTimeMs ?? 0)
      return response
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause
      this.#fail({ kind: 'malformed', api, cause })
      throw this.#closing.signal.reason
    }
  }

  #throttle(ms: number): void {
    if (ms <= 0) return
    this.#throttledMs = Math.max(this.#throttledMs, this.#now + ms)
    this.#dialer.onThrottle?.()
  }

  #receive(view: Uint8Array): void {
    if (this.#dialer.limits.timesSilence) this.#heardMs = this.#now
    try {
      this.#frames.push(view, (frame) => {
        const waiter = frame.length > 0 ? this.#waiting.shift() : undefined
        if (waiter === undefined) throw new FormatError(UNASKED)
        if (this.reusesMemory && frame.length >= REUSED_BYTES_MIN) this.recycle(frame)
        this.#responses++
        waiter.resolve(frame)
      })
      if (this.#frames.pendingBytes > 0 && this.#waiting.length === 0)
        throw new FormatError(UNASKED)
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause
      this.#fail({ kind: 'foreign', head: new TextDecoder().decode(view.subarray(0, 5)), cause })
    }
  }

  #expect(api: Api | null): Promise<Uint8Array> {
    const waiter = { ...Promise.withResolvers<Uint8Array>(), api, sentMs: this.#now }
    this.#waiting.push(waiter)
    if (this.#cancelWatch === null) this.#watch()
    return waiter.promise
  }

  /** One timer follows the oldest request. Time under a throttle does not count. */
  #watch(): void {
    this.#cancelWatch = null
    const [oldest] = this.#waiting
    if (oldest === undefined) return
    const { clock, limits } = this.#dialer
    const limitMs = this.#responses === 0 ? limits.connectMs : limits.responseMs
    const leftMs = Math.max(oldest.sentMs, this.#heardMs, this.#throttledMs) + limitMs - this.#now
    if (leftMs < 1) this.#fail({ kind: 'silent', api: oldest.api, limitMs })
    else this.#cancelWatch = clock.after(leftMs, () => this.#watch())
  }

  #fail(failure: Failure): void {
    if (!this.#closing.signal.aborted) this.#abort(this.#dialer.explain(failure, this.address))
  }

  #abort(error: Error): void {
    if (this.#closing.signal.aborted) return
    this.#closing.abort(error)
    this.#cancelWatch?.()
    this.#cancelHold?.()
    this.#stream?.destroy()
    for (const { reject } of this.#waiting.splice(0)) reject(error)
    for (const send of this.#held.splice(0)) send() // each rejects with the error
  }
}
