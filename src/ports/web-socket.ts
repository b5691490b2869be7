// The port for server push over WebSockets and streaming HTTP responses. The sender writes one
// message at a time and waits until the network accepts it, so a slow client cannot make the server
// buffer data. The server reports that a client sent a message but discards its content.
//
// Implemented for each runtime in platform/http.

/** The server side of an open push connection. */
export interface Socket {
  /**
   * Sends UTF-8 text, which the caller must not modify afterwards. Never throws. Calls `onReady`
   * once, asynchronously, when the socket can accept another message. If the socket closes first,
   * `onReady` is not called.
   */
  send(text: Uint8Array, onReady: () => void): void
  /**
   * Starts closing the connection. A WebSocket sends its client the RFC 6455 `code` and the
   * `reason`, which is limited to 123 ASCII characters. Idempotent.
   */
  close(code: number, reason: string): void
}

/** Receives a socket's events. */
export interface SocketHandler {
  /** Called once, before any other event. */
  opened(socket: Socket): void
  /** Called when the client sends a message. */
  received(): void
  /** Called once, as the last event, when either side closes the socket or it fails to open. */
  closed(): void
}

/** Runtime-specific capabilities that the HTTP server passes to the app with each request. */
export interface ServerHooks {
  /**
   * Upgrades the connection to a WebSocket. Returns the response that the app must return, or null
   * if the handshake is invalid. Omitted if the connection cannot be upgraded.
   */
  readonly upgrade?: (handler: SocketHandler) => Response | null
  /**
   * Starts a streaming 200 response with `headers`, at a third of the cost of a ReadableStream.
   * Returns the response that the app must return. Omitted on runtimes with efficient streams.
   */
  readonly startStream?: (headers: Headers, handler: SocketHandler) => Response
  /**
   * Calls `done` once the response has been sent or aborted, so that its body buffer can be reused.
   * Omitted if the runtime does not report this.
   */
  readonly whenSent?: (done: () => void) => void
  /**
   * Reads a body whose Content-Length is `length`, with less memory than `arrayBuffer` needs.
   * Rejects if the upload is interrupted. Omitted on runtimes that read bodies natively.
   */
  readonly readLargeBody?: ((length: number) => Promise<Uint8Array>) | undefined
}

/** The head of a request that the server has read straight from its socket. */
export interface DirectHead {
  readonly method: string
  /** The path and query. It has no dot segments. */
  readonly target: string
  /** By lower-case name. */
  readonly headers: ReadonlyMap<string, string>
}

/** Serves such a request, without a stream. A rejection closes the connection. */
export type DirectHandler = (body: Uint8Array<ArrayBuffer>, peer: object) => Promise<Response>

/** Returns the handler of a request, or null if the app's `fetch` must serve it. */
export type DirectRouter = (head: DirectHead) => DirectHandler | null

/** A whole response in plain values. Header names are in lower case. */
export interface ResponseParts {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array | string
}

/** The key of a Response's ResponseParts. With them, a direct request needs no stream. */
export const PARTS: unique symbol = Symbol('parts')

/** The maximum size of a client message. The runtime closes a connection that exceeds it. */
export const SOCKET_MESSAGE_BYTES_MAX = 1_024

/** The close code and reason sent at shutdown. Clients should reconnect to any server. */
export const GOING_AWAY: readonly [number, string] = [1001, 'Come back with the last id']
