// Implements the Disk port with node:fs on Node, Deno and Bun. This file handles paths and
// directories, and disk-file.ts handles I/O on open files. A file uses direct I/O only if a probe
// read shows that the file system supports it.
import * as fs from 'node:fs'
import * as fsp from 'node:fs/promises'
import * as nodePath from 'node:path'
import { assert } from '../base/assert.ts'
import { DIRECT_ALIGNMENT, pageAlignedMemory } from '../ports/disk.ts'
import type { Disk, DiskFile, OpenOptions } from '../ports/disk.ts'
import { O_DSYNC, PlatformFile } from './disk-file.ts'
import { closeDescriptor, onShortage, withDescriptor } from './descriptors/reserve.ts'
import { diskError, directoryError, errnoOf } from './disk-error.ts'
import { lockPath } from './process/lock.ts'

/** 0 where the system has no direct I/O (macOS, Windows). */
const O_DIRECT = fs.constants.O_DIRECT ?? 0

const flags = { read: 'r', write: 'r+', create: 'wx+' } as const

/**
 * Opens the directory `root` as a Disk, creating it if necessary. Throws OperatingError on failure,
 * or if `written` is set and the directory is not writable.
 */
export const openDisk = async (
  root: string,
  { written = false }: { readonly written?: boolean } = {},
): Promise<Disk> => {
  const base = nodePath.resolve(root)
  try {
    const first = await makePath(base)
    if (first !== null) await syncChain(base, nodePath.dirname(first))
    const { R_OK, W_OK, X_OK } = fs.constants
    if (written) await fsp.access(base, R_OK | W_OK | X_OK)
  } catch (error) {
    throw directoryError(base, error)
  }
  return new PlatformDisk(base)
}

/**
 * Creates a directory and its parents. Returns the topmost new directory, or null if none was
 * created. It avoids recursive mkdir, which misreports a read-only file system as ENOENT.
 */
async function makePath(absolutePath: string): Promise<string | null> {
  const parent = nodePath.dirname(absolutePath)
  try {
    return await makeIfMissing(absolutePath)
  } catch (error) {
    if (errnoOf(error) !== 'ENOENT' || parent === absolutePath) throw error
  }
  const first = await makePath(parent)
  const created = await makeIfMissing(absolutePath)
  return first ?? created
}

/** Creates one directory and returns its path, or null if it already exists. */
async function makeIfMissing(absolutePath: string): Promise<string | null> {
  try {
    await fsp.mkdir(absolutePath)
    return absolutePath
  } catch (error) {
    if ((await fsp.stat(absolutePath).catch(() => null))?.isDirectory() === true) return null
    throw error
  }
}

class PlatformDisk implements Disk {
  /** The number of handles that are open or being opened, by the path that they asked for. */
  readonly #handles = new Map<string, number>()
  readonly #base: string

