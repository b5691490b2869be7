// Finds archives that have lost their head. A reader and a restore take those for empty.
import type { Clock } from '../../ports/clock.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { hasObjects, listUnordered } from '../bucket/bulk-operations.ts'
import { goneKey, headKey, partitionPrefix, topicPrefix, type ArchiveIdentity } from '../keys.ts'
import type { AuditFinding } from './audit-partition.ts'

/** A partition's first head follows its first segments within this time. */
const FIRST_UPLOAD_MS = 60_000

/** Audits those partitions of one topic for which no head was found. */
export async function* auditHeadless(
  { store, clock }: { readonly store: ObjectStore; readonly clock: Clock },
  partitions: readonly ArchiveIdentity[],
): AsyncGenerator<AuditFinding, void, undefined> {
  const topicId = partitions[0]?.topicId
  if (topicId === undefined || !(await hasObjects(store, topicPrefix(topicId)))) return
  for (const identity of partitions) {
    let [count, newestMs] = [0, 0]
    for await (const { modifiedMs } of listUnordered(store, `${partitionPrefix(identity)}seg/`))
      [count, newestMs] = [count + 1, Math.max(newestMs, modifiedMs)]
    if (count === 0 || clock.wallMs() - newestMs < FIRST_UPLOAD_MS) continue
    const key = headKey(identity)
    if ((await store.head(key)) !== null || (await store.head(goneKey(topicId))) !== null) continue
    const text = `${count} segment(s) need it; see "stratalog tier recover --store URL --dry-run"`
    yield { fault: 'missing', key, text }
  }
}
