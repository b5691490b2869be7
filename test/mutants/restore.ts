// Deliberate bugs in the cut of a restore. The drills of test/simulator/restore must find each.
// The simulator lane checks that.
import type { Edit, Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Edit => ({
  file: `src/${file}.ts`,
  find,
  replace,
})

/** The restore mutants by name. */
export const RESTORE_MUTANTS: Readonly<Record<string, Mutant>> = {
  'restore-to-own-ends': [
    edit('broker/tier/restore-plan', 'cut === null ? Infinity : (position?.end ?? 0)', 'Infinity'),
  ],
  'restore-newest-groups': [edit('broker/tier/restore-plan', 'rewinds ? cut : null', 'null')],
  'restore-newest-queues': [
    edit('broker/tier/restore-plan', 'let waiting = newest', 'let waiting = []'),
  ],
  'restore-without-hold': [
    edit(
      'services/transactions/broker/coordinator',
      'commit ? this.gate.pass(decide) : decide()',
      'decide()',
    ),
  ],
  'restore-without-gap': [
    edit('broker/tier/restore', 'await beginEmpty(ports, { topicId, index }, gaps)', '0'),
  ],
  'restore-after-compaction': [edit('broker/moments/participant', 'limitOf(log)', 'Infinity')],
}
