// Finds rows that a table must not lose, and rows that it must not keep. It compares offsets,
// because a rebuild can also turn as many dead letters into rows.
import { nextOffsetsOf } from '../core/format/metadata.ts'
import type { JobRunner } from '../core/jobs.ts'
import { keyOfPath } from '../core/reader.ts'
import type { Refusal } from '../core/rows/convert.ts'
import type { Place } from '../core/table.ts'
import type { KnownFile } from '../core/upkeep.ts'
import type { Tables } from '../core/writer.ts'
import type { Read } from './records.ts'

type Position = Pick<Refusal, 'partition' | 'offset'>

const nameOf = ({ partition, offset }: Position): string => `${partition} ${offset}`

/** Tells by name whether a position has a row. It is null if the file that could is damaged. */
async function searched(
  positions: readonly Position[],
  files: readonly KnownFile[],
  { store, topicId }: Place,
  jobs: JobRunner,
): Promise<Map<string, true | null>> {
  const result = new Map<string, true | null>()
  const sorted = positions.toSorted((a, b) => a.offset - b.offset)
  const byPartition = Map.groupBy(sorted, ({ partition }) => partition)
  for (const { path, origin } of files) {
    const near = origin.offsets.flatMap(([partition, first, last]) => {
      const own = byPartition.get(partition) ?? []
      if (last < (own[0]?.offset ?? Infinity) || first > (own.at(-1)?.offset ?? 0)) return []
      return own.filter(({ offset }) => offset >= first && offset <= last)
    })
    if (near.length === 0) continue
    const places = new Set(near.map(nameOf))
    const bytes = (await store.get(keyOfPath(topicId, path)))?.bytes ?? new Uint8Array(0)
    const found = await jobs.run({ kind: 'search', checksum: origin.crc32c, places }, [bytes])
    for (const place of found ?? places) result.set(place, result.get(place) ?? (found && true))
  }
  return result
}

/** Returns the first of `refusals` that is a row of `tables`, as after a schema's deletion. */
export async function lostRow(
  refusals: readonly Refusal[],
  tables: Tables,
  place: Place,
  jobs: JobRunner,
): Promise<Refusal | undefined> {
  const ends = nextOffsetsOf(tables.topics.metadata)
  const known = refusals.filter(({ partition, offset }) => offset < (ends[partition] ?? 0))
  // The comparison reports a damaged file.
  const letters = await searched(known, tables.dead_letters.files, place, jobs)
  return known.find((refusal) => !letters.has(nameOf(refusal)))
}

/**
 * Returns the starts of the aborted transactions of `reads` that have a row in `tables`. The log
 * has then lost their commit.
 */
export async function abortedRows(
  reads: readonly Read[],
  tables: Tables,
  place: Place,
  jobs: JobRunner,
): Promise<Position[]> {
  const starts = reads.flatMap(({ partition, abortedStarts }) =>
    abortedStarts.map((offset) => ({ partition, offset })),
  )
  if (starts.length === 0) return []
  const files = [...tables.topics.files, ...tables.dead_letters.files]
  const rows = await searched(starts, files, place, jobs)
  return starts.filter((start) => rows.get(nameOf(start)) === true)
}
