// The real engine of the tables, with its host on the caller's thread and clock.
import { memoryFiles } from '../../src/platform/tables/sqlite.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { SqlFiles } from '../../src/ports/tables/sql.ts'
import type { TableEngine } from '../../src/ports/tables/table-index.ts'
import type { RecordTools } from '../../src/record/section.ts'
import { IndexEngine } from '../../src/table/index/engine.ts'
import { IndexHost, type HOST_LIMITS } from '../../src/table/index/host.ts'

/** Creates an engine. One that gets the `files` of an earlier engine finds its last commits. */
export function inProcessEngine(
  { clock, crypto, compression }: RecordTools & { readonly clock: Clock },
  files: SqlFiles = memoryFiles(),
  limits: Partial<typeof HOST_LIMITS> = {},
): TableEngine {
  return new IndexEngine(clock, (onReplies) => {
    const host = new IndexHost(
      {
        clock,
        crypto,
        compression,
        files,
        post: (replies) => clock.turn(() => onReplies(replies)),
      },
      limits,
    )
    return { post: (calls) => host.receive(calls), close: () => Promise.resolve() }
  })
}
