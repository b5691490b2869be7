// A task's local copy of its changelog, in SQLite. It is only a cache: it may be old or absent, and
// the changelog says whether it still fits. One SQLite transaction spans many commits, so a crash
// takes the copy back to its last save, and never into the middle of a commit.
//
// The runtime's modules are looked up and not imported, so that a bundle for a Worker needs none.
import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { ProcessorError, messageOf } from '../core/error.ts'
import type { Entry, Range, Store } from '../core/state.ts'

/** A paused worker keeps its files locked, so its successor on the machine takes others. */
const SLOTS_MAX = 64
const SAVE_MS = 5000
const SAVE_MS_MAX = 120_000
/** Scattered keys make each save write the whole file, so the next one waits this much longer. */
const REST_FACTOR = 100
/** The rows of one statement. */
const ROWS = 64

/** Deno gives SQLite's errors no number, so only their text tells them apart. */
function faultOf(cause: unknown): 'locked' | 'damaged' | null {
  if (messageOf(cause).includes('locked')) return 'locked'
  return /malformed|not a database|no such/.test(messageOf(cause)) ? 'damaged' : null
}

/** The local copy was damaged and has been removed. */
export class DamagedCopy extends ProcessorError {}

const loadSqlite = (): typeof DatabaseSync => process.getBuiltinModule('node:sqlite').DatabaseSync

/** Creates and returns the directory for a processor's files. Throws if the runtime has none. */
export function directoryOf(name: string, stateDir: string | undefined): string {
  new (loadSqlite())(':memory:').close()
  const fs = process.getBuiltinModule('node:fs')
  const user = encodeURIComponent(stateDir === undefined ? (process.env['USER'] ?? 'state') : '')
  const root = stateDir ?? `${process.getBuiltinModule('node:os').tmpdir()}/stratalog-${user}`
  fs.mkdirSync(`${root}/${name}.state`, { recursive: true, mode: 0o700 })
  // This fails if another user has made the directory.
  if (stateDir === undefined) fs.chmodSync(root, 0o700)
  return `${root}/${name}.state`
}

function remove(path: string): void {
  for (const file of [`${path}-wal`, path])
    process.getBuiltinModule('node:fs').rmSync(file, { force: true })
}

/** Opens the first of a task's files that no other worker holds. */
export function openCopy(directory: string, task: number, cacheBytes: number): LocalCopy {
  for (let slot = 0; ; slot++) {
    const path = `${directory}/task-${task}.${slot}.db`
    let database: DatabaseSync | undefined
    try {
      // The directory may have been cleaned away.
      process.getBuiltinModule('node:fs').mkdirSync(directory, { recursive: true, mode: 0o700 })
      database = new (loadSqlite())(path)
      return new LocalCopy(path, database, cacheBytes)
    } catch (cause) {
      database?.close()
      if (faultOf(cause) !== 'locked' || slot === SLOTS_MAX) throw failure(path, cause)
    }
  }
}

function failure(path: string, cause: unknown): ProcessorError {
  const text = `Cannot use the local state in ${path}: ${messageOf(cause)}.`
  if (faultOf(cause) !== 'damaged')
    return new ProcessorError(`${text} Free its disk, or set another 'stateDir'.`, {}, cause)
  remove(path)
  return new DamagedCopy(`${text} It is built again.`, {}, cause)
}

/** An open file. */
export class LocalCopy implements Store {
  readonly #path: string
  readonly #database: DatabaseSync
  readonly #sql: Record<'get' | 'scan' | 'put' | 'putMany' | 'delete' | 'deleteMany', StatementSync>
  #saveAtMs = Date.now() + SAVE_MS
  #failure: ProcessorError | null = null

  constructor(path: string, database: DatabaseSync, cacheBytes: number) {
    this.#path = path
    this.#database = database
    database.exec(
      `PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
       PRAGMA cache_size = ${-Math.ceil(cacheBytes / 1024)}; BEGIN IMMEDIATE;
       CREATE TABLE IF NOT EXISTS state (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID`,
    )
    const prepare = (text: string): StatementSync => {
      const statement = database.prepare(text)
      statement.setReturnArrays(true)
      return statement
    }
    const many = (row: string): string => Array<string>(ROWS).fill(row).join()
    this.#sql = {
      get: prepare('SELECT value FROM state WHERE key = ?'),
      scan: prepare('SELECT key, value FROM state WHERE key > ? AND key < ? ORDER BY key LIMIT ?'),
      put: prepare('REPLACE INTO state VALUES (?, ?)'),
      putMany: prepare(`REPLACE INTO state VALUES ${many('(?, ?)')}`),
      delete: prepare('DELETE FROM state WHERE key = ?'),
      deleteMany: prepare(`DELETE FROM state WHERE key IN (${many('?')})`),
    }
  }

  get(key: string): string | null {
    return this.#use(() => (this.#sql.get.get(key)?.[0] as string | undefined) ?? null)
  }

  scan({ after, before, limit }: Range): Entry[] {
    return this.#use(() => this.#sql.scan.all(after, before, limit) as unknown as Entry[])
  }

  /** Applies changes of distinct keys. It sorts them, so that each page is visited once. */
  apply(entries: Entry[]): void {
    const sql = this.#sql
    entries.sort((a, b) => (a[0] < b[0] ? -1 : 1))
    this.#use(() => {
      const puts: string[] = []
      const deletes: string[] = []
      for (const [key, value] of entries) {
        if (value === null) {
          if (deletes.push(key) === ROWS) sql.deleteMany.run(...deletes.splice(0))
        } else if (puts.push(key, value) === 2 * ROWS) sql.putMany.run(...puts.splice(0))
      }
      for (const key of deletes) sql.delete.run(key)
      while (puts.length > 0) sql.put.run(...puts.splice(-2))
      const startMs = Date.now()
      if (startMs < this.#saveAtMs) return
      this.#database.exec('COMMIT; BEGIN')
      this.#saveAtMs =
        Date.now() + Math.min(SAVE_MS_MAX, SAVE_MS + REST_FACTOR * (Date.now() - startMs))
    })
  }

  clear(): void {
    this.#use(() => this.#database.exec('DELETE FROM state'))
  }

  /** Without `saves`, the changes since the last save are undone. */
  close(saves: boolean): void {
    try {
      if (saves && this.#failure === null) this.#use(() => this.#database.exec('COMMIT'))
    } finally {
      this.#database.close()
    }
  }

  #use<T>(work: () => T): T {
    if (this.#failure !== null) throw this.#failure
    try {
      return work()
    } catch (cause) {
      this.#failure = failure(this.#path, cause)
      throw this.#failure
    }
  }
}
