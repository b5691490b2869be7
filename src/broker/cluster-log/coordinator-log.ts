// Implements a coordinator's log on the partitions of its topic that this broker leads. Appends
// resolve once acknowledged. Reads run to the high watermark. Trimming deletes rewritten records,
// but none of an open transaction.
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
import type { AppendOutcome, Partition } from '../../replication/partition.ts'
import { leaderLookup } from '../partitions/leader-lookup.ts'
import type { Partitions } from '../partitions/partitions.ts'

/** The transactional batches of a coordinator have no sequence numbers. */
const OWN_BATCH = { baseSequence: -1, lastOffsetDelta: 0, transactional: true, maxTimestamp: -1 }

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
  const leaderIn = (index: number, epoch: number): Promise<Partition> => {
    const described = partitions.image().topicByName(name)?.partitions.get(index)
    return described?.leaderEpoch === epoch
      ? currentLeader(index)
      : Promise.reject(notLeading(index))
  }
  const write = async (
    index: number,
    epoch: number,
    append: (leader: Partition) => AppendOutcome,
  ): Promise<{ readonly offset: number }> => {
    const leader = await leaderIn(index, epoch)
    const { code, baseOffset, endOffset } = append(leader)
    if (code !== 0) throw toError(code)
    const deadlineMs = clock.monotonicMs() + settings.broker.offsetsCommitTimeoutMs
    const ackCode = await new Promise<number>((resolve) =>
      leader.acknowledged(endOffset, deadlineMs, resolve),
    )
    if (ackCode !== 0) throw toError(ackCode)
    return { offset: baseOffset }
  }
  return {
    batchBytesMax: () =>
      settings.topic(partitions.image().topicByName(name)?.configs ?? new Map()).messageBytesMax,
    append: (index, batch, epoch) => write(index, epoch, (leader) => leader.appendOwn(batch)),
    appendMarker: (index, marker, epoch) =>
      write(index, epoch, (leader) => leader.appendMarker(marker, marker.transactionVersion)),
    check(index, from) {
      const producers = partitions.byName(name)?.leaders[index]?.log.state.producers
      if (producers === undefined) return ErrorCode.NOT_COORDINATOR
      if ('commit' in from) return producers.checkMarker(from, from.transactionVersion)
      return producers.check({ ...from, ...OWN_BATCH }, false).code
    },
    isIsolated: (index) => partitions.byName(name)?.leaders[index]?.isIsolated === true,
    async confirm(index, epoch) {
      const leader = await leaderIn(index, epoch).catch(() => null)
      // A read waits for slow replicas as long as a write does.
      const untilMs = clock.monotonicMs() + settings.broker.offsetsCommitTimeoutMs
      return leader !== null && leader.confirmEpoch(untilMs)
    },
    async trim(index, before) {
      const leader = await currentLeader(index)
      await leader.deleteRecords(offset(Math.min(before, leader.offsets.lastStable)))
    },
    async *read(index) {
      const leader = await leaderLookup(partitions).byName(name, index)
      if (leader === ErrorCode.KAFKA_STORAGE_ERROR) {
        throw new OperatingError('corrupt', `Cannot open the log of ${name}-${index}`)
      }
      // Until the epoch opens, the log may lack committed records.
      if (typeof leader === 'number' || !leader.isOpen || leader.isIsolated) throw notLeading(index)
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
