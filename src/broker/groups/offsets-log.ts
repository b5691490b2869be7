// Implements the group coordinator's log on the partitions of `__consumer_offsets`. Appends resolve
// once acknowledged. Reads run to the high watermark. Trimming deletes records that were rewritten.
//
// As in Kafka, lost leadership (`fenced`) reaches clients as NOT_COORDINATOR. Too few replicas and
// timeouts (`retry`) reach them as COORDINATOR_NOT_AVAILABLE.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import { MiB, offset } from '../../base/units.ts'
import type { CoordinatorLog } from '../../coordinator/options.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Partitions } from '../partitions/partitions.ts'
import { OFFSETS_TOPIC } from '../metadata/topic-creator.ts'
import { concatBytes } from '../../base/bytes.ts'

/** Settings that can change at runtime. */
export interface OffsetsLogSettings {
  /** How long an append waits for its acknowledgement. */
  timeoutMs(): number
  /** See CoordinatorLog. */
  batchBytesMax(): number
}

/** Creates the offsets log over this broker's partitions. */
export const offsetsLog = (
  partitions: Partitions,
  clock: Clock,
  { timeoutMs, batchBytesMax }: OffsetsLogSettings,
): CoordinatorLog => ({
  batchBytesMax,
  append: async (index, batch) => {
    const leader = await currentLeader(partitions, index)
    const { code, baseOffset, endOffset } = leader.appendOwn(batch)
    if (code !== 0) throw toError(code)
    await new Promise<void>((resolve, reject) => {
      leader.acknowledged(endOffset, clock.monotonicMs() + timeoutMs(), (ackCode) => {
        if (ackCode === 0) resolve()
        else reject(toError(ackCode))
      })
    })
    return { offset: baseOffset }
  },
  read: (index) => readAll(partitions, index),
  trim: async (index, before) => {
    const leader = await currentLeader(partitions, index)
    await leader.deleteRecords(offset(before))
  },
})

/** Picks the leader before waiting. A later one may have records that the caller has not loaded. */
async function currentLeader(partitions: Partitions, index: number): Promise<Partition> {
  const leader = partitions.byName(OFFSETS_TOPIC)?.leaders[index]
  if (leader === undefined) throw notLeading(index)
  await leader.pending
  return leader
}

/** Waits briefly for the epoch to open. Until then the log may lack committed records. */
async function openLeader(partitions: Partitions, index: number): Promise<Partition> {
  const topic = partitions.byName(OFFSETS_TOPIC)
  if (topic === null) throw notLeading(index)
  const leader = await partitions.lead(topic, index)
  if (leader?.isOpen === true) return leader
  if (!partitions.isBroken(topic.id, index)) throw notLeading(index)
  throw new OperatingError('corrupt', `Cannot open the log of ${OFFSETS_TOPIC}-${index}`)
}

const notLeading = (index: number): OperatingError =>
  new OperatingError('fenced', `Partition ${index} of ${OFFSETS_TOPIC} is not led here`)

const toError = (code: number): OperatingError =>
  new OperatingError(
    code === ErrorCode.NOT_LEADER_OR_FOLLOWER ? 'fenced' : 'retry',
    `Cannot append to ${OFFSETS_TOPIC}: ${errorName(code)}`,
  )

async function* readAll(partitions: Partitions, index: number): AsyncGenerator<Uint8Array> {
  const leader = await openLeader(partitions, index)
  const { highWatermark: end, logEnd } = leader.offsets
  if (end < logEnd) {
    // A timed-out append may still commit. Loading now would miss a record that a later restart
    // would see.
    throw new OperatingError('retry', `Cannot read ${OFFSETS_TOPIC}-${index} before it is settled`)
  }
  let at = leader.offsets.logStart
  while (at < end) {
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
}
