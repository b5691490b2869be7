// A minimal HTTP GET client that reads bodies from the socket straight into the caller's buffer.
// Node's client allocates 64 KiB per socket read. At a few hundred MB/s, that alone triggers ten
// garbage collections per second, one per 64 MiB. They cost half the CPU of a replay and pause for
// 10 ms each. Deno and Bun always use their own clients.
//
// Only responses with a Content-Length and no encoding are supported. For any other, `get` closes
// the connection and returns null, and the caller retries with a full HTTP client.
//
//   connecting ──▶ head ──length known──▶ body ──complete──▶ idle ──next GET──▶ head
import * as net from 'node:net'
import * as tls from 'node:tls'
import { ResponseError } from '../shared/failure.ts'
import type { ReadTarget } from './http.ts'
import { IS_NODE, defaultTrust, type Trust } from './tls-context.ts'

/** A GET request. Header names are lower case, and `host` defaults to the URL's host. */
export interface DirectRequest extends ReadTarget {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
}

/** A response with any status. */
export interface DirectResponse {
  readonly status: number
  /** Keyed by lower-case name. Repeated headers are joined with commas. */
  readonly headers: ReadonlyMap<string, string>
  readonly bytes: Uint8Array
}

const HEAD_BYTES_MAX = 16 * 1024
const CONNECT_MS = 5_000
const SOCKET_TIMEOUT_MS = 30_000
/** Idle timeout. Some servers close idle connections after five seconds. */
const IDLE_MS = 4_000
const IDLE_MAX = 32
/** Smaller bodies are allocated directly, because pooling them does not pay. */
const POOLED_BYTES_MIN = 64 * 1024

/** Whether this runtime supports the `onread` socket option. */
export const readsDirectly: boolean = IS_NODE

/** The client and connection pool of one store. */
export class DirectHttp {
  /** Idle connections by origin, most recently used last. */
  readonly #idle = new Map<string, Connection[]>()
  readonly #all = new Set<Connection>()
  #trust: Trust | undefined
  #closed = false

  /**
   * Sends a GET and reads the body into `request.memory`. Returns null if the response is
   * unsupported or too large. Throws network errors, and ResponseError for a truncated response.
   */
  async get(request: DirectRequest, signal: AbortSignal): Promise<DirectResponse | null> {
    const url = new URL(request.url)
    const text = requestText(url, request.headers)
    for (;;) {
      if (signal.aborted) throw signal.reason
      const { connection, isReused } = this.#acquire(url)
      try {
        const response = await connection.get(text, request, signal)
        if (connection.isReusable) this.#release(url.origin, connection)
        else connection.destroy()
        return response
      } catch (error) {
        connection.destroy()
        // Retry only if a pooled connection had gone stale. A GET is idempotent.
        if (!isReused || signal.aborted || connection.hasReceived) throw error
      }
    }
  }

