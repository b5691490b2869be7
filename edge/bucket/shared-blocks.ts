// Blocks in the memory of this gateway before those that all gateways share. The bucket is part of
// each shared name, so that clusters with the same cache never read each other's; the rest of a
// name is never used again within a bucket. What comes from there is looked at like everything that
// is cached: whoever reads has its hash, and has what is damaged replaced.
import type { SharedBlocks } from '../../src/ports/shared-cache.ts'
import type { BlockCache } from '../../src/tier/read/blocks.ts'

/** `memory` before `shared`, for the bucket at the URL `bucket`. */
export function overShared(memory: BlockCache, shared: SharedBlocks, bucket: string): BlockCache {
  const nameOf = (key: string): string => `${bucket}|${key}`
  const share = (key: string, bytes: Uint8Array, done?: () => void): void =>
    shared.put(nameOf(key), bytes, done)
  return {
    get: async (key) => {
      const known = await memory.get(key)
      if (known !== null) return known
      const found = await shared.get(nameOf(key))
      if (found !== null) memory.put(key, found)
      return found
    },
    put: (key, bytes, done) => {
      let users = 2
      const one = (): void => {
        if (--users === 0) done?.()
      }
      memory.put(key, bytes, one)
      share(key, bytes, one)
    },
    putPassing: share,
  }
}
