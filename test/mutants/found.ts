// Runs one usual test with a mutant, and without it.
import { expect, onTestFinished, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import type { TestedMutant } from './archive.ts'
import { loadMutant, type Mutant } from './load.ts'

type Tests = Map<string, () => unknown>

/** Edits that both runs have, and the packages that these import. */
export interface Setup {
  readonly edits: Mutant
  readonly packages: Readonly<Record<string, unknown>>
}

/** Returns the tests of a file by name. A test that takes a table runs all its rows. */
async function testsOf(entry: string, { edits, packages }: Setup): Promise<Tests> {
  const tests: Tests = new Map()
  const cleanups: (() => unknown)[] = []
  const afterEach = (cleanUp: () => unknown): unknown => cleanups.push(cleanUp)
  const add = (name: string, run: () => unknown): unknown =>
    tests.set(name, async () => {
      try {
        await run()
      } finally {
        for (const cleanUp of cleanups) await cleanUp()
      }
    })
  const table =
    (spreads: boolean) =>
    (rows: readonly unknown[]) =>
    (name: string, run: (...row: unknown[]) => unknown): unknown =>
      add(name, async () => {
        for (const row of rows)
          await (spreads && Array.isArray(row) ? run(...(row as unknown[])) : run(row))
      })
  const it = Object.assign(add, { each: table(true), for: table(false) })
  const describe = (_: string, define: () => void): void => define()
  const vitest = { afterEach, describe, expect, it, onTestFinished, test: it, vi }
  await loadMutant(entry, edits, { vitest, ...packages })
  return tests
}

const originals = new Map<string, Tests>()
/** The tests that have passed without a mutant. Several mutants share one test. */
const passed = new Set<string>()

/** Fails unless the named test passes, and fails with the mutant. */
export async function expectFound(
  { entry, name, edits }: TestedMutant,
  setup: Setup = { edits: [], packages: {} },
): Promise<void> {
  const run = async (tests: Tests): Promise<void> => {
    const found = [...tests].find(([title]) => title.startsWith(name))
    await must(found, 'The test exists')[1]()
  }
  const original = originals.get(entry) ?? (await testsOf(entry, setup))
  originals.set(entry, original)
  if (!passed.has(`${entry} ${name}`)) await run(original)
  passed.add(`${entry} ${name}`)
  const mutated = await testsOf(entry, { ...setup, edits: [...setup.edits, ...edits] })
  const failure = await run(mutated).then(() => 'It has passed', String)
  // An edit that uses an outdated name crashes, which proves nothing.
  expect(failure).not.toMatch(/It has passed|ReferenceError|TypeError/)
}
