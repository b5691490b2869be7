// Runs the same produce load on the bare server, Stratalog and Kafka in alternating rounds. Reports
// the medians and their ratios.
import { setTimeout as sleep } from 'node:timers/promises'
import { measure, startSystem, withTopic } from '../bench.ts'
import type { Bench, Row } from '../bench.ts'
import type { LoadOptions } from '../load/options.ts'
import { residentMib } from '../process.ts'
import { medianFigures } from '../report.ts'
import type { Check, Figures, RowReport } from '../report.ts'
import { SYSTEMS } from '../targets/target.ts'
import type { AckAfter, System, Target } from '../targets/target.ts'

/** Kafka warms up for three to six runs, until a run gains less than 10 % over the best one. */
const KAFKA_WARMUPS_MIN = 3
const KAFKA_WARMUPS_MAX = 6
const KAFKA_GAIN = 1.1
/** Pause between runs, so that one system's writeback does not slow the next. */
export const SETTLE_MS = 500

/** Small segments and frequent checks let a short run reach the state of a long one. */
const STEADY_TOPIC = { 'segment.bytes': String(32 << 20), 'retention.bytes': '1' }
const STEADY_BROKER = { 'log.retention.check.interval.ms': '50' }

/** Performance targets of a row. Every target that is set must hold. */
export interface ProduceTargets {
  /** Throughput at least this share of the bare server's. */
  readonly ofBare?: number
  /** Throughput at least this many times Kafka's. */
  readonly timesKafka?: number
  /** p50 and p99 at most this many times Kafka's, and p99 this many times the bare server's. */
  readonly p50OfKafka?: number
  readonly p99OfKafka?: number
  readonly p99OfBare?: number
  readonly p50Us?: number
  readonly p99Us?: number
  readonly perSecond?: number
  readonly writtenPerByte?: number
}

/** A produce row. */
export interface ProduceRow {
  readonly name: string
  readonly title: string
  readonly ackAfter: AckAfter
  readonly load: Partial<LoadOptions>
  readonly targets: ProduceTargets
  /** Whether retention deletes segments as fast as the load fills them, as in a running system. */
  readonly isSteady?: boolean
  /** Systems to skip, because they cannot sustain the load or lack the durability level. */
  readonly without?: readonly System[]
}

/** Builds a benchmark row from its definition. */
export function produceRow(row: ProduceRow): Row {
  return {
    name: row.name,
    title: row.title,
    run: async (bench) => {
      const figures = await produceFigures(bench, row)
      return { figures, checks: checksOf(row.targets, figures) }
    },
  }
}

/** Measures the systems of a row in alternation and returns the medians of each. */
export async function produceFigures(
  bench: Bench,
  row: Pick<ProduceRow, 'ackAfter' | 'load' | 'without' | 'isSteady'>,
): Promise<RowReport['figures']> {
  const targets: { target: Target; idleMib: number | null; all: Figures[] }[] = []
  for (const system of SYSTEMS) {
    if (row.without?.includes(system) === true) continue
    const target = await startSystem(bench, system, {
      ackAfter: row.ackAfter,
      ...(row.isSteady === true && { settings: STEADY_BROKER }),
    })
    if (target === null) continue
    await sleep(SETTLE_MS)
    targets.push({ target, idleMib: residentMib(target.pid), all: [] })
  }
  const kafka = targets.find(({ target }) => target.system === 'kafka')
  if (kafka !== undefined) await warmUp(bench, () => produceOnce(bench, kafka.target, row))
  for (let round = 0; round < bench.plan.rounds; round++) {
    for (const { target, idleMib, all } of targets) {
      await sleep(SETTLE_MS)
      all.push({ ...(await produceOnce(bench, target, row)), idleMib })
    }
  }
  for (const { target } of targets) await target.remove()
  return Object.fromEntries(targets.map(({ target, all }) => [target.system, medianFigures(all)]))
}

/** Repeats `run` until Kafka's JIT compiler has little more to gain. */
export async function warmUp(bench: Bench, run: () => Promise<Figures>): Promise<void> {
  let before = 0
  for (let i = 1; i <= (bench.plan.isQuick ? 1 : KAFKA_WARMUPS_MAX); i++) {
    const { perSecond } = await run()
    if (i >= KAFKA_WARMUPS_MIN && perSecond < before * KAFKA_GAIN) return
    before = Math.max(before, perSecond)
  }
}

/** Runs one measurement on a new topic. */
export function produceOnce(
  bench: Bench,
  target: Target,
  row: Pick<ProduceRow, 'ackAfter' | 'load' | 'isSteady'>,
): Promise<Figures> {
  const topic = {
    partitions: row.load.partitions ?? 1,
    ackAfter: row.ackAfter,
    ...(row.isSteady === true && { settings: STEADY_TOPIC }),
  }
  return withTopic(target, topic, async (name) => {
    const { figures } = await measure(bench, target, 'produce', { ...row.load, topic: name })
    bench.say(
      `  ${target.system}: ${figures.perSecond.toFixed(0)}/s, p99 ${String(figures.p99Us)} µs`,
    )
    return figures
  })
}

/** Converts targets to checks, omitting those for systems that did not run. */
export function checksOf(targets: ProduceTargets, figures: RowReport['figures']): Check[] {
  const { bare, ours, kafka } = figures
  if (ours === undefined) return []
  const checks: Check[] = []
  const add = (
    limit: number | undefined,
    other: Figures | undefined,
    check: {
      what: string
      unit: string
      bound: Check['bound']
      value: (system: Figures) => number
    },
  ): void => {
    if (limit === undefined || other === undefined) return
    const value = check.value(other)
    checks.push({ what: check.what, unit: check.unit, bound: check.bound, value, limit })
  }
  const speed = (system: Figures): number => ours.perSecond / system.perSecond
  const p99 = (system: Figures): number => ours.p99Us / system.p99Us
  const p50 = (system: Figures): number => ours.p50Us / system.p50Us
  const least = { bound: 'least' } as const
  const most = { bound: 'most' } as const
  add(targets.ofBare, bare, { what: 'of bare', unit: '%', ...least, value: speed })
  add(targets.timesKafka, kafka, { what: 'of Kafka', unit: 'x', ...least, value: speed })
  add(targets.p50OfKafka, kafka, { what: "p50 of Kafka's", unit: 'x', ...most, value: p50 })
  add(targets.p99OfKafka, kafka, { what: "p99 of Kafka's", unit: 'x', ...most, value: p99 })
  add(targets.p99OfBare, bare, { what: "p99 of bare's", unit: 'x', ...most, value: p99 })
  add(targets.p50Us, ours, { what: 'p50', unit: 'µs', ...most, value: (system) => system.p50Us })
  add(targets.p99Us, ours, { what: 'p99', unit: 'µs', ...most, value: (system) => system.p99Us })
  add(targets.perSecond, ours, { what: 'rate', unit: '/s', ...least, value: (o) => o.perSecond })
  const written = (o: Figures): number => o.writtenPerByte ?? NaN
  add(targets.writtenPerByte, ours, { what: 'device bytes', unit: 'x', ...most, value: written })
  return checks
}
