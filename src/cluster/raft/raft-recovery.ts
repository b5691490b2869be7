// Crash recovery for the files that raft-storage.ts writes. It selects the valid files, finds the
// end of the log, and distinguishes a torn, unacknowledged write from corruption. Its only changes
// to the directory are removing leftover files and truncating a torn tail.
import { OperatingError } from '../../base/errors.ts'
import type { Term } from '../../base/units.ts'
import { term } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Entry, HardState, Snapshot } from '../../raft/messages.ts'
import type { LogHeader, RaftIdentity, Slot } from './raft-format.ts'
import { BATCH_HEADER_BYTES, HINT_AT, LOG_HEADER_BYTES, STATE_BLOCK } from './raft-format.ts'
import { decodeBatch, decodeBatchHeader, decodeLogHeader } from './raft-format.ts'
import { BATCH_BYTES_MAX, SNAPSHOT_BYTES_MAX } from './raft-format.ts'
import { decodeSlot, decodeSnapshot, decodeStateHeader } from './raft-format.ts'

/** Maximum size of a valid log file. */
const FILE_BYTES_MAX = 4 * BATCH_BYTES_MAX

/** The in-memory metadata of a log file. */
export interface LogFile {
  readonly sequence: number
  readonly nonce: number
  /** The largest index in the file, including overwritten entries. The base index if empty. */
  lastIndex: number
  bytes: number
}

/** The result of recovery. */
export interface Recovery extends RaftIdentity {
  readonly slot: Slot
  /** Whether the two slot copies differ and must be rewritten. */
  readonly repairSlots: boolean
  readonly hardState: HardState
  readonly snapshot: Snapshot
  /** Contiguous entries that start at or before `snapshot.index + 1`. */
  readonly entries: readonly Entry[]
  readonly files: readonly LogFile[]
  readonly activeBytes: number
  readonly lastIndex: number
  readonly lastTerm: Term
  readonly batch: number
  /** Whether the log must restart after the snapshot, because it is behind or conflicts. */
  readonly needsLogReset: boolean
}

interface RecoveryOptions {
  readonly disk: Disk
  readonly crypto: Pick<Crypto, 'crc32c'>
  readonly directory: string
  /** Called before a torn tail is truncated. It may be damage to an acknowledged batch. */
  readonly onTornTail?: () => Promise<void>
}

/** The name of a log file. Zero padding makes names sort in log order. */
export const logName = (sequence: number): string => `log-${String(sequence).padStart(16, '0')}.wal`

/** The name of a snapshot file. Names sort by index, then by term. */
export const snapshotName = (snapshot: { readonly index: number; readonly term: Term }): string =>
  `${String(snapshot.index).padStart(16, '0')}-${String(snapshot.term).padStart(16, '0')}.snap`

const corrupt = (path: string, reason: string): OperatingError =>
  new OperatingError('corrupt', `Cannot recover ${path}: ${reason}`)

/** Recovers the directory. Returns null if it was never formatted. */
export async function recover(options: RecoveryOptions): Promise<Recovery | null> {
  const { disk, directory } = options
  const names = await disk.list(directory)
  if (!names.includes('state')) {
    await rejectOrphanedLog(options, names)
    return null
  }
  for (const name of names) {
    if (name.endsWith('.tmp')) await disk.remove(`${directory}/${name}`)
  }
  const state = await readState(options)
  const snapshot = await readSnapshot(options, names)
  const log = await readLog(options, names, state)
  if (log.baseIndex > snapshot.index) {
    throw corrupt(directory, `entries are missing after the snapshot at ${snapshot.index}`)
  }
  // A local snapshot matches the log. A snapshot from the leader requires a log reset.
  const logTerm = log.termAt(snapshot.index)
  const startOver = logTerm !== snapshot.term
  const entries = startOver ? [] : log.entries
  const last = startOver ? undefined : entries.at(-1)
  const lastIndex = last?.index ?? snapshot.index
  const lastTerm = last?.term ?? snapshot.term
  const { slot } = state
  if (log.batch < state.durableBatch || Math.max(lastIndex, snapshot.index) < slot.commit) {
    throw corrupt(directory, 'its log ends before the last position known to be durable')
  }
  return {
    nodeId: state.nodeId,
    diskId: state.diskId,
    slot,
    repairSlots: state.repairSlots,
    // If the log has a newer term than the slot, the node never sent a vote in that term.
    hardState: {
      term: term(Math.max(slot.term, lastTerm)),
      vote: slot.term >= lastTerm ? slot.vote : 0,
      commit: Math.min(Math.max(slot.commit, snapshot.index), lastIndex),
    },
    snapshot,
    entries,
    files: log.files,
    activeBytes: log.activeBytes,
    lastIndex,
    lastTerm,
    batch: log.batch,
    needsLogReset: startOver,
  }
}

/** Checks a directory without a state file. Throws `corrupt` if its log was ever written to. */
export async function rejectOrphanedLog(
  options: RecoveryOptions,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    if (!name.endsWith('.wal')) continue
    const file = await readBoundedFile(options, name, FILE_BYTES_MAX)
    if (file.length <= LOG_HEADER_BYTES && name === logName(1)) continue
    throw corrupt(`${options.directory}/state`, 'it is missing, but a log is there')
  }
}

