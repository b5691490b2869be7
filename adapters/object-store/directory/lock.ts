// An inter-process lock that the kernel releases when its holder dies. Node has no flock, so this
// uses an exclusive transaction on an empty SQLite database, which takes an fcntl lock and writes
// nothing. Unlike plain POSIX locks, SQLite also excludes other connections of the same process.
// Waiters poll with backoff, because SQLite's busy timeout would block the thread.
import { setTimeout as sleep } from 'node:timers/promises'
import type { DatabaseSync } from 'node:sqlite'

const WAIT_MS_FIRST = 1
const WAIT_MS_MAX = 50

/** A mutex for short critical sections, shared by the processes of one machine. */
export class DirectoryLock {
  readonly #path: string
  #database: DatabaseSync | null = null
  #last: Promise<unknown> = Promise.resolve()

  /** Creates `path` on first use. No other code may open that file. */
  constructor(path: string) {
    this.#path = path
  }

  /** Runs `task` under the lock. Throws the signal's reason if aborted while waiting. */
  with<T>(signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(() => this.#runLocked(signal, task))
    this.#last = result.catch(() => {})
    return result
  }

  /** Closes the lock file. The lock must not be held. */
  close(): void {
    this.#database?.close()
    this.#database = null
  }

  async #runLocked<T>(signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    if (this.#database === null) {
      const sqlite = await import('node:sqlite')
      this.#database ??= new sqlite.DatabaseSync(this.#path)
    }
    const database = this.#database
    for (let waitMs = WAIT_MS_FIRST; !tryBegin(database); waitMs *= 2) {
      if (signal.aborted) throw signal.reason
      await sleep(Math.random() * Math.min(waitMs, WAIT_MS_MAX))
    }
    try {
      return await task()
    } finally {
      database.exec('ROLLBACK')
    }
  }
}

function tryBegin(database: DatabaseSync): boolean {
  try {
    database.exec('BEGIN EXCLUSIVE')
    return true
  } catch (error) {
    // Deno gives SQLite's errors no number, so only the text shows SQLITE_BUSY.
    if (String(error).includes('locked')) return false
    throw error
  }
}
