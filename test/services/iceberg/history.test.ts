// A stream gets each row once through upkeep, a rollback and a rebuild, and the checks can fail.
import { expect, test } from 'vitest'
import { ICEBERG_MUTANTS } from '../../mutants/iceberg.ts'
import { loadMutant } from '../../mutants/load.ts'
import * as stories from './stories.ts'

const PATIENT = { timeout: 120_000 }

test.for(Object.entries(stories))('A stream follows a table through %s', PATIENT, ([, story]) =>
  story(),
)

test.for(Object.entries(ICEBERG_MUTANTS))(
  'A story finds %s',
  PATIENT,
  async ([, [name, edits]]) => {
    const mutant = await loadMutant<typeof stories>('test/services/iceberg/stories.ts', edits)
    await expect(mutant[name]()).rejects.toThrow(
      /A (summary|stream|snapshot|query) |Streams|Readers|The table/,
    )
  },
)
