// The ledger holds the epoch starts and truncations of all partitions of a broker in one file. A
// failover changes thousands of partitions at once, and the ledger saves them with one sync.
//
// Updates take effect in memory, and `save` makes them durable. Epoch starts are also journaled, so
// they need saving only before a journal file is recycled. A truncation is saved immediately.
// Changed entries are appended to the file, which is rewritten when half of it is obsolete.
//
// No other file and no peer has this history, so it is stored twice. The newer valid copy counts.
import { FormatError, OperatingError } from '../../base/errors.ts'
import { MiB, offset, type Offset } from '../../base/units.ts'
import { readIfPresent, twinOf } from '../../flow/twin-file.ts'
import { parentDirectory, replaceFile } from '../../flow/whole-file.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { JOURNAL_DIRECTORY } from '../journal/journal.ts'
import { inRestoredDirectory } from '../store/directories.ts'
import { ignoreTransient } from '../store/free-space.ts'
import type { LedgerEntry, LedgerFile } from './ledger-format.ts'
import { decodeLedger, emptyEntry, encodeLedgerBlock } from './ledger-format.ts'

const NAME = 'ledger'
/** Path of the ledger, relative to the data directory. */
export const LEDGER_PATH: string = `${JOURNAL_DIRECTORY}/${NAME}`
/** Both copies. The second outlasts the journal's directory. */
export const LEDGER_PATHS: readonly string[] = [LEDGER_PATH, twinOf(NAME)]
/** A file with fewer entries than this is not worth rewriting. */
const REWRITE_ENTRIES_MIN = 64
/** A seed can make one entry as large as thousands of others, so the bytes count too. */
const REWRITE_BYTES_MIN = 8 * MiB

type Key = Pick<LedgerEntry, 'topicId' | 'index'>

/** The current entry of a partition. */
interface Slot {
  entry: LedgerEntry
  /** The ledger's update count when the entry last changed. */
  updatedAt: number
  /** The same without the changes of `noteSynced`. */
  requiredAt: number
}

/** The ledger of one broker. */
export class Ledger {
  readonly #disk: Disk
  readonly #crypto: Crypto
  readonly #topics = new Map<string, Map<number, Slot>>()
  #updates = 0
  /** The update count of the last change that must not be dropped on a full disk. */
  #required = 0
  #savedUpdates = 0
  #sequence = 0
  #saving: Promise<void> | null = null
  /** Length of the file's valid blocks, or 0 if the next save must rewrite the file. */
  #fileBytes = 0
  #fileEntries = 0
  /** Length of the file after this process last rewrote it. */
  #rewrittenBytes = 0

  constructor(deps: { readonly disk: Disk; readonly crypto: Crypto }) {
    this.#disk = deps.disk
    this.#crypto = deps.crypto
  }

  /**
   * Reads the newer copy, if any, and rewrites both if they differ. The second copy is ignored
   * unless `hasCopy`. Returns the path of a damaged copy. Throws `corrupt` if none is valid.
   */
  async load(
    start: Readonly<Record<'clean' | 'hasCopy' | 'mustExist', boolean>>,
  ): Promise<string | null> {
    const copies = await this.#readCopies(start.hasCopy ? LEDGER_PATHS : [LEDGER_PATH])
    const valid = copies.filter((copy) => typeof copy !== 'string')
    const [file] = valid.sort((a, b) => b.sequence - a.sequence)
    if (file === undefined && (start.mustExist || copies.includes('damaged')))
      throw new OperatingError('corrupt', `${LEDGER_PATH} is damaged and has no valid copy`)
    // An older version does not lower the synced ends when it truncates.
    for (const entry of file?.entries ?? [])
      this.#set(start.hasCopy ? entry : { ...entry, syncedEnd: offset(0) })
    if (copies[0] === 'absent') await this.#disk.makeDirectory(JOURNAL_DIRECTORY)
    this.#sequence = file?.sequence ?? 0
    this.#fileEntries = file?.entries.length ?? 0
    // The previous process may have died before it synced the entries that recovery now acts on.
    for (const [i, path] of LEDGER_PATHS.entries()) {
      if (start.clean || typeof copies[i] !== 'object') continue
      await this.#withFile(path, (opened) => opened.sync())
      await this.#disk.syncDirectory(parentDirectory(path))
    }
    if (valid[1] && valid[1].digest === file?.digest) this.#fileBytes = file.length
    else {
      // The entries keep their sequence, or each failed rewrite would leave a copy further behind.
      this.#sequence = Math.max(0, this.#sequence - 1)
      // The journal's tip will claim that a ledger exists, so the first write must not be skipped.
      if (file === undefined) this.#required = ++this.#updates
      await this.#rewriteBoth()
    }
    // A crash between the two writes leaves one copy a step behind.
    const isBehind = (copy: (typeof copies)[number]): boolean =>
      (typeof copy === 'string' ? 0 : copy.sequence) < (file?.sequence ?? 0) - 1
    return LEDGER_PATHS[copies.findIndex(isBehind)] ?? null
  }

