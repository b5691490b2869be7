// Recovers many legal crash states of the log store, on all cores: `node run.ts [IMAGES] [SEED]`.
// Prints the seed and exits with 1 if a recovery fails, loses acknowledged records or invents any.
import { execFile } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { REUSED_MEMORY, THROUGHPUT_FLAGS } from '../../node-flags.ts'

Object.assign(process.env, REUSED_MEMORY)

const run = promisify(execFile)
const script = fileURLToPath(new URL('images.ts', import.meta.url))
const [images = 100_000, seed = 1] = process.argv.slice(2).map(Number)
// A full run takes about ten minutes on two cores.
const workers = availableParallelism()

interface Outcome {
  readonly images: number
  readonly batches: number
  readonly acked: number
  readonly lost: number
  /** Rounds of compaction, and records that they have removed. */
  readonly rounds: number
  readonly removed: number
  readonly failed: readonly string[]
}

const outcomes = await Promise.all(
  Array.from({ length: workers }, async (_, i): Promise<Outcome> => {
    const args = [Math.ceil(images / workers), seed + i, workers]
    const { stdout } = await run(process.execPath, [
      ...THROUGHPUT_FLAGS,
      script,
      ...args.map(String),
    ])
    return JSON.parse(stdout) as Outcome
  }),
)
const sum = (of: (outcome: Outcome) => number): number =>
  outcomes.reduce((total, outcome) => total + of(outcome), 0)
for (const { failed } of outcomes) for (const line of failed) console.log(`FAILED ${line}`)
console.log(
  `${sum((outcome) => outcome.images)} crash images recovered (${images} asked for), ` +
    `${sum((outcome) => outcome.acked)} acknowledged records checked, ` +
    `${sum((outcome) => outcome.lost)} partitions ended below what was appended, ` +
    `${sum((outcome) => outcome.rounds)} rounds of compaction removed ` +
    `${sum((outcome) => outcome.removed)} records`,
)
const failures = sum((outcome) => outcome.failed.length)
console.log(`${failures === 0 ? 1 : 0} passed, ${failures === 0 ? 0 : 1} failed, 0 skipped`)
process.exitCode = failures === 0 ? 0 : 1
