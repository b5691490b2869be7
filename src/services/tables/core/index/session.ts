// The transactions of one index. A commit writes every page that it has touched, so many updates
// share one, and reads see them through the same connection. A process that dies loses the newest
// updates, and applies them again from its log.
//
// A failure, such as a full disk, rolls the transaction back. The session keeps the updates since
// the last commit and repeats them, so the index never goes back while its process lives.
import { OperatingError, isDamage } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { RecordTools } from '../../../../record/section.ts'
import { PAGE_BYTES, type Sql, type SqlFiles } from '../../ports/sql.ts'
import { Database } from './database.ts'

/** These limit the pages of a transaction, and so the WAL and the duration of a commit. */
const COMMIT_ROWS = 8192
const COMMIT_BYTES = 4 * MiB
/** The memory of a kept change besides its batches. */
export const CHANGE_BYTES = 512
/** Limits the duration of a checkpoint. */
const WAL_BYTES_MAX = 16 * MiB

/** A change that must not be lost. */
type Change = (database: Database) => void

/** One index, whose connection opens on demand. */
export class Session {
  /** The size of the changes since the last commit. */
  uncommittedBytes = 0
  readonly #files: SqlFiles
  readonly #tools: RecordTools
  readonly #name: string
  #database: Database | null = null
  #changes: Change[] = []
  #buffers: ArrayBuffer[] = []
  #isDirty = false
  #hasWal = false
  /** Set from a failed commit until the next one succeeds. */
  #mustCommit = false
  #damage: OperatingError | null = null
  #cacheBytes = 0

  constructor(files: SqlFiles, tools: RecordTools, name: string) {
    this.#files = files
    this.#tools = tools
    this.#name = name
  }

  /** The open database, for comparison only. */
  get database(): Database | null {
    return this.#database
  }

  /** From 1 on the owner should commit. From 2 on the next write does. */
  get fullness(): number {
    const rows = this.#database?.rows.written ?? 0
    return Math.max(rows / COMMIT_ROWS, this.uncommittedBytes / COMMIT_BYTES)
  }

  /** Runs `work`. If it fails with anything but `refused`, its changes are rolled back. */
  use<Result>(work: (database: Database) => Result): Result {
    if (this.#damage !== null) throw this.#damage
    try {
      return work(this.#database ?? this.#open())
    } catch (error) {
      if (error instanceof OperatingError && error.kind === 'refused') throw error
      this.disconnect()
      if (!isDamage(error)) throw error
      throw this.condemn(error.message)
    }
  }

  /** Makes every call fail with `corrupt` until `reset`. */
  condemn(message: string): OperatingError {
    this.disconnect()
    this.#forget()
    return (this.#damage = new OperatingError('corrupt', message))
  }

  /** Runs work that a rollback may undo. */
  write<Result>(work: (database: Database) => Result): Result {
    if (this.#mustCommit || this.fullness >= 2) this.commit()
    this.#isDirty = true
    return this.use(work)
  }

  /**
   * Makes a change that survives rollbacks. Only a `change` with bytes is refused on a full disk.
   */
  change(bytes: number, change: Change): void {
    if (bytes > 0) this.write(change)
    else this.use(change)
    this.#isDirty = true
    this.#changes.push(change)
    this.uncommittedBytes += bytes + CHANGE_BYTES
  }

  /** Takes the batches of a change, and frees them once it cannot be repeated. */
  own({ buffer }: Uint8Array): void {
    this.#buffers.push(buffer as ArrayBuffer)
  }

  commit(): void {
    if (!this.#isDirty) return
    this.#mustCommit = true
    this.use((database) => {
      database.save()
      database.rows.sql.exec('COMMIT; BEGIN')
      database.rows.written = 0
    })
    this.#forget()
    this.#hasWal = true
  }

  /** Empties the WAL, which holds older copies of pages, deleted values among them. */
  truncateWal(): void {
    this.commit()
    if (!this.#hasWal || this.#database === null) return
    this.use(({ rows }) => rows.sql.exec('COMMIT; PRAGMA wal_checkpoint(TRUNCATE); BEGIN'))
    this.#hasWal = false
  }

  /** Sets the size of the page cache, and that of the WAL between checkpoints. */
  limit(cacheBytes: number): void {
    if (cacheBytes === this.#cacheBytes) return
    this.#cacheBytes = cacheBytes
    if (this.#database !== null) this.use(({ rows }) => this.#setLimits(rows.sql))
  }

  /** Frees the connection. The next call repeats the changes that are not committed. */
  disconnect(): void {
    this.#database?.rows.sql.close()
    this.#database = null
  }

  /** Deletes the database. */
  reset(): void {
    this.condemn('Cannot read the index of a table: its files could not be deleted')
    this.#files.remove(this.#name)
    this.#damage = null
  }

  #forget(): void {
    this.#changes = []
    // They have grown old, so the collector would let 64 MiB of them pile up.
    for (const buffer of this.#buffers.splice(0)) buffer.transfer(0)
    this.uncommittedBytes = 0
    this.#isDirty = this.#mustCommit = false
  }

  #open(): Database {
    const sql = this.#files.open(this.#name)
    try {
      this.#setLimits(sql)
      sql.exec('BEGIN')
      const database = new Database(sql, this.#tools)
      for (const change of this.#changes) change(database)
      // An empty database has just got its tables.
      this.#isDirty ||= database.rows.state.applied.offset === 0
      return (this.#database = database)
    } catch (error) {
      sql.close()
      throw error
    }
  }

  #setLimits(sql: Sql): void {
    const walBytes = Math.min(this.#cacheBytes, WAL_BYTES_MAX)
    sql.exec(
      `PRAGMA cache_size = ${Math.ceil(this.#cacheBytes / PAGE_BYTES)}; ` +
        `PRAGMA wal_autocheckpoint = ${Math.ceil(walBytes / PAGE_BYTES)}; ` +
        `PRAGMA journal_size_limit = ${Math.ceil(3 * walBytes)}`,
    )
  }
}
