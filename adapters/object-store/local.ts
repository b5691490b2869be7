// An object store in a local directory, with one file per object. A put writes a temporary file,
// syncs it, and links or renames it into place, so it is atomic across power loss. Processes on one
// machine can share the store. It needs one file system with hard links, fcntl locks and inodes.
//
// link(2) provides create-if-absent. Replacements and deletes hold a lock, which makes
// compare-and-swap atomic. Keys `a` and `a/b` cannot coexist, and no segment may start with `~`.
import type { BigIntStats } from 'node:fs'
import * as fs from 'node:fs/promises'
import * as path from 'node:path'
import { OperatingError } from '../../src/base/errors.ts'
import type {
  GetOptions,
  ListedObject,
  ListOptions,
  ObjectBytes,
  ObjectInfo,
  ObjectPage,
  ObjectSource,
  ObjectStore,
  PutCondition,
  PutOptions,
  PutResult,
  StoreCall,
  StoreTraits,
} from '../../src/ports/object-store.ts'
import {
  codeOf,
  orAbsent,
  INTERNAL_PREFIX,
  removeEmpty,
  syncUpwards,
  tokenOf,
  uploadedName,
  uploadName,
  walk,
} from './directory/files.ts'
import { DirectoryLock } from './directory/lock.ts'
import { Calls } from './shared/calls.ts'
import { assertKey, assertListing, clampRange } from './shared/keys.ts'
import { eachPart, sourceOf, SourceError, unwrapSource } from './shared/parts.ts'

const PARTS = { partBytes: 4 << 20, atOnce: 2, partsMax: Infinity }
const LOCK = `${INTERNAL_PREFIX}lock`
const NAME_BYTES_MAX = 200
const MAKE_ATTEMPTS_MAX = 10
const DELETES_AT_ONCE = 16

/** Opens the store and creates `directory` if needed. Throws `refused` if it is unusable. */
export async function openLocalStore(directory: string): Promise<ObjectStore> {
  const root = path.resolve(directory)
  try {
    const made = await fs.mkdir(root, { recursive: true })
    await syncUpwards(made === undefined ? root : path.dirname(made), root)
    await fs.access(root, fs.constants.R_OK | fs.constants.W_OK)
  } catch (error) {
    throw localError(`open file://${root}`, error)
  }
  return new LocalStore(root)
}

class LocalStore implements ObjectStore {
  readonly traits: StoreTraits
  readonly #root: string
  readonly #lock: DirectoryLock
  readonly #calls = new Calls()

  constructor(root: string) {
    this.#root = root
    this.#lock = new DirectoryLock(path.join(root, LOCK))
    this.traits = {
      kind: 'file',
      url: `file://${root}`,
      createsOnlyIfAbsent: true,
      swapsByToken: true,
      rewriteMs: 0,
    }
  }

  put(key: string, body: Uint8Array | ObjectSource, options: PutOptions = {}): Promise<PutResult> {
    this.#assertKey(key)
    return this.#run('write', key, options, async (signal) => {
      const { condition } = options
      if (condition !== undefined) {
        const early = checkCondition(await this.#stats(key), condition)
        if (early !== null) return { outcome: early }
      }
      const target = path.join(this.#root, key)
      const upload = await this.#write(target, sourceOf(body), signal)
      try {
        return await this.#publish(upload, target, condition, signal)
      } finally {
        await fs.rm(upload, { force: true })
      }
    })
  }