  close(): void {
    this.#closed = true
    for (const connection of this.#all) connection.destroy()
    this.#idle.clear()
  }

  #acquire(url: URL): { readonly connection: Connection; readonly isReused: boolean } {
    const idle = this.#idle.get(url.origin)
    for (let next = idle?.pop(); next !== undefined; next = idle?.pop()) {
      if (next.isReusable) return { connection: next, isReused: true }
    }
    if (this.#closed) throw transportError('ECONNRESET')
    const trust = url.protocol === 'http:' ? {} : (this.#trust ??= defaultTrust())
    const connection = new Connection(url, trust, () => this.#all.delete(connection))
    this.#all.add(connection)
    return { connection, isReused: false }
  }

  #release(origin: string, connection: Connection): void {
    const idle = this.#idle.get(origin) ?? []
    this.#idle.set(origin, idle)
    idle.push(connection)
    connection.markIdle()
    if (idle.length > IDLE_MAX) idle.shift()?.destroy()
  }
}

/** The state of the response being read. */
interface Reading extends ReadTarget {
  status: number
  headers: ReadonlyMap<string, string>
  /** Null until the headers are parsed. */
  body: Uint8Array | null
  filled: number
  readonly resolve: (response: DirectResponse | null) => void
  readonly reject: (error: Error) => void
}

/** A connection that serves one GET at a time. */
class Connection {
  readonly #socket: net.Socket
  readonly #head: Buffer = Buffer.allocUnsafeSlow(HEAD_BYTES_MAX)
  #headFilled = 0
  #reading: Reading | null = null
  #isOpen = true
  #keepAlive = true
  #received = false

  constructor(url: URL, trust: Trust, onClose: () => void) {
    const isPlain = url.protocol === 'http:'
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const address = { host, port: Number(url.port) || (isPlain ? 80 : 443) }
    const onread = {
      buffer: () => this.#nextBuffer(),
      callback: (count: number) => this.#onRead(count),
    }
    // tls.connect also accepts `onread`, although its types omit it.
    const options = { ...address, onread, noDelay: true }
    const secured = { ...options, ...trust, ...(net.isIP(host) === 0 && { servername: host }) }
    this.#socket = isPlain ? net.connect(options) : tls.connect(secured)
    this.#socket.setTimeout(CONNECT_MS, () => this.#fail(transportError('ETIMEDOUT')))
    this.#socket.on('connect', () => this.#socket.setTimeout(SOCKET_TIMEOUT_MS))
    this.#socket.on('error', (error) => this.#fail(error))
    this.#socket.on('end', () => this.#fail(transportError('ECONNRESET')))
    this.#socket.on('close', () => {
      this.#fail(transportError('ECONNRESET'))
      onClose()
    })
  }

  /** Whether another GET may be sent. */
  get isReusable(): boolean {
    return this.#isOpen && this.#keepAlive && this.#reading === null
  }

  /** Whether any byte of the latest response has arrived. */
  get hasReceived(): boolean {
    return this.#received
  }

  /** Sends a serialized GET request and reads its response. */
  async get(
    text: string,
    { memory, bytesMax }: DirectRequest,
    signal: AbortSignal,
  ): Promise<DirectResponse | null> {
    const onAbort = (): void => this.#fail(signal.reason as Error)
    signal.addEventListener('abort', onAbort)
    try {
      return await new Promise((resolve, reject) => {
        const headers = new Map<string, string>()
        const response = { status: 0, headers, body: null, filled: 0 }
        this.#reading = { memory, bytesMax, ...response, resolve, reject }
        this.#received = false
        this.#headFilled = 0
        if (!this.#socket.connecting) this.#socket.setTimeout(SOCKET_TIMEOUT_MS)
        this.#socket.ref()
        this.#socket.write(text, 'latin1')
      })
    } finally {
      signal.removeEventListener('abort', onAbort)
    }
  }

  /** Starts the idle timeout. An idle socket does not keep the process alive. */
  markIdle(): void {
    this.#socket.setTimeout(IDLE_MS)
    this.#socket.unref()
  }

  destroy(): void {
    this.#isOpen = false
    this.#socket.destroy()
  }

  /** Returns the buffer for the next socket read. */
  #nextBuffer(): Uint8Array {
    const reading = this.#reading
    if (reading?.body === null || reading === null) return this.#head.subarray(this.#headFilled)
    const rest = reading.body.subarray(reading.filled)
    if (!(rest.buffer instanceof SharedArrayBuffer)) return rest
    // Node 26.15 asks whether `buffer` is detached, which throws for shared memory. The read itself
    // does not use that property.
    return Object.defineProperty(rest, 'buffer', { value: this.#head.buffer })
  }

  /** Handles `count` bytes that the socket wrote into `#nextBuffer()`. */
  #onRead(count: number): boolean {
    const reading = this.#reading
    if (reading === null) {
      // The server sent data without a request.
      this.destroy()
      return false
    }
    this.#received = true
    if (reading.body !== null) reading.filled += count
    else {
      this.#headFilled += count
      this.#parse(reading)
    }
    if (reading.body !== null && reading.filled === reading.body.length) this.#done(reading)
    return true
  }

  /** Parses the headers once complete, and copies any bytes after them into the body. */
  #parse(reading: Reading): void {
    const end = this.#head.subarray(0, this.#headFilled).indexOf('\r\n\r\n')
    if (end < 0) {
      if (this.#headFilled === HEAD_BYTES_MAX) this.#fail(transportError('HeadTooLarge'))
      return
    }
    const head = parseHead(this.#head.toString('latin1', 0, end))
    if (head === null) {
      this.#fail(transportError('NoHttp'))
      return
    }
    const { status, headers, length, keepAlive } = head
    this.#keepAlive = keepAlive
    if (length === null || length > Math.max(reading.bytesMax, POOLED_BYTES_MIN)) {
      this.#keepAlive = false
      this.#reading = null
      reading.resolve(null)
      return
    }
    const rest = this.#head.subarray(end + 4, this.#headFilled)
    if (rest.length > length) {
      this.#fail(transportError('TooManyBytes'))
      return
    }
    const body = length < POOLED_BYTES_MIN ? new Uint8Array(length) : reading.memory.take(length)
    body.set(rest)
    Object.assign(reading, { status, headers, body, filled: rest.length })
  }

  #done(reading: Reading): void {
    const { status, headers, body } = reading
    this.#reading = null
    this.#headFilled = 0
    reading.resolve({ status, headers, bytes: body ?? new Uint8Array(0) })
  }

  #fail(error: Error): void {
    this.destroy()
    const reading = this.#reading
    if (reading === null) return
    this.#reading = null
    // A destroyed socket no longer writes to the buffer, so it is safe to release.
    if (reading.body !== null && reading.body.length >= POOLED_BYTES_MIN) {
      reading.memory.give(reading.body)
    }
    reading.reject(error)
  }
}

