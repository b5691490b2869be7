// Reads how far a queue group has come in its partitions: the start offset from the share
// coordinator, and the lag from the partition's leader (KIP-1226).
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import type { ClusterLog } from '../../../../broker/cluster-log/cluster-log.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import { UNCOMMITTED, type Bounds } from '../../../../ports/upstream.ts'
import { Step } from '../../core/state/shard.ts'
import type { QueuePartitionKey } from '../../ports/state.ts'
import { CONCURRENCY, requireCoordinator, type QueueStateClient } from './client.ts'

/** A queue partition's progress. The offset and the lag are -1 if they are unknown. */
export interface Progress {
  readonly startOffset: number
  readonly leaderEpoch: number
  /** The offsets from `startOffset` to the high watermark that are not done. */
  readonly lag: number
}

/** Returns the offsets of a partition, or null if its leader is unavailable. */
export const boundsOf = (log: ClusterLog, { topicId, partition }: Target): Promise<Bounds | null> =>
  log.bounds({ topicId, partition }, UNCOMMITTED).catch((error: unknown) => {
    if (error instanceof KafkaError || error instanceof OperatingError) return null
    throw error
  })

/** Returns the progress of each key. Throws a KafkaError if a queue coordinator is unavailable. */
export async function readProgress(
  { client, log }: { readonly client: QueueStateClient; readonly log: ClusterLog },
  keys: readonly QueuePartitionKey[],
): Promise<Progress[]> {
  const found: Progress[] = []
  await forEachConcurrent([...keys.entries()], CONCURRENCY, async ([at, key]) => {
    const state = await client.run(Step.SUMMARY, key)
    requireCoordinator(state.code)
    const { startOffset, deliveryCompleteCount: done } = state
    const bounds = startOffset === -1 || done === -1 ? null : await boundsOf(log, key)
    found[at] = {
      startOffset,
      leaderEpoch: state.code === ErrorCode.NONE ? state.leaderEpoch : 0,
      lag: bounds === null ? -1 : Math.max(0, bounds.end - startOffset - done),
    }
  })
  return found
}
