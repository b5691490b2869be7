// Runs the contract of the index on a thread with files, plain and encrypted, on any runtime. One
// connection for two indexes makes each of them close and open often.
import type { TableEngine, TableIndex } from '../../../../src/services/tables/ports/table-index.ts'
import { tableIndexContract } from '../../../contract/table-index.ts'
import { threadEngine } from './thread-engine.ts'

const [folder = '', runs = '1'] = process.argv.slice(2)

for (const key of [null, new Uint8Array(32)]) {
  const engine = threadEngine({ folder, bootId: 'boot', key }, { connectionsMax: 1 })
  const opened: Promise<TableIndex>[] = []
  // A thread takes long to start, so a restart only closes the indexes.
  const shared: TableEngine = {
    open: (name) => (opened[opened.length] = engine.open(name)),
    keepOnly: (names) => engine.keepOnly(names),
    async close() {
      for (const index of await Promise.all(opened.splice(0))) await index.close()
    },
  }
  const options = { numRuns: Number(runs), seed: 3, endOnFailure: true }
  await tableIndexContract({ start: () => shared }, options).finally(() => engine.close())
}
console.log('ok')
