// An inter-process lock that the kernel releases when its holder exits or crashes. Unlike a pid
// file, it cannot go stale or be confused by pid reuse or containers. Node has no flock, so this
// uses SQLite, which Node, Deno and Bun all include. An open EXCLUSIVE transaction on an empty
// database holds an fcntl lock and writes nothing.
//
// No other code in this process may open the lock file, because POSIX drops a process's locks when
// it closes any descriptor of the file. Locking fails on file systems without fcntl locks.
import * as fs from 'node:fs/promises'
import { OperatingError } from '../../base/errors.ts'
import { diskError } from '../disk-error.ts'

/** The suffix of the file that records the holder's pid for error messages. */
const PID_SUFFIX = '.pid'

/** Keeps locked databases reachable. Garbage collection would close them and drop the lock. */
const held = new Set<object>()

/** A process holds the lock. The kind is `refused`. */
export class LockHeldError extends OperatingError {}

/** Deno gives SQLite's errors no number, so only the text shows SQLITE_BUSY. */
const isLocked = (error: unknown): boolean => String(error).includes('locked')

/**
 * Acquires the lock at the absolute `path` and returns an idempotent release function. Throws
 * LockHeldError with the holder's pid if any process, including this one, holds the lock.
 */
export const lockPath = async (path: string): Promise<() => Promise<void>> => {
  const { DatabaseSync } = await import('node:sqlite')
  let database: InstanceType<typeof DatabaseSync>
  try {
    database = new DatabaseSync(path)
  } catch (error) {
    // SQLite does not report the errno. Find the cause without opening the file.
    await fs.access(path, fs.constants.R_OK | fs.constants.W_OK).catch((cause: unknown) => {
      throw diskError(`lock ${path}`, cause)
    })
    throw new OperatingError('refused', `Cannot lock ${path}: ${String(error)}`, error)
  }
  try {
    // Keep SQLite's journal in memory, because the disk may be full.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
  } catch (error) {
    database.close()
    throw await lockError(path, error)
  }
  held.add(database)
  const release = async (): Promise<void> => {
    if (!held.delete(database)) return
    await fs.rm(path + PID_SUFFIX, { force: true })
    database.close()
  }
  // The pid file is best-effort. A full disk must not prevent starting up to serve reads.
  await fs.writeFile(path + PID_SUFFIX, `${process.pid}\n`).catch(() => undefined)
  return release
}

const lockError = async (path: string, error: unknown): Promise<OperatingError> => {
  if (!isLocked(error)) {
    return new OperatingError('refused', `Cannot lock ${path}: ${String(error)}`, error)
  }
  // The holder may not have written its pid file yet.
  const pid = await fs.readFile(path + PID_SUFFIX, 'utf8').then(
    (text) => text.trim(),
    () => '',
  )
  const holder = pid === '' ? 'another process' : `process ${pid}`
  return new LockHeldError(
    'refused',
    `Cannot lock ${path}: held by ${holder}; stop it, or use another directory`,
    error,
  )
}
