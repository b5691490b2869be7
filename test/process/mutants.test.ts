// Runs one usual test with each mutant of RULE_MUTANTS, and without it. Only the library and the
// test are bundled. They share this file's broker and command line.
import { afterAll, test } from 'vitest'
import { startBroker } from '../../src/main.ts'
import { expectFound } from '../mutants/found.ts'
import type { Edit } from '../mutants/load.ts'
import { RULE_MUTANTS } from '../mutants/process.ts'
import { runCli } from '../support/cli.ts'
import { SMALL } from './fixture.ts'

const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

let serial = 0
const packages = { outside: { startBroker: () => broker, runCli, next: () => ++serial } }

function editsOf(file: string): Edit[] {
  if (file.endsWith('/tables.test.ts')) return []
  const edits = [
    { file, find: "'../../src/main.ts'", replace: "'outside'" },
    { file, find: 'await startBroker', replace: 'startBroker' },
    { file, find: 'afterAll(() => broker.close())', replace: '' },
    // Each bundle would count its processors from 1.
    { file: 'test/process/fixture.ts', find: '++serial', replace: "require('outside').next()" },
  ]
  if (file.endsWith('/bookkeeping.test.ts')) return edits
  return [...edits, { file, find: "'../support/cli.ts'", replace: "'outside'" }]
}

test.for(Object.entries(RULE_MUTANTS))('A test finds %s', { timeout: 180_000 }, ([, mutant]) =>
  expectFound(mutant, { edits: editsOf(mutant.entry), packages }),
)
