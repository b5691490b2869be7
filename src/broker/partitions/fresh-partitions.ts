// The partitions for which no earlier process of this broker can have acknowledged anything. An
// empty replica of such a partition has lost nothing, so it counts in a seal.
//
// The proof comes from the metadata log alone, because a disk may be an undetected older copy. A
// fenced broker accepts no stream into an empty replica. A partition is therefore fresh if no
// earlier process has been unfenced since its creation.
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'

/** Follows the metadata from the start of a process, including its replay and catch-up. */
export class FreshPartitions {
  readonly #self: { readonly id: number; readonly incarnation: string }
  /** For each topic id, the index from which its partitions are fresh. */
  readonly #firstIndexes = new Map<string, number>()

  constructor(self: { readonly id: number; readonly incarnation: string }) {
    this.#self = self
  }

  has({ topicId, index }: PartitionIdentity): boolean {
    return index >= (this.#firstIndexes.get(topicId) ?? Infinity)
  }

  /** Takes the next change. A snapshot may hide a period in which the broker was unfenced. */
  apply({ before, image, partitions, removedTopics }: ImageDelta, isSnapshot: boolean): void {
    const { id, incarnation } = this.#self
    const isRegistered = before.broker(id)?.incarnation === incarnation
    if (!isRegistered && (isSnapshot || before.isLive(id) || image.isLive(id)))
      return this.#firstIndexes.clear()
    for (const topic of removedTopics) this.#firstIndexes.delete(topic.id)
    for (const { topicId, index } of partitions) {
      if (!this.#firstIndexes.has(topicId) && before.partition(topicId, index) === undefined)
        this.#firstIndexes.set(topicId, index)
    }
  }
}