async function readBoundedFile(
  options: RecoveryOptions,
  name: string,
  bytesMax: number,
): Promise<Uint8Array> {
  const path = `${options.directory}/${name}`
  const file = await options.disk.open(path, { mode: 'read' })
  try {
    const size = await file.size()
    if (size > bytesMax) throw corrupt(path, `its ${size} bytes are more than ${bytesMax}`)
    const bytes = new Uint8Array(size)
    // A log may end in a torn write. Its checksums tell that from corruption.
    const read = await file.read(0, bytes, name.endsWith('.wal') ? () => undefined : undefined)
    if (read !== size) throw corrupt(path, 'it is shorter than its size')
    return bytes
  } finally {
    await file.close()
  }
}

async function readState(
  options: RecoveryOptions,
): Promise<
  RaftIdentity & Pick<Recovery, 'slot' | 'repairSlots'> & { readonly durableBatch: number }
> {
  const crc = options.crypto.crc32c
  const path = `${options.directory}/state`
  const bytes = await readBoundedFile(options, 'state', 16 * STATE_BLOCK)
  const identity = decodeStateHeader(crc, path, bytes)
  const copyA = decodeSlot(crc, bytes.subarray(STATE_BLOCK, 2 * STATE_BLOCK))
  const copyB = decodeSlot(crc, bytes.subarray(2 * STATE_BLOCK))
  const newest =
    copyA === null ? copyB : copyB === null || copyA.sequence >= copyB.sequence ? copyA : copyB
  if (newest === null) throw corrupt(path, 'both copies of term and vote are unreadable')
  const durableBatch = Math.max(newest.batch, decodeSlot(crc, bytes.subarray(HINT_AT))?.batch ?? 0)
  return {
    ...identity,
    durableBatch,
    slot: newest,
    repairSlots: copyA?.sequence !== copyB?.sequence,
  }
}

/** Reads the newest snapshot. Never falls back to an older one, whose log may be deleted. */
async function readSnapshot(options: RecoveryOptions, names: readonly string[]): Promise<Snapshot> {
  const found = names.filter((name) => name.endsWith('.snap')).sort()
  const newest = found.at(-1)
  if (newest === undefined) throw corrupt(options.directory, 'it holds no snapshot')
  const bytes = await readBoundedFile(options, newest, SNAPSHOT_BYTES_MAX)
  const path = `${options.directory}/${newest}`
  const snapshot = decodeSnapshot(options.crypto.crc32c, path, bytes)
  if (snapshotName(snapshot) !== newest) throw corrupt(path, 'its name does not match its header')
  return snapshot
}

/** Rebuilds the log from its files, in order. */
class Replay {
  files: LogFile[] = []
  entries: Entry[] = []
  baseIndex = 0
  baseTerm: Term = term(0)
  /** Whether the log was reset at the base index, so that no entry may be at or below it. */
  isBaseFixed = true
  batch = 0
  activeBytes = 0

  get lastIndex(): number {
    return this.baseIndex + this.entries.length
  }

  get lastTerm(): Term {
    return this.entries.at(-1)?.term ?? this.baseTerm
  }

  termAt(index: number): Term | null {
    if (index === this.baseIndex) return this.baseTerm
    return this.entries[index - this.baseIndex - 1]?.term ?? null
  }

  /** Starts a file. The first file and each reset file set the base index. */
  open(path: string, header: LogHeader): void {
    const previous = this.files.at(-1)
    if (previous !== undefined && header.sequence !== previous.sequence + 1 && !header.reset) {
      throw corrupt(path, 'the log file before it is missing')
    }
    if (previous === undefined || header.reset) {
      this.entries = []
      this.baseIndex = header.baseIndex
      this.baseTerm = header.baseTerm
      this.isBaseFixed = header.reset
      if (header.firstBatch <= this.batch) throw corrupt(path, 'its batches are not newer')
      this.batch = header.firstBatch - 1
    }
    const follows = header.baseIndex === this.lastIndex && header.baseTerm === this.lastTerm
    if (!follows || header.firstBatch !== this.batch + 1) {
      throw corrupt(path, 'it does not follow the log file before it')
    }
    const { sequence, nonce, baseIndex } = header
    this.files.push({ sequence, nonce, lastIndex: baseIndex, bytes: 0 })
  }

  /** Replays one batch. Its first entry may overwrite the tail. */
  addBatch(path: string, entries: readonly Entry[], batch: number): void {
    if (batch !== this.batch + 1) throw corrupt(path, `batch ${batch} does not follow`)
    this.batch = batch
    for (const entry of entries) {
      this.#truncateFrom(path, entry.index)
      if (entry.term < this.lastTerm) throw corrupt(path, `entry ${entry.index} has a stale term`)
      this.entries.push(entry)
    }
    const file = this.files.at(-1)
    if (file !== undefined) file.lastIndex = Math.max(file.lastIndex, this.lastIndex)
  }

