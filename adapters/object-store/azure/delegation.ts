// Signs Azure URLs for an Entra ID identity, which has no account key. The service issues a user
// delegation key for up to seven days, and a URL expires with its key. This module requests the
// maximum lifetime and renews the key when a URL would outlive it.
import {
  BlobSASPermissions,
  SASProtocol,
  generateBlobSASQueryParameters,
  type UserDelegationKey,
} from '@azure/storage-blob'
import { withSdkTimeout } from './tokens.ts'

/** The SDK defaults to its newest signature format, which Azurite cannot verify. */
const SAS_VERSION = '2020-12-06'
const KEY_TTL_MS = 7 * 86_400_000
/** A key younger than this is not renewed, even if a URL would outlive it. */
const RENEW_AGE_MS_MIN = 3_600_000
/** Keys are backdated by this much to tolerate clock skew. */
const CLOCK_SKEW_MS = 5 * 60_000

/** A cached delegation key. Its request may still be in flight. */
interface CachedKey {
  readonly value: Promise<UserDelegationKey>
  readonly requestedMs: number
  readonly expiresMs: number
}

/** Requests a user delegation key for the given period. */
type RequestKey = (
  startsOn: Date,
  expiresOn: Date,
  abortSignal: AbortSignal,
) => Promise<UserDelegationKey>

/** Signs read URLs for one container. */
export class Delegation {
  readonly #requestKey: RequestKey
  readonly #location: { readonly account: string; readonly container: string }
  #key: CachedKey | null = null

  constructor(
    requestKey: RequestKey,
    location: { readonly account: string; readonly container: string },
  ) {
    this.#requestKey = requestKey
    this.#location = location
  }

  /**
   * Returns `url` with a SAS for blob `key`, valid for `ttlMs` or until the signing key expires.
   */
  async sign(url: string, key: string, ttlMs: number): Promise<string> {
    const nowMs = Date.now()
    const wantedMs = nowMs + Math.min(ttlMs, KEY_TTL_MS)
    const { value, expiresMs } = this.#keyUntil(wantedMs, nowMs)
    const { account, container } = this.#location
    const query = generateBlobSASQueryParameters(
      {
        containerName: container,
        blobName: key,
        version: SAS_VERSION,
        permissions: BlobSASPermissions.parse('r'),
        expiresOn: new Date(Math.min(wantedMs, expiresMs)),
        protocol: url.startsWith('https:') ? SASProtocol.Https : SASProtocol.HttpsAndHttp,
      },
      await value,
      account,
    )
    return `${url}?${query.toString()}`
  }

  #keyUntil(untilMs: number, nowMs: number): CachedKey {
    const cached = this.#key
    if (
      cached !== null &&
      (cached.expiresMs >= untilMs || nowMs - cached.requestedMs < RENEW_AGE_MS_MIN)
    )
      return cached
    // The service counts the seven days from the requested start, in whole seconds.
    const startMs = Math.floor((nowMs - CLOCK_SKEW_MS) / 1000) * 1000
    const expiresMs = startMs + KEY_TTL_MS
    const value = withSdkTimeout((signal) =>
      this.#requestKey(new Date(startMs), new Date(expiresMs), signal),
    )
    const entry = { value, requestedMs: nowMs, expiresMs }
    this.#key = entry
    value.catch(() => {
      if (this.#key === entry) this.#key = null
    })
    return entry
  }
}
