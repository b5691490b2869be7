// The interface of the memory and disk caches for archived blocks. A cache may evict or reject any
// block at any time, and it never fails. Its integrity checks are best effort, so callers verify
// hits against the manifest's hash.
import { MiB } from '../../base/units.ts'

/** The largest block, in bytes. */
export const BLOCK_BYTES_MAX: number = MiB

/** The key of block `index` (from 0) of an object. */
export const blockKey = (objectKey: string, index: number): string => `${objectKey}#${index}`

/** A cache of blocks with ASCII keys. It stays empty after `close`. */
export interface BlockCache {
  /** Returns a block or null. The caller may keep the bytes but must not modify them. */
  get(key: string): Uint8Array | null | Promise<Uint8Array | null>
  /**
   * Like `put`, for a block that is unlikely to be read again. The cache keeps it only if that is
   * cheap.
   */
  putPassing?(key: string, bytes: Uint8Array, done?: () => void): void
  /**
   * Offers a block of 1 to `BLOCK_BYTES_MAX` bytes, replacing any block with the same key. The
   * cache calls `done` exactly once, and the bytes must not change before that. Without `done` they
   * must never change.
   */
  put(key: string, bytes: Uint8Array, done?: () => void): void
  /** Removes all blocks whose key starts with `keyPrefix`. */
  drop(keyPrefix: string): void
  /** Stops background work and releases all resources. Idempotent. */
  close(): Promise<void>
}
