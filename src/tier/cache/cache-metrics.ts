// Metrics of the block caches. All caches of a process share one instance, because a gauge can have
// only one callback.
import { assert } from '../../base/assert.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'

/** The counters of one cache. */
export interface CacheCounts {
  readonly hits: Counter
  readonly misses: Counter
  /** Bytes served from the cache. */
  readonly hitBytes: Counter
  /** Blocks evicted to make room. */
  readonly evictions: Counter
  /** Blocks rejected because the disk write queue was full. */
  readonly refused: Counter
  /** Blocks that failed their checksum when read from disk. */
  readonly torn: Counter
}

/** Registers metrics of caches by their names. */
export class CacheMetrics {
  readonly #telemetry: Telemetry
  readonly #used = new Map<string, () => number>()

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry
    telemetry.gauge('stratalog_block_cache_used_bytes', 'Bytes of blocks that are cached.', () =>
      [...this.#used].map(([cache, read]) => [{ cache }, read()] as const),
    )
  }

  /** Registers the cache named `cache` and returns its counters. `usedBytes` feeds the gauge. */
  of(cache: string, usedBytes: () => number): CacheCounts {
    assert(!this.#used.has(cache), 'Cache names are unique')
    this.#used.set(cache, usedBytes)
    const labels = { cache }
    const counter = (name: string, help: string): Counter =>
      this.#telemetry.counter(name, help, labels)
    return {
      hits: counter('stratalog_block_cache_hits_total', 'Blocks that were found, by cache.'),
      misses: counter(
        'stratalog_block_cache_misses_total',
        'Blocks that were not found, by cache.',
      ),
      hitBytes: counter(
        'stratalog_block_cache_hit_bytes_total',
        'Bytes of blocks found, by cache.',
      ),
      evictions: counter('stratalog_block_cache_evictions_total', 'Blocks evicted, by cache.'),
      refused: counter(
        'stratalog_block_cache_refused_total',
        'Blocks that were not cached because the disk was busy, by cache.',
      ),
      torn: counter(
        'stratalog_block_cache_torn_total',
        'Cached blocks that failed their checksum, by cache.',
      ),
    }
  }
}
