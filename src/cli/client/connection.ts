// One connection to a broker. Requests are pipelined and responses are matched by correlation id. A
// failure rejects all requests in flight and closes the connection. The owner must reconnect.
import { Socket } from 'node:net'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { VERSION } from '../../base/version.ts'
import { Writer } from '../../base/writer.ts'
import { ownMessages, STRATALOG_FEATURE } from '../../wire/cluster-admin.ts'
import { decode } from '../../wire/codec.ts'
import { FrameAssembler, writeRequestFrame } from '../../wire/frame.ts'
import { readResponseHeader } from '../../wire/headers.ts'
import type { Input } from '../../wire/schema.ts'
import type { HostPort } from '../values.ts'
import { hostPortText } from '../values.ts'
import { apiVersions } from './apis.ts'
import type { Operation } from './apis.ts'

const CLIENT_ID = 'stratalog-cli'
const CONNECT_MS = 10_000
/** Exceeds every broker-side timeout that the CLI requests. */
const REQUEST_MS = 60_000
const FRAME_BYTES_MAX = 128 * 1024 * 1024

interface PendingRequest {
  readonly finish: (frame: Uint8Array) => void
  readonly fail: (error: unknown) => void
  readonly timer: NodeJS.Timeout
  readonly sentMs: number
}

/** An open connection with negotiated API versions. */
export class BrokerConnection {
  readonly address: HostPort
  readonly #socket: Socket
  readonly #frames = new FrameAssembler(FRAME_BYTES_MAX)
  readonly #inFlight = new Map<number, PendingRequest>()
  readonly #versions = new Map<number, { readonly min: number; readonly max: number }>()
  #correlationId = 0
  #closeCause: Error | null = null

