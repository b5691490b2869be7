// The terms between a connection and its owner: the requests that it sends, the limits that it
// keeps, and the failures that the owner puts into words.
import { must } from '../base/assert.ts'
import type { FormatError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'
import type { Address, Connection, ConnectionHandler } from '../ports/network.ts'
import { apiOf, type Api } from '../wire/registry.ts'
import type { Input, Schema } from '../wire/schema.ts'

/** A Kafka API with its request and response schemas. */
export interface Operation<Request, Response> {
  readonly api: Api
  readonly request: Schema<Request>
  readonly response: Schema<Response>
  /** The highest version that the client sends. */
  readonly versionMax: number
}

/** Pairs the schemas of an API. */
export function operation<Request, Response>(
  request: Schema<Request>,
  response: Schema<Response>,
  versionMax: number = request.max,
): Operation<Request, Response> {
  const api = must(apiOf(request.key ?? -1), 'A request of the client is not in the registry')
  return { api, request, response, versionMax }
}

/** Sends one request and resolves with its response. */
export type Call = <Q, R>(operation: Operation<Q, R>, body: Input<Q>) => Promise<R>

/** The side of a transport that sends. */
export interface Stream extends Pick<Connection, 'destroy'> {
  /** Like `Connection.write`. A request is always one part. */
  write(parts: readonly [Uint8Array], written?: () => void): void
}

/** The reason why a request fails. All but `unserved` close the connection. */
export type Failure =
  | { readonly kind: 'unreachable'; readonly cause: Error }
  /** A time limit has passed. Without an API, the transport has not connected. */
  | { readonly kind: 'silent'; readonly api: Api | null; readonly limitMs: number }
  /** A broker drops an unauthenticated client without a reason, but `responses` suggests one. */
  | { readonly kind: 'disconnected'; readonly cause: Error | undefined; readonly responses: number }
  /** The bytes, which start with `head`, are no frame of a response. */
  | { readonly kind: 'foreign'; readonly head: string; readonly cause: FormatError }
  | { readonly kind: 'malformed'; readonly api: Api; readonly cause: FormatError }
  | { readonly kind: 'unserved'; readonly api: Api }
  /** The owner has called `close`. */
  | { readonly kind: 'closed'; readonly reason: string | undefined }

/** The bounds on a slow or hostile broker. */
export interface Limits {
  /** The time for connecting, and again for the response to ApiVersions. */
  readonly connectMs: number
  /** The time for any later response. */
  readonly responseMs: number
  /** Whether each received byte restarts these times, so that a slow network gets through. */
  readonly timesSilence: boolean
  readonly frameBytesMax: number
  /** The buffer of a larger response grows as its bytes arrive, which costs copies. */
  readonly preallocateBytesMax?: number
  /** The share of a SASL session after which the connection logs in again or retires. */
  readonly sessionShare: number
}

/** The means to reach the brokers of one cluster. */
export interface Dialer {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly clientId: string
  readonly limits: Limits
  /** The feature level from which the client uses Stratalog's own APIs. */
  readonly ownLevelMin: number
  /**
   * Whether requests wait, in order, during a throttle (KIP-219) and a new login (KIP-368).
   * Otherwise the owner heeds `throttledMs` and `isUsable`.
   */
  readonly holdsRequests: boolean
  /** Opens the transport, like `Network.connect`. */
  connect(address: Address, handler: ConnectionHandler, signal: AbortSignal): Promise<Stream>
  /** Runs sasl.ts. Returns the session's lifetime in ms, or 0 if it is unlimited. */
  readonly logIn: ((call: Call, address: Address) => Promise<number>) | undefined
  /** Returns the error that callers see. */
  explain(failure: Failure, address: Address): Error
  /** Called whenever a quota delays the client. */
  readonly onThrottle?: (() => void) | undefined
}
