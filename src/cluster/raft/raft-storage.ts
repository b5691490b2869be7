// Durable storage for a Raft node's term, vote, log and newest snapshot. It has its own directory
// and syncs, because the broker reads the metadata before it opens any partition.
//
// The log is append-only. On replay, an entry with an earlier index overwrites the tail. Each
// append is one batch and is synced before the next starts. An unreadable last batch is therefore
// an unacknowledged write, and recovery truncates it. If another batch follows it, or the state
// file records it as durable, it is corruption and the node stops. The term and vote are stored in
// two copies that are synced one after the other, so a crash can tear only one.
//
// After any failure the state of the device is unknown, and all later writes fail. Recovery reads
// each file whole, up to a size limit. The state file also names the last batch, without a sync.
// Damage to that batch therefore looks like a torn write only after a power failure.
import { assert, must } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Term } from '../../base/units.ts'
import { term } from '../../base/units.ts'
import { parentDirectory, replaceFile } from '../../flow/whole-file.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import type { Membership } from '../../raft/membership.ts'
import type { Entry, HardState, Snapshot } from '../../raft/messages.ts'
import type { RaftFiles } from './raft-check.ts'
import type { RaftIdentity, Slot } from './raft-format.ts'
import { HINT_AT, LOG_HEADER_BYTES, STATE_BLOCK } from './raft-format.ts'
import { encodeBatch, encodeLogHeader, encodeSlot, encodeSnapshot } from './raft-format.ts'
import { encodeStateHeader } from './raft-format.ts'
import type { LogFile, Recovery } from './raft-recovery.ts'
import { logName, recover, rejectOrphanedLog, snapshotName } from './raft-recovery.ts'

/** Options of the Raft storage. */
export interface RaftStorageOptions {
  readonly disk: Disk
  readonly crypto: Pick<Crypto, 'crc32c' | 'randomBytes'>
  /** A dedicated directory, relative to the disk's root. */
  readonly directory: string
  /** Size at which the active log file is rolled. */
  readonly logFileBytes: number
  /** Called when the disk is full. The write is repeated when it resolves. By default it fails. */
  readonly awaitSpace?: (error: OperatingError) => Promise<void>
  /** Called before recovery truncates a torn tail. It may be damage to an acknowledged batch. */
  readonly onTornTail?: () => Promise<void>
}

/** The state recovered from disk. */
export interface Recovered extends RaftIdentity {
  readonly hardState: HardState
  readonly snapshot: Snapshot
  readonly entries: readonly Entry[]
  /** Whether the log may lack acknowledged entries at its end. The owner keeps track of that. */
  readonly isUnproven?: boolean
}

/** The parts of a Ready that must be persisted. */
export interface RaftWrite {
  readonly hardState: HardState | null
  readonly snapshot: Snapshot | null
  readonly entries: readonly Entry[]
}

/** An open Raft directory. Calls must not overlap. */
export class RaftStorage {
  readonly #options: RaftStorageOptions
  #state: DiskFile
  readonly #identity: RaftIdentity
  #slot: Slot
  /** Closed log files and the active one, oldest first. */
  #files: LogFile[]
  #active: DiskFile
  #activeBytes: number
  #lastIndex: number
  #lastTerm: Term
  #batch: number
  #snapshotIndex: number
  #snapshotName: string
  #busy = false
  #closed = false
  #failure: unknown = null

  private constructor(options: RaftStorageOptions, recovery: Recovery, files: OpenFiles) {
    this.#options = options
    this.#state = files.state
    this.#active = files.active
    this.#activeBytes = files.activeBytes
    this.#identity = { nodeId: recovery.nodeId, diskId: recovery.diskId }
    this.#slot = recovery.slot
    this.#files = [...recovery.files]
    this.#lastIndex = recovery.lastIndex
    this.#lastTerm = recovery.lastTerm
    this.#batch = recovery.batch
    this.#snapshotIndex = recovery.snapshot.index
    this.#snapshotName = snapshotName(recovery.snapshot)
  }

