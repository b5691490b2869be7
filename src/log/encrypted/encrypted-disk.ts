// A Disk that encrypts the files of a data directory that hold records or metadata. A file's path
// selects its layout. The audit log and the files that hold only offsets and ids pass through.
//
// Encrypted files use buffered I/O, because extents are not aligned. A file that should be
// encrypted is never read as plaintext: convert.ts encrypts an existing directory before its use.
import { hex } from '../../base/bytes.ts'
import type { Disk, DiskFile, OpenOptions } from '../../ports/disk.ts'
import { Buffers } from './buffers.ts'
import { ExtentLog } from './extent-log.ts'
import { KEY_HEADER_BYTES, keyHeaderError, type FileKey, type FileKeys } from './file-keys.ts'
import { RecycledFile } from './recycled-file.ts'
import { slottedFile } from './slotted-file.ts'

/** Returns how the file at `path` is stored. A temporary file has the layout of its target. */
export function layoutOf(path: string): 'recycled' | 'slotted' | 'append-only' | 'plain' {
  if (/^journal\/\d{8}\.wal(\.\w+)*$/.test(path)) return 'recycled'
  if (path === 'cache/blocks') return 'slotted'
  return /(\.(seg|cleaned|wal|snap)|\/archive)(\.\w+)*$/.test(path) ? 'append-only' : 'plain'
}

/** The plaintext view of an encrypted data directory. */
export class EncryptedDisk implements Disk {
  readonly appendOnly = true
  readonly #disk: Disk
  readonly #keys: FileKeys
  readonly #buffers = new Buffers()
  /** The open files by path and key header. The header tells a file from its replacement. */
  readonly #open = new Map<string, { readonly log: ExtentLog; readonly handles: Set<DiskFile> }>()
  /** Empty files that a failed creation could not remove. The next creation replaces them. */
  readonly #leftovers = new Set<string>()

  constructor(disk: Disk, keys: FileKeys) {
    this.#disk = disk
    this.#keys = keys
  }

  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    const layout = layoutOf(path)
    if (layout === 'plain') return this.#disk.open(path, options)
    const { mode } = options
    if (mode === 'create' && this.#leftovers.has(path)) await this.remove(path)
    let file = await this.#disk.open(path, { mode })
    if (layout === 'slotted') return slottedFile(file, this.#keys, this.#buffers)
    try {
      const head = new Uint8Array(KEY_HEADER_BYTES + 1)
      const count = mode === 'create' ? 0 : await file.read(0, head)
      let key = this.#keys.open(path, head.subarray(0, count))
      if (layout === 'recycled') return new RecycledFile(file, key, this.#keys, this.#buffers)
      // The header is durable before the first extent is written. An invalid header is therefore a
      // torn write in an empty file, and corruption in any other.
      const isEmpty = count <= KEY_HEADER_BYTES
      if (key === null && !isEmpty) throw keyHeaderError(path)
      key ??= this.#keys.create(path)
      if (isEmpty && mode !== 'read') {
        await file.writeBehind(0, key.header)
        await file.sync()
      }
      file = this.#appendOnlyFile(file, key)
      // This finds the end of the file, which `writeNow` cannot wait for.
      await file.size()
      return file
    } catch (error) {
      await file.close()
      if (mode !== 'create') throw error
      this.#leftovers.add(path)
      await this.remove(path)
      throw error
    }
  }

  #appendOnlyFile(file: DiskFile, key: FileKey): DiskFile {
    const id = `${file.path} ${hex(key.header.subarray(-8))}`
    const shared = this.#open.get(id) ?? {
      log: new ExtentLog(key, this.#buffers),
      handles: new Set(),
    }
    this.#open.set(id, shared)
    const { log, handles } = shared
    handles.add(file)
    return {
      path: file.path,
      direct: false,
      writeNow: (at, parts) => log.appendNow(file, at, parts),
      writeBehind: (at, bytes) => log.write(file, at, bytes),
      writeThrough: (at, bytes) => log.write(file, at, bytes).then(() => file.sync()),
      read: (at, into, onDamage) => log.read(file, at, into, onDamage),
      sync: () => file.sync(),
      truncate: (size) => log.truncate(file, size),
      size: () => log.size(file),
      close: () => {
        if (handles.delete(file) && handles.size === 0) this.#open.delete(id)
        return file.close()
      },
    }
  }

  rename(from: string, to: string): Promise<void> {
    this.#leftovers.delete(to)
    return this.#disk.rename(from, to)
  }

  async remove(path: string): Promise<void> {
    await this.#disk.remove(path)
    this.#leftovers.delete(path)
  }

  makeDirectory(path: string, access?: 'private'): Promise<void> {
    return this.#disk.makeDirectory(path, access)
  }

  list(path: string): Promise<readonly string[]> {
    return this.#disk.list(path)
  }

  syncDirectory(path: string): Promise<void> {
    return this.#disk.syncDirectory(path)
  }

  onShortage(relieve: () => void): () => void {
    return this.#disk.onShortage?.(relieve) ?? ((): void => undefined)
  }

  freeBytes(): Promise<number> {
    return this.#disk.freeBytes()
  }

  lock(path: string): Promise<() => Promise<void>> {
    return this.#disk.lock(path)
  }
}
