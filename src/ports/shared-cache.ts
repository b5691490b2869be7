// Ports for state that gateways share through an external cache: blocks of archived objects and
// per-client quotas. The cache is best-effort and may be slow, lose data or disappear at any time.
// Methods therefore never reject and return null on any failure. The gateway then reads the block
// from the bucket or enforces the quota locally.
import { MiB } from '../base/units.ts'

/** The maximum size of a cached block, including the overhead of encryption. */
export const SHARED_BLOCK_BYTES_MAX: number = MiB + 128

/** A cache of immutable blocks. Keys are ASCII, and a key is never reused for other content. */
export interface SharedBlocks {
  /**
   * Returns a block of 1 to `SHARED_BLOCK_BYTES_MAX` bytes, or null on a miss or timeout. The
   * content is untrusted, so the caller must verify it against its hash.
   */
  get(key: string): Promise<Uint8Array | null>
  /**
   * Offers a block to the cache, which may drop or evict it. Calls `done` exactly once, when the
   * caller may reuse `bytes`.
   */
  put(key: string, bytes: Uint8Array, done?: () => void): void
}

/** A client's rate limits, enforced with two token buckets. All values must be finite. */
export interface QuotaRates {
  readonly requestsPerSecond: number
  readonly bytesPerSecond: number
  /** The capacity of each bucket, in seconds at the full rate. */
  readonly burstSeconds: number
}

/** Quotas enforced across all gateways. */
export interface SharedQuotas {
  /**
   * Charges one request of `bytes` bytes to the client `name`. Returns 0 if the request is allowed.
   * Otherwise charges nothing and returns the seconds to wait, or null if the cache is unavailable.
   */
  spend(name: string, bytes: number, rates: QuotaRates): Promise<number | null>
}
