// The first cache of blocks that every gateway has, in its own memory. Others, shared by many
// gateways or by a data centre, go below it with `overShared`: whatever they lose or damage costs a
// request, never a wrong byte.
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { BlockCache } from '../../src/tier/cache/blocks.ts'
import { CacheMetrics } from '../../src/tier/cache/cache-metrics.ts'
import { MemoryBlocks } from '../../src/tier/cache/memory-blocks.ts'

/** Where nobody asks for metrics, as in a Worker. */
const SILENT: Telemetry = {
  counter: () => ({ value: 0 }),
  histogram: () => ({ observe: () => undefined }),
  gauge: () => undefined,
  log: () => undefined,
}

/** A cache in memory of at most `bytesMax` bytes; one for each program. */
export const blockMemory = (bytesMax: number, telemetry: Telemetry = SILENT): BlockCache =>
  new MemoryBlocks({ bytesMax, metrics: new CacheMetrics(telemetry), name: 'gateway' })
