// The interfaces between a connection and the broker: limits, shared memory and request paths.
import type { Reader } from '../../base/reader.ts'
import type { SecurityProtocol } from '../../config/security/listeners.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Connection, Network } from '../../ports/network.ts'
import type { Histogram } from '../../ports/telemetry.ts'
import type { Identity } from '../../security/identity.ts'
import type { ClientQuotas } from '../../security/quota/client-quotas.ts'
import type { RequestHeader } from '../../wire/headers.ts'
import type { Software } from '../policies/routes.ts'
import type { FrameMemory } from './frame-memory.ts'
import type { RequestContext } from '../handlers/shared/handler.ts'
import type { QuotaMeter } from './quota-meter.ts'
import type { ResponseMemory } from './response-memory.ts'
import type { ResponseQueue, ResponseSlot } from './response-queue.ts'

/** Limits of one connection. */
export interface ConnectionLimits {
  /** Largest request frame, in bytes: `socket.request.max.bytes`. */
  readonly requestBytesMax: number
  /** Reading pauses at this many requests in flight. */
  readonly requestsInFlightMax: number
  /** Reading pauses above this many unsent response bytes, or earlier under memory pressure. */
  readonly queuedBytesMax: number
}

/** The SASL state of one connection. */
export interface SaslExchange {
  /** Null until the client has authenticated. */
  readonly identity: Identity | null
  /** Whether the next frame belongs to `handle`. The key is -1 if the frame has no header. */
  intercepts(apiKey: number): boolean
  /** Handles a frame without its length prefix. The view is valid only during the call. */
  handle(frameView: Uint8Array): Promise<{ response: Uint8Array | null; close: boolean }>
  close(): void
}

/** The limits of a connection that has not completed SASL. */
export interface UnauthenticatedLimits {
  readonly frames: FrameMemory
  readonly requestBytesMax: number
  readonly timeoutMs: number
}

/** The security state with which a connection starts. */
export interface Admission {
  /** On a SASL listener, this identity sends only ApiVersions. */
  readonly identity: Identity
  readonly sasl: { readonly session: SaslExchange; readonly limits: UnauthenticatedLimits } | null
}

/** The security of one listen address. */
export interface ListenerPolicy {
  readonly protocol: SecurityProtocol
  readonly transport: Pick<Network, 'listen'>
  /** Returns null to reject the connection. */
  admit(connection: Connection): Admission | null
  /** Whether the login of an open connection has ended. It reports the reason. */
  hasEnded(identity: Identity): boolean
  rejected(from: Identity, why: Rejection): void
}

/** Why a connection was closed before its first authenticated request. */
export type Rejection = 'unexpected-tls' | 'sasl-timeout' | 'sasl-oversized' | 'sasl-crowded'

/** The position of a Produce frame in a buffer. */
export interface ProduceFrame {
  readonly bytes: Uint8Array
  /** Start of the request header. */
  readonly at: number
  /** Start of the request body. */
  readonly body: number
  readonly end: number
  readonly version: number
  readonly correlationId: number
}

/** The part of a connection that request paths use. */
export interface RequestSource {
  readonly id: number
  /** The advertised address of the connection's listener. */
  readonly advertised: RequestContext['advertised']
  readonly identity: Identity
  readonly software: Software
  readonly responses: ResponseQueue
  readonly closed: boolean
  /** Signals that a slot in `responses` was filled. */
  responseReady(): void
  /** Closes the connection after sending the completed responses. */
  closeAfterResponses(): void
  /** Null while the cluster has no quotas. */
  readonly meter: QuotaMeter | null
}

/** The broker services that a connection uses. */
export interface ConnectionHost {
  readonly clock: Clock
  readonly limits: ConnectionLimits
  readonly quotas: ClientQuotas
  readonly frames: FrameMemory
  readonly responseMemory: ResponseMemory
  /** Monotonic time, updated about once a second. */
  readonly coarseNowMs: number
  /** The latency of the requests that bypass `dispatch`, which times the others. */
  readonly latency: { readonly produce: Histogram; readonly fetch: Histogram }
  readonly log: { readonly pressed: boolean; onRelief(run: () => void): void }
  readonly produce: {
    /** Handles a Produce frame. Returns a promise if it must be delivered again after that. */
    handle(source: RequestSource, frame: ProduceFrame): Promise<unknown> | null
  }
  readonly fetch: {
    /** Handles a Fetch request. Returns null if it completed synchronously. */
    handle(
      source: RequestSource,
      slot: ResponseSlot,
      reader: Reader,
      context: RequestContext,
    ): Promise<void> | null
  }
  readonly dispatch: {
    /** Handles any other request and returns the response frame. */
    handle(
      header: RequestHeader,
      frame: Uint8Array,
      reader: Reader,
      context: RequestContext,
    ): Uint8Array | Promise<Uint8Array>
  }
  /** Called when a connection has closed. */
  closed(connection: RequestSource & { readonly peer: string }): void
  /** Called when a connection no longer awaits its first SASL authentication. */
  saslEnded(connection: RequestSource): void
  /** Called before a connection closes because of the listener's security protocol. */
  rejected(identity: Identity, why: Rejection): void
  /** Called for a request that runs despite a throttle, because its connection has closed. */
  evadedQuota(identity: Identity): void
  /** Called when a connection fails. `expected` means that the client caused the error. */
  failed(connection: { readonly peer: string }, error: unknown, expected: boolean): void
}
