// Prints command results as tables or JSON, and shows a progress line on stderr. Colors appear only
// on terminals, and never in JSON or record data.
import pc from 'picocolors'
import type { Io } from './io.ts'
import type { Column } from './table.ts'
import { tableLines } from './table.ts'

/** One cell of a listing. */
export type Cell = string | number | boolean | null | readonly (string | number)[]

/** One row of a listing, its keys in column order. */
export type Row = Readonly<Record<string, Cell>>

/** Prints rows as JSON, or as a table whose column titles are the keys of the first row. */
export async function printRows(
  io: Io,
  rows: readonly Row[],
  options: { readonly json: boolean; readonly empty: string },
): Promise<void> {
  if (options.json) return io.out.write(`${JSON.stringify(rows, null, 2)}\n`)
  const first = rows[0]
  if (first === undefined) return io.out.write(`${options.empty}\n`)
  const columns = Object.entries(first).map(([key, cell]): Column => ({
    title: key.toUpperCase(),
    align: typeof cell === 'number' ? 'right' : 'left',
  }))
  const cells = rows.map((row) => Object.values(row).map(cellText))
  const lines = tableLines(columns, cells, io.out.isTerminal ? pc.bold : String)
  await io.out.write(`${lines.join('\n')}\n`)
}

/** Prints one object as JSON or as `name: value` lines. */
export async function printFields(io: Io, fields: Row, json: boolean): Promise<void> {
  if (json) return io.out.write(`${JSON.stringify(fields, null, 2)}\n`)
  const entries = Object.entries(fields)
  const width = Math.max(...entries.map(([name]) => name.length))
  const lines = entries.map(([name, cell]) => `${`${name}:`.padEnd(width + 2)}${cellText(cell)}`)
  await io.out.write(`${lines.join('\n')}\n`)
}

/** Prints the lines in one write. */
export const printLines = (sink: Io['out'], lines: readonly string[]): Promise<void> =>
  sink.write(lines.map((line) => `${line}\n`).join(''))

/** Prints a status message. Prints nothing with `--json`, where callers use the exit code. */
export async function printStatus(io: Io, json: boolean, text: string): Promise<void> {
  if (!json) await io.out.write(`${text}\n`)
}

function cellText(cell: Cell): string {
  if (cell === null || cell === '') return '-'
  if (typeof cell === 'object') return cell.length === 0 ? '-' : cell.join(',')
  return String(cell)
}

const PROGRESS_MS = 200

/** A progress line that updates in place. It is shown only if stderr is a terminal. */
export interface Progress {
  /** Updates the totals. Output is throttled, so frequent calls are cheap. */
  show(count: number, bytes: number): void
  /** Erases the line. */
  clear(): void
}

/** Starts a progress line, e.g. `produced 12,000 records, 1.2 MB, 6.0 MB/s`. */
export function startProgress(io: Io, verb: string, unit = 'records'): Progress {
  const started = performance.now()
  let lastShownMs = started
  let visible = false
  return {
    show: (count, bytes) => {
      const now = performance.now()
      if (!io.err.isTerminal || now - lastShownMs < PROGRESS_MS) return
      lastShownMs = now
      visible = true
      const rate = megabytes(bytes / ((now - started) / 1000))
      const counted = `${count.toLocaleString('en')} ${unit}`
      const text = `${verb} ${counted}, ${megabytes(bytes)}, ${rate}/s`
      void io.err.write(`\r\u001b[K${pc.dim(text)}`)
    },
    clear: () => {
      if (visible) void io.err.write('\r\u001b[K')
      visible = false
    },
  }
}

/** Formats bytes as decimal megabytes. */
export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`
}