  get(key: string, options: GetOptions = {}): Promise<ObjectBytes | null> {
    this.#assertKey(key)
    return this.#run('read', key, options, async () => {
      const file = await orAbsent(fs.open(path.join(this.#root, key), 'r'))
      if (file === null) return null
      try {
        const stats = await file.stat({ bigint: true })
        if (!stats.isFile()) return null
        const { from, to } = clampRange(options.range, Number(stats.size))
        const bytes = new Uint8Array(to - from)
        for (let at = 0; at < bytes.length;) {
          const { bytesRead } = await file.read(bytes, at, bytes.length - at, from + at)
          if (bytesRead === 0) {
            const text = `Cannot read ${this.traits.url}/${key}: the file ends before its size`
            throw new OperatingError('corrupt', text)
          }
          at += bytesRead
        }
        return { bytes, token: tokenOf(stats) }
      } finally {
        await file.close()
      }
    })
  }

  head(key: string, call?: StoreCall): Promise<ObjectInfo | null> {
    this.#assertKey(key)
    return this.#run('read', key, call, async () => {
      const stats = await this.#stats(key)
      return stats === null ? null : infoOf(stats)
    })
  }

  list(options: ListOptions): Promise<ObjectPage> {
    assertListing(options)
    const { prefix, cursor, limit } = options
    return this.#run('list', prefix, options, async (signal) => {
      const objects: ListedObject[] = []
      const after = cursor === undefined ? {} : { after: cursor }
      for await (const key of walk(this.#root, { prefix, ...after })) {
        if (signal.aborted) throw signal.reason
        if (objects.length === limit) return { objects, next: objects.at(-1)?.key ?? null }
        const stats = await this.#stats(key)
        if (stats !== null) objects.push({ key, ...infoOf(stats) })
      }
      return { objects, next: null }
    })
  }

  delete(keys: readonly string[], call?: StoreCall): Promise<void> {
    for (const key of keys) this.#assertKey(key)
    return this.#run('delete', '', call, async (signal) => {
      const rest = keys.values()
      const folders = new Set<string>()
      const worker = async (): Promise<void> => {
        for (const key of rest) {
          if (signal.aborted) throw signal.reason
          const target = path.join(this.#root, key)
          if (await unlinkFile(target)) folders.add(path.dirname(target))
        }
      }
      await this.#lock.with(signal, async () => {
        await Promise.all(Array.from({ length: DELETES_AT_ONCE }, worker))
      })
      for (const folder of folders) {
        await orAbsent(syncUpwards(folder, folder))
        await removeEmpty(this.#root, folder)
      }
    })
  }

  dropUploads(prefix: string, beforeMs: number, call?: StoreCall): Promise<number> {
    return this.#run('list', prefix, call, async (signal) => {
      let count = 0
      for await (const found of walk(this.#root, { prefix, own: true })) {
        if (signal.aborted) throw signal.reason
        const name = uploadedName(path.posix.basename(found))
        const key = name === null ? null : path.posix.join(path.posix.dirname(found), name)
        if (key?.startsWith(prefix) !== true) continue
        const file = path.join(this.#root, found)
        const stats = await orAbsent(fs.stat(file))
        if (stats === null || stats.mtimeMs >= beforeMs) continue
        await fs.rm(file, { force: true })
        await removeEmpty(this.#root, path.dirname(file))
        count++
      }
      return count
    })
  }

  async close(): Promise<void> {
    await this.#calls.close()
    this.#lock.close()
  }

  #run<T>(
    action: string,
    key: string,
    call: StoreCall | undefined,
    task: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const operation = `${action} ${this.traits.url}/${key}`
    return this.#calls.run(operation, call, (signal) =>
      task(signal).catch((error: unknown) => {
        throw localError(operation, error)
      }),
    )
  }

  #assertKey(key: string): void {
    assertKey(key)
    for (const segment of key.split('/')) {
      if (segment.startsWith(INTERNAL_PREFIX) || segment.length > NAME_BYTES_MAX) {
        throw new OperatingError(
          'refused',
          `Cannot use key ${key} in ${this.traits.url}: a part between slashes must not begin ` +
            `with ${INTERNAL_PREFIX} or have more than ${NAME_BYTES_MAX} characters; rename it`,
        )
      }
    }
  }

  async #stats(key: string): Promise<BigIntStats | null> {
    const stats = await orAbsent(fs.stat(path.join(this.#root, key), { bigint: true }))
    return stats?.isFile() === true ? stats : null
  }

  /** Writes and syncs a temporary file next to `target`. Returns its path. */
  async #write(target: string, source: ObjectSource, signal: AbortSignal): Promise<string> {
    const upload = path.join(path.dirname(target), uploadName(path.basename(target)))
    const file = await createWithParents(upload)
    try {
      await eachPart(source, PARTS, signal, async ({ from, bytes }) => {
        for (let at = 0; at < bytes.length;) {
          const { bytesWritten } = await file.write(bytes, at, bytes.length - at, from + at)
          at += bytesWritten
        }
      })
      // A random fraction keeps tokens distinct when an inode is reused within one clock tick.
      const now = (Date.now() + Math.random()) / 1000
      await file.utimes(now, now)
      await file.sync()
      return upload
    } catch (error) {
      await fs.rm(upload, { force: true })
      await removeEmpty(this.#root, path.dirname(upload))
      throw error
    } finally {
      await file.close()
    }
  }

  async #publish(
    upload: string,
    target: string,
    condition: PutCondition | undefined,
    signal: AbortSignal,
  ): Promise<PutResult> {
    const result =
      condition?.kind === 'absent'
        ? await create(upload, target)
        : await this.#lock.with(signal, () => this.#replace(upload, target, condition))
    // A concurrent delete may already have removed the object and its directory.
    if (result.outcome === 'ok') await orAbsent(syncUpwards(this.#root, path.dirname(target)))
    return result
  }

  /** Checks the condition and renames the upload over `target`. The caller must hold the lock. */
  async #replace(
    upload: string,
    target: string,
    condition: PutCondition | undefined,
  ): Promise<PutResult> {
    const before = await this.#stats(path.relative(this.#root, target))
    const refused = condition === undefined ? null : checkCondition(before, condition)
    if (refused !== null) return { outcome: refused }
    if (before !== null) await makeNewer(upload, before)
    const token = tokenOf(await fs.stat(upload, { bigint: true }))
    await fs.rename(upload, target)
    return { outcome: 'ok', token, checked: false }
  }
}

/** Publishes the upload only if `target` is absent. link(2) checks that atomically. */
async function create(upload: string, target: string): Promise<PutResult> {
  const token = tokenOf(await fs.stat(upload, { bigint: true }))
  try {
    await fs.link(upload, target)
  } catch (error) {
    const isTaken = codeOf(error) === 'EEXIST'
    if (isTaken && (await orAbsent(fs.stat(target)))?.isDirectory() !== true) {
      return { outcome: 'exists' }
    }
    throw error
  }
  return { outcome: 'ok', token, checked: false }
}

/** Returns the outcome of a failed condition, or null if the condition holds. */
function checkCondition(
  before: BigIntStats | null,
  condition: PutCondition,
): 'exists' | 'conflict' | null {
  if (condition.kind === 'absent') return before === null ? null : 'exists'
  return before !== null && tokenOf(before) === condition.token ? null : 'conflict'
}

/** Deletes a file. Returns false if the path is missing or is a directory. */
async function unlinkFile(target: string): Promise<boolean> {
  try {
    return (await orAbsent(fs.unlink(target).then(() => true))) === true
  } catch (error) {
    if (codeOf(error) === 'EISDIR') return false
    throw error
  }
}

const infoOf = (stats: BigIntStats): ObjectInfo => ({
  size: Number(stats.size),
  token: tokenOf(stats),
  modifiedMs: Number(stats.mtimeNs / 1_000_000n),
})

/** Creates a file and its parents. Retries if a concurrent delete prunes an empty parent. */
async function createWithParents(file: string): Promise<fs.FileHandle> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await fs.open(file, 'wx', 0o666)
    } catch (error) {
      if (codeOf(error) !== 'ENOENT' || attempt === MAKE_ATTEMPTS_MAX) throw error
      await fs.mkdir(path.dirname(file), { recursive: true }).catch((failed: unknown) => {
        if (codeOf(failed) !== 'ENOENT') throw failed
      })
    }
  }
}

