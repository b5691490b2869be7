// Serves small, ordinary requests straight from the socket, because the streams and events of
// node:http cost more than a read of a table. Each connection starts here. With its first other
// request it moves to node:http for good, so malformed input gets only that parser's verdict.
//
//   idle ──a whole head──▶ reading ──the whole body──▶ serving ──the response is flushed──▶ idle
//   idle ──anything else──▶ node:http
import { Buffer } from 'node:buffer'
import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { KiB } from '../../base/units.ts'
import { PARTS, type ResponseParts } from '../../ports/web-socket.ts'
import type { DirectHandler, DirectRouter } from '../../ports/web-socket.ts'
import { descriptorOf, writeDirectly } from '../sockets/direct-write.ts'
import { readInto } from '../sockets/node-socket.ts'
import type { HttpLimits, HttpPeer } from './limits.ts'

const BODY_BYTES_MAX = 256 * KiB
const CHECK_MS = 1_000
/** The target needs no normalization. */
const REQUEST_LINE = /^(GET|PUT|POST|DELETE) (\/[\w!$%&(-/:;=?@~]*) HTTP\/1\.1\r\n/
const DOT_SEGMENT = /\/(?:\.|%2e){1,2}(?:[/?]|$)/i
/** Each header is one line of printable ASCII. */
const HEADER_LINE = /^([A-Za-z\d-]+):([ -~]*)$/
const HOST = /^(?:[a-z\d.-]+|\[[\da-f:]+\])(?::\d{1,5})?$/
const LENGTH = /^\d{1,9}$/
/** These change the framing or the state of the connection. */
const SPECIAL = ['transfer-encoding', 'expect', 'upgrade', 'proxy-connection']
const UNPRINTABLE = /[^ -~]/
const EMPTY = Buffer.alloc(0)
const NO_BODY = new Uint8Array(0)

/** Returns null unless the header lines are ordinary. */
function parseHeaders(lines: string): Map<string, string> | null {
  const headers = new Map<string, string>()
  for (const line of lines.split('\r\n')) {
    const [, field, value = ''] = HEADER_LINE.exec(line) ?? []
    const name = field?.toLowerCase()
    if (name === undefined || headers.has(name) || SPECIAL.includes(name)) return null
    headers.set(name, value.trim())
  }
  const isKept = (headers.get('connection') ?? 'keep-alive').toLowerCase() === 'keep-alive'
  const hasLength = LENGTH.test(headers.get('content-length') ?? '0')
  return isKept && hasLength && HOST.test(headers.get('host') ?? '') ? headers : null
}

async function partsOf(response: Response): Promise<ResponseParts> {
  const { status, headers } = response
  const fields = Object.fromEntries(headers)
  delete fields['content-length']
  return { status, headers: fields, body: new Uint8Array(await response.arrayBuffer()) }
}

/** The dependencies of DirectConnections. */
export interface DirectOptions {
  readonly route: DirectRouter
  readonly limits: HttpLimits
  readonly certificateOf: ((socket: Socket) => Uint8Array | undefined) | undefined
  /** Gives a connection to node:http. */
  handOver(socket: Socket): void
}

interface Connection {
  readonly socket: Socket
  readonly peer: HttpPeer
  /** Removes the listeners. */
  readonly detach: () => void
  /** The descriptor of a plain socket from its first request on, and otherwise -1. */
  fd: number
  /** The bytes that no request has taken yet. */
  input: Buffer
  /** The last request's header lines. The next request mostly repeats them. */
  lines: string
  headers: ReadonlyMap<string, string> | null
  /** Set while reading and serving. */
  handler: DirectHandler | null
  body: Uint8Array<ArrayBuffer>
  missingBytes: number
  deadlineMs: number
}

/** The connections of one server that node:http does not have. */
export class DirectConnections {
  readonly #options: DirectOptions
  readonly #connections = new Set<Connection>()
  /** All plain sockets read into it, and write from it. Each use ends within its call. */
  readonly #memory = Buffer.allocUnsafeSlow(64 * KiB)
  #timer: ReturnType<typeof setInterval> | undefined
  /** The time of the last check, which is exact enough for deadlines and dates. */
  #nowMs = 0
  /** The last headers of each response. */
  #tail = ''
  #serving = 0
  #isClosing = false

  constructor(options: DirectOptions) {
    this.#options = options
  }

  accept(socket: Socket): void {
    const onData = (chunk: Buffer): void => this.#receive(connection, chunk)
    const destroy = (): void => void socket.destroy()
    const end = (): void => void socket.end()
    const detach = (): void => {
      socket.off('data', onData).off('end', end).off('error', destroy).off('close', detach)
      this.#connections.delete(connection)
    }
    const peer = {
      remoteAddress: () => socket.remoteAddress ?? null,
      peerCertificate: this.#options.certificateOf?.(socket),
    }
    if (this.#connections.size === 0) this.#check()
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref()
    const connection: Connection = {
      socket,
      peer,
      detach,
      fd: -1,
      input: EMPTY,
      lines: '',
      headers: null,
      handler: null,
      body: NO_BODY,
      missingBytes: 0,
      deadlineMs: this.#nowMs + this.#options.limits.headersMs,
    }
    this.#connections.add(connection)
    socket.on('data', onData).on('end', end).on('error', destroy).on('close', detach).resume()
  }

  /** Closes idle connections now, and the others after their response. */
  close(): void {
    this.#isClosing = true
    clearInterval(this.#timer)
    for (const { socket, handler } of this.#connections) if (handler === null) socket.destroySoon()
  }

  /** A deadline counts from the check before it was set, so it gets one more interval. */
  #check(): void {
    for (const { socket, deadlineMs } of this.#connections) {
      if (deadlineMs < this.#nowMs) socket.destroy()
    }
    this.#nowMs = performance.now()
    const seconds = Math.floor(this.#options.limits.keepAliveMs / 1000)
    this.#tail = `date: ${new Date().toUTCString()}\r\nkeep-alive: timeout=${seconds}\r\n\r\n`
    if (this.#connections.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  /** Takes a plain socket's bytes before they reach its stream. */
  #bypassStream(connection: Connection): void {
    const { socket } = connection
    const callback = (count: number): boolean => {
      const view = this.#memory.subarray(0, count)
      if (!this.#connections.has(connection)) return socket.push(Buffer.from(view))
      this.#receive(connection, view)
      return true
    }
    const fd = 'encrypted' in socket ? -1 : descriptorOf(socket)
    if (fd >= 0 && readInto(socket, { buffer: this.#memory, callback })) connection.fd = fd
  }

  #receive(connection: Connection, view: Buffer): void {
    const { input, handler, missingBytes } = connection
    connection.input = input.length === 0 ? view : Buffer.concat([input, view])
    // A pipelined request waits in the kernel.
    if (handler !== null && missingBytes === 0) connection.socket.pause()
    else this.#advance(connection)
    if (connection.input !== EMPTY) connection.input = Buffer.from(connection.input)
  }

  /** Takes the head of a request from the input. Returns null if node:http must serve it. */
  #begin(connection: Connection): DirectHandler | null {
    const { limits, route } = this.#options
    const { input } = connection
    const text = input.toString('latin1', 0, Math.min(limits.headerBytesMax, 4 * KiB))
    const end = text.indexOf('\r\n\r\n')
    const match = REQUEST_LINE.exec(text)
    if (match === null || end < match[0].length || this.#serving >= limits.requestsMax) return null
    const [method, target] = [match[1] as string, match[2] as string]
    const lines = text.substring(match[0].length, end)
    if (lines !== connection.lines) connection.headers = parseHeaders(lines)
    connection.lines = lines
    const { headers } = connection
    if (headers === null || DOT_SEGMENT.test(target)) return null
    const length = Number(headers.get('content-length') ?? 0)
    if (length > (method === 'GET' ? 0 : Math.min(BODY_BYTES_MAX, limits.bodyBytesMax))) return null
    const handler = route({ method, target, headers })
    if (handler === null) return null
    if (connection.fd < 0) this.#bypassStream(connection)
    connection.input = end + 4 === input.length ? EMPTY : input.subarray(end + 4)
    connection.body = length === 0 ? NO_BODY : new Uint8Array(length)
    connection.missingBytes = length
    connection.deadlineMs = this.#nowMs + limits.requestMs
    return handler
  }

  #advance(connection: Connection): void {
    const handler = (connection.handler ??= this.#begin(connection))
    const { socket, input, body } = connection
    if (handler === null) {
      connection.input = EMPTY
      connection.detach()
      this.#options.handOver(socket)
      socket.emit('data', Buffer.from(input))
      return
    }
    if (connection.missingBytes > 0) {
      const taken = input.copy(body, body.length - connection.missingBytes)
      connection.input = taken === input.length ? EMPTY : input.subarray(taken)
      connection.missingBytes -= taken
      if (connection.missingBytes > 0) return
    }
    connection.deadlineMs = this.#nowMs + this.#options.limits.idleMs
    void this.#serve(connection, handler)
  }

  async #serve(connection: Connection, handler: DirectHandler): Promise<void> {
    const { socket, peer, body } = connection
    connection.body = NO_BODY
    this.#serving++
    try {
      const response = await handler(body, peer)
      const parts = (response as { [PARTS]?: ResponseParts })[PARTS] ?? (await partsOf(response))
      if (socket.writable) this.#respond(connection, parts)
    } catch {
      socket.destroy()
    }
    this.#serving--
  }

  #respond(connection: Connection, parts: ResponseParts): void {
    const { socket, fd } = connection
    const isLast = this.#isClosing || parts.headers['connection'] === 'close'
    const view = this.#encode(parts, isLast)
    const [rest] = fd < 0 || socket.writableLength > 0 ? [view] : writeDirectly(fd, [view])
    const isFlushed = rest === undefined || socket.write(Buffer.from(rest))
    if (isLast) socket.destroySoon()
    else if (isFlushed) this.#next(connection)
    else socket.once('drain', () => this.#next(connection))
  }

  #next(connection: Connection): void {
    connection.handler = null
    connection.deadlineMs = this.#nowMs + this.#options.limits.keepAliveMs
    if (this.#isClosing) return connection.socket.destroySoon()
    if (connection.input.length === 0) return
    connection.socket.resume()
    this.#advance(connection)
  }

  /** Returns a view that is valid until the next read or response. */
  #encode({ status, headers, body }: ResponseParts, isLast: boolean): Buffer {
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`
    for (const name in headers) {
      const value = headers[name] ?? ''
      if (UNPRINTABLE.test(value)) throw new TypeError('A header is not printable ASCII')
      if (name !== 'connection') head += `${name}: ${value}\r\n`
    }
    if (status !== 204 && status !== 304) head += `content-length: ${length}\r\n`
    head += isLast ? `connection: close\r\n${this.#tail}` : this.#tail
    const size = head.length + length
    const bytes = size <= this.#memory.length ? this.#memory : Buffer.allocUnsafe(size)
    bytes.write(head, 0, 'latin1')
    if (typeof body === 'string') bytes.write(body, head.length)
    else bytes.set(body, head.length)
    return bytes.subarray(0, size)
  }
}
