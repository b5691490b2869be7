// Finds a row that a rebuild would turn into a dead letter, as after the deletion of its schema.
// It compares offsets, because a rebuild can also turn as many dead letters into rows.
import { nextOffsetsOf } from '../core/format/metadata.ts'
import type { JobRunner } from '../core/jobs.ts'
import { keyOfPath } from '../core/reader.ts'
import type { Refusal } from '../core/rows/convert.ts'
import type { Place } from '../core/table.ts'
import type { Tables } from '../core/writer.ts'

/** Returns the first of `refusals` that is a row of `tables`. */
export async function lostRow(
  refusals: readonly Refusal[],
  tables: Tables,
  { store, topicId }: Place,
  jobs: JobRunner,
): Promise<Refusal | undefined> {
  const ends = nextOffsetsOf(tables.topics.metadata)
  const known = refusals.filter(({ partition, offset }) => offset < (ends[partition] ?? 0))
  const lost = new Map(known.map((each) => [`${each.partition} ${each.offset}`, each]))
  const byPartition = Map.groupBy(known, ({ partition }) => partition)
  for (const { path, origin } of tables.dead_letters.files) {
    const near = origin.offsets.flatMap(([partition, first, last]) => {
      const own = byPartition.get(partition) ?? []
      if (last < (own[0]?.offset ?? Infinity) || first > (own.at(-1)?.offset ?? 0)) return []
      return own.filter(({ offset }) => offset >= first && offset <= last)
    })
    if (near.length === 0) continue
    const places = new Set(near.map(({ partition, offset }) => `${partition} ${offset}`))
    const bytes = (await store.get(keyOfPath(topicId, path)))?.bytes ?? new Uint8Array(0)
    const found = await jobs.run({ kind: 'search', checksum: origin.crc32c, places }, [bytes])
    // The comparison reports a damaged file.
    for (const place of found ?? places) lost.delete(place)
  }
  return lost.values().next().value
}
