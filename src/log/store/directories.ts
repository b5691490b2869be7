// Creates directories durably. A power failure can lose a synced file if the entry of any ancestor
// directory is not durable. Each level is therefore created, and its parent synced, before data in
// it is acknowledged. Created directories are cached, so a new segment costs one directory sync.
// Topic listings are cached too, so one listing shows which partitions have a directory.
import { OperatingError } from '../../base/errors.ts'
import type { Disk } from '../../ports/disk.ts'

/** Whether `error` reports a missing file or directory. */
export const isAbsent = (error: unknown): boolean =>
  error instanceof OperatingError && error.kind === 'absent'

/** Creates directories that survive a power failure. */
export class Directories {
  readonly #disk: Disk
  readonly #created = new Map<string, Promise<void>>()
  /** The entries of each topic directory when it was first listed. */
  readonly #listings = new Map<string, Promise<ReadonlySet<string>>>()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Makes `path` and its parents durable. Concurrent calls share the work. */
  async make(path: string): Promise<void> {
    const names = path.split('/')
    for (let i = 1; i <= names.length; i++) {
      const parent = i === 1 ? '.' : names.slice(0, i - 1).join('/')
      await this.#create(names.slice(0, i).join('/'), parent)
    }
  }

  /** Runs `write` once `path` is durable, even if someone has deleted the directory since. */
  async within<T>(path: string, write: () => Promise<T>): Promise<T> {
    await this.make(path)
    return inRestoredDirectory(this.#disk, path, write)
  }

  /** Lists a partition's directory. Returns no names if the directory does not exist. */
  async list(path: string): Promise<readonly string[]> {
    const slash = path.lastIndexOf('/')
    const parent = path.slice(0, slash)
    let listing = this.#listings.get(parent)
    if (listing === undefined) {
      listing = this.#disk.list(parent).then((names) => new Set(names))
      this.#listings.set(parent, listing)
      listing.catch(() => this.#listings.delete(parent))
    }
    const exists = this.#created.has(path) || (await listing).has(`${path.slice(slash + 1)}/`)
    return exists ? this.#disk.list(path) : []
  }

  /** Makes the entries of a directory durable, unless it does not exist. */
  async syncIfPresent(path: string): Promise<void> {
    await this.#disk.syncDirectory(path).catch((error: unknown) => {
      if (!isAbsent(error)) throw error
    })
  }

  /** Drops a removed partition directory from the cache. */
  forget(path: string): void {
    this.#created.delete(path)
  }

  /** Drops a removed topic directory from the cache. */
  forgetTopic(path: string): void {
    this.#created.delete(path)
    this.#listings.delete(path)
  }

  #create(path: string, parent: string): Promise<void> {
    let creating = this.#created.get(path)
    if (creating === undefined) {
      creating = this.#disk.makeDirectory(path).then(() => this.#disk.syncDirectory(parent))
      this.#created.set(path, creating)
      creating.catch(() => this.#created.delete(path))
    }
    return creating
  }
}

/** Runs `write`. If that finds the directory `path` deleted, creates it and runs `write` again. */
export function inRestoredDirectory<T>(
  disk: Disk,
  path: string,
  write: () => Promise<T>,
): Promise<T> {
  return write().catch(async (error: unknown) => {
    if (!isAbsent(error)) throw error
    // A fresh cache also restores and syncs the parents.
    await new Directories(disk).make(path)
    return write()
  })
}
