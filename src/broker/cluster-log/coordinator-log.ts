// Implements a coordinator's log on the partitions of its topic that this broker leads. Appends
// resolve once acknowledged. Reads run to the high watermark. Trimming deletes rewritten records.
//
// As in Kafka, lost leadership (`fenced`) reaches clients as NOT_COORDINATOR. Too few replicas and
// timeouts (`retry`) reach them as COORDINATOR_NOT_AVAILABLE.
import { concatBytes } from '../../base/bytes.ts'
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import { MiB, offset } from '../../base/units.ts'
import type { Settings } from '../../config/settings.ts'
import type { CoordinatorLog } from '../../coordinator/options.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Partition } from '../../replication/partition.ts'
import { leaderLookup } from '../partitions/leader-lookup.ts'
import type { Partitions } from '../partitions/partitions.ts'

/** Dependencies of a coordinator's log. */
export interface CoordinatorLogDeps {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly settings: Settings
}

/** Creates the log of the coordinator that owns topic `name`. */
export function coordinatorLog(
  { partitions, clock, settings }: CoordinatorLogDeps,
  name: string,
): CoordinatorLog {
  const notLeading = (index: number): OperatingError =>
    new OperatingError('fenced', `Partition ${index} of ${name} is not led here`)
  const toError = (code: number): OperatingError =>
    new OperatingError(
      code === ErrorCode.NOT_LEADER_OR_FOLLOWER ? 'fenced' : 'retry',
      `Cannot append to ${name}: ${errorName(code)}`,
    )
  /** Picks the leader before waiting. A later one may have records that the caller lacks. */
  const currentLeader = async (index: number): Promise<Partition> => {
    const leader = partitions.byName(name)?.leaders[index]
    if (leader === undefined) throw notLeading(index)
    await leader.pending
    return leader
  }
  return {
    batchBytesMax: () =>
      settings.topic(partitions.image().topicByName(name)?.configs ?? new Map()).messageBytesMax,
    async append(index, batch, epoch) {
      const described = partitions.image().topicByName(name)?.partitions.get(index)
      if (described?.leaderEpoch !== epoch) throw notLeading(index)
      const leader = await currentLeader(index)
      const { code, baseOffset, endOffset } = leader.appendOwn(batch)
      if (code !== 0) throw toError(code)
      const deadlineMs = clock.monotonicMs() + settings.broker.offsetsCommitTimeoutMs
      const ackCode = await new Promise<number>((resolve) =>
        leader.acknowledged(endOffset, deadlineMs, resolve),
      )
      if (ackCode !== 0) throw toError(ackCode)
      return { offset: baseOffset }
    },
    async trim(index, before) {
      await (await currentLeader(index)).deleteRecords(offset(before))
    },
    async *read(index) {
      const leader = await leaderLookup(partitions).byName(name, index)
      if (leader === ErrorCode.KAFKA_STORAGE_ERROR) {
        throw new OperatingError('corrupt', `Cannot open the log of ${name}-${index}`)
      }
      // Until the epoch opens, the log may lack committed records.
      if (typeof leader === 'number' || !leader.isOpen) throw notLeading(index)
      const { logStart, highWatermark: end, logEnd } = leader.offsets
      // A timed-out append may still commit. A load would miss a record that a later one sees.
      if (end < logEnd) {
        throw new OperatingError('retry', `Cannot read ${name}-${index} before it is settled`)
      }
      for (let at = logStart; at < end;) {
        const read = await leader.read(at, { maxBytes: MiB, atLeastOne: true, isolation: 0 })
        try {
          if (!leader.isOpen) throw notLeading(index)
          if (read.code !== 0) throw toError(read.code)
          if (read.bytes === 0) return
          yield concatBytes(read.parts)
          at = read.nextOffset
        } finally {
          read.release()
        }
      }
    },
  }
}
