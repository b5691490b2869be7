// Computes medians, checks them against targets and formats the results as a Markdown table.
import type { System } from './targets/target.ts'

/** The medians of one system in one row; null where it does not apply or cannot be known. */
export interface Figures {
  readonly perSecond: number
  readonly mibPerS: number
  readonly p50Us: number
  readonly p99Us: number
  /** Milliseconds of the server's CPU for each MiB. */
  readonly cpuMsPerMib: number | null
  /** Bytes written to the device for each byte and replica. */
  readonly writtenPerByte?: number | null
  readonly idleMib: number | null
  readonly loadedMib: number | null
}

/** The key-value stores of the table rows, in the order in which they take turns. */
export const STORES = ['ours', 'etcd', 'nats'] as const

/** The name of one store. */
export type StoreName = (typeof STORES)[number]

/** The figures of one store. CPU times are for each operation. */
export type StoreFigures = Readonly<
  Record<'perSecond' | 'p99Ms' | 'serverCpuUs' | 'clientCpuUs', number>
>

/** A measured value and its limit. */
export interface Check {
  readonly what: string
  readonly value: number
  /** `least`: at least `limit`; `most`: at most. */
  readonly bound: 'least' | 'most'
  readonly limit: number
  /** 'x' for ratios, '%' for shares (values from 0 to 1), else printed behind the number. */
  readonly unit: string
}

/** A row after its runs. */
export interface RowReport {
  readonly name: string
  readonly title: string
  readonly figures: Partial<Record<System, Figures>>
  readonly stores?: Partial<Record<StoreName, StoreFigures>>
  readonly checks: readonly Check[]
  /** The reason why the row did not run. */
  readonly skipped?: string
}

/** The median; the mean of the middle two of an even count. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  const upper = sorted[middle] ?? NaN
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? NaN) + upper) / 2
}

/** The median of each figure on its own. */
export function medianFigures(all: readonly Figures[]): Figures {
  const of = (value: (entry: Figures) => number | null): number | null => {
    const known = all.map(value).filter((entry) => entry !== null)
    return known.length === 0 ? null : median(known)
  }
  return {
    perSecond: of((entry) => entry.perSecond) ?? 0,
    mibPerS: of((entry) => entry.mibPerS) ?? 0,
    p50Us: of((entry) => entry.p50Us) ?? 0,
    p99Us: of((entry) => entry.p99Us) ?? 0,
    cpuMsPerMib: of((entry) => entry.cpuMsPerMib),
    writtenPerByte: of((entry) => entry.writtenPerByte ?? null),
    idleMib: of((entry) => entry.idleMib),
    loadedMib: of((entry) => entry.loadedMib),
  }
}

/** A check that holds if `value` reaches `limit`. */
export function atLeast(what: string, value: number, limit: number, unit: string): Check {
  return { what, value, limit, unit, bound: 'least' }
}

/** A check that holds if `value` does not exceed `limit`. */
export function atMost(what: string, value: number, limit: number, unit: string): Check {
  return { what, value, limit, unit, bound: 'most' }
}

/** Whether a check holds. */
export const holds = (check: Check): boolean =>
  check.bound === 'least' ? check.value >= check.limit : check.value <= check.limit

const HEAD = [
  ...['Row', 'Bare /s', 'Ours /s', 'Kafka /s', 'Of bare', 'x Kafka'],
  ...['p50 µs bare · ours · Kafka', 'p99 µs bare · ours · Kafka'],
  ...['CPU ms/MiB bare · ours · Kafka', 'RSS MiB idle → loaded', 'Targets'],
]

const STORE_COLUMNS = {
  perSecond: 'Keys/s',
  p99Ms: 'p99 ms',
  serverCpuUs: 'Server CPU µs/key',
  clientCpuUs: 'Client CPU µs/key',
} satisfies Record<keyof StoreFigures, string>

const STORE_HEAD = [
  'Row',
  ...Object.values(STORE_COLUMNS).map((title) => `${title} ours · etcd · NATS`),
  'Targets',
]

/** The results as Markdown, one line a row. Rows that compare stores get a second table. */
export function markdown(reports: readonly RowReport[]): string {
  const table = (head: readonly string[], rows: readonly string[][]): string[] => {
    const [first, ...lines] = [head, ...rows].map((row) => `| ${row.join(' | ')} |`)
    return rows.length === 0 ? [] : [[first, `|${'---|'.repeat(head.length)}`, ...lines].join('\n')]
  }
  return [
    ...table(HEAD, reports.filter(({ stores }) => stores === undefined).map(cells)),
    ...table(STORE_HEAD, reports.filter(({ stores }) => stores !== undefined).map(storeCells)),
  ].join('\n\n')
}

const storeCells = ({ name, title, stores, checks }: RowReport): string[] => [
  `\`${name}\` ${title}`,
  ...(Object.keys(STORE_COLUMNS) as (keyof StoreFigures)[]).map((column) =>
    STORES.map((store) => formatNumber(stores?.[store]?.[column] ?? null)).join(' · '),
  ),
  checks.map(checkText).join('; '),
]

function cells(report: RowReport): string[] {
  const { bare, ours, kafka } = report.figures
  const three = (value: (entry: Figures) => number | null): string =>
    [bare, ours, kafka]
      .map((entry) => formatNumber(entry === undefined ? null : value(entry)))
      .join(' · ')
  const speed = (entry?: Figures): string => formatNumber(entry?.perSecond ?? null)
  const ratio = (other?: Figures): number | null =>
    ours === undefined || other === undefined ? null : ours.perSecond / other.perSecond
  const share = ratio(bare)
  const times = ratio(kafka)
  return [
    `\`${report.name}\` ${report.title}`,
    ...[speed(bare), speed(ours), speed(kafka)],
    share === null ? '–' : `${formatNumber(share * 100)} %`,
    times === null ? '–' : `${formatNumber(times)}`,
    ...[
      three((entry) => entry.p50Us),
      three((entry) => entry.p99Us),
      three((entry) => entry.cpuMsPerMib),
    ],
    `${formatNumber(ours?.idleMib ?? null)} → ${formatNumber(ours?.loadedMib ?? null)}`,
    report.skipped === undefined
      ? report.checks.map(checkText).join('; ')
      : `not run: ${report.skipped}`,
  ]
}

/** A check in words, e.g. `ok of bare 82 % (≥ 70 %)`. */
export function checkText(check: Check): string {
  const show = (value: number): string => {
    if (check.unit === '%') return `${formatNumber(value * 100)} %`
    return check.unit === 'x'
      ? `${formatNumber(value)}×`
      : `${formatNumber(value)} ${check.unit}`.trim()
  }
  const sign = check.bound === 'least' ? '≥' : '≤'
  const verdict = holds(check) ? 'ok' : 'MISSED'
  return `${verdict} ${check.what} ${show(check.value)} (${sign} ${show(check.limit)})`
}

/** Formats a measurement with at least three significant digits and at most four decimals. */
export function formatNumber(value: number | null): string {
  if (value === null || !Number.isFinite(value)) return '–'
  if (value === 0) return '0'
  const digits = Math.max(0, 2 - Math.floor(Math.log10(Math.abs(value))))
  return Number(value.toFixed(Math.min(digits, 4))).toLocaleString('en-US')
}
