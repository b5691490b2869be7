// The crash model of the simulated disk. Tracks durable state and unsynced changes, and generates
// the states that a power cut can leave.
//
// Files consist of immutable 4 KiB pages, shared between states. After a crash, the size and each
// 512-byte sector independently hold any value they had since the last sync. This models lost, torn
// and reordered writes. Directory entries behave alike, and syncing a file does not sync its entry.
// This is the weakest reading of POSIX; ext4 guarantees more.
import { assert } from '../../src/base/assert.ts'
import type { Prng } from '../../src/base/prng.ts'

/** Sizes of a cache page and of a sector, the unit of atomic writes. */
export const PAGE = 4096
export const SECTOR = 512

/** Chooses among possible states: 0 is the oldest (durable), `count` - 1 the newest. */
export type Choose = (count: number) => number

type Pages = Map<number, Uint8Array>

const zeros = new Uint8Array(PAGE)

/** One change of a file that is not yet known to be durable. */
interface FileChange {
  readonly sequence: number
  /** File size after this change. A later durable change overrides it. */
  size: number
  /** Pages as they were after the change. */
  readonly pages: Pages
  /** A truncation: pages from here on are gone. */
  readonly cutFrom: number
  /** False while an asynchronous write is in flight, so that syncs exclude it. */
  complete: boolean
}

/** A file: its content now, its durable content, and the changes in between. */
export class FileNode {
  readonly kind = 'file'
  size = 0
  #pages: Pages
  #durableSize: number
  #durablePages: Pages
  #changes: FileChange[] = []
  readonly #inFlight = new Set<FileChange>()
  #sequence = 0

  constructor(pages: Pages = new Map(), size = 0) {
    this.#pages = pages
    this.#durablePages = new Map(pages)
    this.#durableSize = size
    this.size = size
  }

  /** The number of allocated pages. */
  get pageCount(): number {
    return this.#pages.size
  }

  /** Changes that a crash may lose. */
  get unsynced(): number {
    return this.#changes.length
  }

