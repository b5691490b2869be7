// Takes a topic's tables back to the offsets of a restored log. One commit removes the later rows
// and lowers the next offsets, so the tables are consistent before and after it. The writer then
// adds what the log has from there on. Going back too far therefore costs only time. Rows that
// return do so in an overwrite, because streams have had them.
//
// Rows beyond the log's end are first copied to a folder that no sweep touches. A tagged snapshot
// would also keep all earlier rows, beyond their retention.
import { icebergPrefix } from '../../../tier/keys.ts'
import { COMPACTED, REPEATS, epochsOf, nextOffsetsOf, repeatsOf } from './format/metadata.ts'
import { TABLES, damaged, type TableName } from './head.ts'
import type { BuiltFile } from './parquet/file.ts'
import type { RewriteJob, Rewritten } from './parquet/rewrite.ts'
import { keyOfPath } from './reader.ts'
import type { Change, Place } from './table.ts'
import type { KnownFile } from './upkeep.ts'
import type { TableWriter } from './writer.ts'

/** The state of a restored topic. Offsets are by partition, and 0 for a missing one. */
export interface Rollback {
  /**
   * The cluster's restore count, or the wall time of a departure. It is 0 for a link's rewind,
   * which sets rows aside only in a compacted topic.
   */
  readonly generation: number
  /** The exclusive ends of the restored records. */
  readonly ends: readonly number[]
  /** The starts of the transactions that were open there. The restored log aborts those. */
  readonly stables: readonly number[]
}

/** Dependencies of `rollBack`. */
export interface RollbackDeps extends Place {
  /** Whether the topic is compacted now. The table knows if it was before. */
  readonly isCompacted: boolean
  rewrite(job: RewriteJob, views: readonly Uint8Array[]): Rewritten | Promise<Rewritten>
}

/** Key prefix of the rows that one restore has removed from a topic's tables. */
export const asidePrefix = (topicId: string, generation: number): string =>
  `${icebergPrefix(topicId)}aside/${generation}/`

/** Whether a file has a row at or after the offset of its partition. */
export const reaches = ({ origin }: KnownFile, offsets: readonly number[]): boolean =>
  origin.offsets.some(([partition, , last]) => last >= (offsets[partition] ?? 0))

const startsBelow = ({ origin }: KnownFile, offsets: readonly number[]): boolean =>
  origin.offsets.some(([partition, first]) => first < (offsets[partition] ?? 0))

/** Returns a range of a file's rows as a new file, or null if there are none. */
async function rowsOf(
  deps: RollbackDeps,
  { path, day, origin }: KnownFile,
  range: Pick<RewriteJob, 'starts' | 'ends'>,
): Promise<BuiltFile | null> {
  const key = keyOfPath(deps.topicId, path)
  const bytes = (await deps.store.get(key))?.bytes ?? new Uint8Array(0)
  const job = { kind: 'rewrite', day, checksums: [origin.crc32c], ...range } as const
  const result = await deps.rewrite(job, [bytes])
  if ('damagedAt' in result) throw damaged(key)
  return result.file
}

async function* keptOf(
  deps: RollbackDeps,
  files: readonly KnownFile[],
  ends: readonly number[],
): AsyncGenerator<BuiltFile> {
  for (const file of files.filter((each) => startsBelow(each, ends))) {
    const kept = await rowsOf(deps, file, { starts: [], ends })
    if (kept !== null) yield kept
  }
}

/**
 * Rolls both tables back, and returns the number of rows that it has set aside. It fences other
 * writers even if no row has to go. Throws `corrupt` for a damaged file, and like a commit.
 */
export async function rollBack(
  writer: TableWriter,
  deps: RollbackDeps,
  { generation, ends, stables }: Rollback,
): Promise<number> {
  const changes: Partial<Record<TableName, Change>> = {}
  let rowsAside = 0
  // A compacted log cannot bring back replaced values, so all removed rows are set aside.
  const isCompacted = deps.isCompacted || COMPACTED in writer.tables.topics.metadata.properties
  await writer.unstage()
  for (const name of TABLES) {
    const { files, metadata } = writer.tables[name]
    const removed = files.filter((file) => reaches(file, stables))
    const starts = isCompacted ? stables : ends
    for (const file of generation > 0 || isCompacted ? removed : []) {
      const lost = reaches(file, starts) ? await rowsOf(deps, file, { starts }) : null
      if (lost === null) continue
      const fileName = file.path.substring(file.path.lastIndexOf('/'))
      await deps.store.put(asidePrefix(deps.topicId, generation) + name + fileName, lost.content)
      rowsAside += lost.rows
    }
    const before = nextOffsetsOf(metadata)
    const nextOffsets = before.map((next, at) => Math.min(next, stables[at] ?? 0))
    if (removed.length === 0 && nextOffsets.join() === before.join()) continue
    // The restored log may continue with a lower epoch than the lost records had.
    const epochs = epochsOf(metadata).map((epoch, at) =>
      nextOffsets[at] === before[at] ? epoch : -1,
    )
    const streamed = keptOf(deps, removed, stables)
    const repeats = before.map((next, at) =>
      Math.min(Math.max(next, repeatsOf(metadata)[at] ?? 0), ends[at] ?? 0),
    )
    const rest = { nextOffsets, epochs, properties: { [REPEATS]: JSON.stringify(repeats) } }
    changes[name] = { operation: 'overwrite', added: [], streamed, removed, ...rest }
  }
  await writer.commit(changes)
  await writer.hint()
  return rowsAside
}
