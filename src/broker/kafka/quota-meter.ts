// Applies client quotas to one connection (KIP-219). A response leaves at once with its throttle
// time, and the connection is muted for that long. Muting also holds clients that ignore the field
// or get no response. A connection has a meter only while the cluster has quotas.
//
// Request time is the time that a request occupies the thread before its first wait, plus its time
// on a validator thread. It is known only after the response is encoded, so it throttles the
// following response.
import type { Clock } from '../../ports/clock.ts'
import type { Identity } from '../../security/identity.ts'
import { principalName } from '../../security/identity.ts'
import type { ClientQuotas } from '../../security/quota/client-quotas.ts'
import type { QuotaKind } from '../../security/quota/quota.ts'

/** The byte quotas by API key. */
const BYTE_QUOTAS: Readonly<Record<number, QuotaKind>> = { 0: 'produce', 1: 'fetch', 78: 'fetch' }
/** Position of the client id in a request header. Its length precedes it. */
const CLIENT_ID_AT = 10
/** Interval at which a waiting request checks whether its quota was raised. */
const RECHECK_MS = 1000

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** The part of a connection that its meter uses. */
export interface MeteredConnection {
  readonly identity: Identity
  throttle(delayMs: number): void
}

/** Charges the requests of one connection. */
export class QuotaMeter {
  readonly #quotas: ClientQuotas
  readonly #clock: Clock
  readonly #connection: MeteredConnection
  /** The time from which the first Produce and the first Fetch may run. */
  readonly #admitMs: Partial<Record<QuotaKind, number>> = {}
  #user = ''
  #clientId = ''
  #startMs = 0
  /** The throttle time of the latest request. */
  throttleMs = 0

  constructor(quotas: ClientQuotas, clock: Clock, connection: MeteredConnection) {
    this.#quotas = quotas
    this.#clock = clock
    this.#connection = connection
  }

  /** One second of the fetch quota. Larger responses would mute the client for long periods. */
  get fetchBytesMax(): number {
    return this.#quotas.limit('fetch', this.#user, this.#clientId)
  }

  /**
   * Starts a request. Returns false if it must be redelivered after a throttle: a new connection
   * first waits for the client's existing debt, so reconnecting does not end a throttle.
   */
  begin(apiKey: number, frameView: Uint8Array): boolean {
    const length = (((frameView[8] as number) << 24) >> 16) | (frameView[9] as number)
    const idView = frameView.subarray(CLIENT_ID_AT, CLIENT_ID_AT + Math.max(0, length))
    this.#clientId = decoder.decode(idView)
    this.#user = principalName(this.#connection.identity.principal)
    const nowMs = this.#clock.monotonicMs()
    this.#startMs = nowMs
    const kind = BYTE_QUOTAS[apiKey]
    if (kind === undefined || nowMs >= (this.#admitMs[kind] ?? Infinity)) return true
    const admitMs = Math.min(this.#admitMs[kind] ?? Infinity, nowMs + this.#charge(kind, 0))
    this.#admitMs[kind] = admitMs
    this.#connection.throttle(Math.min(Math.ceil(admitMs - nowMs), RECHECK_MS))
    return admitMs === nowMs
  }

  /** Charges the time since `begin`. */
  end(): void {
    this.#charge('request', this.#clock.monotonicMs() - this.#startMs)
  }

  /** Charges the time that another thread or a later turn spent on a request. */
  chargeThread(busyMs: number): void {
    this.#charge('request', busyMs)
  }

  /** Charges the bytes of a Produce or Fetch, mutes the connection and returns the throttle. */
  throttleBytes(kind: 'produce' | 'fetch', bytes: number): number {
    return this.throttle(this.#charge(kind, bytes))
  }

  /** Mutes the connection as the request quota demands, or longer. Returns the throttle time. */
  throttle(atLeastMs = 0): number {
    this.throttleMs = Math.max(atLeastMs, this.#charge('request', 0))
    this.#connection.throttle(this.throttleMs)
    return this.throttleMs
  }

  #charge(kind: QuotaKind, amount: number): number {
    return this.#quotas.charge(kind, this.#user, this.#clientId, amount)
  }
}
