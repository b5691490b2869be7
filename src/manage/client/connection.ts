// One connection to a broker. Requests are pipelined and responses are matched by correlation id. A
// failure rejects all requests in flight and closes the connection. The owner must reconnect.
//
// Requests are held back, in order, while the connection re-authenticates (KIP-368) or the broker
// throttles it (KIP-219). The callers' limits on requests in flight bound that queue.
import type { Socket } from 'node:net'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { VERSION } from '../../base/version.ts'
import { Writer } from '../../base/writer.ts'
import type { Login } from '../../security/sasl/client.ts'
import { ownMessages, STRATALOG_FEATURE } from '../../wire/cluster-admin.ts'
import { decode } from '../../wire/codec.ts'
import { FrameAssembler, writeRequestFrame } from '../../wire/frame.ts'
import { readResponseHeader } from '../../wire/headers.ts'
import type { Input } from '../../wire/schema.ts'
import { addressText, type Address } from '../../ports/network.ts'
import { apiVersions } from './apis.ts'
import type { Operation } from './apis.ts'
import { CONNECT_MS, dial } from './dial.ts'
import type { ClientTls } from './dial.ts'
import { pause } from './retry.ts'

const CLIENT_ID = 'stratalog-cli'
/** Exceeds every broker-side timeout that the CLI requests. */
const REQUEST_MS = 60_000
const FRAME_BYTES_MAX = 128 * 1024 * 1024
const TLS_ALERT = '\x15\x03'
/** The connection re-authenticates after this share of the session's lifetime. */
const SESSION_SHARE = 0.8

/** The security options of a client. Without any, it is anonymous and uses plaintext. */
export interface ClientSecurity {
  readonly tls?: ClientTls | undefined
  /** Returns the current SASL credentials. */
  readonly login?: (() => Promise<Login>) | undefined
  /** Explains a rejection of `login`, in place of the advice about flags. */
  readonly rejection?: string
  /** Called whenever a quota delays the client. */
  readonly onThrottle?: () => void
}

/** An encoded request. */
interface Outgoing {
  readonly correlationId: number
  readonly version: number
  readonly bytes: Uint8Array
}

interface PendingRequest {
  readonly finish: (frame: Uint8Array) => void
  readonly fail: (error: unknown) => void
  readonly timer: NodeJS.Timeout
  readonly sentMs: number
}

/** An open connection with negotiated API versions. */
export class BrokerConnection {
  readonly address: Address
  readonly #socket: Socket
  readonly #frames = new FrameAssembler(FRAME_BYTES_MAX)
  readonly #inFlight = new Map<number, PendingRequest>()
  readonly #versions = new Map<number, { readonly min: number; readonly max: number }>()
  readonly #security: ClientSecurity
  readonly #closed = new AbortController()
  #correlationId = 0
  #responseCount = 0
  #failure: Error | null = null
  #loginDueMs = Infinity
  #throttleEndMs = -Infinity
  /** The requests that are held back. Each function sends one. */
  readonly #held: (() => void)[] = []

