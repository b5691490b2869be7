// Runs the simulation of tables, and tests its checker. TABLE_SEEDS=200 runs more seeds with more
// faults, from TABLE_SEED on.
import { expect, test } from 'vitest'
import { ABSENT } from '../../../src/services/tables/ports/tables.ts'
import { type Step, violationOf } from './revisions.ts'
import { simulateTables } from './simulation.ts'

const FIRST_SEED = Number(process.env['TABLE_SEED'] ?? 1)
const SEEDS = Number(process.env['TABLE_SEEDS'] ?? 1)
const ROUNDS = 'TABLE_SEEDS' in process.env ? 7 : 2

test.each(Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at))(
  'A table is linearizable under the faults of seed %i',
  async (seed) => expect(await simulateTables(seed, 'linearizable', ROUNDS)).toEqual([]),
  600_000,
)

test('Reads from any replica are not linearizable', async () => {
  let found = ''
  // Most seeds let a read meet a replica that lags.
  for (let seed = 1; seed <= 8 && found === ''; seed++)
    found = (await simulateTables(seed, 'any', 1)).join()
  expect(found).toContain('A read misses version')
}, 120_000)

test.each<[string, Partial<Step>[]]>([
  ['A read misses version 2', [{ kind: 'read', revision: 1, value: 'a' }]],
  ['A read misses version 2', [{ kind: 'read', revision: ABSENT }]],
  ['not written', [{ kind: 'read', revision: 3, value: 'c' }]],
  ['Two writes', [{ revision: 2 }]],
  ['ignores its condition', [{ revision: 3, ifRevision: 1 }]],
  ['ignores its condition', [{ revision: 3, ifRevision: ABSENT }]],
  ['ignores its condition', [{ ifRevision: 1 }, { revision: 4, ifRevision: 3 }]],
  [
    'ignores its condition',
    [{ ifRevision: 2 }, { revision: 4, ifRevision: 3 }, { revision: 5, ifRevision: 3 }],
  ],
  [
    'A read misses version 3.5',
    [
      { revision: 3, value: 'c', expiresAt: 0 },
      { kind: 'read', revision: ABSENT },
      { kind: 'read', revision: 3, value: 'c' },
    ],
  ],
])('violationOf() finds: %s', (violation, steps) => {
  const history = [{ revision: 1, value: 'a' }, { revision: 2, value: 'b' }, ...steps].map(
    (step, at): Step => ({ kind: 'put', revision: null, invokedAt: at, completedAt: at, ...step }),
  )
  expect(violationOf(history.slice(0, -1))).toBeNull()
  expect(violationOf(history)).toContain(violation)
})
