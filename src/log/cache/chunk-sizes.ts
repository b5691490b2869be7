// Chooses the size of each new chunk of the write cache, which is also the size of its disk write.
// Large writes are efficient, but a journal sync waits behind them in the device. They are
// therefore used only while the broker's traffic needs them.
import { KiB } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import { CHUNK_SIZES, type Arena } from './arena.ts'

/** Traffic is measured over two windows of this length. */
const WINDOW_MS = 50
/** The largest chunk under light traffic. A device writes it in about the time of a sync. */
const LIGHT_BYTES = 64 * KiB
/** If this fraction of the cache is unflushed, the disk lags and needs large writes. */
const BACKLOG_SHARE = 1 / 8

/** Sizes the chunks of all partitions of a broker. */
export class ChunkSizes {
  readonly #arena: Arena
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #window = 0
  /** The total size of the chunks that were chosen in the current and the previous window. */
  #currentBytes = 0
  #previousBytes = 0

  constructor(arena: Arena, clock: Pick<Clock, 'monotonicMs'>) {
    this.#arena = arena
    this.#clock = clock
  }

  /** Returns an index of CHUNK_SIZES for a segment that has taken `appended` and needs `left`. */
  next({ appended, left }: { readonly appended: number; readonly left: number }): number {
    const { capacityBytes, openChunks } = this.#arena
    // Unused space in open chunks must not dominate the cache.
    const share = capacityBytes / (2 * Math.max(1, openChunks))
    // A chunk that this append fills wastes nothing, and its write is due anyway.
    const bytesMax = Math.max(Math.min(share, this.#writeBytesMax()), left)
    let sizeClass = classFor(appended + left)
    while (sizeClass > 0 && (CHUNK_SIZES[sizeClass] ?? 0) > bytesMax) sizeClass--
    this.#currentBytes += CHUNK_SIZES[sizeClass] ?? 0
    return sizeClass
  }

  #writeBytesMax(): number {
    const window = Math.floor(this.#clock.monotonicMs() / WINDOW_MS)
    if (window !== this.#window) {
      this.#previousBytes = window === this.#window + 1 ? this.#currentBytes : 0
      this.#currentBytes = 0
      this.#window = window
    }
    const { capacityBytes, unflushedBytes } = this.#arena
    if (unflushedBytes > capacityBytes * BACKLOG_SHARE) return Infinity
    // Halving keeps one large chunk from justifying the next.
    return Math.max(LIGHT_BYTES, (this.#currentBytes + this.#previousBytes) / 2)
  }
}

/** A segment starts with small chunks, so that a quiet partition takes little memory. */
function classFor(bytes: number): number {
  if (bytes >= 2048 * KiB) return 4
  if (bytes >= 256 * KiB) return 3
  if (bytes >= 32 * KiB) return 2
  return bytes >= 4 * KiB ? 1 : 0
}