  /**
   * Initializes the directory of a new node. `members` is a new cluster's membership, or empty for
   * a joining node. The state file is renamed into place last, so an interrupted format can be
   * repeated. Throws `refused` if the directory is already formatted.
   */
  static async format(
    options: RaftStorageOptions,
    first: RaftIdentity & { readonly members: Membership },
  ): Promise<void> {
    const { disk, crypto, directory } = options
    const names = await disk.list(directory)
    if (names.includes('state')) {
      throw new OperatingError('refused', `Cannot format ${directory}: it holds a node already`)
    }
    await rejectOrphanedLog(options, names)
    // The metadata includes credentials.
    await disk.makeDirectory(directory, 'private')
    for (const name of names) await disk.remove(`${directory}/${name}`)
    const snapshot = { index: 0, term: term(0), membership: first.members, data: new Uint8Array(0) }
    await writeWhole(options, snapshotName(snapshot), encodeSnapshot(crypto.crc32c, snapshot))
    const nonce = randomNonce(options)
    const header = encodeLogHeader(crypto.crc32c, {
      sequence: 1,
      baseIndex: 0,
      baseTerm: term(0),
      reset: true,
      firstBatch: 1,
      nonce,
      diskId: first.diskId,
    })
    await writeWhole(options, logName(1), [header])
    const slot = { sequence: 0, term: term(0), vote: 0, commit: 0, batch: 0 }
    await writeState(options, first, slot)
    await disk.syncDirectory(parentDirectory(directory))
  }

  /**
   * Recovers the directory and opens it for writing. Returns null if it was never formatted. Throws
   * `corrupt` for damaged files, and `refused` for files from a newer version.
   */
  static async open(
    options: RaftStorageOptions,
  ): Promise<{ readonly storage: RaftStorage; readonly recovered: Recovered } | null> {
    const recovery = await recover(options)
    if (recovery === null) return null
    const { disk, directory } = options
    const last = must(recovery.files.at(-1), 'A recovery found no log file')
    const state = await disk.open(`${directory}/state`, { mode: 'write' })
    const active = await disk.open(`${directory}/${logName(last.sequence)}`, { mode: 'write' })
    const files = { state, active, activeBytes: recovery.activeBytes }
    const storage = new RaftStorage(options, recovery, files)
    if (recovery.repairSlots) await storage.#guard(() => storage.#writeSlot(recovery.slot))
    // The node crashed after it saved the leader's snapshot and before it reset the log.
    if (recovery.needsLogReset) await storage.#guard(() => storage.#resetLog(recovery.snapshot))
    const { nodeId, diskId, hardState, snapshot, entries } = recovery
    return { storage, recovered: { nodeId, diskId, hardState, snapshot, entries } }
  }

