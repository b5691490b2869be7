// Entry point of `npm run bench`. Runs each row and prints a Markdown table. It reports missing
// tools (C compiler, Java, Maven) and continues without them. It exits with 1 if a row fails to
// run. A missed target is only printed, because machines differ.
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus, release, tmpdir, totalmem } from 'node:os'
import { parseArgs } from 'node:util'
import { oneOf } from '../../src/cli/values.ts'
import type { Bench, Plan, Row } from './bench.ts'
import { compareRow, COMPARISON_HEAD } from './compare.ts'
import { KAFKA_VERSION, KafkaHome } from './kafka/kafka.ts'
import { openLoadClient } from './load/client.ts'
import { run, sweep } from './process.ts'
import { markdown } from './report.ts'
import type { RowReport } from './report.ts'
import { ROWS } from './rows.ts'
import { resultsTable, TABLE_ROWS } from './table.ts'
import { ROOT, SYSTEMS } from './targets/target.ts'

const HELP = `npm run bench -- [options]
  --row NAME     run only rows with this name prefix (repeatable); --list prints the names
  --table        run the rows of "Equal durability" in benchmarks.md, and print that table
  --quick        smoke test: run each row once for 3 seconds
  --sustained    measure for 20 seconds, to write more than the caches and journal hold
  --rounds N     report the median of N measurements (default: 5)
  --seconds N    duration of a measurement, after a 1-second warm-up (default: 5)
  --no-kafka     skip Kafka, which needs Java 25 and Maven 3.10
  --systems LIST systems to measure and compare (default: ${SYSTEMS.join()})
  --load KIND    load generator, native or node (default: native if there is a C compiler)
  --dir DIR      parent of the data directories, on the device to test (default: ${tmpdir()})
  --against DIR  compare with the checkout in DIR instead of the bare server and Kafka
  --json FILE    also write the reports to FILE as JSON`

const LOADS = ['native', 'node'] as const
const TMPFS = 0x01021994
const OPTIONS = {
  row: { type: 'string', multiple: true },
  list: { type: 'boolean' },
  table: { type: 'boolean' },
  quick: { type: 'boolean' },
  sustained: { type: 'boolean' },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  'no-kafka': { type: 'boolean' },
  systems: { type: 'string', default: SYSTEMS.join() },
  load: { type: 'string' },
  dir: { type: 'string' },
  against: { type: 'string' },
  json: { type: 'string' },
  help: { type: 'boolean', short: 'h' },
} as const

const say = (text: string): void => void process.stderr.write(`${text}\n`)
const flags = readFlags()
process.exitCode = await main()

/** Exits with 2 for wrong arguments, before any row has taken its minutes. */
function readFlags(): ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'] {
  try {
    const { values } = parseArgs({ options: OPTIONS })
    for (const name of values.row ?? []) {
      if (!ROWS.some((row) => row.name.startsWith(name)))
        throw new Error(`No row starts with '${name}'; --list prints the names`)
    }
    for (const system of values.systems.split(',')) oneOf(SYSTEMS, system, '--systems')
    if (values.load !== undefined) oneOf(LOADS, values.load, '--load')
    positive(values.rounds, '--rounds')
    positive(values.seconds, '--seconds')
    return values
  } catch (error) {
    say((error as Error).message)
    process.exit(2)
  }
}

