// What a gateway is given: ports to act through, and limits on what clients may ask of it.
import type { Archive } from './bucket/archive.ts'
import type { Guard } from './auth/guard.ts'
import type { Clock } from '../src/ports/clock.ts'
import type { Compression } from '../src/ports/compression.ts'
import type { Crypto } from '../src/ports/crypto.ts'
import type { Upstream } from '../src/ports/upstream.ts'
import type { Relay } from './upstream/relay.ts'
import type { Inbox } from '../src/tier/intake/inbox.ts'

/** Sizes and times that a client could abuse. Bytes and milliseconds. */
export interface GatewayLimits {
  /** Largest body of a request, as it comes and when decompressed. */
  readonly bodyBytesMax: number
  /** Records of one request. */
  readonly recordsMax: number
  /** Largest answer to a read, in bytes of batches; a single batch may be larger. */
  readonly readBytesMax: number
  /** What the records of one batch may become when decompressed to be read. */
  readonly decompressedBytesMax: number
  /** Longest wait of a long poll. */
  readonly waitMsMax: number
  /** Streams of events at once, WebSockets among them. */
  readonly tailsMax: number
}

/** What the limits are unless somebody says otherwise. */
export const GATEWAY_LIMITS: GatewayLimits = {
  bodyBytesMax: 16 * 1024 * 1024,
  recordsMax: 1_000_000,
  readBytesMax: 8 * 1024 * 1024,
  decompressedBytesMax: 64 * 1024 * 1024,
  waitMsMax: 55_000,
  tailsMax: 20_000,
}

/** What a gateway acts through. */
export interface GatewayDeps {
  readonly upstream: Upstream
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression: Compression
  readonly limits: GatewayLimits
  /** Asks who clients are; everybody may do everything, if absent. */
  readonly guard?: Guard
  /** Origins whose pages may ask from a browser, `*` for all; none, if absent. */
  readonly origins?: readonly string[]
  /** Whether it asks nobody who he is because only its own machine reaches it. */
  readonly isLocal?: boolean
  /** Keeps records while no broker answers; they are refused then, if absent. */
  readonly inbox?: Inbox
  /** What is archived, for those who read it from the bucket themselves; they cannot, if absent. */
  readonly archive?: Archive
  /**
   * Whether a request may not wait for what another one has begun, as in Workers: then neither
   * batches nor feeds are shared.
   */
  readonly isolated?: boolean
  /** Has brokers answer whole requests that would take many here; none are, if absent. */
  readonly relay?: Relay
  /** Whether headers come decoded as UTF-8, as in Workers; else each character is a byte. */
  readonly decodesHeaders?: boolean
  /** Told of an exception that no route expected; the client gets a bare 500. */
  failed(error: unknown, method: string, path: string): void
}
