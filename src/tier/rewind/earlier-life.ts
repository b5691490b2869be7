// A restore sees one store. Another may have later records of the earlier life, at the offsets that
// are now the restore's gap. Before a leader overwrites or empties that store, it sets them aside
// there, as the restore has done in its own. `tier export` prints them.
import { OperatingError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { ArchiveReplica } from '../archive-replica.ts'
import { spansGap } from '../bucket/offset-gap.ts'
import { isLost } from '../compacted/past.ts'
import { headKey } from '../keys.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import { readHead } from '../manifest/head.ts'
import { archiveEnd, hasRecordsFrom, type Manifest } from '../manifest/manifest.ts'
import { allEntries, isReferenced, locateOffset } from '../read/locate.ts'
import type { SecondaryContext } from '../tier-context.ts'
import { setAside, viewOf } from './aside.ts'

/** Ends the warning about the records of another store. */
export const SET_ASIDE: string =
  'that the restore lacked. They are set aside there for "tier export". A transaction that was ' +
  'open at the restored end keeps its first records in the log, as aborted'

/** Sets aside the records of `replica` that the restores have left out. It can repeat. */
export async function saveEarlierLife(
  context: SecondaryContext,
  replica: ArchiveReplica,
  primary: ArchiveReplica,
): Promise<void> {
  const { store, owner } = replica
  const [old, now] = [await replica.peek(), await primary.archive.load()]
  if (old === null || old.generation >= now.generation) return
  const hasGap = (part: Pick<SegmentEntry, 'base' | 'end' | 'recordCount'>): boolean =>
    spansGap(part.end - part.base - part.recordCount) &&
    part.end > Math.max(old.logStart, now.logStart) &&
    hasRecordsFrom(old, part.base)
  const entries = await allEntries({ ...now, pages: now.pages.filter(hasGap) }, primary.loadPage)
  let from = isAddedAgain(now) && hasRecordsFrom(old, old.logStart) ? old.logStart : null
  for (const gap of entries.filter((one) => one.recordCount === 0 && hasGap(one)))
    from ??= (await isReferenced(old, entryKey(owner, gap), replica.loadPage)) ? null : gap.base
  if (from === null) return
  const aside = { ...owner, restore: old.generation + 1, end: from, from }
  for (const one of [primary.store, store])
    if (await reachesEndOf(old, context, viewOf(one, aside))) return
  const { topicName: topic, partition } = owner
  await setAside({ ...context, store }, old, aside).catch((error: unknown) => {
    if (!(error instanceof OperatingError) || !isLost(error)) throw error
    const skip = `"stratalog tier skip ${topic} --partition ${partition} --store URL --dry-run"`
    const text = `Cannot set aside later records of ${replica.name}: ${error.message}`
    throw new OperatingError(error.kind, `${text}; see ${skip}`, error)
  })
  context.log('warn', 'restore warning', { about: `${replica.name} has records ${SET_ASIDE}` })
}

/** A partition that the restored snapshot lacked has no gap, and so uses its offsets again. */
export const isAddedAgain = (later: Manifest): boolean => !spansGap(archiveEnd(later))

/** Whether the archive in `store` has the last offset of `old`, and not a later gap instead. */
async function reachesEndOf(
  old: Manifest,
  { crypto, pages }: SecondaryContext,
  store: ObjectStore,
): Promise<boolean> {
  const found = await store.get(headKey(old))
  if (found === null) return false
  const head = readHead(crypto, headKey(old), old, found.bytes)
  const end = archiveEnd(old)
  const last = await locateOffset(head, offset(end - 1), (ref) => pages.load(store, old, ref))
  return last !== null && (last.recordCount > 0 || last.end === end)
}
