// Runs the restore drill of test/simulator/restore on real processes, with a new cluster and a new
// directory store in each round. A seed fixes a round's settings, but not its timing.
//   node test/lanes/restore/restore.ts [--rounds N] [--seed S]
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { drill } from '../../simulator/restore/drill.ts'
import { drawLayout, type Scale } from '../../simulator/restore/layout.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { Processes } from './processes.ts'

const SCALE: Scale = {
  recordBytes: [0, 2000, 30_000],
  segmentBytes: [1 << 20, 1 << 30],
  uploadLagsMs: [2000, 4000, 7000],
  snapshotIntervalsMs: [500, 2000],
  pausesMs: [300, 800],
}

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '1' }, seed: { type: 'string', default: '1' } },
})
const [rounds, firstSeed] = [Number(values.rounds), Number(values.seed)]
const tally = { passed: 0, failed: 0 }

for (let seed = firstSeed; seed < firstSeed + rounds; seed++) {
  const prng = new Prng(seed)
  const layout = drawLayout(prng, SCALE)
  const directory = newFolder('restore')
  const site = new Processes(directory, prng, layout.brokerSettings)
  const name = `seed ${seed} on ${layout.brokers === 1 ? 'one broker' : 'three brokers'}`
  try {
    await site.found(layout.brokers)
    console.info(`ok    ${name}: ${JSON.stringify(await drill(site, layout))}`)
    tally.passed++
  } catch (error) {
    console.info(`FAIL  ${name}:`, error, site.errors)
    tally.failed++
  } finally {
    await site.close()
    removeFolder(directory)
  }
}
console.info(`${tally.passed} passed, ${tally.failed} failed, 0 skipped`)
process.exit(tally.failed === 0 && tally.passed > 0 ? 0 : 1)
