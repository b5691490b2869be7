// A block cache on the Cache API of a Worker's data centre. Cache keys are URLs that the Worker
// itself serves, so clients cannot fetch the blocks. A Worker stops when its request ends, so cache
// writes are registered with `keepAlive`. Readers never wait for a write.
import { SHARED_BLOCK_BYTES_MAX, type SharedBlocks } from '../../src/ports/shared-cache.ts'

/** Blocks are immutable, so a long lifetime is safe. */
const BLOCK_TTL_S = 86_400

/** The subset of the Cache API that this adapter uses. */
export type WebCache = Pick<Cache, 'match' | 'put'>

/** Keeps the Worker running until `work` settles, like `waitUntil`. */
export type KeepAlive = (work: Promise<unknown>) => void

/** Opens the data centre's cache for the Worker at `url`. Returns null if there is no cache. */
export function openDataCentreBlocks(url: string, keepAlive: KeepAlive): SharedBlocks | null {
  const { caches } = globalThis as { readonly caches?: { readonly default?: WebCache } }
  if (caches?.default === undefined) return null
  return openWebBlocks(caches.default, new URL('/v1/blocks/', url).href, keepAlive)
}

/** Stores blocks in `cache` under the URL prefix `base`, which must end in a slash. */
export function openWebBlocks(cache: WebCache, base: string, keepAlive: KeepAlive): SharedBlocks {
  const urlOf = (key: string): string => base + encodeURIComponent(key)
  return {
    get: async (key) => {
      try {
        const found = await cache.match(urlOf(key))
        const bytes = new Uint8Array((await found?.arrayBuffer()) ?? [])
        return bytes.length > 0 && bytes.length <= SHARED_BLOCK_BYTES_MAX ? bytes : null
      } catch {
        return null
      }
    },
    put: (key, bytes, done) => {
      const headers = { 'cache-control': `max-age=${BLOCK_TTL_S}` }
      const response = new Response(bytes as Uint8Array<ArrayBuffer>, { headers })
      const ended = (): void => done?.()
      keepAlive(cache.put(urlOf(key), response).then(ended, ended))
    },
  }
}