  /** Rewrites both copies unless they are as they were saved. Returns a damaged path, or null. */
  async repair(): Promise<string | null> {
    const sequence = this.#sequence
    if (this.#saving !== null || this.#fileBytes === 0) return null
    const copies = await this.#readCopies(LEDGER_PATHS)
    const bad = copies.findIndex((copy) => typeof copy === 'string' || copy.sequence !== sequence)
    // A concurrent save changes the files while they are read.
    if (bad < 0 || this.#saving !== null || sequence !== this.#sequence) return null
    await this.#rewriteBoth()
    return LEDGER_PATHS[bad] ?? null
  }

  #readCopies(paths: readonly string[]): Promise<(LedgerFile | 'absent' | 'damaged')[]> {
    const read = async (path: string): Promise<LedgerFile | 'absent' | 'damaged'> => {
      const bytes = await readIfPresent(this.#disk, path)
      try {
        return bytes === null ? 'absent' : decodeLedger(this.#crypto, bytes)
      } catch (error) {
        if (error instanceof FormatError) return 'damaged'
        throw error
      }
    }
    return Promise.all(paths.map(read))
  }

  #rewriteBoth(): Promise<void> {
    this.#fileBytes = 0
    this.#updates++
    return this.save()
  }

  /** Returns a partition's entry, including unsaved updates. */
  get(key: Key): LedgerEntry {
    return this.#slot(key)?.entry ?? emptyEntry(key)
  }

  /** Returns all entries. */
  entries(): LedgerEntry[] {
    return this.#slots().map(({ entry }) => entry)
  }

  /** Changes a partition's entry in memory. */
  update(key: Key, change: Partial<LedgerEntry>): void {
    this.#required = ++this.#updates
    this.#set({ ...this.get(key), ...change })
  }

  /** Raises a partition's synced end. On a full disk `save` leaves this change for later. */
  noteSynced(key: Key, syncedEnd: Offset): void {
    const entry = this.get(key)
    if (syncedEnd <= entry.syncedEnd) return
    this.#updates++
    this.#set({ ...entry, syncedEnd }, this.#slot(key)?.requiredAt ?? 0)
  }

  /** Like `noteSynced`, for a log whose own files are durable up to `end`. */
  notePersisted(key: Key, end: Offset): void {
    if (this.get(key).files === 'none' && end > 0) this.update(key, { files: 'present' })
    this.noteSynced(key, end)
  }

  /** Whether all updates of a partition are durable. */
  isSaved(key: Key): boolean {
    return (this.#slot(key)?.requiredAt ?? 0) <= this.#savedUpdates
  }

  /** Makes all updates so far durable. Concurrent calls share writes. Retry after `full`. */
  async save(): Promise<void> {
    const updates = this.#updates
    const required = this.#required
    try {
      while (this.#savedUpdates < updates) {
        this.#saving ??= this.#write().finally(() => {
          this.#saving = null
        })
        await this.#saving
      }
    } catch (error) {
      if (this.#savedUpdates < required) throw error
      ignoreTransient(error)
    }
  }

  /** Drops the entries of a deleted topic. They leave the file with its next rewrite. */
  forgetTopic(topicId: string): void {
    this.#topics.delete(topicId)
  }

  /** Durably drops the entries that match. No other call may be in flight. */
  async prune(isObsolete: (entry: LedgerEntry) => boolean): Promise<void> {
    const entries = this.entries()
    const kept = entries.filter((entry) => !isObsolete(entry))
    if (kept.length === entries.length) return
    await this.#rewrite(kept)
    this.#savedUpdates = this.#updates
    this.#topics.clear()
    for (const entry of kept) this.#set(entry)
  }

  #slot({ topicId, index }: Key): Slot | undefined {
    return this.#topics.get(topicId)?.get(index)
  }

  #slots(): Slot[] {
    const all: Slot[] = []
    for (const slots of this.#topics.values()) for (const slot of slots.values()) all.push(slot)
    return all
  }

  #set(entry: LedgerEntry, requiredAt = this.#updates): void {
    const slots = this.#topics.get(entry.topicId) ?? new Map<number, Slot>()
    const slot = { entry, updatedAt: this.#updates, requiredAt }
    this.#topics.set(entry.topicId, slots.set(entry.index, slot))
  }

  async #write(): Promise<void> {
    const updates = this.#updates
    const slots = this.#slots()
    const changed = slots.filter(({ updatedAt }) => updatedAt > this.#savedUpdates)
    const entriesMax = Math.max(REWRITE_ENTRIES_MIN, 2 * slots.length)
    const bytesMax = Math.max(REWRITE_BYTES_MIN, 2 * this.#rewrittenBytes)
    const isDue = this.#fileEntries + changed.length >= entriesMax || this.#fileBytes >= bytesMax
    // A deletion may need this save, and the ballast has no room for two new files of any size.
    const fits =
      this.#fileBytes > 0 && (!isDue || (await this.#disk.freeBytes()) < 2 * this.#fileBytes)
    if (!fits || !(await this.#append(changed.map(({ entry }) => entry))))
      await this.#rewrite(this.entries())
    this.#savedUpdates = updates
  }

  /** Returns false if a copy has been deleted or cut short meanwhile. */
  async #append(entries: readonly LedgerEntry[]): Promise<boolean> {
    const block = encodeLedgerBlock(this.#crypto, entries, this.#sequence + 1)
    const at = this.#fileBytes
    let isIntact = true
    const append = async (file: DiskFile): Promise<void> => {
      if ((await file.size()) < at) isIntact = false
      else await file.writeBehind(at, block).then(() => file.sync())
    }
    await onBothCopies((path) =>
      this.#withFile(path, append).catch((error: unknown) => {
        if (!(error instanceof OperatingError) || error.kind !== 'absent') throw error
        isIntact = false
      }),
    )
    this.#sequence++
    this.#fileBytes += block.length
    this.#fileEntries += entries.length
    return isIntact
  }

  async #rewrite(entries: readonly LedgerEntry[]): Promise<void> {
    const block = encodeLedgerBlock(this.#crypto, entries, this.#sequence + 1)
    // After a failure the path may name either file, so appending would be unsafe.
    this.#fileBytes = 0
    await inRestoredDirectory(this.#disk, JOURNAL_DIRECTORY, () =>
      onBothCopies((path) => replaceFile(this.#disk, path, block, { durable: true })),
    )
    this.#sequence++
    this.#fileBytes = this.#rewrittenBytes = block.length
    this.#fileEntries = entries.length
  }

  async #withFile(path: string, use: (file: DiskFile) => Promise<void>): Promise<void> {
    const file = await this.#disk.open(path, { mode: 'write' })
    try {
      await use(file)
    } finally {
      await file.close()
    }
  }
}

/** Writes both copies concurrently. Fails only after both writes have ended. */
async function onBothCopies(write: (path: string) => Promise<void>): Promise<void> {
  const writes = LEDGER_PATHS.map(write)
  await Promise.allSettled(writes)
  await Promise.all(writes)
}
