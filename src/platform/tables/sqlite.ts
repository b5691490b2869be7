// Implements the Sql port on the runtime's `node:sqlite`. The three runtimes report errors
// differently, so they are told apart by SQLite's own messages.
import { OperatingError, asError } from '../../base/errors.ts'
import type { Sql, SqlFiles, SqlValue } from '../../services/tables/ports/sql.ts'

/** The most prepared statements of one connection. */
const STATEMENTS_MAX = 64
/** The failures that say nothing about the content of the database. */
const TRANSIENT = /disk is full|disk I\/O|unable to open|out of memory|is locked/

/** A prepared statement that returns rows as arrays. */
export interface Statement {
  run(...values: SqlValue[]): { readonly changes: number | bigint }
  get(...values: SqlValue[]): unknown
  all(...values: SqlValue[]): unknown
  /** Present if the garbage collector does not free the statement. */
  finalize?(): void
}

/** What the drivers have in common. */
export interface Connection {
  exec(text: string): unknown
  prepare(text: string): Statement
  close(): unknown
}

/** Opens a file with the runtime's SQLite. */
export function connectPlain(path: string): Connection {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite')
  const database = new DatabaseSync(path)
  return {
    exec: (text) => database.exec(text),
    prepare(text) {
      const statement = database.prepare(text)
      statement.setReturnArrays(true)
      return statement
    },
    close: () => database.close(),
  }
}

/** Damage has many faces, such as a missing column, so every unknown failure counts as damage. */
export function sqlError(caught: unknown): OperatingError {
  const { message } = asError(caught)
  const kind = TRANSIENT.test(message) ? 'retry' : 'corrupt'
  return new OperatingError(kind, `Cannot use the index of a table: ${message}`, caught)
}

/** Adapts a connection to the port. */
export function sqlOf(connection: Connection): Sql {
  const statements = new Map<string, Statement>()
  const prepared = (text: string): Statement => {
    let statement = statements.get(text)
    if (statement !== undefined) return statement
    if (statements.size >= STATEMENTS_MAX) {
      for (const old of statements.values()) old.finalize?.()
      statements.clear()
    }
    statements.set(text, (statement = connection.prepare(text)))
    return statement
  }
  const call = (method: 'run' | 'get' | 'all', text: string, values: SqlValue[]): unknown => {
    try {
      return prepared(text)[method](...values)
    } catch (error) {
      throw sqlError(error)
    }
  }
  return {
    exec(text) {
      try {
        connection.exec(text)
      } catch (error) {
        throw sqlError(error)
      }
    },
    run: (text, ...values) => (call('run', text, values) as { changes: number }).changes,
    get: (text, ...values) => call('get', text, values) as never,
    all: (text, ...values) => call('all', text, values) as never,
    close() {
      try {
        connection.close()
      } catch {
        // The next connection finds the last commit.
      }
    },
  }
}

/** Creates databases in memory. They outlive their connections, and `close` too. */
export function memoryFiles(): SqlFiles {
  const databases = new Map<string, Connection>()
  return {
    open(name) {
      const connection = databases.get(name) ?? connectPlain(':memory:')
      databases.set(name, connection)
      const sql = sqlOf({ ...connection, close: () => connection.exec('ROLLBACK') })
      // A simulated process may have died in a transaction.
      sql.close()
      return sql
    },
    list: () => [...databases.keys()],
    remove(name) {
      databases.get(name)?.close()
      databases.delete(name)
    },
    close: () => undefined,
  }
}
