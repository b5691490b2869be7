// The signature of a Kafka API handler. A handler maps a decoded request to a response body. The
// connection and the dispatcher do the decoding, ordering, backpressure and encoding.
import type { Access } from '../../../security/acl/guard.ts'
import type { Identity } from '../../../security/identity.ts'
import type { QuotaMeter } from '../../kafka/quota-meter.ts'
import type { ResponseMemory } from '../../kafka/response-memory.ts'

type RequestMeter = Pick<QuotaMeter, 'throttle' | 'throttleBytes' | 'fetchBytesMax'>

/** The connection of a request, for handlers that keep state or send records. */
export interface ClientConnection {
  /** Aborts when the connection closes. */
  readonly closing: AbortSignal
  readonly responseMemory: ResponseMemory
  /** Runs `release` once the response of an asynchronous handler is sent or dropped. */
  afterResponse(release: () => void): void
  /** Closes the connection once the completed responses are sent. */
  closeAfterResponses(): void
}

/** Header and connection details of a request. */
export interface RequestContext {
  readonly apiKey: number
  readonly version: number
  /** A null client id becomes the empty string. */
  readonly clientId: string
  /** Unique within this process. */
  readonly connectionId: number
  /** The same object until the client authenticates again. */
  readonly identity: Identity
  /** Peer address as host:port. */
  readonly peer: string
  /** This broker's advertised address on the request's listener. */
  readonly advertised: { readonly host: string; readonly port: number }
  /** The client library. The connection owns the object, and ApiVersions fills it in (KIP-511). */
  readonly software?: { name: string; version: string }
  /** Set while the cluster has quotas. */
  readonly meter?: RequestMeter | null
  readonly connection: ClientConnection
}

/** A request's context with its authorization checks. */
export interface HandlerContext extends RequestContext {
  readonly access: Access
}

/** Handles one request. An exception closes the connection. */
export type Handler<Request, Response> = (
  request: Request,
  context: HandlerContext,
) => Response | Promise<Response>

/** Formats the peer's address as Java does, with a leading slash and no port. */
export const hostOf = (peer: string): string => {
  const end = peer.lastIndexOf(':')
  return `/${end < 0 ? peer : peer.slice(0, end)}`
}
