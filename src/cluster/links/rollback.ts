// Asks the writer of a topic's Iceberg tables to remove the rows that a rewind takes back. It uses
// the rollback of a restore. The rows of the transactions that are open at the new end must go too.
// If no parting tells where those began, the writer reads the whole partition again.
import { nextStamp } from '../decision.ts'
import { icebergMark, icebergRollback } from '../iceberg-rules.ts'
import { PROPERTY_OWNER, type ClusterImage, type TopicImage } from '../image.ts'
import { valueRecord } from '../json-values.ts'
import type { MetadataRecord } from '../records.ts'
import type { Parting } from './state.ts'

/** Returns the record that adds `rewinds` to the pending rollback, if the topic has tables. */
export function rollbackRecords(
  image: ClusterImage,
  { id, partitions }: TopicImage,
  rewinds: readonly (readonly [index: number, end: number])[],
  parting: Parting | undefined,
): MetadataRecord[] {
  if (rewinds.length === 0 || image.property(icebergMark(id)) === undefined) return []
  const name = icebergRollback(id)
  const pending = JSON.parse(image.property(name) ?? '{}') as {
    ends?: number[]
    stables?: number[]
    version?: number
  }
  const all = Array.from(partitions.keys(), () => Number.MAX_SAFE_INTEGER)
  const { ends = [...all], stables = all } = pending
  for (const [index, end] of rewinds) {
    const stable = parting?.ends[index] === end ? parting.stables[index] : 0
    ends[index] = Math.min(ends[index] ?? 0, end)
    stables[index] = Math.min(stables[index] ?? 0, stable ?? 0, end)
  }
  // The version keeps a writer from clearing an equal, but later, request.
  const version = nextStamp(image, pending.version)
  const rollback = { generation: 0, ...pending, ends, stables, version }
  return [valueRecord(PROPERTY_OWNER, name, rollback)]
}
