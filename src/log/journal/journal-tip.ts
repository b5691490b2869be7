// Records how much of the journal has been acknowledged, in a file of its own. The journal cannot
// tell a damaged end from a torn write, nor notice that one of its files is missing or out of date.
//
// The tip is written before each acknowledgement but synced only once a second. It is therefore
// exact after a crash of the process, and a lower bound after a power failure. Under load, it may
// trail the unsynced appends of sole replicas by a few milliseconds. No seal depends on those.
//
//   crc u32 · magic u32 · oldest sequence i64 · its position i64 · synced i64 · written i64
//
// Syncing the tip for each acknowledgement would double the latency. It cannot be part of a journal
// file, because an old copy of that file would then vouch for itself.
import { crc32cRange } from '../../base/crc32c.ts'
import { OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { Writer } from '../../base/writer.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'

/** Path of the tip. It lies outside the journal's directory, so that it outlasts that directory. */
export const TIP_PATH = 'journal.tip'
const MAGIC = 0x534c5431 // "SLT1"
const TIP_BYTES = 40
const SYNC_MS = 1000
/** Beyond this many deferrable writes in a period, the tip is written once at the period's end. */
const WRITES_PER_PERIOD = 16
const PERIOD_MS = 20

/** The part of the journal that recovery must find. Positions are journal positions. */
export interface Tip {
  /** The sequence number of the oldest file that is still needed. */
  oldestSequence: number
  /** The position of that file. */
  oldestPosition: number
  /** The end of the frames that were acknowledged after a sync. */
  synced: number
  /** The end of the frames that were acknowledged without one. */
  written: number
}

/** Decodes the tip file. Returns null if it is damaged. */
export function decodeTip(bytes: Uint8Array): Tip | null {
  if (bytes.length < TIP_BYTES) return null
  const from = new Reader(bytes)
  if (from.uint32() !== crc32cRange(bytes, 4, TIP_BYTES, 0) || from.uint32() !== MAGIC) return null
  return {
    oldestSequence: from.int64(),
    oldestPosition: from.int64(),
    synced: from.int64(),
    written: from.int64(),
  }
}

const isKind = (error: unknown, kind: OperatingError['kind']): boolean =>
  error instanceof OperatingError && error.kind === kind

/** Dependencies of the tip. */
export interface TipDeps {
  readonly disk: Disk
  readonly clock: Clock
  /** Reports a failed background sync. */
  onFailure(error: unknown): void
}

/** Writes the tip. On a full disk the tip falls behind, which recovery tolerates. */
export class JournalTip {
  readonly #deps: TipDeps
  readonly #tip: Tip = { oldestSequence: 0, oldestPosition: 0, synced: 0, written: 0 }
  readonly #writer = new Writer(TIP_BYTES)
  #file: DiskFile | null = null
  #cancelSync: Cancel | null = null
  #cancelPeriod: Cancel | null = null
  #periodWrites = 0
  #isBehind = false
  #syncing: Promise<void> = Promise.resolve()

  constructor(deps: TipDeps) {
    this.#deps = deps
  }

  /** Durably starts over. Call it before the journal's files are freed. */
  async open(oldest: { readonly sequence: number; readonly basePosition: number }): Promise<void> {
    const { disk } = this.#deps
    try {
      this.#file = await disk.open(TIP_PATH, { mode: 'write' }).catch((error: unknown) => {
        if (!isKind(error, 'absent')) throw error
        return disk.open(TIP_PATH, { mode: 'create' })
      })
    } catch (error) {
      if (!isKind(error, 'full')) throw error
    }
    await this.startAt(oldest)
  }

  /** Durably records the oldest file that is still needed. Call it before freeing earlier ones. */
  async startAt(file: { readonly sequence: number; readonly basePosition: number }): Promise<void> {
    this.#tip.oldestSequence = file.sequence
    this.#tip.oldestPosition = file.basePosition
    if (this.#write()) return this.#sync()
    // The old tip would demand files that are about to be freed.
    await this.close()
    await this.#deps.disk.remove(TIP_PATH)
  }

  /** Records that the frames below `position` are about to be acknowledged at `level`. */
  advance(level: 'synced' | 'written', position: number): void {
    if (position <= this.#tip[level] && !this.#isBehind) return
    this.#tip[level] = Math.max(position, this.#tip[level])
    if (!this.#write() || level === 'written') return
    this.#cancelSync ??= this.#deps.clock.after(SYNC_MS, () => {
      this.#cancelSync = null
      this.#sync().catch((error: unknown) => this.#deps.onFailure(error))
    })
  }

  /** Like `advance('written')`, but may defer the write, which costs as much as a small append. */
  advanceSoon(position: number): void {
    if (position <= this.#tip.written) return
    this.#cancelPeriod ??= this.#deps.clock.after(PERIOD_MS, () => this.#endPeriod())
    this.#tip.written = position
    if (this.#periodWrites++ < WRITES_PER_PERIOD) this.#write()
    else this.#isBehind = true
  }

  #endPeriod(): void {
    this.#cancelPeriod = null
    this.#periodWrites = 0
    try {
      if (this.#isBehind) this.#write()
    } catch (error) {
      this.#deps.onFailure(error)
    }
  }

  /** Returns false if the disk is full. */
  #write(): boolean {
    this.#isBehind = false
    if (this.#file === null) return false
    const to = this.#writer
    const { oldestSequence, oldestPosition, synced, written } = this.#tip
    to.reset()
    to.uint32(0)
    to.uint32(MAGIC)
    to.int64(oldestSequence)
    to.int64(oldestPosition)
    to.int64(synced)
    to.int64(written)
    const bytes = to.bytes()
    to.patchUint32(0, crc32cRange(bytes, 4, TIP_BYTES, 0))
    try {
      this.#file.writeNow(0, [bytes])
      return true
    } catch (error) {
      if (!isKind(error, 'full')) throw error
      return false
    }
  }

  #sync(): Promise<void> {
    const syncing = this.#syncing.then(() => this.#file?.sync())
    this.#syncing = syncing.catch(() => undefined)
    return syncing
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = null
    this.#cancelSync?.()
    this.#cancelPeriod?.()
    await this.#syncing
    await file?.close()
  }
}
