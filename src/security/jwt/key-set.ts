// The cache of an issuer's public keys (JWKS, RFC 7517) in brokers and gateways. It reloads when
// the keys are stale or a token names an unknown key. Loads are rate-limited, so clients cannot
// flood the issuer. The last good keys stay in use while the issuer is unavailable.
import { createLocalJWKSet, errors, type CompactVerifyGetKey, type JSONWebKeySet } from 'jose'
import { OperatingError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'

const LOAD_INTERVAL_MS_MIN = 5000

/** The dependencies of a key set. */
export interface KeySetDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly telemetry: Pick<Telemetry, 'log'>
  /** Returns the document in bounded time. Throws an OperatingError that holds no secret. */
  readonly read: () => Promise<string>
  readonly refreshMs: number
  /** The remedy in the log line of a failed load. */
  readonly advice?: string
  /** Lifts the rate limit until the first keys have loaded. */
  readonly retriesUntilLoaded?: boolean
  /** The runtime cancels a load when its request ends, so no caller may await another's. */
  readonly isPerRequest?: boolean
}

/** Finds the verification keys of tokens. */
export class KeySet {
  readonly #deps: KeySetDeps
  #keys: CompactVerifyGetKey | null = null
  #loading: Promise<void> | null = null
  #attemptedAtMs = -Infinity
  #loadedAtMs = -Infinity
  #problem: string | null = null
  /** Whether a load that other callers cannot await has begun and not ended. */
  #isLoadingElsewhere = false

  constructor(deps: KeySetDeps) {
    this.#deps = deps
  }

  /** Returns a token's key. Throws `retry` if it is not cached and the keys may be outdated. */
  readonly find: CompactVerifyGetKey = async (header, token) => {
    const { clock, refreshMs, isPerRequest = false } = this.#deps
    if (this.#keys !== null && clock.monotonicMs() - this.#loadedAtMs >= refreshMs) {
      const loading = this.load()
      // During an outage, clients with cached keys must not wait for each timeout.
      if (this.#problem === null || isPerRequest) await loading
    }
    try {
      if (this.#keys !== null) return await this.#keys(header, token)
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error
    }
    await this.load()
    const isCurrent = this.#problem === null && !this.#isLoadingElsewhere
    if (this.#keys !== null && isCurrent) return this.#keys(header, token)
    throw new OperatingError(
      'retry',
      "Cannot fetch the keys of the token's issuer: try again later",
    )
  }

  /** Loads the keys unless the last attempt was recent. It logs a failure and never rejects. */
  load(): Promise<void> {
    const nowMs = this.#deps.clock.monotonicMs()
    const isUrgent = this.#keys === null && this.#deps.retriesUntilLoaded === true
    if (isUrgent || nowMs - this.#attemptedAtMs >= LOAD_INTERVAL_MS_MIN) {
      if (this.#deps.isPerRequest === true) {
        // Other requests go on with the cached keys. Without any, each must load its own.
        if (this.#keys !== null) this.#attemptedAtMs = nowMs
        this.#isLoadingElsewhere = true
        return this.#load()
      }
      this.#loading ??= this.#load().finally(() => (this.#loading = null))
    }
    return this.#loading ?? Promise.resolve()
  }

  async #load(): Promise<void> {
    const { clock, telemetry, read } = this.#deps
    try {
      this.#keys = createLocalJWKSet(JSON.parse(await read()) as JSONWebKeySet)
      this.#loadedAtMs = clock.monotonicMs()
      this.#problem = null
    } catch (error) {
      const reason = error instanceof OperatingError ? error.message : 'The document is not a JWKS'
      const { advice = 'check sasl.oauthbearer.jwks.endpoint.url' } = this.#deps
      if (reason !== this.#problem) telemetry.log('warn', 'cannot load JWKS', { reason, advice })
      this.#problem = reason
    }
    this.#attemptedAtMs = clock.monotonicMs()
    this.#isLoadingElsewhere = false
  }
}
