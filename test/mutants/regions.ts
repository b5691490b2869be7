// Deliberate bugs in links. The drills of test/simulator/regions must find each. The simulator
// lane checks that.
import type { Edit, Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Edit => ({
  file: `src/services/links/${file}.ts`,
  find,
  replace,
})

const CUTOVER = 'broker/steward/cutover'

/** The mutants of links by name. */
export const REGION_MUTANTS: Readonly<Record<string, Mutant>> = {
  'failover-without-cut': [edit(CUTOVER, '(cuts ? mirrors : [])', '[]')],
  'groups-ahead-of-cut': [edit(CUTOVER, 'one.offset < end ?', 'one.batches ?')],
  'queues-ahead-of-cut': [
    edit(CUTOVER, 'one.offset < end ?', '!one.batches && one.offset < end ?'),
  ],
  'failover-without-gap': [edit(CUTOVER, 'reports.map(gapEndOf)', 'ends')],
  'failover-keeps-producer-ids': [edit(CUTOVER, '    producerIdMax,\n', '')],
  'promotion-without-fence': [
    edit('broker/steward/watcher', "await this.#fence('fence', topics)", '[]'),
  ],
  'reversal-without-saving': [
    edit('broker/copy/endings', 'loss === null ||', 'loss === null || request.isExact ||'),
  ],
  'mirror-without-probe': [
    edit('broker/copy/mirror', '!agrees(this.#probe, batch, rules.compacted, gapEnd)', 'false'),
  ],
}
