// File system helpers for the directory store: reserved file names, directory syncs, and a tree
// walk in key order. Path arguments are absolute. Conditional writes are in ../local.ts.
import type { BigIntStats, Dirent } from 'node:fs'
import * as fs from 'node:fs/promises'
import * as path from 'node:path'

/** Prefix of the store's internal files. No key segment may start with it. */
export const INTERNAL_PREFIX = '~'

/** Returns a unique name for an upload's temporary file, which is created next to its target. */
export const uploadName = (name: string): string =>
  `${INTERNAL_PREFIX}${crypto.randomUUID()}~${name}`

/** Extracts the object name from an `uploadName`. Returns null for other names. */
export const uploadedName = (name: string): string | null =>
  /^~[0-9a-f-]{36}~(.+)$/.exec(name)?.[1] ?? null

/** The code of a failed system call, or ''. */
export const codeOf = (error: unknown): string =>
  (error as { readonly code?: string } | null)?.code ?? ''

/** Awaits a file operation. Returns null if the path does not exist. */
export async function orAbsent<T>(promise: Promise<T>): Promise<T | null> {
  try {
    return await promise
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return null
    throw error
  }
}

/** Derives a version token. Each write changes it, because the new file has a later mtime. */
export const tokenOf = (stats: BigIntStats): string =>
  `${stats.mtimeNs.toString(36)}-${stats.ino.toString(36)}-${stats.size.toString(36)}`

/** Syncs `directory` and its ancestors up to `root`. */
export async function syncUpwards(root: string, directory: string): Promise<void> {
  for (let at = directory; ; at = path.dirname(at)) {
    const handle = await fs.open(at, 'r')
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
    if (at === root || at === path.dirname(at)) return
  }
}

/** Removes directories that have become empty, from `directory` upwards, but not `root`. */
export async function removeEmpty(root: string, directory: string): Promise<void> {
  for (let at = directory; at !== root && at !== path.dirname(at); at = path.dirname(at)) {
    try {
      await fs.rmdir(at)
    } catch {
      return // not empty, or already removed
    }
  }
}

interface Entry {
  readonly name: string
  readonly isDirectory: boolean
}

/**
 * Yields the files under `root` that start with `prefix` and sort after `after`, as relative paths
 * in byte order. With `own` it yields internal files instead of objects. Keeps one directory per
 * level in memory and skips directories that are deleted concurrently.
 */
export async function* walk(
  root: string,
  { prefix, after = '', own = false }: WalkOptions,
  below = '',
): AsyncGenerator<string, void, undefined> {
  for (const { name, isDirectory } of await entriesOf(path.join(root, below))) {
    const found = below + name
    if (isDirectory) {
      // Compare the common length, because the prefix may be longer or shorter than this path.
      const length = Math.min(found.length, prefix.length)
      if (found.slice(0, length) !== prefix.slice(0, length)) continue
      if (found < after.slice(0, found.length)) continue
      yield* walk(root, { prefix, after, own }, found)
    } else if (name.startsWith(INTERNAL_PREFIX) === own && (own || found.startsWith(prefix))) {
      if (found > after) yield found
    }
  }
}

interface WalkOptions {
  readonly prefix: string
  readonly after?: string
  readonly own?: boolean
}

/** Lists entries in key order. Directories get a trailing slash, so `a-b` sorts before `a/b`. */
async function entriesOf(directory: string): Promise<readonly Entry[]> {
  const found: readonly Dirent[] =
    (await orAbsent(fs.readdir(directory, { withFileTypes: true }))) ?? []
  return found
    .map((entry) => {
      const isDirectory = entry.isDirectory()
      return { name: isDirectory ? `${entry.name}/` : entry.name, isDirectory }
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}
