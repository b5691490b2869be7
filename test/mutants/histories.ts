// Deliberate bugs in the rule that every object belongs to one history. The drills of
// test/simulator/histories must find each. The simulator lane checks that.
import type { Edit, Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Edit => ({
  file: `src/${file}.ts`,
  find,
  replace,
})

const SWEEPER = 'services/diskless/broker/collection/sweeper'

/** The mutants by name. */
export const HISTORY_MUTANTS: Readonly<Record<string, Mutant>> = {
  'history-ignores-mark': [
    edit('tier/bucket/history-mark', 'entry.token === token && sequence <= entry.sequence', 'true'),
  ],
  'history-without-challenge': [
    edit('broker/history/history', 'const mayRun = !', 'const mayRun = false && !'),
  ],
  'history-trusts-sequences': [edit('tier/bucket/history-mark', 'entry.token === token &&', '')],
  'history-writes-while-ahead': [
    edit('broker/partitions/topic-rules', 'if (rules.readOnly ||', 'if (true ||'),
  ],
  'history-trusts-offsets': [edit('tier/manifest/departure', 'if (from >= end) return', 'return')],
  'history-without-doubt': [
    edit('broker/history/history', 'if (!hasStopped && !this.#isAdmitted)', 'if (false)'),
  ],
  'history-trusts-restart': [
    edit('services/diskless/broker/forks', 'if (!this.#isUnproven) return', 'return'),
  ],
  'history-without-coverage': [edit(SWEEPER, 'size === coverage.sizeOf(key)', 'true')],
  'history-trusts-any-order': [
    edit('services/diskless/core/proof', 'last !== undefined && epochs.length > 0', 'false'),
  ],
  'history-trusts-one-clock': [edit(SWEEPER, 'if (!objects.some(isExpired)) return', 'return')],
  'history-forgets-tail': [
    edit(
      'services/diskless/broker/forks',
      'manifest !== head && supersedes',
      'false && supersedes',
    ),
  ],
  'history-adopts-blindly': [edit('broker/history/adoption', 'isProven ||', 'true ||')],
  'history-adopts-without-fork': [
    edit('replication/core/takeover', '(assignment.forkEpoch ?? -1)', '-1'),
  ],
  'history-table-keeps-rows': [
    edit('services/iceberg/broker/task', 'if (movesBack && (', 'if (false && ('),
  ],
  'history-drains-while-ahead': [
    edit('broker/tier/intake-drains', 'if (!bucket.claimed) return', 'if (false) return'),
    edit('broker/tier/intake-drains', '=> bucket.confirm()', '=> Promise.resolve(true)'),
  ],
}