  constructor(base: string) {
    this.#base = base
  }

  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    const absolutePath = this.#resolve(path)
    const onClose = (): void => this.#countHandle(absolutePath, -1)
    this.#countHandle(absolutePath, 1)
    try {
      const { mode } = options
      // Create the file without O_DIRECT, because a rejected direct open may still create it.
      const created = mode === 'create' ? await openDescriptor(absolutePath, flags.create) : null
      const directFd = options.direct === true ? await openDirect(absolutePath, options) : null
      if (directFd !== null) {
        if (created !== null) fs.closeSync(created)
        const isDsync = options.syncsEachWrite === true && hasDsync(directFd)
        const file = { path, absolutePath, onClose, fd: directFd, direct: true, isDsync }
        return new PlatformFile(file)
      }
      const fd = created ?? (await openDescriptor(absolutePath, flags[mode]))
      return new PlatformFile({ path, absolutePath, onClose, fd, direct: false })
    } catch (error) {
      onClose()
      throw diskError(`${options.mode === 'create' ? 'create' : 'open'} ${path}`, error)
    }
  }

  async rename(from: string, to: string): Promise<void> {
    try {
      await fsp.rename(this.#resolve(from), this.#resolve(to))
    } catch (error) {
      throw diskError(`rename ${from} to ${to}`, error)
    }
  }

  async renameUnshared(from: string, to: string): Promise<boolean> {
    await this.rename(from, to)
    const stats = await fsp.lstat(this.#resolve(to)).catch(() => null)
    return stats?.isFile() === true && stats.nlink === 1 && !this.#handles.has(this.#resolve(from))
  }

  #countHandle(absolutePath: string, change: number): void {
    const count = (this.#handles.get(absolutePath) ?? 0) + change
    if (count > 0) this.#handles.set(absolutePath, count)
    else this.#handles.delete(absolutePath)
  }

  async remove(path: string): Promise<void> {
    assert(path !== '' && path !== '.', 'A disk does not remove its root')
    try {
      // The retries remove files that are created concurrently.
      const absolutePath = this.#resolve(path)
      const options = { recursive: true, force: true, maxRetries: 3 }
      const removeNow = (): void => fs.rmSync(absolutePath, options)
      await withDescriptor(() => fsp.rm(absolutePath, options), removeNow, false)
    } catch (error) {
      throw diskError(`remove ${path}`, error)
    }
  }

  async makeDirectory(path: string, access?: 'private'): Promise<void> {
    try {
      await makePath(this.#resolve(path))
    } catch (error) {
      throw diskError(`make the directory ${path}`, error)
    }
    // This fails on a volume that another user owns, or that has no permissions.
    if (access === 'private') await fsp.chmod(this.#resolve(path), 0o700).catch(() => undefined)
  }

  async list(path: string): Promise<readonly string[]> {
    try {
      const absolutePath = this.#resolve(path)
      const options = { withFileTypes: true } as const
      const listNow = (): fs.Dirent[] => fs.readdirSync(absolutePath, options)
      const entries = await withDescriptor(() => fsp.readdir(absolutePath, options), listNow, false)
      return entries.map((entry) => entry.name + (entry.isDirectory() ? '/' : '')).sort()
    } catch (error) {
      if (errnoOf(error) === 'ENOENT') return []
      throw diskError(`list ${path}`, error)
    }
  }

  async syncDirectory(path: string): Promise<void> {
    try {
      await fsyncDirectory(this.#resolve(path))
    } catch (error) {
      throw diskError(`sync the directory ${path}`, error)
    }
  }

  async freeBytes(): Promise<number> {
    try {
      const stats = await fsp.statfs(this.#base)
      return stats.bavail * stats.bsize
    } catch (error) {
      throw diskError(`measure the file system of ${this.#base}`, error)
    }
  }

  onShortage(relieve: () => void): () => void {
    return onShortage(relieve)
  }

  lock(path: string): Promise<() => Promise<void>> {
    return lockPath(this.#resolve(path))
  }

  #resolve(path: string): string {
    assertDiskPath(path)
    return nodePath.join(this.#base, path)
  }
}

/** Asserts that `path` cannot escape the root. '' and '.' refer to the root itself. */
const assertDiskPath = (path: string): void => {
  assert(!path.startsWith('/'), 'A disk path is relative')
  assert(!path.includes('\0') && !path.includes('\\'), 'A disk path has plain characters')
  for (const name of path.split('/')) assert(name !== '..', 'A disk path stays below its root')
}

const openDescriptor = (absolutePath: string, mode: string | number): Promise<number> =>
  withDescriptor(
    () =>
      new Promise((resolve, reject) => {
        fs.open(absolutePath, mode, (error, fd) => (error ? reject(error) : resolve(fd)))
      }),
    () => fs.openSync(absolutePath, mode),
  )

/** Asks the kernel, because a runtime that dropped the flag would lose acknowledged records. */
function hasDsync(fd: number): boolean {
  try {
    const flags = /^flags:\s*(\d+)/m.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))
    return (parseInt(flags?.[1] ?? '0', 8) & O_DSYNC) !== 0
  } catch {
    return false
  }
}

/** The buffer for probe reads. Its content is never used, so all probes share it. */
let probeMemory: Uint8Array | null = null

/** Opens the file with O_DIRECT. Returns null if that fails or is unsupported. */
const openDirect = async (
  absolutePath: string,
  { mode, syncsEachWrite = false }: OpenOptions,
): Promise<number | null> => {
  if (O_DIRECT === 0) return null
  const access = mode === 'read' ? fs.constants.O_RDONLY : fs.constants.O_RDWR
  let fd: number
  try {
    fd = await openDescriptor(absolutePath, access | O_DIRECT | (syncsEachWrite ? O_DSYNC : 0))
  } catch {
    return null
  }
  // Some FUSE and network file systems accept the flag but fail the first operation.
  probeMemory ??= pageAlignedMemory(65536)
  const memory = probeMemory
  const works = await new Promise<boolean>((resolve) => {
    fs.read(fd, memory, 0, DIRECT_ALIGNMENT, 0, (error) => resolve(errnoOf(error) !== 'EINVAL'))
  })
  if (works) return fd
  fs.closeSync(fd)
  return null
}

const fsyncDirectory = async (absolutePath: string): Promise<void> => {
  const fd = await openDescriptor(absolutePath, 'r')
  try {
    await new Promise<void>((resolve, reject) => {
      fs.fsync(fd, (error) => (error ? reject(error) : resolve()))
    })
  } finally {
    await new Promise<void>((resolve) => closeDescriptor(fd, () => resolve()))
  }
}

/** Syncs every directory from `from` up to and including its ancestor `to`. */
const syncChain = async (from: string, to: string): Promise<void> => {
  for (let at = from; ; at = nodePath.dirname(at)) {
    await fsyncDirectory(at)
    if (at === to || at === nodePath.dirname(at)) return
  }
}
