// The ledger holds the epoch starts and truncations of all partitions of a broker in one file. A
// failover changes thousands of partitions at once, and the ledger saves them with one sync.
//
// Updates take effect in memory, and `save` makes them durable. Epoch starts are also journaled, so
// they need saving only before a journal file is recycled. A truncation is saved immediately.
// Changed entries are appended to the file, which is rewritten when half of it is obsolete.
import { FormatError, OperatingError } from '../../base/errors.ts'
import { readFile, replaceFile } from '../../flow/whole-file.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { JOURNAL_DIRECTORY } from '../journal/journal.ts'
import { Lineage } from '../state/lineage.ts'
import { decodeLedger, encodeLedgerBlock, type LedgerEntry } from './ledger-format.ts'

const NAME = 'ledger'
/** Path of the ledger, relative to the data directory. */
export const LEDGER_PATH: string = `${JOURNAL_DIRECTORY}/${NAME}`
/** A file with fewer entries than this is not worth rewriting. */
const REWRITE_ENTRIES_MIN = 64

type Key = Pick<LedgerEntry, 'topicId' | 'index'>

/** The current entry of a partition. */
interface Slot {
  entry: LedgerEntry
  /** The ledger's update count when the entry last changed. */
  updatedAt: number
}

/** Returns the entry of a partition without history. */
export const emptyEntry = ({ topicId, index }: Key): LedgerEntry => ({
  topicId,
  index,
  generation: 0,
  validEnds: [],
  lineage: new Lineage(),
  seed: null,
  change: null,
  files: 'none',
})

/** The ledger of one broker. */
export class Ledger {
  readonly #disk: Disk
  readonly #crypto: Crypto
  readonly #topics = new Map<string, Map<number, Slot>>()
  #updates = 0
  #savedUpdates = 0
  #saving: Promise<void> | null = null
  /** Length of the file's valid blocks, or 0 if the next save must rewrite the file. */
  #fileBytes = 0
  #fileEntries = 0

  constructor(deps: { readonly disk: Disk; readonly crypto: Crypto }) {
    this.#disk = deps.disk
    this.#crypto = deps.crypto
  }

  /** Reads the file, if any. `clean` follows a clean shutdown. Throws `corrupt` on damage. */
  async load(clean: boolean): Promise<void> {
    if (!(await this.#disk.list(JOURNAL_DIRECTORY)).includes(NAME)) return
    try {
      const file = decodeLedger(this.#crypto, await readFile(this.#disk, LEDGER_PATH))
      for (const entry of file.entries) this.#set(entry)
      this.#fileBytes = file.length
      this.#fileEntries = file.entries.length
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      throw new OperatingError(
        'corrupt',
        `Cannot read ${LEDGER_PATH}: ${error.message}. Restore the data directory from a backup, ` +
          'or empty it if other brokers hold its partitions. A broker that was never part of a ' +
          'cluster can start without this file',
        error,
      )
    }
    if (clean) return
    // The previous process may have died before it synced the entries that recovery now acts on.
    await this.#withFile((file) => file.sync())
    await this.#disk.syncDirectory(JOURNAL_DIRECTORY)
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
    this.#updates++
    this.#set({ ...this.get(key), ...change })
  }

  /** Whether all updates of a partition are durable. */
  isSaved(key: Key): boolean {
    return (this.#slot(key)?.updatedAt ?? 0) <= this.#savedUpdates
  }

  /** Makes all updates so far durable. Concurrent calls share writes. Retry after `full`. */
  async save(): Promise<void> {
    const updates = this.#updates
    while (this.#savedUpdates < updates) {
      this.#saving ??= this.#write().finally(() => {
        this.#saving = null
      })
      await this.#saving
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

  #set(entry: LedgerEntry): void {
    const slots = this.#topics.get(entry.topicId) ?? new Map<number, Slot>()
    this.#topics.set(entry.topicId, slots.set(entry.index, { entry, updatedAt: this.#updates }))
  }

  async #write(): Promise<void> {
    const updates = this.#updates
    const slots = this.#slots()
    const changed = slots.filter(({ updatedAt }) => updatedAt > this.#savedUpdates)
    const entriesMax = Math.max(REWRITE_ENTRIES_MIN, 2 * slots.length)
    if (this.#fileBytes === 0 || this.#fileEntries + changed.length >= entriesMax) {
      await this.#rewrite(this.entries())
    } else await this.#append(changed.map(({ entry }) => entry))
    this.#savedUpdates = updates
  }

  async #append(entries: readonly LedgerEntry[]): Promise<void> {
    const block = encodeLedgerBlock(this.#crypto, entries)
    await this.#withFile(async (file) => {
      await file.writeBehind(this.#fileBytes, block)
      await file.sync()
    })
    this.#fileBytes += block.length
    this.#fileEntries += entries.length
  }

  async #rewrite(entries: readonly LedgerEntry[]): Promise<void> {
    const block = encodeLedgerBlock(this.#crypto, entries)
    // After a failure the path may name either file, so appending would be unsafe.
    this.#fileBytes = 0
    await replaceFile(this.#disk, LEDGER_PATH, block, { durable: true })
    this.#fileBytes = block.length
    this.#fileEntries = entries.length
  }

  async #withFile(use: (file: DiskFile) => Promise<void>): Promise<void> {
    const file = await this.#disk.open(LEDGER_PATH, { mode: 'write' })
    try {
      await use(file)
    } finally {
      await file.close()
    }
  }
}
