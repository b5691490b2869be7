// An in-memory Disk with worst-case behaviour. Data is durable only after a sync, and a crash
// leaves any legal mix of old and new data. Calls take virtual time and fail on demand.
// disk-nodes.ts has the crash model.
import { assert, must } from '../../src/base/assert.ts'
import type { Prng } from '../../src/base/prng.ts'
import type { Disk, DiskFile, OpenOptions } from '../../src/ports/disk.ts'
import type { Scheduler } from './clock.ts'
import { DiskFaults } from './disk-faults.ts'
import type { DiskCall } from './disk-faults.ts'
import { failure, SimFile } from './disk-file.ts'
import type { FileHost } from './disk-file.ts'
import { DirectoryNode, FileNode, PAGE } from './disk-nodes.ts'
import type { Choose, Node } from './disk-nodes.ts'

/** Virtual milliseconds that calls take: uniform in [least, most). */
export interface DiskLatencies {
  readonly transferMs: readonly [number, number]
  readonly syncMs: readonly [number, number]
  readonly entriesMs: readonly [number, number]
}

/** Options of a SimDisk. */
export interface SimDiskOptions {
  readonly latencies?: DiskLatencies
  readonly capacityBytes?: number
  /** Whether the file system has direct I/O. */
  readonly direct?: boolean
  /** Whether unwritten space may contain garbage after a crash. */
  readonly garbage?: boolean
}

const fastDevice: DiskLatencies = {
  transferMs: [0.01, 0.2],
  syncMs: [0.1, 2],
  entriesMs: [0.05, 0.5],
}

/** A Disk that one simulated process uses at a time. */
export class SimDisk implements Disk, FileHost {
  readonly faults: DiskFaults
  readonly #scheduler: Scheduler
  readonly #prng: Prng
  readonly #options: SimDiskOptions
  #root: DirectoryNode
  #capacityBytes: number | undefined
  /** Counts process incarnations. Calls from an earlier one never complete. */
  #incarnation = 0
  readonly #locks = new Set<string>()
  readonly #open = new Set<SimFile>()
  /** Completions deferred by a stall, in order. */
  #held: (() => void)[] | null = null