  /** Makes one Ready durable. When it resolves, everything in it survives a power failure. */
  async persist(write: RaftWrite): Promise<void> {
    await this.#guard(async () => {
      const { hardState, snapshot, entries } = write
      if (hardState !== null && this.#termOrVoteChanged(hardState)) {
        // The commit hint must not cover entries that this write may overwrite.
        const stableIndex = (entries[0]?.index ?? this.#lastIndex + 1) - 1
        await this.#saveHardState(hardState, stableIndex)
      }
      if (snapshot !== null) await this.#install(snapshot)
      if (entries.length > 0) await this.#append(entries)
    })
  }

  /** Saves a local snapshot and deletes the log files with no entries after index `keepFrom`. */
  async compact(snapshot: Snapshot, keepFrom: number): Promise<void> {
    assert(keepFrom <= snapshot.index, 'Entries are dropped that no snapshot covers')
    assert(snapshot.index <= this.#lastIndex, 'A snapshot was taken beyond the log')
    if (snapshot.index <= this.#snapshotIndex) return
    await this.#guard(async () => {
      await this.#writeSnapshot(snapshot)
      while (this.#files.length > 1) {
        const oldest = must(this.#files[0], 'Log file list is empty')
        if (oldest.lastIndex > keepFrom) break
        await this.#removeOldest()
      }
    })
  }

  /** Describes the files as they should be now. */
  get files(): RaftFiles {
    const logs = this.#files.map((file) => ({ ...file }))
    const state = { diskId: this.#identity.diskId, slotSequence: this.#slot.sequence }
    return { ...this.#options, ...state, snapshot: this.#snapshotName, logs }
  }

  /**
   * Replaces all files, to repair damaged ones. Returns false and changes nothing if the log has
   * entries after `snapshot`. A crash leaves the directory no worse than it was.
   */
  async rewrite(snapshot: Snapshot): Promise<boolean> {
    if (snapshot.index !== this.#lastIndex || snapshot.term !== this.#lastTerm) return false
    const options = this.#options
    const { disk, directory } = options
    await this.#guard(async () => {
      await withSpace(options, () => disk.makeDirectory(directory, 'private'))
      await disk.syncDirectory(parentDirectory(directory))
      await this.#writeSnapshot(snapshot)
      await this.#resetLog(snapshot)
      this.#slot = { ...this.#slot, batch: this.#batch }
      await withSpace(options, () => writeState(options, this.#identity, this.#slot))
      const replaced = this.#state
      this.#state = await disk.open(`${directory}/state`, { mode: 'write' })
      await replaced.close()
    })
    return true
  }

  /** Records the durable log position and closes the files. Idempotent. */
  async close(final: HardState | null = null): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    assert(!this.#busy, 'Storage closed during a write')
    try {
      if (this.#failure === null) await this.#saveHardState(final ?? this.#slot, this.#lastIndex)
    } finally {
      await this.#active.close()
      await this.#state.close()
    }
  }

  /** Whether the term or vote differs from the stored one. The commit index needs no sync. */
  #termOrVoteChanged(next: HardState): boolean {
    return next.term !== this.#slot.term || next.vote !== this.#slot.vote
  }

  async #saveHardState(next: HardState, stableIndex: number): Promise<void> {
    assert(next.term >= this.#slot.term, 'Stored term must not decrease')
    const isVoteFree = next.term !== this.#slot.term || this.#slot.vote === 0
    assert(isVoteFree || next.vote === this.#slot.vote, 'Stored vote must not change within a term')
    await this.#writeSlot({
      sequence: this.#slot.sequence + 1,
      term: next.term,
      vote: next.vote,
      commit: Math.max(this.#slot.commit, Math.min(next.commit, stableIndex, this.#lastIndex)),
      batch: this.#batch,
    })
  }

  async #writeSlot(slot: Slot): Promise<void> {
    const bytes = encodeSlot(this.#options.crypto.crc32c, slot)
    for (const copy of [1, 2]) {
      await withSpace(this.#options, () => this.#state.writeNow(copy * STATE_BLOCK, [bytes]))
      await this.#state.sync()
    }
    this.#slot = slot
  }

  async #append(entries: readonly Entry[]): Promise<void> {
    const first = must(entries[0], 'An append is empty')
    const last = must(entries.at(-1), 'An append is empty')
    assert(first.index <= this.#lastIndex + 1, 'An append leaves a gap on disk')
    assert(first.index > this.#slot.commit, 'A committed entry is replaced on disk')
    assert(last.index - first.index === entries.length - 1, 'An append has a gap inside')
    if (this.#activeBytes >= this.#options.logFileBytes) await this.#roll(false)
    const active = must(this.#files.at(-1), 'No log file is active')
    const position = { nonce: active.nonce, at: this.#activeBytes, batch: this.#batch + 1 }
    const bytes = encodeBatch(this.#options.crypto.crc32c, entries, position)
    await withSpace(this.#options, () => this.#active.writeNow(this.#activeBytes, [bytes]))
    await this.#active.sync()
    this.#batch += 1
    const hint = encodeSlot(this.#options.crypto.crc32c, { ...this.#slot, batch: this.#batch })
    await withSpace(this.#options, () => this.#state.writeNow(HINT_AT, [hint]))
    this.#activeBytes += bytes.length
    this.#lastIndex = last.index
    this.#lastTerm = last.term
    active.bytes = this.#activeBytes
    active.lastIndex = Math.max(active.lastIndex, last.index)
  }

  /** Starts the next log file. Syncs its header before any batch is written to it. */
  async #roll(reset: boolean): Promise<void> {
    const { disk, crypto, directory } = this.#options
    const previous = must(this.#files.at(-1), 'No log file is active')
    const header = {
      sequence: previous.sequence + 1,
      baseIndex: this.#lastIndex,
      baseTerm: this.#lastTerm,
      reset,
      firstBatch: this.#batch + 1,
      nonce: randomNonce(this.#options),
      diskId: this.#identity.diskId,
    }
    const name = `${directory}/${logName(header.sequence)}`
    const file = await withSpace(this.#options, () => disk.open(name, { mode: 'create' }))
    await withSpace(this.#options, () => file.writeNow(0, [encodeLogHeader(crypto.crc32c, header)]))
    await file.sync()
    await disk.syncDirectory(directory)
    await this.#active.close()
    this.#active = file
    this.#activeBytes = LOG_HEADER_BYTES
    const { sequence, nonce } = header
    this.#files.push({ sequence, nonce, lastIndex: this.#lastIndex, bytes: LOG_HEADER_BYTES })
  }

  /** Saves a snapshot from the leader, then resets the log. The snapshot must be durable first. */
  async #install(snapshot: Snapshot): Promise<void> {
    assert(snapshot.index > this.#snapshotIndex, 'An older snapshot is installed')
    await this.#writeSnapshot(snapshot)
    await this.#resetLog(snapshot)
  }

  async #resetLog(snapshot: Snapshot): Promise<void> {
    this.#lastIndex = snapshot.index
    this.#lastTerm = snapshot.term
    await this.#roll(true)
    while (this.#files.length > 1) await this.#removeOldest()
  }

  async #writeSnapshot(snapshot: Snapshot): Promise<void> {
    const { disk, crypto, directory } = this.#options
    const name = snapshotName(snapshot)
    const parts = encodeSnapshot(crypto.crc32c, snapshot)
    await withSpace(this.#options, () => writeWhole(this.#options, name, parts))
    this.#snapshotIndex = snapshot.index
    this.#snapshotName = name
    for (const other of await disk.list(directory)) {
      if (other.endsWith('.snap') && other !== name) await disk.remove(`${directory}/${other}`)
    }
    await disk.syncDirectory(directory)
  }

  /** Deletes the oldest file and syncs the directory, so that a crash cannot leave a gap. */
  async #removeOldest(): Promise<void> {
    const { disk, directory } = this.#options
    const oldest = must(this.#files.shift(), 'Log file list is empty')
    assert(this.#files.length > 0, 'The active log file is removed')
    await disk.remove(`${directory}/${logName(oldest.sequence)}`)
    await disk.syncDirectory(directory)
  }

  /** Runs one exclusive operation. After a failure it rejects all later operations. */
  async #guard(work: () => Promise<void>): Promise<void> {
    assert(!this.#busy, 'Two writes overlap')
    if (this.#closed) throw new OperatingError('closed', 'Cannot write metadata: it is closed')
    if (this.#failure !== null) {
      const text = 'Cannot write metadata: an earlier write failed'
      throw new OperatingError('broken', text, this.#failure)
    }
    this.#busy = true
    try {
      await work()
    } catch (error) {
      this.#failure = error
      throw error
    } finally {
      this.#busy = false
    }
  }
}

interface OpenFiles {
  readonly state: DiskFile
  readonly active: DiskFile
  readonly activeBytes: number
}

/** Runs an idempotent write, and repeats it for as long as the owner waits for disk space. */
async function withSpace<T>(options: RaftStorageOptions, write: () => T | Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await write()
    } catch (error) {
      const isFull = error instanceof OperatingError && error.kind === 'full'
      if (!isFull || options.awaitSpace === undefined) throw error
      await options.awaitSpace(error)
    }
  }
}

function randomNonce(options: RaftStorageOptions): number {
  const bytes = options.crypto.randomBytes(4)
  assert(bytes.length === 4, 'Expected 4 random bytes')
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
}

function writeState(
  options: RaftStorageOptions,
  identity: RaftIdentity,
  slot: Slot,
): Promise<void> {
  const { crc32c } = options.crypto
  const state = new Uint8Array(3 * STATE_BLOCK)
  state.set(encodeStateHeader(crc32c, identity))
  state.set(encodeSlot(crc32c, slot), STATE_BLOCK)
  state.set(encodeSlot(crc32c, slot), 2 * STATE_BLOCK)
  return writeWhole(options, 'state', [state])
}

/** Atomically and durably writes a file. Recovery deletes leftover `.tmp` files. */
async function writeWhole(
  options: RaftStorageOptions,
  name: string,
  parts: readonly Uint8Array[],
): Promise<void> {
  const { disk, directory } = options
  const bytes = concatBytes(parts)
  await replaceFile(disk, `${directory}/${name}`, bytes, { durable: true, suffix: '.tmp' })
}
