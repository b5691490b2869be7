// Lets a leader go on in a bucket that `tier mirror` has filled. The heads there are copies, and
// the leader makes its own the primary. It needs two proofs:
//
// - The bucket has the mark of `tier mirror`. A broker's secondary store has none, and its primary
//   may only be missing from the command line.
// - The copy has all that the leader knows as archived. Those records, or their packs, may have
//   left the disk.
import { OperatingError } from '../../base/errors.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { ArchiveReplica } from '../archive-replica.ts'
import { COPIED_ALL_KEY } from '../keys.ts'
import { archiveEnd, type Manifest } from '../manifest/manifest.ts'
import type { TierContext } from '../tier-context.ts'
import { staleCopy } from '../upload/partition-archive.ts'
import { markLacking } from './lacking.ts'

/** What a leader knows of its archive without a store. */
export interface Archived {
  readonly log: Pick<PartitionLog, 'logStart' | 'localStart' | 'segments'>
  /** The packs of earlier eras are archived. A former follower knows no more than that. */
  readonly floor: number
  /** The cluster's restore count. */
  readonly generation: number | null
  /** The last head that it has seen. */
  readonly known: Manifest | null
}

/** Whether a copy lacks nothing that was archived. A copy's sequence is above its source's. */
export function isComplete(copy: Manifest, archived: Archived): boolean {
  const { generation, known, log, floor } = archived
  const end = archiveEnd(copy)
  const doneEnd = Math.max(end, log.logStart)
  if (copy.generation !== generation || doneEnd < log.localStart) return false
  if (
    log.segments.some(({ base, packed }) => base >= doneEnd && packed && packed.oldestEra < floor)
  )
    return false
  if (known === null || known.nonce === copy.nonce) return true
  return copy.sequence > known.sequence && end >= archiveEnd(known)
}

/** Makes a copy the primary, and returns its new head. Throws without the proofs. */
export async function promoteCopy(
  context: TierContext,
  { archive, owner, store, tierStore }: ArchiveReplica,
  own: Pick<Archived, 'log' | 'known'>,
): Promise<Manifest> {
  const prefix = `Cannot archive ${owner.topicName}-${owner.partition} to ${store.traits.url}`
  if ((await store.head(COPIED_ALL_KEY)) === null) {
    throw new OperatingError(
      'refused',
      `${prefix}: it holds only a copy; also configure the primary store with --store, restore ` +
        'from the copy, or complete it with "stratalog tier mirror --store URL --to URL"',
    )
  }
  if (tierStore.hold !== null || !(await tierStore.confirm())) {
    const reason = tierStore.hold ?? tierStore.fault ?? 'it is not claimed'
    throw new OperatingError('retry', `${prefix} yet: ${reason}`)
  }
  const floor = context.remote?.segments().floor() ?? 0
  const archived = { ...own, floor, generation: context.generation() }
  await archive.refresh()
  const head = await archive.change((copy) =>
    copy.isCopy && isComplete(copy, archived) ? { ...copy, isCopy: false } : null,
  )
  if (head.isCopy) throw staleCopy(owner, store)
  await markLacking(store, owner, false)
  return head
}
