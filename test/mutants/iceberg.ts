// Deliberate bugs in the history of an Iceberg table, in its rollback and in its rebuild. The
// stories of test/services/iceberg must find each.
import type { Mutant } from './load.ts'

type Story = 'upkeep' | 'rollback' | 'rebuild'

const row = (story: Story, file: string, find: string, replace: string) =>
  [story, [{ file: `src/${file}.ts`, find, replace }]] as const

/** The story that finds each mutant, and its edits. */
export const ICEBERG_MUTANTS: Readonly<Record<string, readonly [Story, Mutant]>> = {
  'no-deleted-entries': row(
    'upkeep',
    'services/iceberg/core/table',
    '(gone, Status.DELETED',
    '([], Status.DELETED',
  ),
  'no-resting-place': row(
    'upkeep',
    'services/iceberg/core/writer',
    "change.operation !== 'append'",
    'false',
  ),
  'rollback-keeps-offsets': row(
    'rollback',
    'services/iceberg/core/rollback',
    'Math.min(next, stables[at] ?? 0)',
    'next',
  ),
  'rollback-appends-again': row(
    'rollback',
    'services/iceberg/broker/task',
    "repeats ? 'overwrite' : 'append'",
    "'append'",
  ),
  'rollback-hides-new-rows': row(
    'rollback',
    'services/iceberg/broker/records',
    'base >= limit',
    'false',
  ),
  'rebuild-ends-early': row(
    'rebuild',
    'services/iceberg/broker/task',
    ' || records.failure !== null || isBehind) return\n    if (!mayLose)',
    ') return\n    if (false)',
  ),
  'rebuild-is-swept': row('rebuild', 'services/iceberg/core/writer', ', this.staged?.[name]]', ']'),
  'rebuild-drops-old-files': row(
    'rebuild',
    'services/iceberg/core/writer',
    'readableOf(this.tables[name].metadata)))',
    '[]))',
  ),
}