const transportError = (code: string): ResponseError => new ResponseError({ status: 0, code })

/** Parses a status line and headers, or returns null if invalid. `length` is null if unknown. */
function parseHead(text: string): {
  readonly status: number
  readonly headers: ReadonlyMap<string, string>
  readonly length: number | null
  readonly keepAlive: boolean
} | null {
  const [first = '', ...lines] = text.split('\r\n')
  const [, minor, code] = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: |$)/.exec(first) ?? []
  if (code === undefined) return null
  const headers = new Map<string, string>()
  for (const line of lines) {
    const colon = line.indexOf(':')
    if (colon <= 0 || /^\s/.test(line)) return null
    const name = line.slice(0, colon).toLowerCase()
    const value = line.slice(colon + 1).trim()
    const before = headers.get(name)
    headers.set(name, before === undefined ? value : `${before}, ${value}`)
  }
  const status = Number(code)
  const contentLength = headers.get('content-length') ?? ''
  const isPlain = !headers.has('transfer-encoding') && !headers.has('content-encoding')
  const length =
    isPlain && status >= 200 && /^\d{1,15}$/.test(contentLength) ? Number(contentLength) : null
  const keepAlive = minor === '1' && !/\bclose\b/i.test(headers.get('connection') ?? '')
  return { status, headers, length, keepAlive }
}

/** Serializes a GET request. */
function requestText(url: URL, headers: Readonly<Record<string, string>>): string {
  // The caller's host header wins, because the signed value may include the default port.
  const lines = { host: url.host, ...headers }
  let text = `GET ${url.pathname}${url.search} HTTP/1.1\r\n`
  for (const [name, value] of Object.entries(lines)) {
    if (/^connection$/i.test(name)) continue
    if (!/^[\w-]+$/.test(name) || /[\r\n\0]/.test(value)) {
      throw transportError('ERR_INVALID_CHAR')
    }
    text += `${name}: ${value}\r\n`
  }
  return `${text}\r\n`
}
