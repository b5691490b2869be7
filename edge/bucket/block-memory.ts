// The gateway's in-memory block cache. `withSharedCache` adds a second level shared between
// gateways or within a data centre. Readers verify every block, so a lost or corrupt entry costs
// only an extra request.
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { BlockCache } from '../../src/tier/cache/block-cache.ts'
import { CacheMetrics } from '../../src/tier/cache/cache-metrics.ts'
import { MemoryCache } from '../../src/tier/cache/memory-cache.ts'

/** No-op telemetry for runtimes that export no metrics, such as Workers. */
const NO_TELEMETRY: Telemetry = {
  counter: () => ({ value: 0 }),
  histogram: () => ({ observe: () => undefined }),
  gauge: () => undefined,
  log: () => undefined,
}

/** Creates a block cache of at most `bytesMax` bytes. Use one per process. */
export const blockMemory = (bytesMax: number, telemetry: Telemetry = NO_TELEMETRY): BlockCache =>
  new MemoryCache({ bytesMax, metrics: new CacheMetrics(telemetry), name: 'gateway' })
