// Simulates tiered partitions under faults, kills, competing writers and restores, on all cores.
// Exits with 1 if a seed violates an invariant or an expected event never occurs.
// `node run.ts [RUNS] [SEED]`
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { text } from 'node:stream/consumers'
import { REUSED_MEMORY, THROUGHPUT_FLAGS } from '../../node-flags.ts'
import { addCounts, idle, noChaosCounts, type ChaosCounts } from '../../tier/chaos/counts.ts'

Object.assign(process.env, REUSED_MEMORY)

const script = fileURLToPath(new URL('worker.ts', import.meta.url))
const [wanted = 10_000, seed = 1] = process.argv.slice(2).map(Number)
// A full run takes half an hour on one core.
const workers = Number(process.env['LANE_WORKERS'] ?? availableParallelism())
/** The number of runs after which every expected event must have occurred. */
const ENOUGH = 200

interface Outcome {
  readonly runs: number
  readonly counts: ChaosCounts
  readonly failed: readonly string[]
}

const outcomes = await Promise.all(
  Array.from({ length: workers }, async (_, i): Promise<Outcome> => {
    const args = [Math.ceil(wanted / workers), seed + i, workers]
    const stdio = ['ignore', 'pipe', 'inherit'] as const
    const child = spawn(process.execPath, [...THROUGHPUT_FLAGS, script, ...args.map(String)], {
      stdio: [...stdio],
    })
    const [printed] = await Promise.all([text(child.stdout), once(child, 'close')])
    return JSON.parse(printed) as Outcome
  }),
)
const runs = outcomes.reduce((total, outcome) => total + outcome.runs, 0)
const total = noChaosCounts()
for (const { counts } of outcomes) addCounts(total, counts)
const failed = outcomes.flatMap((outcome) => outcome.failed)
if (runs >= ENOUGH) for (const name of idle(total)) failed.push(`${name} never happened`)
for (const line of failed) console.log(`FAILED ${line}`)
console.log(`${runs} runs (${wanted} asked for): ${JSON.stringify(total)}`)
console.log(
  `${failed.length === 0 ? 1 : 0} passed, ${failed.length === 0 ? 0 : 1} failed, 0 skipped`,
)
process.exitCode = failed.length === 0 ? 0 : 1
