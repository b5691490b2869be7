// The SASL state of one connection. The connection offers every frame to `intercepts` and passes
// the intercepted ones to `handle`, one at a time.
//
//   new ──SaslHandshake──▶ exchanging ──accepted──▶ authenticated
//                               ▲────SaslHandshake (KIP-368)────┘
//
// Any failure closes the session. After SaslHandshake v0, the messages of the exchange are raw
// frames. After v1, SaslAuthenticate requests carry them.
import { assert } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError, UnservedError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { findInvalidUtf8 } from '../../base/text.ts'
import { Writer } from '../../base/writer.ts'
import type { Clock } from '../../ports/clock.ts'
import { decode } from '../../wire/codec.ts'
import { writeResponseFrame } from '../../wire/frame.ts'
import type { RequestHeader } from '../../wire/headers.ts'
import { readRequestHeader } from '../../wire/headers.ts'
import {
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '../../wire/messages/17-sasl-handshake.ts'
import {
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '../../wire/messages/36-sasl-authenticate.ts'
import type { Input, Schema } from '../../wire/schema.ts'
import type { Identity } from '../identity.ts'
import type { Accepted, Challenge, Exchange, Origin, Rejected, Verdict } from './authenticator.ts'
import { rejected } from './authenticator.ts'
import { utf8 } from './scram.ts'

const SASL_HANDSHAKE = 17
const API_VERSIONS = 18
const SASL_AUTHENTICATE = 36
/** A client repeats ApiVersions if the broker does not support the version that it tried. */
const API_VERSIONS_REQUESTS_MAX = 3
const REAUTHENTICATION_INTERVAL_MS_MIN = 1000
/** The largest message of any mechanism, which is a bearer token with extensions. */
const MESSAGE_BYTES_MAX = 65_536

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** The services that all sessions of a listener share. */
export interface SessionHost {
  readonly clock: Clock
  /** The enabled mechanisms by name. */
  readonly mechanisms: ReadonlyMap<string, (from: Origin) => Exchange>
  /** The maximum time between authentications, or Infinity. */
  lifetimeMsMax(mechanism: string): number
  accepted(identity: Identity, isReauthentication: boolean): void
  /** Reports a failure. Resolves after the failure delay, measured from the monotonic `startMs`. */
  rejected(from: Origin, mechanism: string, failure: Rejected, startMs: number): Promise<void>
}

/** The reaction to an intercepted frame. */
export interface SaslReply {
  /** A complete frame, including its length. */
  readonly response: Uint8Array | null
  /** The connection must close after the response. */
  readonly close: boolean
}

interface Outcome {
  readonly response: Uint8Array | null
  readonly failure?: Rejected
}

/** Authenticates one connection. */
export class SaslSession {
  readonly #host: SessionHost
  readonly #from: Origin
  #identity: Identity | null = null
  #mechanism = 'none'
  #exchange: Exchange | null = null
  #isRaw = false
  #isBusy = false
  #isClosed = false
  #apiVersionsRequests = 0
  /** Both times are monotonic. */
  #expiresAtMs = Infinity
  #reauthenticatedAtMs = -Infinity

  constructor(host: SessionHost, from: Origin) {
    this.#host = host
    this.#from = { host: from.host, listener: from.listener }
  }

  /** Null until the first authentication succeeds. */
  get identity(): Identity | null {
    return this.#identity
  }

  /** Returns false if the connection may serve the request. Pass -1 for a frame without a key. */
  intercepts(apiKey: number): boolean {
    if (this.#isClosed || this.#isBusy) return true
    if (this.#identity === null) {
      if (apiKey !== API_VERSIONS || this.#exchange !== null) return true
      return ++this.#apiVersionsRequests > API_VERSIONS_REQUESTS_MAX
    }
    if (this.#expiresAtMs === Infinity) return false
    const nowMs = this.#host.clock.monotonicMs()
    if (nowMs >= this.#expiresAtMs) return true
    // The previous authentication stays valid during the exchange.
    if (this.#exchange !== null) return this.#isRaw || apiKey === SASL_AUTHENTICATE
    if (apiKey !== SASL_HANDSHAKE) return false
    return nowMs - this.#reauthenticatedAtMs >= REAUTHENTICATION_INTERVAL_MS_MIN
  }

  /**
   * Handles an intercepted frame, given without its length. The view is not used after the call
   * returns. Rejects with FormatError for a malformed request.
   */
  async handle(frameView: Uint8Array): Promise<SaslReply> {
    if (this.#isClosed) return { response: null, close: true }
    assert(!this.#isBusy, 'A session handles one frame at a time')
    // An exception leaves the session busy, so it intercepts all further frames.
    this.#isBusy = true
    const startMs = this.#host.clock.monotonicMs()
    const { response, failure } = await this.#process(frameView)
    if (failure !== undefined) {
      this.#isClosed = true
      await this.#host.rejected(this.#from, this.#mechanism, failure, startMs)
    }
    this.#isBusy = false
    return { response, close: failure !== undefined }
  }

  /** Abandons an unfinished authentication. Requests of an authenticated client still pass. */
  close(): void {
    if (this.#identity === null) this.#isClosed = true
  }

  #process(frameView: Uint8Array): Outcome | Promise<Outcome> {
    const exchange = this.#exchange
    if (exchange !== null && this.#isRaw) return this.#advance(exchange, frameView, null)
    const reader = new Reader(frameView)
    const header = readRequestHeader(reader)
    const errorCode = ErrorCode.ILLEGAL_SASL_STATE
    const failure = this.#unexpected(header)
    if (header.apiKey === SASL_HANDSHAKE) {
      const { mechanism } = bodyOf(saslHandshakeRequest, header, reader)
      if (exchange === null) return this.#handshake(header, mechanism)
      return { response: frameOf(saslHandshakeResponse, header, { errorCode }), failure }
    }
    if (header.apiKey !== SASL_AUTHENTICATE) return { response: null, failure }
    const { authBytes } = bodyOf(saslAuthenticateRequest, header, reader)
    if (exchange !== null) return this.#advance(exchange, authBytes, header)
    const body = { errorCode, errorMessage: 'Send SaslHandshake before SaslAuthenticate.' }
    return { response: frameOf(saslAuthenticateResponse, header, body), failure }
  }

  #unexpected({ api }: RequestHeader): Rejected {
    if (this.#identity === null) {
      return rejected(`the client sent ${api.name} before it authenticated; enable SASL in it`)
    }
    const reason = 'the session expired; the client must re-authenticate in time (KIP-368)'
    return rejected(reason, this.#identity.principal)
  }

  #handshake(header: RequestHeader, mechanism: string): Outcome {
    const mechanisms = [...this.#host.mechanisms.keys()]
    const start = this.#host.mechanisms.get(mechanism)
    if (start === undefined) {
      const body = { errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms }
      const remedy = `use ${mechanisms.join(' or ')}, or change sasl.enabled.mechanisms`
      const failure = rejected(`the mechanism of the client is not enabled; ${remedy}`)
      return { response: frameOf(saslHandshakeResponse, header, body), failure }
    }
    if (this.#identity !== null) this.#reauthenticatedAtMs = this.#host.clock.monotonicMs()
    this.#mechanism = mechanism
    this.#exchange = start(this.#from)
    this.#isRaw = header.apiVersion === 0
    return { response: frameOf(saslHandshakeResponse, header, { mechanisms }) }
  }

  /** Runs one step of the exchange. `header` is null for a raw message. */
  async #advance(
    exchange: Exchange,
    messageView: Uint8Array,
    header: RequestHeader | null,
  ): Promise<Outcome> {
    let step: Challenge | Verdict
    try {
      step =
        messageView.length > MESSAGE_BYTES_MAX || findInvalidUtf8(messageView) >= 0
          ? rejected('the SASL message is too long or is not UTF-8; check the credentials')
          : await exchange(decoder.decode(messageView))
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      // Clients give up after an authentication error, but they retry after a disconnect.
      return { response: null, failure: rejected(error.message) }
    }
    if (step.kind === 'rejected') return this.#refuse(header, step, 'invalid credentials')
    const previous = this.#identity
    if (step.kind === 'accepted' && previous !== null) {
      if (step.principal !== previous.principal || this.#mechanism !== previous.mechanism) {
        const reason = 're-authentication must keep the principal and the mechanism'
        return this.#refuse(header, rejected(reason, previous.principal), reason)
      }
    }
    this.#exchange = step.kind === 'challenge' ? step.next : null
    const lifetimeMs = step.kind === 'accepted' ? this.#accept(step) : 0
    const authBytes = utf8(step.message ?? '')
    if (header === null) return { response: rawFrame(authBytes) }
    const sessionLifetimeMs = header.apiVersion === 0 ? 0 : lifetimeMs
    const body = { errorMessage: null, authBytes, sessionLifetimeMs }
    return { response: frameOf(saslAuthenticateResponse, header, body) }
  }

  #refuse(header: RequestHeader | null, failure: Rejected, publicReason: string): Outcome {
    const body = {
      errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED,
      errorMessage: `Authentication failed with SASL mechanism ${this.#mechanism}: ${publicReason}`,
    }
    return { response: header && frameOf(saslAuthenticateResponse, header, body), failure }
  }

  /** Starts the session and returns its lifetime, which is 0 if it never expires. */
  #accept({ principal, tokenId, roles, expiresAtMs }: Accepted): number {
    const { clock } = this.#host
    const mechanism = this.#mechanism
    const identity = { ...this.#from, principal, mechanism, tokenId, ...(roles && { roles }) }
    this.#host.accepted(identity, this.#identity !== null)
    this.#identity = identity
    const remainingMs = Math.max(1, Math.floor(expiresAtMs - clock.wallMs()))
    const lifetimeMs = Math.min(this.#host.lifetimeMsMax(mechanism), remainingMs)
    this.#expiresAtMs = clock.monotonicMs() + lifetimeMs
    return Number.isSafeInteger(lifetimeMs) ? lifetimeMs : 0
  }
}

function bodyOf<T>(schema: Schema<T>, header: RequestHeader, reader: Reader): T {
  const { api, apiKey, apiVersion } = header
  if (apiVersion < schema.min || apiVersion > schema.max) {
    throw new UnservedError(api.name, apiKey, apiVersion)
  }
  return decode(schema, apiVersion, reader)
}

function frameOf<T>(schema: Schema<T>, header: RequestHeader, body: Input<T>): Uint8Array {
  const writer = new Writer(256)
  writeResponseFrame(writer, header.api, { ...header, schema, body })
  return writer.bytes()
}

function rawFrame(message: Uint8Array): Uint8Array {
  const writer = new Writer(4 + message.length)
  writer.int32(message.length)
  writer.raw(message)
  return writer.bytes()
}
