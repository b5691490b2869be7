// Runs a query and prints its result. DuckDB writes the machine formats to a file first, so a query
// that fails prints nothing, and a result of any size needs little memory.
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import pc from 'picocolors'
import type { Io } from '../../../../cli/io.ts'
import { tableLines, type Column } from '../../../../cli/table.ts'
import { literal, type Engine } from './engine.ts'
import { FORMATS, NUMBER, TABLE, optionsOf, selectOf, type Format } from './formats.ts'

/** The formats of a result. The first is the default. */
export const RESULT_FORMATS = ['table', 'csv', 'ndjson', 'parquet'] as const

/** The rows of a table are held in memory to align them. */
const TABLE_ROWS_MAX = 10_000
const PROGRESS_MS = 200

/** Shows the progress of the running statement on a terminal. */
export async function withProgress<Result>(
  io: Io,
  { connection }: Engine,
  work: Promise<Result>,
): Promise<Result> {
  if (!io.err.isTerminal) return work
  const timer = setInterval(() => {
    const percent = Math.max(0, Math.floor(connection.progress.percentage))
    void io.err.write(`\r\u001b[K${pc.dim(`querying, ${percent} %`)}`)
  }, PROGRESS_MS)
  try {
    return await work
  } finally {
    clearInterval(timer)
    await io.err.write('\r\u001b[K')
  }
}

/** Values come from producers, and must not control the terminal or the order of the text. */
export const printable = (text: string): string =>
  text.replaceAll(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, (character) => {
    const code = character.charCodeAt(0).toString(16)
    return code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`
  })

async function printFile(io: Io, engine: Engine, sql: string, format: Format): Promise<void> {
  const path = join(engine.folder, 'result')
  const prepared = await engine.connection.prepare(`FROM (${sql}\n)`)
  const query = selectOf(format, prepared, sql) ?? `FROM (${sql}\n)`
  const copy = `COPY (${query}) TO ${literal(path)} (FORMAT ${optionsOf(format, prepared)})`
  await withProgress(io, engine, engine.rows(copy))
  if (format.lines === undefined) {
    for await (const chunk of createReadStream(path)) await io.out.write(chunk as Uint8Array)
    return
  }
  let rest = ''
  for await (const chunk of createReadStream(path, 'utf8') as AsyncIterable<string>) {
    const end = chunk.lastIndexOf('\n') + 1
    if (end > 0) await io.out.write(format.lines(rest + chunk.slice(0, end)))
    rest = end > 0 ? chunk.slice(end) : rest + chunk
  }
}

/** Prints the result of `sql`. */
export async function printResult(
  io: Io,
  engine: Engine,
  sql: string,
  format: (typeof RESULT_FORMATS)[number],
): Promise<void> {
  if (format !== 'table') return printFile(io, engine, sql, FORMATS[format])
  const { connection } = engine
  const first = `FROM (${sql}\n) LIMIT ${TABLE_ROWS_MAX + 1}`
  const prepared = await connection.prepare(first)
  const select = selectOf(TABLE, prepared, first)
  const reading = select === null ? prepared.runAndReadAll() : connection.runAndReadAll(select)
  const result = await withProgress(io, engine, reading)
  const columns = result.columnNames().map((name, at): Column => {
    const isNumber = NUMBER.test(String(result.columnType(at)))
    return { title: printable(name), align: isNumber ? 'right' : 'left' }
  })
  const rows = result.getRows()

  const cells = rows
    .slice(0, TABLE_ROWS_MAX)
    .map((row) => row.map((value) => printable(String(value ?? 'NULL'))))
  await io.out.write(
    `${tableLines(columns, cells, io.out.isTerminal ? pc.bold : String).join('\n')}\n`,
  )
  if (rows.length <= TABLE_ROWS_MAX) return
  await io.err.write(`note: these are the first ${TABLE_ROWS_MAX} rows; --format csv prints all\n`)
}
