// A Redis connection with a circuit breaker, so that a failed or slow Redis costs little. A late
// reply counts as a miss. After several late replies in a row the connection closes and backs off
// for some seconds. Callers never wait for a connection. Each outage and recovery is logged once.
//
//   down ──ready──▶ up ──closed, or late replies──▶ down, with backoff
import { Redis } from 'ioredis'
import type { Clock } from '../../src/ports/clock.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import { guardDenoTls } from '../tls/deno-guard.ts'

/** Address and credentials of a Redis server. */
export interface RedisAddress {
  readonly host: string
  readonly port: number
  readonly db: number
  readonly username?: string
  readonly password?: string
  /** Enables TLS with certificate verification. */
  readonly tls?: object
}

/** Dependencies of a RedisConnection. */
export interface RedisPorts {
  readonly clock: Pick<Clock, 'after' | 'monotonicMs' | 'turn'>
  readonly log: Telemetry['log']
  /** Initial reconnect backoff. Defaults to `BACKOFF_MS`. */
  readonly restMs?: number
}

/** Maximum wait for a reply. */
const REPLY_TIMEOUT_MS = 30
/** Consecutive late replies that force a disconnect. One read sends fewer commands than this. */
const LATE_MAX = 16
/** Maximum commands in flight, including late ones. Each reply can carry 1 MiB. */
const IN_FLIGHT_MAX = 64
/** Timeout for connecting and for a silent socket. */
const SOCKET_TIMEOUT_MS = 1_000
/** Reconnect backoff. It doubles after each short-lived connection. */
const BACKOFF_MS = 5_000
const BACKOFF_MS_MAX = 60_000
/** A connection that lasts this long resets the backoff. */
const STEADY_MS = 60_000

const OPTIONS = {
  connectTimeout: SOCKET_TIMEOUT_MS,
  socketTimeout: SOCKET_TIMEOUT_MS,
  disconnectTimeout: 100,
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  maxRetriesPerRequest: 0,
  protocol: 2,
  maintNotifications: 'disabled',
  disableClientInfo: true,
} as const

/** A single connection that reconnects automatically. */
export class RedisConnection {
  readonly #redis: Redis
  readonly #ports: RedisPorts
  readonly #logFields: Readonly<Record<string, string>>
  #inFlight = 0
  #late = 0
  #isDown = false
  #hasRefused = false
  #upSinceMs = -Infinity
  /** True during the immediate reconnect that follows a clean close by the server. */
  #isReconnecting = false
  #backoffMs: number
  /** The first error on the current connection. */
  #firstError: string | null = null

  /** `use` labels the connection in logs. */
  constructor(address: RedisAddress, use: string, ports: RedisPorts) {
    this.#ports = ports
    this.#backoffMs = ports.restMs ?? BACKOFF_MS
    this.#logFields = { server: `${address.host}:${address.port}`, use }
    if (address.tls) guardDenoTls()
    this.#redis = new Redis({ ...OPTIONS, ...address, retryStrategy: () => this.#onDisconnect() })
    this.#redis.on('ready', () => this.#onReady())
    this.#redis.on('error', (error: Error) => {
      this.#firstError ??= reasonOf(error)
      // A failed SELECT would leave the connection open on the wrong database.
      if (error.name === 'ReplyError') this.#redis.disconnect(true)
    })
  }

  /** Sends a command and returns its reply, or null on a timeout or any failure. */
  async request<T>(command: (redis: Redis) => Promise<T>): Promise<T | null> {
    const reply = this.send(command)
    if (reply === null) return null
    const { clock } = this.#ports
    return new Promise((resolve) => {
      let isOpen = true
      const late = (): void => {
        if (!isOpen) return
        isOpen = false
        resolve(null)
        if (++this.#late < LATE_MAX) return
        this.#firstError ??= `it takes longer than ${REPLY_TIMEOUT_MS} ms to answer`
        this.#redis.disconnect(true)
      }
      // If the event loop stalled, the reply may already be buffered. Allow one turn to read it.
      const cancel = clock.after(REPLY_TIMEOUT_MS, () => clock.turn(late))
      void reply.then((value) => {
        cancel()
        if (isOpen) this.#late = 0
        isOpen = false
        resolve(value)
      })
    })
  }

  /** Sends a command without a timeout. Returns null if it was not sent. Never rejects. */
  send<T>(command: (redis: Redis) => Promise<T>): Promise<T | null> | null {
    if (this.#redis.status !== 'ready' || this.#inFlight >= IN_FLIGHT_MAX) return null
    this.#inFlight++
    return command(this.#redis)
      .catch((error: unknown) => this.#onCommandError(error))
      .finally(() => this.#inFlight--)
  }

  /** Disconnects and stops reconnecting. */
  close(): void {
    this.#redis.disconnect()
  }

  #onReady(): void {
    this.#upSinceMs = this.#ports.clock.monotonicMs()
    this.#late = 0
    this.#isReconnecting = false
    this.#hasRefused = false
    if (!this.#isDown) return
    this.#isDown = false
    this.#ports.log('info', 'shared cache reconnected', this.#logFields)
  }

  /** Handles a lost or failed connection. Returns the reconnect delay in ms. */
  #onDisconnect(): number {
    const why = this.#firstError
    this.#firstError = null
    if (this.#isDown) return this.#backoffMs
    const { clock, log, restMs = BACKOFF_MS } = this.#ports
    const isSteady = clock.monotonicMs() - this.#upSinceMs >= STEADY_MS
    // Redis closes idle connections. That is not an outage, so reconnect without logging.
    if (isSteady && why === null && !this.#isReconnecting) {
      this.#isReconnecting = true
      return 0
    }
    this.#isDown = true
    this.#backoffMs = isSteady ? restMs : Math.min(this.#backoffMs * 2, BACKOFF_MS_MAX)
    log('warn', 'shared cache is unreachable', {
      ...this.#logFields,
      why: why ?? 'it closed the connection',
    })
    return this.#backoffMs
  }

  #onCommandError(error: unknown): null {
    if (error instanceof Error && error.name === 'ReplyError' && !this.#hasRefused) {
      this.#hasRefused = true
      this.#ports.log('warn', 'shared cache rejected a command', {
        ...this.#logFields,
        why: reasonOf(error),
      })
    }
    return null
  }
}

/** Describes an error for the log. Replies can echo the password, so only their code is kept. */
const reasonOf = (error: Error): string =>
  error.name === 'ReplyError'
    ? `it replied ${/^[A-Z]{1,20}/.exec(error.message)?.[0] ?? 'no'}: check the user, password ` +
      'and database in its URL, and its free memory'
    : error.message
