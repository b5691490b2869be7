// `npm run bench -- --against DIR` compares this checkout with another one. Each measurement is one
// round of one row with a fresh broker. Both sides use this checkout's rows and load generator. The
// side that goes first alternates, so a drift of the machine affects both alike.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Plan } from './bench.ts'
import { makeDirectory, removeDirectory, run } from './process.ts'
import { formatNumber, median, type Check, type RowReport } from './report.ts'
import { LAUNCHER_VARIABLE, ROOT } from './targets/target.ts'

/** Head of the Markdown table. A ratio above 100 % means that this checkout is better. */
export const COMPARISON_HEAD = '| Row | Figure | This | Other | Ratio |\n|---|---|---|---|---|'

/** Measures one row on both checkouts and returns its lines of the table. */
export async function compareRow(name: string, checkout: string, plan: Plan): Promise<string[]> {
  const ours: RowReport[] = []
  const theirs: RowReport[] = []
  const sides = [
    { root: ROOT, reports: ours },
    { root: checkout, reports: theirs },
  ]
  for (let round = 0; round < plan.rounds; round++) {
    for (const { root, reports } of sides) reports.push(await measureRow(name, root, plan))
    sides.reverse()
  }
  return comparisonLines(ours, theirs)
}

/** One table line for each figure of a row: both medians and their ratio. */
export function comparisonLines(
  ours: readonly RowReport[],
  theirs: readonly RowReport[],
): string[] {
  const [first] = ours
  if (first === undefined) return []
  if (first.skipped !== undefined)
    return [`| \`${first.name}\` | not run: ${first.skipped} | | | |`]
  return figuresOf(first).map(({ what, bound }, index) => {
    const medianOf = (reports: readonly RowReport[]): number =>
      median(reports.map((report) => figuresOf(report)[index]?.value ?? NaN))
    const [here, there] = [medianOf(ours), medianOf(theirs)]
    const percent = 100 * (bound === 'least' ? here / there : there / here)
    const cells = [here, there, percent].map(formatNumber).join(' | ')
    return `| \`${first.name}\` | ${what} | ${cells} % |`
  })
}

function figuresOf(report: RowReport): readonly Pick<Check, 'what' | 'value' | 'bound'>[] {
  const { ours } = report.figures
  if (ours === undefined) return report.checks
  return [
    { what: 'throughput', value: ours.perSecond, bound: 'least' },
    { what: 'median latency', value: ours.p50Us, bound: 'most' },
    { what: 'CPU ms per MiB', value: ours.cpuMsPerMib ?? NaN, bound: 'most' },
    ...report.checks,
  ]
}

async function measureRow(name: string, root: string, plan: Plan): Promise<RowReport> {
  const directory = makeDirectory(plan.parent)
  const file = `${directory}/report.json`
  await run([
    ...['env', `${LAUNCHER_VARIABLE}=${resolve(root, 'bin/stratalog')}`],
    ...[process.execPath, `${ROOT}test/bench/run.ts`, '--row', name, '--systems', 'ours'],
    ...['--rounds', '1', '--seconds', String(plan.seconds), '--dir', directory, '--json', file],
    ...(plan.isQuick ? ['--quick'] : []),
  ])
  const { reports } = JSON.parse(readFileSync(file, 'utf8')) as { reports: [RowReport] }
  removeDirectory(directory)
  return reports[0]
}
