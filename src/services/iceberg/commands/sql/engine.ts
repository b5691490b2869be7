// Runs DuckDB in this process. Its package is optional, because it is larger than all the rest of a
// server. The engine has only its built-in extensions, and never downloads one.
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import type * as duckdb from '@duckdb/node-api'
import { OperatingError, asError } from '../../../../base/errors.ts'

/** The package and the version that is tested. */
export const DUCKDB = { name: '@duckdb/node-api', version: '2.0.1-r.2' } as const

/** statement.ts reads the syntax tree, whose form changes with the major version. */
const KNOWN_VERSIONS = /^v[12]\./

const SETTINGS = `SET TimeZone = 'UTC'; SET parquet_metadata_cache = true;
  SET enable_progress_bar = true; SET enable_progress_bar_print = false; SET progress_bar_time = 0;
  SET lock_configuration = true`

/** A session of DuckDB. All its statements see the same `now()`. */
export interface Engine {
  readonly connection: duckdb.DuckDBConnection
  /** A private folder that is deleted with the session. */
  readonly folder: string
  /** Runs SQL, and returns the rows of its last statement. */
  rows(sql: string): Promise<unknown[][]>
}

/** Quotes a text for SQL. */
export const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`

/** Quotes a name for SQL. */
export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`

/** A missing binding or dependency has the same code, so only the text tells what is missing. */
const isAbsent = (cause: unknown): boolean =>
  asError(cause).message.split('\n')[0]?.includes(`'${DUCKDB.name}'`) === true

/** Also looks in NODE_PATH, so a release archive can stay unchanged. Deno ignores that variable. */
function load(): typeof duckdb {
  try {
    const folders = process.env['NODE_PATH']?.split(delimiter).filter(Boolean) ?? []
    const path = folders.map((folder) => resolve(folder, DUCKDB.name)).find(existsSync)
    const loaded = createRequire(import.meta.url)(path ?? DUCKDB.name) as typeof duckdb
    if (!KNOWN_VERSIONS.test(loaded.version())) throw new Error(`${loaded.version()} is unknown`)
    return loaded
  } catch (cause) {
    const [reason] = asError(cause).message.split('\n')
    const state = isAbsent(cause) ? 'is not installed' : `does not load (${reason})`
    throw new OperatingError(
      'absent',
      `SQL needs DuckDB, which ${state}: run ` +
        `'npm install --prefix ~/duckdb ${DUCKDB.name}@${DUCKDB.version}', and set ` +
        'NODE_PATH=~/duckdb/node_modules',
      cause,
    )
  }
}

/** Runs `work` with a new engine. An abort interrupts the running statement. */
export async function withEngine<Result>(
  stopped: AbortSignal,
  work: (engine: Engine) => Promise<Result>,
): Promise<Result> {
  const { DuckDBInstance, DuckDBTimestampTZValue } = load()
  DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0
  const folder = mkdtempSync(join(tmpdir(), 'stratalog-query-'))
  // A closed pipe or a second interrupt exits without unwinding.
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  process.once('exit', remove)
  const instance = await DuckDBInstance.create(':memory:', {
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
    temp_directory: join(folder, 'spill'),
  })
  const connection = await instance.connect()
  const interrupt = (): void => connection.interrupt()
  stopped.addEventListener('abort', interrupt)
  const rows = async (sql: string): Promise<unknown[][]> => {
    stopped.throwIfAborted()
    return (await connection.runAndReadAll(sql)).getRowsJS()
  }
  try {
    await rows(`${SETTINGS}; BEGIN`)
    return await work({ connection, folder, rows })
  } catch (error) {
    stopped.throwIfAborted()
    throw error
  } finally {
    stopped.removeEventListener('abort', interrupt)
    connection.closeSync()
    instance.closeSync()
    process.off('exit', remove)
    remove()
  }
}
