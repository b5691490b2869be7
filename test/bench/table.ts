// Selects and formats the published results. `npm run bench -- --table` prints the table of
// docs/reference/benchmarks.md. It shows no targets, which rows.ts and the measures define.
import { formatNumber, type Figures, type RowReport } from './report.ts'

interface TableRow {
  readonly name: string
  readonly load: string
  /** A row at a fixed rate compares only latencies. */
  readonly isPaced?: true
}

const CODECS = ['lz4', 'snappy', 'zstd', 'gzip']

/** The published rows, in the order in which they run. */
export const TABLE_ROWS: readonly TableRow[] = [
  { name: 'one-fsync', load: '16 KiB batches, 1 connection, fsync' },
  { name: 'sixteen-fsync', load: '16 KiB batches, 16 connections, fsync' },
  { name: 'one-write', load: '16 KiB batches, 1 connection, no fsync' },
  { name: 'sixteen-write', load: '16 KiB batches, 16 connections, no fsync' },
  { name: 'large-write', load: '1 MiB batches, 4 connections, no fsync' },
  { name: 'single-write', load: 'One 1 KiB record per request, 16 connections, no fsync' },
  ...CODECS.map((codec): TableRow => ({
    name: `${codec}-write`,
    load: `JSON batches in ${codec}, 16 connections, no fsync`,
  })),
  { name: 'fetch-cache', load: 'Fetch of the newest 64 MiB' },
  { name: 'delivery-write', load: 'Send to delivery at 1,000 records/s', isPaced: true },
  {
    name: 'cluster-sixteen-fsync',
    load: 'Three brokers, 16 KiB batches, 16 connections, fsync',
  },
  {
    name: 'cluster-sixteen-write',
    load: 'Three brokers, 16 KiB batches, 16 connections, no fsync',
  },
]

const HEAD = [
  'Row',
  'Load',
  'MiB/s',
  'p99 ms',
  'Throughput / bare',
  'Throughput / Kafka',
  'p99 / Kafka',
  'CPU ms/MiB: bare · Stratalog · Kafka',
]

const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')

/** Machines vary too much for a third digit. A missing figure is NaN, and prints as a dash. */
const rounded = (value: number): string => formatNumber(Number(value.toPrecision(2)))

function cells({ name, load, isPaced }: TableRow, figures: RowReport['figures']): string[] {
  const { bare, ours, kafka } = figures
  const rate = (system?: Figures): number => (isPaced ? NaN : (system?.mibPerS ?? NaN))
  const cpu = (system?: Figures): string => rounded(system?.cpuMsPerMib ?? NaN)
  const p99Ms = (system?: Figures): number => (system?.p99Us ?? NaN) / 1000
  return [
    `\`${name}\``,
    load,
    rounded(rate(ours)),
    rounded(p99Ms(ours)),
    rounded(rate(ours) / rate(bare)),
    rounded(rate(ours) / rate(kafka)),
    rounded(p99Ms(ours) / p99Ms(kafka)),
    isPaced ? '–' : [bare, ours, kafka].map(cpu).join(' · '),
  ]
}

/** Returns the table of docs/reference/benchmarks.md, with each published row of `reports`. */
export function resultsTable(reports: readonly RowReport[]): string {
  const rows = TABLE_ROWS.flatMap((row) =>
    reports.filter(({ name }) => name === row.name).map(({ figures }) => cells(row, figures)),
  )
  return table(HEAD, rows)
}
