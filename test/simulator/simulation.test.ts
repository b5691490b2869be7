// Runs a few seeds of the cluster simulation. The simulator lane runs a thousand, and all mutants.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { CLUSTER_MUTANTS } from '../mutants/cluster.ts'
import { simulate } from './simulation.ts'

const TIMEOUT_MS = 120_000

test.each(['everything', 'power', 'moves', 'tier', 'damage', 'transactions'] as const)(
  'A cluster keeps its invariants under the profile %s [J4]',
  async (profile) => {
    const { violation, counts } = await simulate(1, profile)
    expect(violation).toBeNull()
    expect(counts['batch in safety']).toBeGreaterThan(0)
  },
  TIMEOUT_MS,
)

test(
  'A seed gives the same trace twice, and another seed does not',
  async () => {
    const { trace } = await simulate(2, 'groups')
    expect((await simulate(3, 'groups')).trace).not.toBe(trace)
    expect((await simulate(2, 'groups')).trace).toBe(trace)
  },
  TIMEOUT_MS,
)

test('Every cluster mutant still matches the source', () => {
  const outdated = Object.values(CLUSTER_MUTANTS)
    .flatMap(({ edits }) => edits)
    .filter(({ file, find }) => readFileSync(file, 'utf8').split(find).length !== 2)
  expect(outdated).toEqual([])
})
