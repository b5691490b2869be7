// The Disk port provides positional file I/O with explicit durability. A write either completes or
// throws. File content is durable after a sync of the file. A new, renamed or removed directory
// entry is durable after a sync of its directory.
//
// A Disk is rooted in one directory. Paths are relative to it, use '/' and never contain '..'.
//
// Operations throw an OperatingError of one of these kinds:
//   absent   The path does not exist.
//   full     The file system has no space (ENOSPC, EDQUOT).
//   retry    A temporary shortage, for example of file descriptors.
//   corrupt  A read got EIO or failed authentication. Only the requested bytes are affected.
//   broken   Any other EIO, a failed sync, or a write that makes no progress.
//   refused  Permission is denied, the file already exists, or the lock is held.
//
// Implemented by platform/disk.ts and platform/memory-disk.ts. Contract: test/contract/disk.ts.

/** Options of `Disk.open`. */
export interface OpenOptions {
  /**
   * `read` opens an existing file read-only. `write` opens an existing file for reading and
   * writing. `create` does the same for a new file and fails if the file exists.
   */
  readonly mode: 'read' | 'write' | 'create'
  /**
   * Requests direct I/O, which bypasses the page cache. Positions and lengths passed to
   * `writeBehind` and `read` must then be multiples of `DIRECT_ALIGNMENT`, and buffers must come
   * from `pageAlignedMemory`. If the file system lacks direct I/O, the file falls back to buffered
   * I/O and `DiskFile.direct` is false.
   */
  readonly direct?: boolean
  /**
   * A hint that `sync` will follow each write of a direct file. The disk may then make the write
   * durable at once, which saves a trip to another thread. The contract does not change.
   */
  readonly syncsEachWrite?: boolean
}

/** The alignment in bytes that direct I/O requires of positions, lengths and buffer addresses. */
export const DIRECT_ALIGNMENT = 4096

/** Options of `pageAlignedMemory`. */
export interface MemoryOptions {
  /** Whether to use a SharedArrayBuffer, which other threads can access. Defaults to false. */
  readonly shared?: boolean
}

/** Allocates a page-aligned buffer. `size` must be a multiple of 64 KiB. */
export function pageAlignedMemory(
  size: number,
  { shared = false }: MemoryOptions = {},
): Uint8Array {
  const pages = size / 65536
  return new Uint8Array(new WebAssembly.Memory({ initial: pages, maximum: pages, shared }).buffer)
}

const SLAB_BYTES = 1 << 20
let slab: Uint8Array = new Uint8Array(0)

/**
 * Allocates a short-lived, zeroed, page-aligned buffer. `size` must be a multiple of 4 KiB. Small
 * buffers share a slab, because each aligned allocation costs about 0.1 ms. A slab is
 * garbage-collected once all of its buffers are unreachable.
 */
export function pageAlignedPiece(size: number): Uint8Array {
  if (size > SLAB_BYTES / 4) {
    return pageAlignedMemory(Math.ceil(size / 65536) * 65536).subarray(0, size)
  }
  if (size > slab.length) slab = pageAlignedMemory(SLAB_BYTES)
  const piece = slab.subarray(0, size)
  slab = slab.subarray(size)
  return piece
}

/** The bytes [from, to) of a file. */
export interface FileRange {
  readonly from: number
  readonly to: number
}

/** Receives a range of an encrypted file that is torn or corrupt. */
export type DamageHandler = (range: FileRange) => void

/** An open file. The caller must not close it while an operation is in flight. */
export interface DiskFile {
  readonly path: string
  /** True when the page cache is bypassed and alignment is required. */
  readonly direct: boolean
  /**
   * Writes `parts` contiguously at position `at`, blocking until the OS has accepted every byte.
   * The data is not durable until `sync`. Not allowed on direct files.
   */
  writeNow(at: number, parts: readonly Uint8Array[]): void
  /**
   * Writes `bytes` at position `at` on another thread. The data is not durable until `sync`. The
   * caller must not modify `bytes` until the promise settles.
   */
  writeBehind(at: number, bytes: Uint8Array): Promise<void>
  /**
   * Writes `bytes` at position `at` and makes only this write durable. Earlier unsynced writes stay
   * unsynced. A failure counts as a failed sync. Not allowed on direct files.
   */
  writeThrough(at: number, bytes: Uint8Array): Promise<void>
  /**
   * Fills `into` from position `at` and returns the number of bytes read. The read is short only at
   * the end of the file. Encrypted bytes that fail authentication throw `corrupt`. Recovery expects
   * torn writes and passes `onDamage`, which makes such bytes read as zeros instead.
   */
  read(at: number, into: Uint8Array, onDamage?: DamageHandler): Promise<number>
  /** Makes every completed write and the file's size durable (fdatasync). */
  sync(): Promise<void>
  /** Sets the file's size, padding with zeros if it grows. The change is durable after `sync`. */
  truncate(size: number): Promise<void>
  /** Returns the file's size in bytes. */
  size(): Promise<number>
  /** Closes the file. Idempotent. */
  close(): Promise<void>
}

/** The files and directories under one root directory. */
export interface Disk {
  /**
   * True if segments and logs cannot be changed in place, as on an encrypted disk. They are never
   * direct, and writes must leave no gap. A write that changes a byte discards all bytes after it.
   */
  readonly appendOnly?: boolean
  open(path: string, options: OpenOptions): Promise<DiskFile>
  /** Renames a file, replacing `to` if it exists. Durable after both parents are synced. */
  rename(from: string, to: string): Promise<void>
  /**
   * Renames a file, and returns whether it may be overwritten unnoticed: it has no other hard link,
   * and this disk has no handle of it. Disks that gain nothing from reusing files omit this method.
   */
  renameUnshared?(from: string, to: string): Promise<boolean>
  /** Removes a file, or a directory recursively. Succeeds if the path does not exist. */
  remove(path: string): Promise<void>
  /**
   * Creates a directory and any missing parents. Succeeds if the directory exists. `private` closes
   * it to other users, if this process may change its permissions.
   */
  makeDirectory(path: string, access?: 'private'): Promise<void>
  /**
   * Returns the sorted entry names of a directory, or an empty list if it does not exist. Names of
   * subdirectories end with '/'.
   */
  list(path: string): Promise<readonly string[]>
  /** Makes a directory's entries durable. */
  syncDirectory(path: string): Promise<void>
  /**
   * Registers `relieve` to run when the process is out of file descriptors. The callback should
   * close cached files. Returns a function that unregisters it. Implementations that use no
   * descriptors omit this method.
   */
  onShortage?(relieve: () => void): () => void
  /** Returns the free space available to this process, in bytes. */
  freeBytes(): Promise<number>
  /**
   * Acquires the exclusive lock at `path` and returns a function that releases it. The lock also
   * ends when the process exits. Throws `refused` with the holder's pid if another process holds
   * it.
   */
  lock(path: string): Promise<() => Promise<void>>
}
