// Looks for the record of an event that a sender has repeated. Senders repeat events to mend a
// loss, and `tier skip` gives records up without a word to their leader, whose memory outlasts
// them. Only a read shows that. A record on the leader's own disk needs none.
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { UNCOMMITTED } from '../../../ports/upstream.ts'
import { baseOffset, recordCount } from '../../../record/header.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { Partition } from '../../../replication/partition.ts'

/** Some senders wait only three seconds. */
const READ_MS = 1_500

/** Why a record is missing. Unless it `isLost`, it may be back, or was removed on purpose. */
export interface Missing {
  readonly isLost: boolean
  readonly why: string
}

/** Returns null if the log still has the committed record at `from`. */
export async function findMissing(
  { log, partitions, ports }: Pick<Shared, 'log' | 'partitions' | 'ports'>,
  { topicId, index: partition, log: own, rules }: Partition,
  from: number,
): Promise<Missing | null> {
  if (from < own.logStart) return { isLost: false, why: 'the first record is deleted' }
  if (from >= own.localStart && partitions.byId(topicId)?.storage === 'disk') return null
  const call = { ...UNCOMMITTED, deadlineMs: ports.clock.monotonicMs() + READ_MS }
  try {
    const read = await log.read({ topicId, partition }, { from, bytesMax: 1, waitMs: 0 }, call)
    const [batch] = read.parts
    const isThere = batch !== undefined && baseOffset(batch, 0) <= from && recordCount(batch, 0) > 0
    read.release()
    if (isThere) return null
    const isLost = read.nextOffset > from && !rules.compacted
    return { isLost, why: `the first record is ${isLost ? 'lost' : 'compacted or lost'}` }
  } catch (error) {
    if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
    return { isLost: false, why: error.message }
  }
}
