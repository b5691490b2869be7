// Worker process. Simulates seeds FIRST, FIRST + STEP, … until it has run WANTED.
// Prints the result as JSON and progress to stderr.
// `node worker.ts WANTED FIRST STEP`
import { simulate } from '../../tier/chaos/simulation.ts'
import { noChaosCounts } from '../../tier/chaos/counts.ts'

const [wanted = 1, first = 1, step = 1] = process.argv.slice(2).map(Number)
const counts = noChaosCounts()
const failed: string[] = []
let runs = 0
const PROGRESS_EVERY = 250
for (let seed = first; runs < wanted; seed += step) {
  runs++
  try {
    await simulate(seed, counts)
  } catch (error) {
    failed.push(`seed ${seed}: ${String(error)}`)
    console.error(`FAILED ${failed.at(-1)}`)
  }
  if (runs % PROGRESS_EVERY === 0) console.error(`${runs} of ${wanted}, ${failed.length} failed`)
}
console.log(JSON.stringify({ runs, counts, failed }))
