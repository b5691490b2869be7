// The SQL port is the small, synchronous part of SQLite that the indexes of tables need. Errors are
// OperatingErrors: `corrupt` for a damaged file, and `retry` for other failures of the machine.
// Either may have ended the open transaction.
//
// Implemented by platform/tables/sqlite.ts. Contract: test/contract/table-index.ts.

/** The size of a database's pages. */
export const PAGE_BYTES = 4096

/** A parameter or a column. Numbers are bound as REAL. Bytes are copied in both directions. */
export type SqlValue = Uint8Array | string | number | null

/** One connection. It keeps prepared statements by their text, so values must be parameters. */
export interface Sql {
  /** Runs statements that have no parameters, and does not keep them. */
  exec(text: string): void
  /** Returns the number of changed rows. */
  run(text: string, ...values: SqlValue[]): number
  /** Returns the columns of the first row. */
  get<Columns extends SqlValue[]>(text: string, ...values: SqlValue[]): Columns | undefined
  all<Columns extends SqlValue[]>(text: string, ...values: SqlValue[]): Columns[]
  /** Rolls back the open transaction. It never throws. */
  close(): void
}

/** The databases of one broker. */
export interface SqlFiles {
  /** Opens a database, or creates an empty one. It has at most one connection at a time. */
  open(name: string): Sql
  list(): string[]
  /** Deletes a closed database. */
  remove(name: string): void
  /** Makes the databases survive a restart of the machine. All must be closed. */
  close(): void
}

/** The place and the key of the databases. */
export interface SqlFolder {
  readonly folder: string
  /** Null if it is unknown. Only a clean stop then keeps the databases. */
  readonly bootId: string | null
  /** Null stores plaintext. */
  readonly key: Uint8Array | null
}
