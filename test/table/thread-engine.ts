// The engine of the tables as a broker runs it: on a thread, with files.
import { createClock } from '../../src/platform/clock.ts'
import { startThread } from '../../src/platform/tables/thread.ts'
import type { SqlFolder } from '../../src/ports/tables/sql.ts'
import type { TableEngine } from '../../src/ports/tables/table-index.ts'
import { IndexEngine } from '../../src/table/index/engine.ts'
import type { HostOptions } from '../../src/table/index/messages.ts'

const entry = new URL('../../src/table-thread.ts', import.meta.url)

export function threadEngine(files: SqlFolder, limits: HostOptions['limits'] = {}): TableEngine {
  const plan = { entry, options: { files, limits }, telemetry: { log: console.error } }
  return new IndexEngine(createClock(), (...listeners) => startThread(plan, ...listeners))
}
