// Former faults that the table of test/survival must catch, each in one cell. Its lane checks that.
import { must } from '../../src/base/assert.ts'
import { DIRECTED_MUTANTS } from './directed.ts'
import type { Mutant } from './load.ts'
import { TOUR_MUTANTS } from './tours.ts'

/** A fault, and the cell that shows it. */
export interface SurvivalMutant {
  readonly event: string
  readonly row: string
  readonly edits: Mutant
}

const edit = (file: string, find: string, replace: string): Mutant => [
  { file: `src/${file}.ts`, find, replace },
]

const directed = (name: string): Mutant => must(DIRECTED_MUTANTS[name], 'A mutant').edits

/** The mutants by name. */
export const SURVIVAL_MUTANTS: Readonly<Record<string, SurvivalMutant>> = {
  'diskless-queue-loses-dead-jobs': {
    event: 'restore',
    row: 'Queues',
    edits: edit('cluster/decide/internal-topics', 'if (isDiskless(source))', 'if (false)'),
  },
  'increment-renews-table-ttl': {
    event: 'crash',
    row: 'Tables',
    edits: edit('services/tables/core/decide', 'kept ?? expiresMs', 'expiresMs'),
  },
  'recreated-topic-duplicates-key': {
    event: 'made-anew',
    row: 'Idempotent HTTP writes',
    edits: directed('append-ignores-topic-id'),
  },
  'restore-rejects-sibling-put': {
    event: 'restore',
    row: 'The intake',
    edits: directed('context-loses-its-table'),
  },
  'idempotency-key-forgotten-by-promotion': {
    event: 'promotion',
    row: 'Idempotent HTTP writes',
    edits: must(TOUR_MUTANTS['key-ignores-retry-id'], 'A mutant'),
  },
  'copy-overlooks-packs': {
    event: 'new-bucket',
    row: 'Diskless topics',
    edits: edit(
      'cli/commands/tier/mirror',
      'const isCurrent = image',
      'return; const isCurrent = image',
    ),
  },
}