/** Makes the upload's mtime later than that of the file it replaces, so tokens never repeat. */
async function makeNewer(upload: string, before: BigIntStats): Promise<void> {
  const stats = await fs.stat(upload, { bigint: true })
  if (stats.mtimeNs > before.mtimeNs) return
  const seconds = Number(before.mtimeNs / 1_000_000_000n)
  const later = seconds + (Number(before.mtimeNs % 1_000_000_000n) + 2_000) / 1e9
  await fs.utimes(upload, later, later)
}

const REFUSED: Readonly<Record<string, string>> = {
  EACCES: 'permission denied; let this user write there',
  EPERM: 'not permitted; the file system must have hard links and let this user write',
  EROFS: 'the file system is read-only; mount it writable',
  ENOTDIR: 'part of the path is a file; name another directory or key',
  EISDIR: 'there is a directory of that name; name another key',
  EEXIST: 'there is something else of that name; name another',
  ENAMETOOLONG: 'the path is too long; choose a directory with a shorter one',
  ERR_SQLITE_ERROR: 'its files cannot be locked; choose a file system with fcntl locks',
  EXDEV: 'it crosses into another file system; put the whole store on one',
}

/** Maps a system call error to the port's error kinds. */
function localError(operation: string, error: unknown): unknown {
  if (error instanceof SourceError) return unwrapSource(error)
  if (error instanceof OperatingError) return error
  const code = codeOf(error)
  const refused = REFUSED[code]
  if (refused !== undefined) {
    return new OperatingError('refused', `Cannot ${operation}: ${refused}`, error)
  }
  if (code === 'EIO') {
    return new OperatingError('corrupt', `Cannot ${operation}: the device failed (EIO)`, error)
  }
  if (code === 'ENOSPC' || code === 'EDQUOT') {
    return new OperatingError('retry', `Cannot ${operation}: no space left; free some`, error)
  }
  if (code === '' || code.startsWith('ERR_')) return error
  return new OperatingError('retry', `Cannot ${operation}: ${code}`, error)
}