  private constructor(address: HostPort, socket: Socket) {
    this.address = address
    this.#socket = socket
    socket.on('data', (chunk: Uint8Array) => this.#receive(chunk))
    socket.on('error', (error) => this.#fail(error))
    socket.on('close', () => this.#fail(new Error('the broker closed the connection')))
  }

  /**
   * Connects and negotiates versions. Throws OperatingError `retry` if the broker is unreachable.
   * `closed` destroys the socket, even while it is still connecting.
   */
  static async open(address: HostPort, closed?: AbortSignal): Promise<BrokerConnection> {
    const socket = await connect(address, closed)
    const connection = new BrokerConnection(address, socket)
    const response = await connection.#send(apiVersions, apiVersions.versionMax, {
      clientSoftwareName: 'stratalog',
      clientSoftwareVersion: VERSION,
    })
    for (const { apiKey, minVersion, maxVersion } of response.apiKeys) {
      connection.#versions.set(apiKey, { min: minVersion, max: maxVersion })
    }
    if (response.supportedFeatures.some(({ name }) => name === STRATALOG_FEATURE)) {
      for (const [, { key, min, max }] of ownMessages)
        connection.#versions.set(key ?? -1, { min, max })
    }
    return connection
  }

  /** Whether requests can still be sent. */
  get isOpen(): boolean {
    return this.#closeCause === null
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
  call<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<Response> {
    const { api, versionMax } = operation
    const supported = this.#versions.get(api.key)
    const version = Math.min(versionMax, supported?.max ?? -1)
    if (supported === undefined || version < Math.max(api.min, supported.min)) {
      const where = hostPortText(this.address)
      const text = `The broker at ${where} does not serve ${api.name}`
      return Promise.reject(new OperatingError('refused', text))
    }
    return this.#send(operation, version, body)
  }

  /** Sends a request that has no response (Produce with acks=0). Resolves once the OS has it. */
  sendOneWay<Request, Response>(
    operation: Operation<Request, Response>,
    body: Input<Request>,
  ): Promise<void> {
    if (this.#closeCause !== null) return Promise.reject(this.#failure(this.#closeCause))
    const supported = this.#versions.get(operation.api.key)
    const version = Math.min(operation.versionMax, supported?.max ?? operation.versionMax)
    const frame = this.#frame(operation, version, body)
    return new Promise((resolve, reject) => {
      this.#socket.write(frame, (error) => {
        if (error) reject(this.#failure(error))
        else resolve()
      })
    })
  }

  /** Releases a response buffer for reuse. The caller must not read that response again. */
  recycle({ buffer }: Uint8Array): void {
    if (buffer instanceof ArrayBuffer) this.#frames.recycle(buffer)
  }

  /** Closes the socket and rejects all requests in flight. Idempotent. */
  close(reason = 'the client is closed'): void {
    this.#fail(new Error(reason))
  }

  #frame<Request, Response>(
    operation: Operation<Request, Response>,
    version: number,
    body: Input<Request>,
  ): Uint8Array {
    this.#correlationId = (this.#correlationId + 1) & 0x7fffffff
    const writer = new Writer(1024)
    writeRequestFrame(writer, operation.api, {
      schema: operation.request,
      apiVersion: version,
      correlationId: this.#correlationId,
      clientId: CLIENT_ID,
      body,
    })
    return writer.bytes()
  }

  #send<Request, Response>(
    operation: Operation<Request, Response>,
    version: number,
    body: Input<Request>,
  ): Promise<Response> {
    if (this.#closeCause !== null) return Promise.reject(this.#failure(this.#closeCause))
    const frame = this.#frame(operation, version, body)
    const timeoutMs = operation.api === apiVersions.api ? CONNECT_MS : REQUEST_MS
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const seconds = String(timeoutMs / 1000)
        this.#fail(new Error(`no answer to ${operation.api.name} in ${seconds} s`))
      }, timeoutMs)
      this.#inFlight.set(this.#correlationId, {
        timer,
        sentMs: performance.now(),
        fail: reject,
        finish: (bytes) => {
          const reader = new Reader(bytes)
          readResponseHeader(reader, operation.api, version)
          resolve(decode(operation.response, version, reader))
        },
      })
      this.#socket.write(frame)
    })
  }

  #receive(chunk: Uint8Array): void {
    try {
      this.#frames.push(chunk, (frame) => this.#onResponse(frame))
    } catch (error) {
      const isHttp = new TextDecoder().decode(chunk.subarray(0, 5)) === 'HTTP/'
      this.#fail(
        isHttp ? new Error('it speaks HTTP; use the Kafka port instead') : (error as Error),
      )
    }
  }

  #onResponse(frame: Uint8Array): void {
    const correlationId = new Reader(frame).int32()
    const request = this.#inFlight.get(correlationId)
    if (request === undefined) throw new FormatError('A response has an unknown correlation id')
    request.finish(frame) // if this throws, #fail rejects the request with the others
    this.#inFlight.delete(correlationId)
    clearTimeout(request.timer)
  }

  #fail(error: Error): void {
    if (this.#closeCause !== null) return
    this.#closeCause = error
    this.#socket.destroy()
    for (const { fail, timer } of this.#inFlight.values()) {
      clearTimeout(timer)
      fail(this.#failure(error))
    }
    this.#inFlight.clear()
  }

  #failure(cause: Error): OperatingError {
    const where = hostPortText(this.address)
    return new OperatingError('retry', `Lost the broker at ${where}: ${cause.message}`, cause)
  }
}

function connect(address: HostPort, closed?: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = new Socket()
    const fail = (cause: Error): void => {
      clearTimeout(timer)
      socket.destroy()
      const where = hostPortText(address)
      const text = `Cannot reach a broker at ${where}: ${reason(cause)}`
      reject(new OperatingError('retry', text, cause))
    }
    const timer = setTimeout(() => fail(new Error('no answer')), CONNECT_MS)
    const abort = (): void => void socket.destroy(new Error('the client is closed'))
    closed?.addEventListener('abort', abort)
    socket.once('close', () => closed?.removeEventListener('abort', abort))
    socket.once('error', fail)
    socket.setNoDelay(true)
    socket.connect({ host: address.host, port: address.port }, () => {
      clearTimeout(timer)
      socket.off('error', fail)
      resolve(socket)
    })
  })
}

/** Prefers the error code, because Node's message is uninformative when several addresses fail. */
function reason(cause: Error): string {
  const code = (cause as NodeJS.ErrnoException).code
  if (code === 'ECONNREFUSED') return 'connection refused; is it running?'
  return code ?? cause.message
}