  /** Writes at `at` and returns a callback that marks the write complete. */
  write(at: number, bytes: Uint8Array): () => void {
    const pages: Pages = new Map()
    for (let done = 0; done < bytes.length;) {
      const index = Math.floor((at + done) / PAGE)
      const from = (at + done) % PAGE
      const count = Math.min(PAGE - from, bytes.length - done)
      const piece = bytes.subarray(done, done + count)
      // Preallocation writes many pages of zeros, which can share their memory.
      const isZero = count === PAGE && Buffer.compare(piece, zeros) === 0
      const page = isZero ? zeros : new Uint8Array(this.#pages.get(index) ?? zeros)
      if (!isZero) page.set(piece, from)
      pages.set(index, page)
      this.#pages.set(index, page)
      done += count
    }
    this.size = Math.max(this.size, bytes.length === 0 ? 0 : at + bytes.length)
    return this.#changed(pages, Infinity)
  }

  /** Sets the size. Truncated bytes read as zeros if the file grows again. */
  truncate(size: number): void {
    const pages: Pages = new Map()
    const cutFrom = Math.ceil(size / PAGE)
    if (size < this.size) {
      for (const index of this.#pages.keys()) if (index >= cutFrom) this.#pages.delete(index)
      const last = this.#pages.get(Math.floor(size / PAGE))
      if (size % PAGE !== 0 && last !== undefined) {
        const page = new Uint8Array(last).fill(0, size % PAGE)
        pages.set(Math.floor(size / PAGE), page)
        this.#pages.set(Math.floor(size / PAGE), page)
      }
    }
    const shrinks = size < this.size
    this.size = size
    this.#changed(pages, shrinks ? cutFrom : Infinity)()
  }

  #changed(pages: Pages, cutFrom: number): () => void {
    const sequence = ++this.#sequence
    const change: FileChange = { sequence, size: this.size, pages, cutFrom, complete: false }
    this.#changes.push(change)
    this.#inFlight.add(change)
    return () => {
      this.#inFlight.delete(change)
      change.complete = true
    }
  }

  /** Completes the pending writes of a dead process, as the kernel would. */
  endWrites(): void {
    for (const change of this.#inFlight) change.complete = true
    this.#inFlight.clear()
  }

  /** Copies content from `at`; returns how many bytes there were. */
  read(at: number, into: Uint8Array): number {
    const length = Math.max(0, Math.min(into.length, this.size - at))
    for (let done = 0; done < length;) {
      const from = (at + done) % PAGE
      const count = Math.min(PAGE - from, length - done)
      const page = this.#pages.get(Math.floor((at + done) / PAGE)) ?? zeros
      into.set(page.subarray(from, from + count), done)
      done += count
    }
    return length
  }

  /** Begins a sync of all completed changes. Returns callbacks for its two outcomes. */
  beginSync(): { readonly succeed: () => void; readonly fail: () => void } {
    const caught = this.#changes.filter((change) => change.complete)
    return {
      succeed: () => this.#settle(caught),
      // The kernel has dropped the pages' dirty marks: no later sync will write them.
      fail: () => {
        for (const change of caught) change.complete = false
      },
    }
  }

  /**
   * Returns a callback that makes only the latest write durable, with a file size of at least
   * `size`. Call it after the write completes.
   */
  settleLast(size: number): () => void {
    const last = this.#changes.at(-1)
    assert(last !== undefined, 'A write was begun')
    return () => {
      const durable = Math.max(this.#durableSize, size)
      this.#settle([last])
      this.#durableSize = durable
    }
  }

  #settle(caught: readonly FileChange[]): void {
    const kept = new Set(this.#changes)
    for (const change of caught) {
      if (!change.complete || !kept.delete(change)) continue
      for (const index of this.#durablePages.keys()) {
        if (index >= change.cutFrom) this.#durablePages.delete(index)
      }
      for (const older of kept) {
        if (older.sequence > change.sequence) continue
        older.size = change.size
        for (const index of older.pages.keys()) {
          if (index >= change.cutFrom) older.pages.delete(index)
        }
      }
      for (const [index, page] of change.pages) {
        this.#durablePages.set(index, page)
        // This durable page supersedes its versions in older unsynced changes.
        for (const older of kept) if (older.sequence < change.sequence) older.pages.delete(index)
      }
      this.#durableSize = change.size
    }
    this.#changes = [...kept]
  }

  /** Flips one bit, in the cache and on the device. */
  flipBit(at: number, bit: number): void {
    assert(at < this.size, 'A bit rots inside a file')
    const index = Math.floor(at / PAGE)
    const flip = (page: Uint8Array | undefined): Uint8Array => {
      const copy = new Uint8Array(page ?? zeros)
      copy[at % PAGE] = (copy[at % PAGE] as number) ^ (1 << bit)
      return copy
    }
    this.#pages.set(index, flip(this.#pages.get(index)))
    this.#durablePages.set(index, flip(this.#durablePages.get(index)))
  }

  /** A state in which a crash may leave the file. */
  afterCrash(choose: Choose, garbage: Prng | null): FileNode {
    const changes = this.#changes
    const sizeAt = choose(changes.length + 1)
    const size = sizeAt === 0 ? this.#durableSize : (changes[sizeAt - 1] as FileChange).size
    const touched = new Set(this.#durablePages.keys())
    for (const change of changes) for (const index of change.pages.keys()) touched.add(index)
    const pages: Pages = new Map()
    for (const index of touched) {
      if (index * PAGE >= size) continue
      const versions = this.#versions(index)
      // Allocated but unwritten space may contain stale data.
      const fresh = versions[0] === null && index * PAGE >= this.#durableSize
      if (fresh && garbage?.chance(0.3) === true) versions[0] = garbage.bytes(PAGE)
      const page = versions.length === 1 ? versions[0] : mix(versions, choose)
      if (page !== null && page !== undefined) pages.set(index, page)
    }
    if (garbage !== null) this.#addGarbage(pages, size, garbage)
    const last = pages.get(Math.floor(size / PAGE))
    if (last !== undefined && size % PAGE !== 0) {
      pages.set(Math.floor(size / PAGE), new Uint8Array(last).fill(0, size % PAGE))
    }
    return new FileNode(pages, size)
  }

  /** Contents of a page since the last sync, oldest first; null is a hole. */
  #versions(index: number): (Uint8Array | null)[] {
    const versions: (Uint8Array | null)[] = [this.#durablePages.get(index) ?? null]
    for (const change of this.#changes) {
      const page = change.pages.get(index)
      if (page !== undefined) versions.push(page)
      else if (index >= change.cutFrom) versions.push(null)
    }
    return versions
  }

  /** Fills some unwritten pages beyond the durable size with garbage. */
  #addGarbage(pages: Pages, size: number, garbage: Prng): void {
    for (let index = Math.ceil(this.#durableSize / PAGE); index * PAGE < size; index++) {
      if (!pages.has(index) && garbage.chance(0.3)) pages.set(index, garbage.bytes(PAGE))
    }
  }
}

/** Picks one version of a page, or a version for each of its sectors. */
const mix = (versions: readonly (Uint8Array | null)[], choose: Choose): Uint8Array => {
  if (choose(2) === 0) return versions[choose(versions.length)] ?? zeros
  const page = new Uint8Array(PAGE)
  for (let from = 0; from < PAGE; from += SECTOR) {
    const version = versions[choose(versions.length)] ?? zeros
    page.set(version.subarray(from, from + SECTOR), from)
  }
  return page
}

/** A file or directory. */
export type Node = FileNode | DirectoryNode

/** A directory change, mapping names to their new nodes. Null removes a name. */
type EntryChange = Map<string, Node | null>

/** A directory: its entries now, its durable entries, and the changes in between. */
export class DirectoryNode {
  readonly kind = 'directory'
  readonly entries: Map<string, Node>
  #durable: Map<string, Node>
  #changes: EntryChange[] = []

  constructor(entries: Map<string, Node> = new Map()) {
    this.entries = entries
    this.#durable = new Map(entries)
  }

  /** Changes that a crash may lose. */
  get unsynced(): number {
    return this.#changes.length
  }

  /** Updates entries atomically with respect to crashes. */
  change(change: EntryChange): void {
    apply(this.entries, change)
    this.#changes.push(change)
  }

  /** Sets one entry for good, and leaves the unsynced changes of the others as they are. */
  force(name: string, node: Node | null): void {
    const change = new Map([[name, node]])
    apply(this.entries, change)
    apply(this.#durable, change)
    for (const pending of this.#changes) pending.delete(name)
  }

  /** Begins a sync. Returns a callback that makes the changes so far durable. */
  beginSync(): () => void {
    const caught = [...this.#changes]
    return () => {
      const kept = new Set(this.#changes)
      for (const change of caught) if (kept.delete(change)) apply(this.#durable, change)
      this.#changes = [...kept]
    }
  }

  /** A state in which a crash may leave the directory and all below it. */
  afterCrash(choose: Choose, garbage: Prng | null): DirectoryNode {
    const names = new Map(this.#durable)
    // Each change survives independently, because the device guarantees no order.
    for (const change of this.#changes) if (choose(2) === 1) apply(names, change)
    const entries = new Map<string, Node>()
    for (const [name, node] of names) entries.set(name, node.afterCrash(choose, garbage))
    return new DirectoryNode(entries)
  }
}

const apply = (entries: Map<string, Node>, change: EntryChange): void => {
  for (const [name, node] of change) {
    if (node === null) entries.delete(name)
    else entries.set(name, node)
  }
}