  private constructor(address: Address, socket: Socket, security: ClientSecurity) {
    this.address = address
    this.#socket = socket
    this.#security = security
    socket.on('data', (chunk: Uint8Array) => this.#receive(chunk))
    socket.on('error', (error) => this.#onDisconnect(error))
    socket.on('close', () => this.#onDisconnect(new Error('the broker closed the connection')))
  }

  /**
   * Connects, negotiates versions and authenticates. Throws OperatingError `retry` if the broker is
   * unreachable, or KafkaError if it rejects the login. `closed` destroys the socket at any time.
   */
  static async open(
    address: Address,
    security: ClientSecurity,
    closed: AbortSignal,
  ): Promise<BrokerConnection> {
    const socket = await dial(address, security.tls, closed)
    const connection = new BrokerConnection(address, socket, security)
    const software = { clientSoftwareName: 'stratalog', clientSoftwareVersion: VERSION }
    const response = await connection.#send(
      apiVersions,
      connection.#encode(apiVersions, software, apiVersions.versionMax),
    )
    for (const { apiKey, minVersion, maxVersion } of response.apiKeys) {
      connection.#versions.set(apiKey, { min: minVersion, max: maxVersion })
    }
    if (response.supportedFeatures.some(({ name }) => name === STRATALOG_FEATURE)) {
      for (const [, { key, min, max }] of ownMessages)
        connection.#versions.set(key ?? -1, { min, max })
    }
    await connection.#logIn()
    if (connection.#failure !== null) throw connection.#failure
    return connection
  }

  /** Whether requests can still be sent. */
  get isOpen(): boolean {
    return this.#failure === null
  }

  /** Whether the broker serves any version of an API. */
  serves<Request, Response>({ api }: Operation<Request, Response>): boolean {
    return this.#versions.has(api.key)
  }

  /** How long the oldest request has waited for its response, or 0 if none is in flight. */
  get waitingMs(): number {
    const [oldest] = this.#inFlight.values()
    return oldest === undefined ? 0 : performance.now() - oldest.sentMs
  }

  /**
   * Sends a request and resolves with the response. Byte fields of the response are views that stay
   * valid until `recycle`. `body` is copied before this returns. Rejects with OperatingError
   * `retry` if the connection fails, or `refused` if the broker lacks the API.
   */
  async call<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<Response> {
    const request = this.#encode(operation, body)
    return this.#whenReady(() => this.#send(operation, request))
  }

  /** Sends a request that has no response (Produce with acks=0). Resolves once the OS has it. */
  async sendOneWay<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<void> {
    const { bytes } = this.#encode(operation, body)
    return this.#whenReady(() => this.#write(bytes))
  }

  /** Releases a response buffer for reuse. The caller must not read that response again. */
  recycle({ buffer }: Uint8Array): void {
    if (buffer instanceof ArrayBuffer) this.#frames.recycle(buffer)
  }

  /** Closes the socket and rejects all requests in flight. Idempotent. */
  close(reason = 'the client is closed'): void {
    this.#fail(this.#lost(reason))
  }

  #whenReady<Result>(send: () => Promise<Result>): Promise<Result> {
    const now = performance.now()
    if (this.#held.length === 0 && now >= this.#throttleEndMs && now < this.#loginDueMs)
      return send()
    return new Promise((resolve) => {
      this.#held.push(() => resolve(send()))
      if (this.#held.length === 1) void this.#release()
    })
  }

  async #release(): Promise<void> {
    const waitMs = this.#throttleEndMs - performance.now()
    // If the connection closes, the wait ends and each request rejects with the cause.
    if (waitMs > 0) await pause(waitMs, this.#closed.signal).catch(() => undefined)
    if (performance.now() >= this.#loginDueMs) await this.#logIn()
    for (const send of this.#held.splice(0)) send()
  }

  /** Authenticates if there are credentials. A failure closes the connection. */
  async #logIn(): Promise<void> {
    if (this.#security.login === undefined) return
    try {
      const { logIn } = await import('./login.ts')
      const lifetimeMs = await logIn(
        (operation, body) => this.#send(operation, this.#encode(operation, body)),
        await this.#security.login(),
        addressText(this.address),
        this.#security.rejection,
      )
      this.#loginDueMs = lifetimeMs > 0 ? performance.now() + lifetimeMs * SESSION_SHARE : Infinity
    } catch (error) {
      this.#fail(error as Error)
    }
  }

  #versionOf<Request, Response>({ api, versionMax }: Operation<Request, Response>): number {
    const supported = this.#versions.get(api.key)
    const version = Math.min(versionMax, supported?.max ?? -1)
    if (supported !== undefined && version >= Math.max(api.min, supported.min)) return version
    const where = addressText(this.address)
    throw new OperatingError('refused', `The broker at ${where} does not serve ${api.name}`)
  }

  #encode<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
    version: number = this.#versionOf(operation),
  ): Outgoing {
    this.#correlationId = (this.#correlationId + 1) & 0x7fffffff
    const writer = new Writer(1024)
    writeRequestFrame(writer, operation.api, {
      schema: operation.request,
      apiVersion: version,
      correlationId: this.#correlationId,
      clientId: CLIENT_ID,
      body,
    })
    return { correlationId: this.#correlationId, version, bytes: writer.bytes() }
  }

  #write(bytes: Uint8Array): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => {
        if (error) reject(this.#lost(error.message, error))
        else resolve()
      })
    })
  }

  #send<Request, Response>(
    operation: Operation<Request, Response>,
    { correlationId, version, bytes }: Outgoing,
  ): Promise<Response> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    const timeoutMs = operation.api === apiVersions.api ? CONNECT_MS : REQUEST_MS
    return new Promise((resolve, reject) => {
      const onTimeout = (): void => {
        // The broker reads no requests during a throttle, so that time does not count.
        if (performance.now() - this.#throttleEndMs < timeoutMs) timer.refresh()
        else this.close(`no answer to ${operation.api.name} in ${String(timeoutMs / 1000)} s`)
      }
      const timer = setTimeout(onTimeout, timeoutMs)
      this.#inFlight.set(correlationId, {
        timer,
        sentMs: performance.now(),
        fail: reject,
        finish: (frame) => {
          const reader = new Reader(frame)
          readResponseHeader(reader, operation.api, version)
          const response = decode(operation.response, version, reader)
          this.#throttle((response as { throttleTimeMs?: number }).throttleTimeMs ?? 0)
          resolve(response)
        },
      })
      this.#socket.write(bytes)
    })
  }

  #throttle(ms: number): void {
    if (ms <= 0) return
    this.#throttleEndMs = Math.max(this.#throttleEndMs, performance.now() + ms)
    this.#security.onThrottle?.()
  }

  #receive(chunk: Uint8Array): void {
    try {
      this.#frames.push(chunk, (frame) => this.#onResponse(frame))
    } catch (error) {
      const head = new TextDecoder().decode(chunk.subarray(0, 5))
      if (head === 'HTTP/') this.close('it speaks HTTP; use the Kafka port instead')
      else if (head.startsWith(TLS_ALERT)) this.close('it uses TLS; pass --tls-ca or --profile')
      else this.#fail(this.#lost((error as Error).message, error))
    }
  }

  #onResponse(frame: Uint8Array): void {
    const correlationId = new Reader(frame).int32()
    const request = this.#inFlight.get(correlationId)
    if (request === undefined) throw new FormatError('A response has an unknown correlation id')
    request.finish(frame) // if this throws, #fail rejects the request with the others
    this.#inFlight.delete(correlationId)
    clearTimeout(request.timer)
    this.#responseCount++
  }

  #onDisconnect(cause: Error & { readonly reason?: string }): void {
    // OpenSSL's `reason` is the readable part of its message.
    const hint = disconnectHint(this.#security, this.#responseCount)
    this.#fail(this.#lost((cause.reason ?? cause.message) + hint, cause))
  }

  #fail(failure: Error): void {
    if (this.#failure !== null) return
    this.#failure = failure
    this.#socket.destroy()
    this.#closed.abort()
    for (const { fail, timer } of this.#inFlight.values()) {
      clearTimeout(timer)
      fail(failure)
    }
    this.#inFlight.clear()
  }

  #lost(reason: string, cause?: unknown): OperatingError {
    const where = addressText(this.address)
    return new OperatingError('retry', `Lost the broker at ${where}: ${reason}`, cause)
  }
}

/** A broker disconnects an unauthenticated client without a reason, but the moment suggests one. */
function disconnectHint({ tls, login }: ClientSecurity, responseCount: number): string {
  if (responseCount === 1 && login === undefined) {
    return '; if it requires a login, pass --user and --password-file, or --profile'
  }
  if (responseCount > 0) return ''
  if (tls === undefined) return '; if it uses TLS, pass --tls-ca or --profile'
  return tls.cert === undefined
    ? '; if it requires a client certificate, pass --tls-cert and --tls-key'
    : '; check that it trusts the CA of --tls-cert, and that its clock is right'
}
