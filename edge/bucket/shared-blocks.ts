// A two-level block cache: local memory in front of a cache shared between gateways. Shared keys
// start with the bucket URL, so clusters that use the same cache never collide. Block keys are
// never reused within a bucket. Readers verify each cached block against its hash and replace
// corrupt ones.
import type { SharedBlocks } from '../../src/ports/shared-cache.ts'
import type { BlockCache } from '../../src/tier/read/block-reader.ts'

/** Layers `memory` over `shared`. `bucket` is the URL that prefixes the shared keys. */
export function withSharedCache(
  memory: BlockCache,
  shared: SharedBlocks,
  bucket: string,
): BlockCache {
  const sharedKey = (key: string): string => `${bucket}|${key}`
  const share = (key: string, bytes: Uint8Array, done?: () => void): void =>
    shared.put(sharedKey(key), bytes, done)
  return {
    get: async (key) => {
      const local = await memory.get(key)
      if (local !== null) return local
      const found = await shared.get(sharedKey(key))
      if (found !== null) memory.put(key, found)
      return found
    },
    put: (key, bytes, done) => {
      let pending = 2
      const onStored = (): void => {
        if (--pending === 0) done?.()
      }
      memory.put(key, bytes, onStored)
      share(key, bytes, onStored)
    },
    putPassing: share,
  }
}
