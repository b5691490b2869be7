// Runs the Raft simulation on hundreds of seeds and checks that it catches every deliberate bug.
// STRATALOG_SEED replays one seed, STRATALOG_SEEDS sets the number of seeds, and STRATALOG_VERBOSE
// prints the counters.
import { describe, expect, test } from 'vitest'
import { loadMutant, type Mutant } from '../mutants/load.ts'
import { RAFT_MUTANTS } from '../mutants/raft.ts'
import type { Counters, DriverBug } from './simulation.ts'
import { simulate } from './simulation.ts'

const only = process.env['STRATALOG_SEED']
const first = only === undefined ? 1 : Number(only)
const seeds = only === undefined ? Number(process.env['STRATALOG_SEEDS'] ?? 300) : 1

const DRIVER_BUGS: readonly DriverBug[] = [
  'send-before-persist',
  'reset-log-before-snapshot',
  'reuse-lost-disk',
]

/** Loads a copy of the simulation and the Raft core with `edits` applied. */
const loadSimulation = (edits: Mutant): Promise<{ simulate: typeof simulate }> =>
  loadMutant('test/raft/simulation.ts', edits)

/** Expects `run` to break an invariant or an assertion on one of 300 otherwise clean seeds. */
function expectCaught(name: string, run: (seed: number) => unknown): void {
  for (let seed = 1; seed <= 300; seed++) {
    try {
      run(seed)
    } catch (error) {
      if (process.env['STRATALOG_VERBOSE']) console.log(name, String(error))
      // A mutant that uses an outdated name crashes, which proves nothing about the simulation.
      expect(String(error)).not.toMatch(/ReferenceError|TypeError/)
      return
    }
  }
  expect.fail(`No seed caught ${name}`)
}

describe('A simulated quorum', () => {
  test('keeps INV-01,03,04,05,06,07,09,10,11,12,13 under loss, crashes and lost disks', () => {
    const sum: Partial<Counters> = {}
    let elections = 0
    let commits = 0
    for (let seed = first; seed < first + seeds; seed++) {
      const run = simulate(seed)
      elections += run.checker.elections
      commits += run.checker.commits
      for (const [name, count] of Object.entries(run.counters) as [keyof Counters, number][]) {
        sum[name] = (sum[name] ?? 0) + count
      }
    }
    if (only !== undefined || process.env['STRATALOG_VERBOSE'])
      console.log({ elections, commits, ...sum })
    if (seeds < 100) return
    expect(elections).toBeGreaterThan(seeds)
    expect(commits).toBeGreaterThan(seeds * 10)
    for (const [name, count] of Object.entries(sum)) {
      expect(count, `the simulation never saw: ${name}`).toBeGreaterThan(0)
    }
  })

  test('runs the same way twice on one seed', () => {
    for (const seed of [1, 7, 23]) {
      expect(simulate(seed).trace).toBe(simulate(seed).trace)
    }
    expect(simulate(1).trace).not.toBe(simulate(2).trace)
  })

  test('runs the same way through the mutant loader without edits', async () => {
    const copy = await loadSimulation([])
    expect(copy.simulate(7).trace).toBe(simulate(7).trace)
  })

  test.each(Object.entries(RAFT_MUTANTS))('catches the mutant %s', async (name, edits) => {
    const mutant = await loadSimulation(edits)
    expectCaught(name, (seed) => mutant.simulate(seed))
  })

  test.each(DRIVER_BUGS)('catches the driver bug %s', (bug) => {
    expectCaught(bug, (seed) => simulate(seed, new Set([bug])))
  })
})