  /** Truncates the log so that `index` is the next entry. */
  #truncateFrom(path: string, index: number): void {
    if (index > this.lastIndex + 1 || (index <= this.baseIndex && this.isBaseFixed)) {
      throw corrupt(path, `entry ${index} does not follow`)
    }
    if (index > this.baseIndex) {
      this.entries.length = index - this.baseIndex - 1
      return
    }
    // The overwritten tail started in a file that has been deleted. A snapshot covers that file, so
    // neither the entries before `index` nor their term are needed.
    this.entries = []
    this.baseIndex = index - 1
    this.baseTerm = term(0)
  }
}

async function readLog(
  options: RecoveryOptions,
  names: readonly string[],
  state: { readonly diskId: number; readonly durableBatch: number },
): Promise<Replay> {
  const replay = new Replay()
  const logs = names.filter((name) => name.endsWith('.wal')).sort()
  for (const [i, name] of logs.entries()) {
    const path = `${options.directory}/${name}`
    const file = await readBoundedFile(options, name, FILE_BYTES_MAX)
    const isLast = i === logs.length - 1
    if (isLast && i > 0 && isTornHeader(options, file)) {
      // The crash happened before the header was durable, so the file has no batches.
      await options.onTornTail?.()
      await options.disk.remove(path)
      await options.disk.syncDirectory(options.directory)
      continue
    }
    const header = decodeLogHeader(options.crypto.crc32c, path, file)
    if (logName(header.sequence) !== name) throw corrupt(path, 'its name does not match its header')
    if (header.diskId !== state.diskId) throw corrupt(path, 'it belongs to another disk')
    replay.open(path, header)
    const { lastAt, end } = readBatches(options, replay, { path, file, nonce: header.nonce })
    if (end < file.length) {
      if (!isLast || hasBatchAfter(options, replay, { file, nonce: header.nonce, from: end + 1 })) {
        throw corrupt(path, `the batch at byte ${end} is unreadable and others follow it`)
      }
      if (replay.batch < state.durableBatch) {
        throw corrupt(path, `the batch at byte ${end} is unreadable, but was durable`)
      }
      await options.onTornTail?.()
      await truncateFile(options, path, end)
    }
    if (isLast && lastAt < end) await rewrite(options, path, lastAt, file.subarray(lastAt, end))
    replay.activeBytes = end
    const current = replay.files.at(-1)
    if (current !== undefined) current.bytes = end
  }
  if (replay.files.length === 0) throw corrupt(options.directory, 'it holds no log')
  return replay
}

function isTornHeader(options: RecoveryOptions, file: Uint8Array): boolean {
  if (file.length < LOG_HEADER_BYTES) return true
  if (file.length > LOG_HEADER_BYTES) return false
  const checksum = new DataView(file.buffer, file.byteOffset).getUint32(LOG_HEADER_BYTES - 4)
  return options.crypto.crc32c(file.subarray(0, LOG_HEADER_BYTES - 4)) !== checksum
}

interface OpenLog {
  readonly path: string
  readonly file: Uint8Array
  readonly nonce: number
}

/** Replays batches up to the first unreadable one. Returns the range of the last one read. */
function readBatches(
  options: RecoveryOptions,
  replay: Replay,
  log: OpenLog,
): { readonly lastAt: number; readonly end: number } {
  const crc = options.crypto.crc32c
  const { path, file, nonce } = log
  let at = LOG_HEADER_BYTES
  let lastAt = at
  while (at < file.length) {
    const header = decodeBatchHeader(crc, file, { nonce, at })
    if (header === null) break
    const entries = decodeBatch(crc, path, file, { nonce, at, header })
    if (entries === null) break
    replay.addBatch(path, entries, header.batch)
    lastAt = at
    at += BATCH_HEADER_BYTES + header.length
  }
  return { lastAt, end: at }
}

/** Whether a batch newer than the unreadable one starts at or after byte `from`. */
function hasBatchAfter(
  options: RecoveryOptions,
  replay: Replay,
  log: { readonly file: Uint8Array; readonly nonce: number; readonly from: number },
): boolean {
  for (let at = log.from; at + BATCH_HEADER_BYTES <= log.file.length; at++) {
    const header = decodeBatchHeader(options.crypto.crc32c, log.file, { nonce: log.nonce, at })
    if (header !== null && header.batch > replay.batch + 1) return true
  }
  return false
}

/** After a failed sync, the last batch may exist only in cached pages that no sync will write. */
async function rewrite(
  options: RecoveryOptions,
  path: string,
  at: number,
  batch: Uint8Array,
): Promise<void> {
  const file = await options.disk.open(path, { mode: 'write' })
  try {
    await file.writeBehind(at, batch)
    await file.sync()
  } catch (error) {
    // A full copy-on-write file system rejects overwrites. That must not prevent the start.
    if (!(error instanceof OperatingError) || error.kind !== 'full') throw error
  } finally {
    await file.close()
  }
}

async function truncateFile(options: RecoveryOptions, path: string, to: number): Promise<void> {
  const file = await options.disk.open(path, { mode: 'write' })
  try {
    await file.truncate(to)
    await file.sync()
  } finally {
    await file.close()
  }
}
