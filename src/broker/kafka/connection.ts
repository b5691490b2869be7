// One Kafka client connection. It splits input into frames, dispatches requests and sends responses
// in request order. Produce requests are pipelined. Any other asynchronous request blocks later
// ones, as in Kafka.
//
// Reading pauses when too many requests are in flight, the client stops reading, or the log applies
// backpressure. A malformed request or a handler exception closes only this connection. Complete
// requests still run after the client disconnects, which acks=0 and LeaveGroup rely on.
//
// On a SASL listener the session sees each frame first. A frame that it takes blocks later ones, so
// a pipelined request runs only after the exchange has succeeded.
import { assert } from '../../base/assert.ts'
import { FormatError, KafkaError, OperatingError, UnservedError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { KiB } from '../../base/units.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Address, Connection, ConnectionHandler } from '../../ports/network.ts'
import type { Identity } from '../../security/identity.ts'
import type { ClientIdCache } from '../../wire/headers.ts'
import { clientIdCache, readRequestHeader } from '../../wire/headers.ts'
import type { Software } from '../policies/routes.ts'
import { FrameInput } from './frame-input.ts'
import type { ClientConnection, RequestContext } from '../handlers/shared/handler.ts'
import type { ResponseSlot } from './response-queue.ts'
import { ResponseQueue } from './response-queue.ts'
import type { Admission, ConnectionHost, SaslExchange } from './connection-host.ts'
import { fetchApi } from './fetch/fetch-path.ts'
import { FIRST_PRODUCE_VERSION, produceApi } from './produce-path.ts'
import { QuotaMeter } from './quota-meter.ts'

const PRODUCE = produceApi.key
const FETCH = fetchApi.key
const API_VERSIONS = 18
/** AlterUserScramCredentials and AlterAccess can end the login that has sent them. */
const REVOKING_APIS: readonly number[] = [51, 1006]
/** The first two bytes of a TLS handshake. As a frame length they exceed 350 MiB. */
const TLS_HANDSHAKE = 0x1603
/** Bytes of a request header up to and including the client id's length. */
const FIXED_HEADER_BYTES = 10
const FIRST_FLEXIBLE_PRODUCE = 9
/**
 * Maximum total array elements in a request other than Produce. The largest legitimate requests
 * list every partition that one broker can lead.
 */
export const DECODED_ELEMENTS_MAX = 250_000
/** Response bytes generated per connection per turn. Keeps connections fair. */
const TURN_BYTES_MAX = 256 * KiB
/** Under memory pressure, reading pauses above this many unsent response bytes. */
const PRESSURE_QUEUED_BYTES_MAX = 64 * KiB
/** Under memory pressure, a client that reads nothing for this long is disconnected. */
const STALLED_MS = 10_000
/**
 * Time limit for receiving one frame while frame memory is exhausted. It includes time spent
 * waiting for memory, so older stalled connections close together and newer ones get served.
 */
const FRAME_MS = 5000

/** The connection of one client. */
export class KafkaConnection implements ConnectionHandler, ClientConnection {
  readonly id: number
  readonly #host: ConnectionHost
  /** The advertised address of the listener that accepted this connection. */
  readonly advertised: Address
  #identity: Identity
  readonly software: Software = { name: 'unknown', version: 'unknown' }
  readonly #sasl: SaslExchange | null
  /** The time by which SASL must complete. Null once it has, and on other listeners. */
  #authenticateByMs: number | null
  #throttle: { readonly untilMs: number; readonly cancel: Cancel } | null = null
  meter: QuotaMeter | null = null
  readonly #connection: Connection
  readonly #input: FrameInput
  readonly responses: ResponseQueue = new ResponseQueue()
  readonly #clientIds: ClientIdCache = clientIdCache()
  #flushing = false
  #waitingForLog = false
  /** An asynchronous request is blocking later requests. */
  #muted = false
  /** The API of the last request other than Produce. */
  #apiKey = -1
  isRevoked = false
  #closed = false
  #closing: AbortController | null = null
  /** The function of `afterResponse`, until its response has a slot. */
  #release: (() => void) | null = null
  #ending = false
  /** The connection is closed and has no received requests left to run. */
  #done = false
  /** Coarse time of the last request, for the idle limit. */
  lastRequestMs: number
  /** The next produce frame waits for its partitions to open, for a check or for validation. */
  #opening = false
  /** Set by the first Produce request. Log backpressure pauses only producers. */
  #isProducer = false
  /** Response bytes awaiting this turn's flush, excluding Produce and Fetch. */
  #unsentBytes = 0
  /** Queue size last reported to ResponseMemory. */
  #countedBytes = 0
  #writtenBytes = 0
  #sentBytes = 0
  /** When the peer last made progress reading responses (#sentMs) or sending a frame. */
  #sentMs: number
  #frameMs: number
  readonly #onMemory = (): void => this.#memoryFreed()

  constructor(
    host: ConnectionHost,
    connection: Connection,
    id: number,
    { advertised, identity, sasl }: Admission & { readonly advertised: Address },
  ) {
    this.#identity = identity
    this.#sasl = sasl?.session ?? null
    this.#authenticateByMs = sasl && host.clock.monotonicMs() + sasl.limits.timeoutMs
    this.advertised = advertised
    this.id = id
    this.#host = host
    this.#connection = connection
    this.lastRequestMs = host.coarseNowMs
    this.#sentMs = host.coarseNowMs
    this.#frameMs = host.coarseNowMs
    const { frames } = sasl?.limits ?? host
    const { requestBytesMax } = sasl?.limits ?? host.limits
    this.#input = new FrameInput(frames, requestBytesMax, (bytes, at, end) =>
      this.#frame(bytes, at, end),
    )
  }

  get closed(): boolean {
    return this.#closed
  }

  get closing(): AbortSignal {
    return this.#closed ? AbortSignal.abort() : (this.#closing ??= new AbortController()).signal
  }

  get responseMemory(): ClientConnection['responseMemory'] {
    return this.#host.responseMemory
  }

  afterResponse(release: () => void): void {
    if (this.#closed) release()
    else this.#release = release
  }

  get identity(): Identity {
    return this.#identity
  }

  /** True until the client of a SASL listener has authenticated. */
  get awaitsSasl(): boolean {
    return this.#authenticateByMs !== null
  }

  get peer(): string {
    return this.#connection.peer
  }

  /** True if no request is in flight and all responses have been sent. */
  get idle(): boolean {
    return !this.#opening && this.responses.length === 0 && this.#connection.queuedBytes === 0
  }

  /**
   * Returns true if the connection should be closed: it was idle or read no responses for
   * `idleMaxMs` (-1 disables this), it stalls while holding contended memory, or it missed the
   * authentication deadline. Called every second.
   */
  overdue(nowMs: number, idleMaxMs: number): boolean {
    if (this.#authenticateByMs !== null && nowMs > this.#authenticateByMs) {
      if (!this.#ending) this.#host.rejected(this.#identity, 'sasl-timeout')
      return true
    }
    if (this.#throttle !== null) this.lastRequestMs = nowMs
    const { responseMemory } = this.#host
    const queued = this.#connection.queuedBytes
    const sent = this.#writtenBytes - queued
    if (queued === 0 || sent !== this.#sentBytes) this.#sentMs = nowMs
    this.#sentBytes = sent
    // Time under log backpressure does not count against the peer.
    const isExempt = !this.#input.gathering || this.#host.log.pressed
    if (isExempt || this.lastRequestMs > this.#frameMs) this.#frameMs = nowMs
    if (responseMemory.underPressure && nowMs - this.#sentMs > STALLED_MS) return true
    if (this.#input.memory.starving && nowMs - this.#frameMs > FRAME_MS) return true
    if (idleMaxMs <= 0) return false
    if (nowMs - this.#sentMs > idleMaxMs) return true
    return this.idle && nowMs - this.lastRequestMs > idleMaxMs
  }

  onBytes(view: Uint8Array): void {
    if (this.#closed || this.#ending) return
    this.responses.receivedMs = this.#host.clock.monotonicMs()
    if (this.#input.stopped) this.#connection.pause()
    try {
      this.#input.push(view)
    } catch (error) {
      this.#fail(error)
      return
    }
    if (this.#input.starved) this.#waitForMemory()
  }

  receiveInto(): Uint8Array | null {
    return this.#input.target()
  }

  onDrain(): void {
    this.#reportQueuedBytes()
    this.#resume()
  }

  onClose(): void {
    if (this.#closed) return
    this.#closed = true
    this.responses.clear()
    this.#closing?.abort()
    this.#release?.()
    this.#sasl?.close()
    if (this.awaitsSasl) this.#ending = true
    this.#throttle?.cancel()
    this.#throttle = null
    this.#input.memory.cancel(this.#onMemory)
    this.#host.responseMemory.queued(-this.#countedBytes)
    this.#countedBytes = 0
    this.#host.closed(this)
    this.#resume()
    this.#finish()
  }

  /** Releases input memory after the close, once no received requests remain. */
  #finish(): void {
    this.responses.clear()
    if (this.#done) return
    if (this.#input.stopped && !this.#input.starved && !this.#ending) return
    this.#done = true
    this.#input.close()
  }

  /** Closes immediately and drops queued responses. */
  destroy(): void {
    this.#ending = true
    this.#connection.destroy()
  }

  /** Runs no further request, and closes. Only a request that may be the cause gets its answer. */
  revoke(): void {
    this.isRevoked = this.#ending = true
    if (!this.#muted || !REVOKING_APIS.includes(this.#apiKey)) this.destroy()
  }

  /** Schedules a flush of completed responses at the end of this turn. */
  responseReady(): void {
    if (this.#flushing || this.#closed || !this.responses.ready) return
    this.#flushing = true
    this.#host.clock.turn(() => this.#flush())
  }

  /** Closes after sending the completed responses. This signals an error to acks=0 clients. */
  closeAfterResponses(): void {
    this.#ending = true
    if (!this.#flushing) this.#connection.end()
  }

  /** Runs no further request for `delayMs`. Overlapping throttles end with the later one. */
  throttle(delayMs: number): void {
    if (delayMs <= 0 || this.#closed) return
    const { clock } = this.#host
    const untilMs = clock.monotonicMs() + delayMs
    if (this.#throttle !== null && untilMs <= this.#throttle.untilMs) return
    this.#throttle?.cancel()
    const cancel = clock.after(delayMs, () => {
      this.#throttle = null
      this.#resume()
    })
    this.#throttle = { untilMs, cancel }
  }

  #flush(): void {
    this.#flushing = false
    if (this.#closed) return
    const parts: Uint8Array[] = []
    const releases: (() => void)[] = []
    this.responses.drain(parts, releases, this.#host.clock.monotonicMs())
    this.#unsentBytes = 0
    if (parts.length > 0) {
      for (const part of parts) this.#writtenBytes += part.length
      if (releases.length === 0) this.#connection.write(parts)
      else {
        this.#connection.write(parts, () => {
          for (const release of releases) release()
        })
      }
      this.#reportQueuedBytes()
    }
    if (this.#ending) this.#connection.end()
    else if (this.#input.stopped) this.#resume()
  }

  /** Reports the socket's queue size to ResponseMemory. */
  #reportQueuedBytes(): void {
    const queued = this.#connection.queuedBytes
    if (queued !== this.#countedBytes) this.#host.responseMemory.queued(queued - this.#countedBytes)
    this.#countedBytes = queued
    this.responses.isBacklogged = queued > 0
  }

  /** Returns true if the next request may be processed. */
  #canProceed(): boolean {
    const { limits, responseMemory } = this.#host
    if (this.#muted || this.#opening || this.#ending || this.#throttle !== null) return false
    if (!this.#closed) {
      if (this.responses.length >= limits.requestsInFlightMax) return false
      const queued = this.#connection.queuedBytes
      if (queued + this.#unsentBytes > limits.queuedBytesMax) return false
      if (this.#unsentBytes > TURN_BYTES_MAX) return false
      if (queued > PRESSURE_QUEUED_BYTES_MAX && responseMemory.underPressure) return false
    }
    return !this.#isProducer || this.#logAccepts()
  }

  /** Returns true if the log accepts appends. Otherwise arranges to resume when it does. */
  #logAccepts(): boolean {
    const { log } = this.#host
    if (!log.pressed) return true
    if (!this.#waitingForLog) {
      this.#waitingForLog = true
      log.onRelief(() => {
        this.#waitingForLog = false
        this.#resume()
      })
    }
    return false
  }

  #resume(): void {
    if (this.#done || !this.#input.stopped || !this.#canProceed()) return
    if (!this.#resumeInput()) return
    if (this.#closed) this.#finish()
    else if (this.#input.starved) this.#waitForMemory()
    else if (!this.#input.stopped) this.#connection.resume()
  }

  #waitForMemory(): void {
    this.#connection.pause()
    this.#input.memory.onFreed(this.#onMemory)
  }

  /** Delivers buffered frames. Returns false if one of them failed the connection. */
  #resumeInput(): boolean {
    try {
      this.#input.resume()
      return true
    } catch (error) {
      this.#fail(error)
      return false
    }
  }

  #memoryFreed(): void {
    if (this.#closed || !this.#input.starved) return
    if (!this.#resumeInput()) return
    if (this.#input.starved) this.#waitForMemory()
    else if (!this.#input.stopped) this.#connection.resume()
  }

  #frame(bytes: Uint8Array, at: number, end: number): 'more' | 'stop' | 'later' {
    if (this.#throttle !== null) return 'later'
    this.lastRequestMs = this.#host.coarseNowMs
    const hasHeader = end - at >= FIXED_HEADER_BYTES
    const apiKey = hasHeader ? ((bytes[at] as number) << 8) | (bytes[at + 1] as number) : -1
    const { latency } = this.#host
    this.responses.latency =
      apiKey === PRODUCE ? latency.produce : apiKey === FETCH ? latency.fetch : null
    const sasl = this.#sasl
    if (sasl !== null) {
      if (sasl.intercepts(apiKey)) {
        this.#mute(this.#authenticate(sasl, bytes.subarray(at, end)))
        return 'stop'
      }
      assert(!this.awaitsSasl || apiKey === API_VERSIONS, 'Only ApiVersions precedes SASL')
    }
    if (!hasHeader) throw new FormatError('A request is shorter than its header')
    const { quotas, clock } = this.#host
    const isMetered = quotas.isActive && !this.awaitsSasl
    this.meter = isMetered ? (this.meter ?? new QuotaMeter(quotas, clock, this)) : null
    if (this.meter?.begin(apiKey, bytes.subarray(at, end)) === false) {
      if (!this.#closed) return 'later'
      this.#host.evadedQuota(this.#identity)
    }
    if (apiKey !== PRODUCE) this.#request(bytes, at, end)
    const isDeferred = apiKey === PRODUCE && !this.#produce(bytes, at, end)
    this.meter?.end()
    if (isDeferred) return 'later'
    return this.#canProceed() ? 'more' : 'stop'
  }

  /** Passes a frame to the SASL session. The first success lifts the unauthenticated limits. */
  async #authenticate(sasl: SaslExchange, frameView: Uint8Array): Promise<void> {
    const result = this.#closed ? null : await sasl.handle(frameView)
    if (result === null || this.#closed) {
      throw new OperatingError('closed', 'The connection closed during authentication')
    }
    if (result.response !== null) this.#fill(this.responses.take(0, 0), result.response)
    if (result.close) this.closeAfterResponses()
    if (result.close || sasl.identity === null) return
    this.#identity = sasl.identity
    if (!this.awaitsSasl) return
    this.#authenticateByMs = null
    this.#host.saslEnded(this)
    this.#input.moveTo(this.#host.frames, this.#host.limits.requestBytesMax)
  }

  /** Handles a Produce frame. Returns false if the frame must be redelivered later. */
  #produce(bytes: Uint8Array, at: number, end: number): boolean {
    const version = ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
    if (version < FIRST_PRODUCE_VERSION || version > produceApi.maxVersion) {
      throw new UnservedError('Produce', PRODUCE, version)
    }
    const correlationId =
      ((bytes[at + 4] as number) << 24) |
      ((bytes[at + 5] as number) << 16) |
      ((bytes[at + 6] as number) << 8) |
      (bytes[at + 7] as number)
    const idLength = (((bytes[at + 8] as number) << 24) >> 16) | (bytes[at + 9] as number)
    let body = at + FIXED_HEADER_BYTES + Math.max(0, idLength)
    if (version >= FIRST_FLEXIBLE_PRODUCE && bytes[body] === 0) body++
    else if (version >= FIRST_FLEXIBLE_PRODUCE) {
      const reader = new Reader(bytes, at, end)
      readRequestHeader(reader)
      body = reader.at
    }
    if (body > end) throw new FormatError('A request is shorter than its header')
    this.#isProducer = true
    if (!this.#logAccepts()) return false
    const opening = this.#host.produce.handle(this, {
      bytes,
      at,
      body,
      end,
      version,
      correlationId,
    })
    if (opening === null) return true
    this.#opening = true
    const onOpened = (): void => {
      this.#opening = false
      this.#resume()
    }
    opening.then(onOpened, (error: unknown) => this.#fail(error))
    return false
  }

  #request(bytes: Uint8Array, at: number, end: number): void {
    const reader = new Reader(bytes, at, end)
    reader.elementsLeft = DECODED_ELEMENTS_MAX
    const header = readRequestHeader(reader, this.#clientIds)
    const { apiKey, apiVersion, correlationId, clientId } = header
    this.#apiKey = apiKey
    const context: RequestContext = {
      apiKey,
      version: apiVersion,
      clientId,
      connectionId: this.id,
      identity: this.#identity,
      peer: this.#connection.peer,
      advertised: this.advertised,
      software: this.software,
      meter: this.meter,
      connection: this,
    }
    if (apiKey === FETCH) {
      if (this.#closed) return
      const slot = this.responses.take(apiVersion, correlationId)
      const waiting = this.#host.fetch.handle(this, slot, reader, context)
      if (waiting !== null) this.#mute(waiting)
      return
    }
    const response = this.#host.dispatch.handle(header, bytes, reader, context)
    const slot = this.responses.take(apiVersion, correlationId)
    if (response instanceof Uint8Array) this.#fill(slot, response)
    else {
      this.#mute(
        response.then((frame) => {
          this.#fill(slot, frame)
        }),
      )
    }
  }

  #fill(slot: ResponseSlot, frame: Uint8Array): void {
    if (this.#closed) return
    this.#unsentBytes += frame.length
    slot.parts = [frame]
    slot.release = this.#release
    this.#release = null
    slot.state = 2
    this.responseReady()
  }

  #mute(waiting: Promise<void>): void {
    this.#muted = true
    waiting.then(
      () => {
        this.#muted = false
        this.#resume()
      },
      (error: unknown) => {
        this.#muted = false
        this.#fail(error)
      },
    )
  }

  /** The connection's error boundary. It closes this connection. A bug also halts the broker. */
  #fail(error: unknown): void {
    this.#ending = true
    if (this.#closed) {
      this.#finish()
      return
    }
    const { refusedLength } = this.#input
    if (refusedLength >> 16 === TLS_HANDSHAKE) this.#host.rejected(this.#identity, 'unexpected-tls')
    else if (refusedLength > 0 && this.awaitsSasl) {
      this.#host.rejected(this.#identity, 'sasl-oversized')
    }
    const expected = error instanceof FormatError || error instanceof KafkaError
    this.#host.failed(this, error, expected)
    this.#connection.destroy()
  }
}
