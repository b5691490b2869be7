// Deliberate bugs in the cut of a restore. The drills of test/simulator/restore must find each.
// The simulator lane checks that.
import type { Edit, Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Edit => ({
  file: `src/broker/${file}.ts`,
  find,
  replace,
})

/** The restore mutants by name. */
export const RESTORE_MUTANTS: Readonly<Record<string, Mutant>> = {
  'restore-to-own-ends': [
    edit('tier/restore-plan', 'cut === null ? Infinity : (position?.end ?? 0)', 'Infinity'),
  ],
  'restore-newest-groups': [edit('tier/restore-plan', 'rewinds ? cut : null', 'null')],
  'restore-newest-queues': [edit('tier/restore-plan', 'let waiting = newest', 'let waiting = []')],
  'restore-without-hold': [
    edit('transactions/coordinator', 'commit ? this.gate.pass(decide) : decide()', 'decide()'),
  ],
  'restore-without-gap': [
    edit('tier/restore', 'await beginEmpty(ports, { topicId, index }, gaps)', '0'),
  ],
  'restore-after-compaction': [edit('moments/participant', 'limitOf(log)', 'Infinity')],
}
