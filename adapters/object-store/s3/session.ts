// Caps the lifetime of presigned S3 URLs, which expire with the credentials that signed them. User
// keys never expire. Sessions of roles, web identities and instances usually last an hour.
// Providers cache a session until its last minutes, so this module forces a refresh when a URL
// would outlive it.
import { ResponseError } from '../shared/failure.ts'

/** The credential fields that determine expiry. */
export interface Lifetime {
  /** Set for temporary credentials. */
  readonly sessionToken?: string
  readonly expiration?: Date
}

/** S3's maximum lifetime for a presigned URL. */
const SECONDS_MAX = 604_800
/** The assumed lifetime of a session with unknown expiry. */
const UNKNOWN_SECONDS = 3_600
/** Minimum interval between forced refreshes. */
const RENEW_MS = 60_000

/** Tracks the expiry of the signing credentials. */
export class Session {
  readonly #credentials: (forceRefresh: boolean) => Promise<Lifetime>
  #renewedMs = -Infinity
  #renewing: Promise<Lifetime> | null = null

  /** `credentials` returns the signing credentials, refreshed first if requested and possible. */
  constructor(credentials: (forceRefresh: boolean) => Promise<Lifetime>) {
    this.#credentials = credentials
  }

  /** Returns the possible URL lifetime, at most `wanted` seconds. Throws if the session expired. */
  async seconds(wanted: number): Promise<number> {
    const limit = Math.min(wanted, SECONDS_MAX)
    const known = secondsOf(await this.#credentials(false), limit)
    const left = known < limit ? secondsOf(await this.#refresh(), limit) : known
    if (left >= 1) return left
    throw new ResponseError({ status: 400, code: 'ExpiredToken' })
  }

  async #refresh(): Promise<Lifetime> {
    if (this.#renewing !== null) return this.#renewing
    if (Date.now() - this.#renewedMs < RENEW_MS) return this.#credentials(false)
    this.#renewedMs = Date.now()
    this.#renewing = this.#credentials(true)
    try {
      return await this.#renewing
    } finally {
      this.#renewing = null
    }
  }
}

function secondsOf({ sessionToken, expiration }: Lifetime, wanted: number): number {
  if (expiration !== undefined) {
    return Math.min(wanted, Math.floor((expiration.getTime() - Date.now()) / 1000))
  }
  return sessionToken === undefined ? wanted : Math.min(wanted, UNKNOWN_SECONDS)
}
