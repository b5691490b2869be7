// Runs one seed of the simulation and prints its trace hash. It works on Node, Deno and Bun.
// `[SIM_LOG=1] [SIM_HISTORY=1] node replay.ts SEED [PROFILE]`
import { PROFILE_NAMES } from './plan.ts'
import { simulate } from './simulation.ts'

const [seed = '', name] = process.argv.slice(2)
const profile = PROFILE_NAMES.find((known) => known === name)
if (!/^\d+$/.test(seed) || profile !== name) {
  console.error(`Usage: replay.ts SEED [${PROFILE_NAMES.join('|')}]`)
  process.exit(2)
}
const { violation, trace, simulatedMs, operations } = await simulate(Number(seed), profile)
if ('SIM_HISTORY' in process.env) for (const one of operations) console.log(JSON.stringify(one))
console.log(`trace ${trace} after ${(simulatedMs / 1000).toFixed(4)} simulated seconds`)
if (violation !== null) console.log(violation)
process.exitCode = violation === null ? 0 : 1