async function main(): Promise<number> {
  if (flags.help === true || flags.list === true) {
    const names = chosenRows(flags.row).map(({ name, title }) => `${name.padEnd(28)} ${title}`)
    process.stdout.write(`${flags.list === true ? names.join('\n') : HELP}\n`)
    return 0
  }
  const rows = chosenRows(flags.row)
  if (rows.length === 0) {
    say('no row has such a name; --list prints the names')
    return 2
  }
  if (flags.against !== undefined) return compare(rows, flags.against)
  const reports: RowReport[] = []
  const bench = await open(reports)
  if (flags.table === true && bench.kafka === null) {
    say('--table compares with Kafka, which needs Java 25 and Maven 3.10')
    return 2
  }
  // The checkout may change while the rows run.
  const setting = `${machine(bench)}; ${await versions(bench)}`
  let failures = 0
  for (const [at, row] of rows.entries()) {
    say(`${row.name}: ${row.title}`)
    const { name, title } = row
    try {
      reports.push({ name, title, ...(await row.run(bench)) })
      if (rows[at + 1]?.release !== row.release) await row.release?.()
    } catch (error) {
      // A failed row must not stop the remaining rows.
      failures++
      say(String(error))
      await row.release?.()
      sweep()
      reports.push({ name, title, figures: {}, checks: [], skipped: firstLine(error) })
    }
  }
  const results = flags.table === true ? resultsTable(reports) : markdown(reports)
  process.stdout.write(`${setting}\n\n${results}\n`)
  if (flags.json !== undefined) {
    const all = { machine: setting, plan: bench.plan, reports }
    writeFileSync(flags.json, `${JSON.stringify(all, null, 2)}\n`)
  }
  return failures === 0 ? 0 : 1
}

async function compare(rows: readonly Row[], checkout: string): Promise<number> {
  const plan = makePlan()
  let failures = 0
  process.stdout.write(`${COMPARISON_HEAD}\n`)
  for (const { name } of rows) {
    try {
      for (const line of await compareRow(name, checkout, plan)) process.stdout.write(`${line}\n`)
    } catch (error) {
      failures++
      say(String(error))
    }
  }
  return failures === 0 ? 0 : 1
}

function chosenRows(names: readonly string[] | undefined): readonly Row[] {
  const rows =
    flags.table === true
      ? TABLE_ROWS.flatMap(({ name }) => ROWS.filter((row) => row.name === name))
      : ROWS
  if (names === undefined) return rows
  return rows.filter((row) => names.some((name) => row.name.startsWith(name)))
}

function makePlan(): Plan {
  const isQuick = flags.quick === true
  const { dir = tmpdir() } = flags
  mkdirSync(dir, { recursive: true })
  if (statfsSync(dir).type === TMPFS)
    say(`warning: ${dir} is in memory, where a sync costs nothing; name a disk with --dir`)
  return {
    rounds: positive(flags.rounds, '--rounds') ?? (isQuick ? 1 : 5),
    seconds:
      positive(flags.seconds, '--seconds') ?? (isQuick ? 3 : flags.sustained === true ? 20 : 5),
    warmup: 1,
    parent: dir,
    isQuick,
  }
}

async function open(reports: readonly RowReport[]): Promise<Bench> {
  const load = LOADS.find((kind) => kind === flags.load)
  const plan = makePlan()
  const systems = SYSTEMS.filter((system) => flags.systems.split(',').includes(system))
  // The tool rows use Kafka's clients even if its broker is not measured.
  const usesTools = chosenRows(flags.row).some(({ name }) => name.endsWith('-tool'))
  const isWanted = flags['no-kafka'] !== true && (usesTools || systems.includes('kafka'))
  const kafka = isWanted ? await KafkaHome.open() : null
  if (kafka === null) say('Kafka is left out')
  return { plan, systems, load: await openLoadClient(load), kafka, say, reports }
}

function positive(text: string | undefined, name: string): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  if (!(value > 0)) throw new Error(`${name} takes a number above 0, not '${text}'`)
  return value
}

function machine(bench: Bench): string {
  const cores = `${String(availableParallelism())} × ${cpus()[0]?.model ?? 'unknown'}`
  const memory = `${(totalmem() / 1024 ** 3).toFixed(0)} GiB`
  const { rounds, seconds } = bench.plan
  const runs = `${String(rounds)} × ${String(seconds)} s`
  const how = `medians of ${runs}, load generator ${bench.load.kind}`
  const system = `${process.platform} ${release()}, Node ${process.versions.node}`
  return `${cores}, ${memory}, ${system}; ${how}`
}

async function versions({ kafka }: Bench): Promise<string> {
  const describe = ['git', '-C', ROOT, 'describe', '--always', '--dirty', '--exclude=*']
  const commit = await run(describe).catch(() => 'unknown')
  return `commit ${commit.trim()}${kafka === null ? '' : `, Kafka ${KAFKA_VERSION}`}`
}

function firstLine(error: unknown): string {
  return String(error).split('\n')[0] ?? ''
}
