// The real engine of the tables, with its host on the caller's thread and clock.
import { memoryFiles } from '../../src/platform/tables/sqlite.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { RecordTools } from '../../src/record/section.ts'
import { IndexEngine } from '../../src/services/tables/core/index/engine.ts'
import { IndexHost, type HOST_LIMITS } from '../../src/services/tables/core/index/host.ts'
import type { SqlFiles } from '../../src/services/tables/ports/sql.ts'
import type { TableEngine } from '../../src/services/tables/ports/table-index.ts'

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
