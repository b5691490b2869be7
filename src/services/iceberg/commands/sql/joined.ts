// Gives a query one column for each field. The view joins columns of primitive types. After other
// changes the records are converted again, from the columns that a rebuild starts with. If the log
// lacks them, the view joins what it can.
import type { Columns } from '../../core/format/columns.ts'
import { readTables } from '../../core/reader.ts'
import {
  columnsForRebuild,
  doubtfulFields,
  doubtfulTypes,
  olderRows,
  splitFields,
} from '../../core/rows/review.ts'
import type { Sources, TopicFiles } from './files.ts'
import type { Topic } from './logs.ts'

/** Joined structs can show further splits inside them. */
const ROUNDS_MAX = 3

/** Says why the values of `fields` may be wrong in the files that were gathered. */
export function doubtsOf(columns: Columns, fields: readonly string[] | null): string[] {
  const older = fields?.length === 0 ? [] : olderRows(columns)
  return [
    ...older.map((text) => `${text}; rebuild the table`),
    ...(fields?.length === 0 ? [] : doubtfulTypes(columns)),
    ...splitFields(columns, fields, ['plain', 'nested']),
    ...doubtfulFields(columns, fields),
  ]
}

/** Whether the log reaches as far as the table. An archive may not. */
async function hasTableRecords({ logs, store }: Sources, topic: Topic): Promise<boolean> {
  const ends = (store && (await readTables(store, topic.id)))?.topics.nextOffsets ?? []
  const ranges = await Promise.all(ends.map((_, partition) => logs.range(topic, partition, null)))
  return ranges.every(({ to }, partition) => to >= (ends[partition] ?? 0))
}

/** Gathers a topic's files, and again without its table if one of `fields` is split. */
export async function gatherJoined(
  sources: Sources,
  topic: Topic,
  fields: readonly string[] | null,
  gather: (sources: Sources, first?: Columns) => Promise<TopicFiles>,
): Promise<TopicFiles> {
  let files = await gather(sources)
  for (let round = 0; round < ROUNDS_MAX; round++) {
    if (splitFields(files.columns, fields, ['plain']).length === 0) break
    if (round === 0 && !(await hasTableRecords(sources, topic))) break
    files = await gather({ ...sources, store: null }, columnsForRebuild(files.columns))
  }
  return files
}
