// Carries all services through events, and prints the cells that break the contract:
//
//   node test/survival/run.ts NAME...     SEED=N chooses a seed, and SIM_LOG=1 prints all output
//
// A name is that of an event, of a case, or of a mutant, which passes if the table catches it.
import { must } from '../../src/base/assert.ts'
import { asError } from '../../src/base/errors.ts'
import { loadMutant } from '../mutants/load.ts'
import { SURVIVAL_MUTANTS } from '../mutants/survival.ts'
import { lossesOf } from './losses.ts'
import { ON_PROCESSES } from './processes/events.ts'
import { ProcessFixture } from './processes/fixture.ts'
import './simulated/preload.ts'
import { SIMULATED } from './simulated/events.ts'
import { CASES } from './simulated/cases.ts'
import { simulateCase, simulateEvent } from './simulated/simulation.ts'
import { carry } from './table.ts'
import { newRows } from './services/all.ts'

async function onProcesses(name: string): Promise<string[]> {
  const event = must(ON_PROCESSES[name], 'The event exists')
  const site = new ProcessFixture()
  try {
    event.prepare?.(site)
    const access = await site.open()
    const problems = await carry(
      access,
      newRows(),
      (trial) => event.run(site, trial),
      lossesOf(name, event),
    )
    return [...problems, ...site.bugs()]
  } finally {
    await site.close()
  }
}

async function escapes(name: string, seed: number): Promise<string[]> {
  const { event, row, edits } = must(SURVIVAL_MUTANTS[name], 'The event or the mutant exists')
  const file = 'test/survival/simulated/simulation.ts'
  const mutant = await loadMutant<{ simulateEvent: typeof simulateEvent }>(file, edits)
  const problems = await mutant.simulateEvent(event, seed)
  const caught = problems.find((problem) => problem.startsWith(`${row}:`))
  if (caught !== undefined) console.log(`${event} × ${caught.replace(/\s+/g, ' ').slice(0, 160)}`)
  return caught === undefined ? [`${row} does not show it`, ...problems] : []
}

for (const name of process.argv.slice(2)) {
  const seed = Number(process.env['SEED'] ?? 1)
  const run =
    name in SIMULATED
      ? simulateEvent
      : name in CASES
        ? simulateCase
        : name in ON_PROCESSES
          ? onProcesses
          : escapes
  const problems = await run(name, seed).catch((error: unknown) => [String(asError(error).stack)])
  console.log([`${problems.length === 0 ? 'ok   ' : 'FAIL '} ${name}`, ...problems].join('\n'))
  if (problems.length > 0) process.exitCode = 1
}