  constructor(
    scheduler: Scheduler,
    prng: Prng,
    options: SimDiskOptions = {},
    root?: DirectoryNode,
  ) {
    this.#scheduler = scheduler
    this.#prng = prng
    this.#options = options
    this.#capacityBytes = options.capacityBytes
    this.#root = root ?? new DirectoryNode()
    this.faults = new DiskFaults(prng.fork())
  }

  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    await this.#entries('open', path)
    const [parent, name] = this.#parent(path)
    let node = parent?.entries.get(name)
    if (options.mode === 'create') {
      if (parent === null) throw failure('absent', 'create', path, 'ENOENT')
      if (node !== undefined) throw failure('refused', 'create', path, 'EEXIST')
      node = new FileNode()
      parent.change(new Map([[name, node]]))
    }
    if (node === undefined) throw failure('absent', 'open', path, 'ENOENT')
    if (node.kind === 'directory') throw failure('refused', 'open', path, 'EISDIR')
    const direct = options.direct === true && this.#options.direct !== false
    const file = new SimFile(this, node, { path, direct, writable: options.mode !== 'read' })
    this.#open.add(file)
    return file
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#entries('entries', from)
    const [source, fromName] = this.#parent(from)
    const [target, toName] = this.#parent(to)
    const node = source?.entries.get(fromName)
    if (source === null || node === undefined) throw failure('absent', 'rename', from, 'ENOENT')
    if (target === null) throw failure('absent', 'rename', to, 'ENOENT')
    if (source === target) {
      const change = new Map<string, Node | null>([[fromName, null]])
      target.change(change.set(toName, node))
      return
    }
    target.change(new Map([[toName, node]]))
    source.change(new Map([[fromName, null]]))
  }

  async renameUnshared(from: string, to: string): Promise<boolean> {
    await this.rename(from, to)
    return ![...this.#open].some(({ path }) => path === from)
  }

  async remove(path: string): Promise<void> {
    await this.#entries('entries', path)
    const [parent, name] = this.#parent(path)
    const node = parent?.entries.get(name)
    if (parent === null || node === undefined) return
    if (node.kind === 'directory') empty(node)
    parent.change(new Map([[name, null]]))
  }

  async makeDirectory(path: string): Promise<void> {
    await this.#entries('entries', path)
    let at = this.#root
    for (const name of names(path)) {
      let next = at.entries.get(name)
      if (next?.kind === 'file') throw failure('refused', 'make the directory', path, 'EEXIST')
      if (next === undefined) {
        next = new DirectoryNode()
        at.change(new Map([[name, next]]))
      }
      at = next
    }
  }

  async list(path: string): Promise<readonly string[]> {
    await this.#entries('entries', path)
    const node = this.#find(path)
    if (node === null) return []
    if (node.kind === 'file') throw failure('absent', 'list', path, 'ENOTDIR')
    return [...node.entries]
      .map(([name, entry]) => name + (entry.kind === 'directory' ? '/' : ''))
      .sort()
  }

  async syncDirectory(path: string): Promise<void> {
    const node = this.#find(path)
    if (node === null) throw failure('absent', 'sync the directory', path, 'ENOENT')
    assert(node.kind === 'directory', 'syncDirectory takes a directory')
    const succeed = node.beginSync()
    await this.delay('syncMs')
    this.injectFault({ kind: 'syncDirectory', path, at: 0, length: 0 }, 'sync the directory')
    succeed()
  }

  async freeBytes(): Promise<number> {
    await this.delay('entriesMs')
    return Math.max(0, (this.#capacityBytes ?? 2 ** 40) - this.#usedBytes())
  }

  async lock(path: string): Promise<() => Promise<void>> {
    await this.delay('entriesMs')
    if (this.#locks.has(path)) throw failure('refused', 'lock', path, 'held by process 1')
    this.#locks.add(path)
    const incarnation = this.#incarnation
    let held = true
    return async () => {
      if (held && incarnation === this.#incarnation) this.#locks.delete(path)
      held = false
    }
  }

  /** Handles that the process has not closed. */
  get openFiles(): number {
    return this.#open.size
  }

  /** Simulates a power cut. Kills the process and picks a random legal disk state. */
  crash(): void {
    const root = this.#randomImage(this.#prng)
    this.kill()
    this.#root = root
  }

  /** Kills only the process. Written data remains, and pending calls never settle. */
  kill(): void {
    for (const file of this.#open) file.endWrites()
    this.#incarnation++
    this.#locks.clear()
    this.#open.clear()
    this.#held = null
  }

  /** Shrinks the volume so that `bytes` are free now, as if other files had filled it. */
  leaveFree(bytes: number): void {
    this.#capacityBytes = this.#usedBytes() + bytes
  }

  /** Completes no call until `wake`, like a hung device. */
  stall(): void {
    this.#held ??= []
  }

  /** Ends a stall. */
  wake(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const complete of held) this.#scheduler.schedule(0, complete)
  }

  /** Returns a disk with the current content, like a file system snapshot. */
  copy(): SimDisk {
    const root = this.#root.afterCrash((states) => states - 1, null)
    return new SimDisk(this.#scheduler, this.#prng.fork(), this.#options, root)
  }

  /** The paths of all files. Bypasses delays and faults. */
  paths(): string[] {
    const below = (directory: DirectoryNode, prefix: string): string[] =>
      [...directory.entries].flatMap(([name, node]) =>
        node.kind === 'file' ? [prefix + name] : below(node, `${prefix}${name}/`),
      )
    return below(this.#root, '')
  }

  /**
   * Yields `count` possible states after a power cut, without changing this disk. The first loses
   * all unsynced changes, the second keeps all, and the rest are random.
   */
  *crashImages(count: number): Generator<SimDisk> {
    const extremes: readonly Choose[] = [() => 0, (states) => states - 1]
    for (let i = 0; i < count; i++) {
      const choose = extremes[i]
      const prng = this.#prng.fork()
      const root = choose ? this.#root.afterCrash(choose, null) : this.#randomImage(prng)
      yield new SimDisk(this.#scheduler, prng, this.#options, root)
    }
  }

  /** Simulates bit rot by flipping a random bit of a file. */
  rot(path: string, at?: number): void {
    const node = this.#find(path)
    assert(node?.kind === 'file' && node.size > 0, 'Only bytes of a file rot')
    node.flipBit(at ?? this.#prng.below(node.size), this.#prng.below(8))
    this.faults.counts.rot++
  }

  /**
   * Sets the content of a file behind the process's back, in the cache and on the device. Open
   * handles see it. Null deletes the file, and open handles keep the old content.
   */
  tamper(path: string, content: Uint8Array | null): void {
    let parent = this.#root
    const parts = names(path)
    const name = must(parts.pop(), 'A file has a name')
    for (const part of parts) {
      const next = parent.entries.get(part) ?? new DirectoryNode()
      assert(next.kind === 'directory', 'Only directories have entries')
      if (!parent.entries.has(part)) parent.force(part, next)
      parent = next
    }
    if (content === null) return parent.force(name, null)
    const node = parent.entries.get(name) ?? new FileNode()
    assert(node.kind === 'file', 'Only files have content')
    parent.force(name, node)
    node.truncate(0)
    node.write(0, content)
    node.endWrites()
    node.beginSync().succeed()
  }

  /** Whether a file exists. Bypasses delays and faults. */
  has(path: string): boolean {
    return this.#find(path)?.kind === 'file'
  }

  /** Returns a file's content. Bypasses delays and faults. */
  peek(path: string): Uint8Array {
    const node = this.#find(path)
    assert(node?.kind === 'file', 'Only files are peeked at')
    const bytes = new Uint8Array(node.size)
    node.read(0, bytes)
    return bytes
  }

  /** The number of the current process incarnation. */
  get incarnation(): number {
    return this.#incarnation
  }

  /** Resolves after a random delay. Never resolves if the process dies first. */
  delay(kind: keyof DiskLatencies): Promise<void> {
    const [least, most] = (this.#options.latencies ?? fastDevice)[kind]
    const incarnation = this.#incarnation
    return new Promise((resolve) => {
      const complete = (): void => {
        if (incarnation !== this.#incarnation) return
        if (this.#held === null) resolve()
        else this.#held.push(complete)
      }
      this.#scheduler.schedule(least + this.#prng.float() * (most - least), complete)
    })
  }

  /** Throws if a fault is injected. Returns whether the call is misdirected. */
  injectFault(call: DiskCall, action: string): boolean {
    const fault = this.faults.faultFor(call)
    const kind = call.kind === 'read' ? 'corrupt' : 'broken'
    if (fault === 'EIO') throw failure(kind, action, call.path, 'EIO')
    if (fault === 'ENOSPC') throw failure('full', action, call.path, 'ENOSPC')
    if (fault === 'EMFILE') throw failure('retry', action, call.path, 'EMFILE')
    return fault === 'misdirect'
  }

  /** Bytes that a write may still allocate. */
  get room(): number {
    const capacity = this.#capacityBytes
    return capacity === undefined ? Infinity : capacity - this.#usedBytes()
  }

  /** An integer in [0, end). */
  randomBelow(end: number): number {
    return this.#prng.below(end)
  }

  /** A file was closed. */
  forget(file: SimFile): void {
    this.#open.delete(file)
  }

  async #entries(kind: 'open' | 'entries', path: string): Promise<void> {
    assert(names(path).length > 0 || path === '' || path === '.', 'A path names something')
    await this.delay('entriesMs')
    this.injectFault({ kind, path, at: 0, length: 0 }, 'reach')
  }

  #randomImage(prng: Prng): DirectoryNode {
    // Vary the images from nearly all changes lost to nearly all kept.
    const bias = prng.float()
    const choose: Choose = (count) => {
      if (count === 1) return 0
      if (prng.chance(bias)) return count - 1
      return prng.below(count)
    }
    return this.#root.afterCrash(choose, this.#options.garbage === true ? prng : null)
  }

  #usedBytes(): number {
    const count = (node: Node): number => {
      if (node.kind === 'file') return node.pageCount
      let pages = 0
      for (const entry of node.entries.values()) pages += count(entry)
      return pages
    }
    return count(this.#root) * PAGE
  }

  #find(path: string): Node | null {
    let at: Node = this.#root
    for (const name of names(path)) {
      const next: Node | undefined = at.kind === 'directory' ? at.entries.get(name) : undefined
      if (next === undefined) return null
      at = next
    }
    return at
  }

  #parent(path: string): readonly [DirectoryNode | null, string] {
    const parts = names(path)
    const name = must(parts.pop(), 'A file has a name')
    const node = this.#find(parts.join('/'))
    return [node?.kind === 'directory' ? node : null, name]
  }
}

const names = (path: string): string[] => {
  assert(!path.startsWith('/'), 'A disk path is relative')
  const parts = path.split('/').filter((name) => name !== '' && name !== '.')
  assert(!parts.includes('..'), 'A disk path stays below its root')
  return parts
}

const empty = (directory: DirectoryNode): void => {
  for (const [name, node] of [...directory.entries]) {
    if (node.kind === 'directory') empty(node)
    directory.change(new Map([[name, null]]))
  }
}
