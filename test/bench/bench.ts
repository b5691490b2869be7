// Shared context of all benchmark rows, with helpers to start a target and measure it under load.
import type { KafkaHome } from './kafka/kafka.ts'
import type { LoadClient } from './load/client.ts'
import type { LoadMode, LoadOptions, LoadResult } from './load/options.ts'
import { cpuSeconds, residentMib, writtenMib } from './process.ts'
import type { Figures, RowReport } from './report.ts'
import { startBare } from './targets/bare.ts'
import { startOurs } from './targets/ours.ts'
import type { AckAfter, System, Target, TopicSpec } from './targets/target.ts'

/** Sampling interval of resident memory under load. */
const SAMPLE_MS = 100

/** The options of a run. */
export interface Plan {
  /** How often each system is measured; figures are medians. */
  readonly rounds: number
  /** Seconds of one measurement, after the warm-up. */
  readonly seconds: number
  readonly warmup: number
  /** Where data directories are made. */
  readonly parent: string
  readonly isQuick: boolean
}

/** The context of one benchmark run. */
export interface Bench {
  readonly plan: Plan
  /** The selected systems. */
  readonly systems: readonly System[]
  readonly load: LoadClient
  readonly kafka: KafkaHome | null
  say(text: string): void
  /** The reports of the rows so far: a row may compare with earlier ones. */
  readonly reports: readonly RowReport[]
}

/** One row of the table. */
export interface Row {
  readonly name: string
  readonly title: string
  run(bench: Bench): Promise<Pick<RowReport, 'figures' | 'stores' | 'checks' | 'skipped'>>
  /** Stops the servers that consecutive rows with this same function share. */
  readonly release?: () => Promise<void>
}

/** Settings of our broker in every row, so that memory is comparable. */
export const OUR_SETTINGS: Readonly<Record<string, string>> = {
  'cache.bytes': String(128 * 1024 * 1024),
}

/** Starts a system. Returns null if it is not selected or not installed. */
export function startSystem(
  bench: Bench,
  system: System,
  options: { readonly ackAfter: AckAfter; readonly settings?: Readonly<Record<string, string>> },
): Promise<Target | null> {
  const { parent } = bench.plan
  if (!bench.systems.includes(system)) return Promise.resolve(null)
  const settings = { ...OUR_SETTINGS, ...options.settings }
  if (system === 'bare') return startBare(options.ackAfter, parent)
  if (system === 'ours') return startOurs({ parent, settings })
  return bench.kafka?.start(parent) ?? Promise.resolve(null)
}

let topics = 0

/** Runs `work` on a new topic and then deletes the topic. */
export async function withTopic<T>(
  target: Target,
  topic: Omit<TopicSpec, 'name'>,
  work: (name: string) => Promise<T>,
): Promise<T> {
  const name = `bench-${String(topics++)}`
  await target.makeTopic({ ...topic, name })
  const result = await work(name)
  await target.dropTopic(name)
  return result
}

/** Runs one load and measures its cost. With `pids`, CPU is their sum and memory their maximum. */
export async function measure(
  bench: Bench,
  target: Pick<Target, 'port' | 'pid'> & { readonly pids?: readonly number[] },
  mode: LoadMode,
  load: Partial<LoadOptions>,
): Promise<{ readonly figures: Figures; readonly result: LoadResult }> {
  const options = { seconds: bench.plan.seconds, warmup: bench.plan.warmup, ...load }
  const { pids = [target.pid] } = target
  const totalCpu = (): number => pids.reduce((sum, pid) => sum + (cpuSeconds(pid) ?? 0), 0)
  const largestMib = (): number => Math.max(...pids.map((pid) => residentMib(pid) ?? 0))
  const cpu = cpuSeconds(target.pid) === null ? null : totalCpu()
  const written = writtenMib(bench.plan.parent)
  let loadedMib = largestMib() || null
  const timer = setInterval(() => {
    loadedMib = Math.max(loadedMib ?? 0, largestMib()) || null
  }, SAMPLE_MS)
  try {
    const result = await bench.load.run(mode, { ...options, port: target.port })
    const used = cpu === null ? null : totalCpu() - cpu
    const reading = mode === 'fetch' || mode === 'random'
    const seconds = (result.seconds ?? options.seconds) + (reading ? 0 : options.warmup)
    const mib = (result.mib_per_s ?? 0) * seconds
    const figures: Figures = {
      perSecond: result.requests_per_s ?? 0,
      mibPerS: result.mib_per_s ?? 0,
      p50Us: result.p50_us,
      p99Us: result.p99_us,
      cpuMsPerMib: used === null || mib === 0 ? null : (used * 1000) / mib,
      writtenPerByte: (writtenMib(bench.plan.parent) - written) / pids.length / mib || null,
      idleMib: null,
      loadedMib,
    }
    return { figures, result }
  } finally {
    clearInterval(timer)
  }
}
