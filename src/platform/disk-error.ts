// Translates file system errno codes into the OperatingError kinds of the Disk port. Common
// failures get a message that explains the cause to an operator.
import { OperatingError } from '../base/errors.ts'
import type { OperatingErrorKind } from '../base/errors.ts'

const kinds: Readonly<Record<string, OperatingErrorKind>> = {
  ENOENT: 'absent',
  ENOTDIR: 'absent',
  ENOSPC: 'full',
  EDQUOT: 'full',
  EACCES: 'refused',
  EBADF: 'refused',
  EEXIST: 'refused',
  EISDIR: 'refused',
  EINVAL: 'refused',
  ENAMETOOLONG: 'refused',
  ENOTEMPTY: 'refused',
  EPERM: 'refused',
  EROFS: 'refused',
  EXDEV: 'refused',
  EAGAIN: 'retry',
  EMFILE: 'retry',
  ENFILE: 'retry',
  ENOMEM: 'retry',
}

/** Explanations of the errors that an operator can fix. */
const meanings: Readonly<Record<string, string>> = {
  EACCES: 'this process has no permission',
  EPERM: 'this process has no permission',
  EROFS: 'the file system is mounted read-only',
  ENOSPC: 'no space is left on the device',
  EDQUOT: 'the disk quota is used up',
  EMFILE: 'this process has too many files and sockets open; raise its limit with `ulimit -n`',
  ENFILE: 'the system has too many files open',
}

/** The errno name of a system error, or '' when it has none. */
export const errnoOf = (error: unknown): string =>
  error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : ''

/**
 * Wraps a failed system call. `action` is a phrase such as "create journal/1.wal". EIO and all
 * unlisted codes map to `broken`.
 */
export const diskError = (action: string, error: unknown): OperatingError => {
  if (error instanceof OperatingError) return error
  const code = errnoOf(error)
  const meaning = meanings[code]
  const why = code === '' ? String(error) : meaning === undefined ? code : `${meaning} (${code})`
  return new OperatingError(kinds[code] ?? 'broken', `Cannot ${action}: ${why}`, error)
}

/** The cause and remedy of an unusable directory, by errno code. */
const unusable: Readonly<Record<string, readonly [why: string, remedy?: string]>> = {
  EACCES: ['this process may not write there', 'change its owner or its permissions'],
  EPERM: ['this process may not write there', 'change its owner or its permissions'],
  EROFS: ['its file system is mounted read-only', 'mount it for writing'],
  EEXIST: ['it is a file, or a dangling symbolic link'],
  ENOTDIR: ['a part of its path is a file'],
  ENOENT: ['a parent directory is missing'],
  ELOOP: ['its symbolic links form a loop'],
  ENAMETOOLONG: ['its path is too long'],
  ENOSPC: ['there is no space left to make it', 'free some'],
  EDQUOT: ['the disk quota leaves no space to make it', 'raise it'],
}

/** Wraps a failure to open a directory. The message states the cause and the remedy. */
export const directoryError = (path: string, error: unknown): OperatingError => {
  if (error instanceof OperatingError) return error
  const code = errnoOf(error)
  const [why, remedy] = unusable[code] ?? []
  if (why === undefined) return diskError(`open the directory ${path}`, error)
  const advice = `${remedy === undefined ? '' : `${remedy}, or `}use another directory`
  const text = `Cannot use the directory ${path}: ${why} (${code}); ${advice}`
  return new OperatingError(kinds[code] === 'full' ? 'full' : 'refused', text, error)
}
