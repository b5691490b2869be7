// Runs a few seeds of the membership simulation in faults.ts.
import { expect, test } from 'vitest'
import { simulateMembership } from './faults.ts'

test.each([1, 2, 4])(
  'one cluster forms and keeps its metadata under faults, seed %i',
  async (seed) => {
    expect(await simulateMembership(seed)).toBeGreaterThan(0)
  },
)
