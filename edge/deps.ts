// The dependencies of a gateway and the limits that it enforces on clients.
import type { AdminRoutes } from '../src/ports/admin/routes.ts'
import type { Clock } from '../src/ports/clock.ts'
import type { Compression } from '../src/ports/compression.ts'
import type { Crypto } from '../src/ports/crypto.ts'
import type { Telemetry } from '../src/ports/telemetry.ts'
import type { Upstream } from '../src/ports/upstream.ts'
import type { Endpoints } from '../src/services/endpoints/ports/endpoints.ts'
import type { Events } from '../src/services/endpoints/ports/events.ts'
import type { Queues } from '../src/services/queues/ports/queues.ts'
import type { Payloads } from '../src/services/schemas/ports/payloads.ts'
import type { SchemaRegistry } from '../src/services/schemas/ports/schemas.ts'
import type { Tables } from '../src/services/tables/ports/tables.ts'
import type { Transactor } from '../src/services/transactions/ports/transactor.ts'
import type { IntakeStore } from '../src/tier/intake/inbox.ts'
import type { RowFile } from './archive/rows.ts'
import type { Guard } from './auth/guard.ts'
import type { Archive } from './bucket/archive.ts'
import type { Route } from './route.ts'
import type { Brokers } from './upstream/brokers.ts'
import type { Relay } from './upstream/relay.ts'

/** Limits on the resources that clients can use. */
export interface GatewayLimits {
  /** Maximum size of a request body, both as received and decompressed. */
  readonly bodyBytesMax: number
  /** Maximum number of records in one request. */
  readonly recordsMax: number
  /** Maximum size of the batches in a read response. A single batch may exceed it. */
  readonly readBytesMax: number
  /** Maximum decompressed size of one batch's records. */
  readonly decompressedBytesMax: number
  /** Maximum wait of a long poll. */
  readonly waitMsMax: number
  /** Maximum number of open event streams, including WebSockets. */
  readonly tailsMax: number
}

/** The default limits. */
export const GATEWAY_LIMITS: GatewayLimits = {
  bodyBytesMax: 16 * 1024 * 1024,
  recordsMax: 1_000_000,
  readBytesMax: 8 * 1024 * 1024,
  decompressedBytesMax: 64 * 1024 * 1024,
  waitMsMax: 55_000,
  tailsMax: 20_000,
}

/** The ports and options of a gateway. */
export interface GatewayDeps {
  readonly upstream: Upstream
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression: Compression
  readonly limits: GatewayLimits
  /** Authenticates and authorizes requests. If absent, every request is allowed. */
  readonly guard?: Guard
  /** The endpoints under `/v1/in/`. If absent, there are none. */
  readonly endpoints?: Endpoints | undefined
  /** Further guarded routes, which the API reference omits. */
  readonly internalRoutes?: readonly Route[]
  /** Allowed CORS origins, or `*` for all. Defaults to none. */
  readonly origins?: readonly string[]
  /** Whether the gateway is unauthenticated and meant only for clients on its own machine. */
  readonly isLocal?: boolean
  /** Whether to serve `/healthz` and `/readyz`. A broker has its own. */
  readonly servesProbes?: boolean
  /** Stores records while no broker is available. If absent, such records are rejected. */
  readonly inbox?: IntakeStore
  /** Whether a read may serve a topic without a broker's word that it still exists. */
  readonly isUnconfirmed?: () => boolean
  /** The archive from which read plans are built. If absent, read plans are unavailable. */
  readonly archive?: Archive
  /**
   * Whether the runtime forbids a request to await I/O that another request started, as Workers do.
   * Requests then share neither batches nor feeds.
   */
  readonly isolated?: boolean
  /** Runs transactions. Only a gateway inside a broker has one. */
  readonly transactor?: Transactor
  /** Stores the events of endpoints once. Only a gateway inside a broker has it. */
  readonly events?: Events
  /** Serves queues. Only a gateway inside a broker has them. */
  readonly queues?: Queues
  /** Serves tables. Only a gateway inside a broker has them. */
  readonly tables?: Tables
  /** Serves the schema registry. Only a gateway inside a broker has one. */
  readonly registry?: SchemaRegistry
  /** Serves the admin routes. Only a gateway inside a broker has them. */
  readonly admin?: AdminRoutes
  /** Encodes and validates records. Only a gateway inside a broker has it. */
  readonly payloads?: Pick<Payloads, 'validates' | 'encode'>
  /** Reads records as JSON, for which a broker needs their schemas. */
  readonly readDecoded?: Upstream['read']
  /** Serves `Call.marksOrigins`. Only a gateway inside a broker has it. */
  readonly readMarked?: Upstream['read']
  /** Starts a Parquet export. A Worker has none. */
  readonly openParquet?: (tools: GatewayDeps) => Promise<RowFile>
  /** The brokers to which a standalone gateway forwards the requests for these services. */
  readonly forwarder?: Pick<Brokers, 'send'>
  /** Forwards requests to a broker if they would need many subrequests here. */
  readonly relay?: Relay
  /** Whether the runtime decodes headers as UTF-8, as Workers do. Otherwise they are Latin-1. */
  readonly decodesHeaders?: boolean
  /** If absent, warnings are dropped. */
  readonly log?: Telemetry['log']
  /** Called with an unexpected exception. The client receives a 500 without details. */
  failed(error: unknown, method: string, path: string): void
}

/** Returns a port with some other methods. The rest are called on `port` itself. */
export const replacing = <Port extends object>(port: Port, methods: Partial<Port>): Port =>
  new Proxy(port, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(methods, name) ?? Reflect.get(port, name)
      return typeof member === 'function' ? member.bind(port) : member
    },
  })
