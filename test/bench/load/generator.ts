// Load generator for machines without a C compiler, with the same options and output as load.c. The
// parent forks workers on spare cores and sums their results.
//
//   node test/bench/load/generator.ts produce --port P --topic T [options of load.c]
import { fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { runFetch, runTail } from './fetch.ts'
import type { Read } from './fetch.ts'
import { Histogram } from './histogram.ts'
import { parseLoadArgs } from './options.ts'
import type { LoadMode, LoadOptions, LoadResult } from './options.ts'
import { runProduce } from './produce.ts'
import type { Produced } from './produce.ts'

interface Share {
  readonly first: number
  readonly count: number
}

/** The result that a worker sends to its parent. */
interface WorkerResult {
  readonly figures: Produced | Read
  readonly histogram: { readonly counts: readonly number[]; readonly maxNs: number }
}

/** The last argument of a worker. It carries the worker's share of the load as JSON. */
const SHARE = '--share='

const [mode = '', ...args] = process.argv.slice(2)
const last = args.at(-1) ?? ''
if (last.startsWith(SHARE)) {
  const share = JSON.parse(last.slice(SHARE.length)) as Share
  process.send?.(await runShare(mode as LoadMode, parseLoadArgs(args.slice(0, -1)), share))
  process.disconnect?.()
} else {
  const result = await runAll(mode as LoadMode, parseLoadArgs(args))
  const rounded = JSON.stringify(result, (_key, value: unknown) =>
    typeof value === 'number' ? Math.round(value * 1000) / 1000 : value,
  )
  process.stdout.write(`${rounded}\n`)
}

async function runShare(mode: LoadMode, options: LoadOptions, share: Share): Promise<WorkerResult> {
  const histogram = new Histogram()
  const rate = (options.rate * share.count) / options.connections
  const figures =
    mode === 'produce'
      ? await runProduce(options, { ...share, rate }, histogram)
      : await runFetch(options, { ...share, random: mode === 'random' }, histogram)
  return { figures, histogram: histogram.toJSON() }
}

async function runAll(mode: LoadMode, options: LoadOptions): Promise<LoadResult> {
  if (mode === 'tail') {
    const histogram = new Histogram()
    const delivered = await runTail(options, histogram)
    return { op: mode, client: 'node', delivered, ...histogram.result() }
  }
  // The broker needs a core as well; one connection cannot be shared.
  const processes = Math.max(1, Math.min(options.connections, availableParallelism() - 1, 4))
  const shares = Array.from({ length: processes }, (_, i) => {
    const first = Math.floor((options.connections * i) / processes)
    return { first, count: Math.floor((options.connections * (i + 1)) / processes) - first }
  })
  const results = await Promise.all(
    shares.length === 1
      ? shares.map((share) => runShare(mode, options, share))
      : shares.map((share) => inChild(share)),
  )
  return addUp(mode, options, results)
}

function inChild(share: Share): Promise<WorkerResult> {
  const child = fork(fileURLToPath(import.meta.url), [
    mode,
    ...args,
    `${SHARE}${JSON.stringify(share)}`,
  ])
  return new Promise((resolve, reject) => {
    let result: WorkerResult | null = null
    child.on('message', (message) => {
      result = message as WorkerResult
    })
    child.on('error', reject)
    child.on('exit', (code) => {
      if (result === null) reject(new Error(`A load process ended with code ${String(code)}`))
      else resolve(result)
    })
  })
}

function addUp(mode: LoadMode, options: LoadOptions, results: readonly WorkerResult[]): LoadResult {
  const histogram = new Histogram()
  for (const worker of results) histogram.merge(worker.histogram)
  const figures = results.map((worker) => worker.figures)
  const sum = (value: (worker: Produced | Read) => number): number =>
    figures.reduce((total, worker) => total + value(worker), 0)
  const requests = sum((worker) => worker.requests / worker.seconds)
  const common = {
    op: mode,
    client: 'node' as const,
    seconds: Math.max(...figures.map((worker) => worker.seconds)),
    requests_per_s: requests,
    ...histogram.result(),
    client_cpu: sum((worker) => worker.cpu),
  }
  const [first] = figures
  if (first !== undefined && 'requestBytes' in first) {
    const late = Math.max(...figures.map((worker) => ('lateMs' in worker ? worker.lateMs : 0)))
    return {
      ...common,
      records_per_s: requests * options.records,
      mib_per_s: (requests * first.requestBytes) / 1024 ** 2,
      late_us: late * 1000,
    }
  }
  const read = (value: (worker: Read) => number): number =>
    sum((worker) => ('next' in worker ? value(worker) : 0))
  return {
    ...common,
    records_per_s: read((worker) => worker.records / worker.seconds),
    mib_per_s: read((worker) => worker.bytes / worker.seconds) / 1024 ** 2,
    records: read((worker) => worker.records),
    next_offset: first !== undefined && 'next' in first ? first.next : 0,
  }
}
