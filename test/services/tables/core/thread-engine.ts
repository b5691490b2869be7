// The engine of the tables as a broker runs it: on a thread, with files.
import { createClock } from '../../../../src/platform/clock.ts'
import { startThread } from '../../../../src/platform/tables/thread.ts'
import { IndexEngine } from '../../../../src/services/tables/core/index/engine.ts'
import type { HostOptions } from '../../../../src/services/tables/core/index/messages.ts'
import type { SqlFolder } from '../../../../src/services/tables/ports/sql.ts'
import type { TableEngine } from '../../../../src/services/tables/ports/table-index.ts'

const entry = new URL('../../../../src/services/tables/thread.ts', import.meta.url)

export function threadEngine(files: SqlFolder, limits: HostOptions['limits'] = {}): TableEngine {
  const plan = { entry, options: { files, limits }, telemetry: { log: console.error } }
  return new IndexEngine(createClock(), (...listeners) => startThread(plan, ...listeners))
}
