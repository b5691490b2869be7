// The large searches over the replication core. test/replication/core has the model around it.
import { parseArgs } from 'node:util'
import { loadMutant } from '../../mutants/load.ts'
import * as explorer from '../../replication/core/explore.ts'
import { PLACEBO, PLANTED_BUGS } from '../../replication/core/mutants.ts'
import { LARGE_SEARCHES, WALKS } from '../../replication/core/scenarios.ts'

const ENTRY = 'test/replication/core/explore.ts'
const STATES_MAX = 6_000_000
const { values } = parseArgs({
  options: { walks: { type: 'string', default: '500' }, seed: { type: 'string', default: '1000' } },
})
const totals = { passed: 0, failed: 0 }

function report(isOk: boolean, text: string, violation: string | null = null): void {
  totals[isOk ? 'passed' : 'failed']++
  console.log(isOk ? `ok    ${text}` : `FAIL  ${text}\n${violation ?? ''}`)
}

// The placebo runs in each bug's own bounds, so a violation there is due to the bug.
const placebo = await loadMutant<typeof explorer>(ENTRY, PLACEBO)
for (const [name, { edits, scenario, breaks }] of Object.entries(PLANTED_BUGS)) {
  const mutant = await loadMutant<typeof explorer>(ENTRY, edits)
  const { count, violation } = mutant.search(scenario, STATES_MAX)
  const verdict = violation?.split('\n')[0] ?? 'not found'
  report(verdict.startsWith(breaks), `${name} after ${count} states: ${verdict}`, violation)
}
for (const scenario of new Set(Object.values(PLANTED_BUGS).map((bug) => bug.scenario))) {
  const { count, violation } = placebo.search(scenario, STATES_MAX)
  report(violation === null, `placebo: all ${count} states`, violation)
}

let states = 0
for (const [name, scenario] of Object.entries(LARGE_SEARCHES)) {
  const { count, violation } = explorer.search(scenario, STATES_MAX)
  report(violation === null, `${name}: all ${count} states`, violation)
  states += count
}
report(states >= 1_000_000, `${states} states in total`)

const from = Number(values.seed)
for (const [name, scenario] of Object.entries(WALKS)) {
  const { count, violation } = explorer.walk(scenario, { from, to: from + Number(values.walks) })
  report(violation === null && count > 0, `${name}: ${count} random steps`, violation)
}

console.log(`${totals.passed} passed, ${totals.failed} failed, 0 skipped`)
process.exitCode = totals.failed === 0 ? 0 : 1
