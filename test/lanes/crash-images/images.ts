// Worker process. Runs seeds FIRST, FIRST + STEP, … until it has recovered WANTED crash images,
// then prints JSON.
// `node images.ts WANTED FIRST STEP`
import { Prng } from '../../../src/base/prng.ts'
import {
  COMPACTED_SHAPE,
  runCompactionScenario,
  noCompactedCounts,
} from '../../log/compaction/crash-scenario.ts'
import { runScenario, noCounts, shapeOf } from '../../log/crash-checks.ts'

const [wanted = 1, first = 1, step = 1] = process.argv.slice(2).map(Number)
const counts = noCounts()
const compacted = noCompactedCounts()
const failed: string[] = []
const images = (): number => counts.images + compacted.images
for (let seed = first; images() < wanted; seed += step) {
  try {
    await runScenario(new Prng(seed), shapeOf(seed), counts)
  } catch (error) {
    failed.push(`seed ${seed}: ${String(error)}`)
  }
  try {
    await runCompactionScenario(new Prng(seed), COMPACTED_SHAPE, compacted)
  } catch (error) {
    failed.push(`seed ${seed}, compacted: ${String(error)}`)
  }
}
const { rounds, removed } = compacted
console.log(JSON.stringify({ ...counts, images: images(), rounds, removed, failed }))
