// The state derived from a partition's log: producers, open transactions and leader epochs. The
// leader, replicas and recovery apply the same batches and therefore reach the same state. Batches
// are never rejected here, because they are already in the log.
import type { Offset } from '../../base/units.ts'
import { offset } from '../../base/units.ts'
import type { AbortedList } from './aborted.ts'
import * as header from '../../record/header.ts'
import { markerOf } from './marker.ts'
import { Lineage } from './lineage.ts'
import type { ProducerBatch } from './producers.ts'
import { Producers } from './producers.ts'

/** Maximum number of producers tracked per partition. Idle producers are evicted first. */
export const PRODUCERS_MAX = 10_000

/** State derived from one partition's batches. */
export class PartitionState {
  producers: Producers
  lineage: Lineage
  readonly #batch: ProducerBatch = {
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    lastOffsetDelta: 0,
    transactional: false,
    maxTimestamp: -1,
  }

  constructor(expirationMs: number) {
    this.producers = new Producers({ producersMax: PRODUCERS_MAX, expirationMs })
    this.lineage = new Lineage()
  }

  /** Applies the batch `bytes[at, at + length)`. An abort marker adds an entry to `aborted`. */
  apply(bytes: Uint8Array, at: number, length: number, nowMs: number, aborted: AbortedList): void {
    const base = header.uncheckedBaseOffset(bytes, at)
    const epoch = header.leaderEpoch(bytes, at)
    const latest = this.lineage.latestEpoch
    if (latest === null || epoch > latest) this.lineage.append(epoch, base)
    const producerId = header.uncheckedProducerId(bytes, at)
    if (producerId < 0) return
    const attributes = header.attributes(bytes, at)
    if ((attributes & header.Attribute.control) !== 0) {
      const marker = markerOf(bytes, at, at + length)
      if (marker === null) return
      const span = this.producers.complete(
        { ...marker, producerId, producerEpoch: header.producerEpoch(bytes, at) },
        base,
        header.uncheckedMaxTimestamp(bytes, at),
        nowMs,
      )
      if (span !== null) aborted.push(span)
      return
    }
    const batch = this.#batch
    batch.producerId = producerId
    batch.producerEpoch = header.producerEpoch(bytes, at)
    batch.baseSequence = header.baseSequence(bytes, at)
    batch.lastOffsetDelta = header.lastOffsetDelta(bytes, at)
    batch.transactional = (attributes & header.Attribute.transactional) !== 0
    batch.maxTimestamp = header.uncheckedMaxTimestamp(bytes, at)
    this.producers.update(batch, base, nowMs)
  }

  /** Drops the leader epochs below the new log start offset. */
  truncateFront(start: Offset): void {
    this.lineage.truncateFromStart(start)
  }

  /** Returns the last stable offset for the given high watermark. */
  lastStable(highWatermark: Offset): Offset {
    const unstable = this.producers.firstUnstable(highWatermark)
    return unstable === null ? highWatermark : offset(Math.min(unstable, highWatermark))
  }
}
