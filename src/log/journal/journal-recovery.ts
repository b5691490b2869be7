// Replays the journal at startup. Reads the files in write order, verifies every frame and passes
// the valid frames to the caller.
//
// Replay stops at the first invalid frame. Acknowledged frames are lost if the tip or a later frame
// records that position as acknowledged. Otherwise it looks like a torn write. After a power
// failure that cannot be proved, because damage to the last synced frame looks the same.
import { crc32cRange } from '../../base/crc32c.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import { HEADER_BYTES, CRC_EXCLUDED_BYTES, batchLength, crc } from '../../record/header.ts'
import type { JournalStart } from './journal.ts'
import { JOURNAL_DIRECTORY, JournalFile, journalPath } from './journal.ts'
import type { FileHeader, Frame } from './journal-format.ts'
import {
  FILE_HEADER_BYTES,
  FRAME_HEADER_BYTES,
  FrameKind,
  decodeFileHeader,
  hasFrameStamp,
  readFrameHeader,
} from './journal-format.ts'
import type { Tip } from './journal-tip.ts'

/** A journal file found on disk. */
export interface FoundFile {
  readonly slot: number
  readonly size: number
  /** Null for a file that was preallocated but never used. */
  readonly header: FileHeader | null
  /** Whether the file has something else than a header or zeros at its start. */
  readonly isHeaderDamaged: boolean
}

/** What is known about the run that wrote the journal. */
export interface JournalWitness {
  /** `unknown` if that run kept no tip, and null if its tip is missing or damaged. */
  readonly tip: Tip | 'unknown' | null
  /** Whether the machine has not restarted since, so that unsynced writes have survived. */
  readonly isSameBoot: boolean
}

/** Frames that a replay did not deliver, or may not have found. */
export interface JournalLoss {
  /** Whether acknowledged frames are known to be missing. */
  readonly isCertain: boolean
  /** Whether intact frames that were durable follow the damage. Continuing discards them. */
  readonly discardsFrames: boolean
  /** The partitions of the missing frames, or null if they are unknown. */
  readonly partitions: readonly { readonly topicId: string; readonly index: number }[] | null
  /** Where the journal ends, and why that is too early. */
  readonly reason: string
  /** The files from the damage on. */
  readonly paths: readonly string[]
}

/** The outcome of a replay. */
export interface ReplayResult {
  readonly frames: number
  readonly bytes: number
  /** Whether a torn tail was dropped. */
  readonly torn: boolean
  readonly loss: JournalLoss | null
  readonly start: JournalStart
}

/** A verified frame and its payload. */
export interface ValidFrame {
  readonly frame: Frame
  readonly payload: Uint8Array
}

/** Receives the frames of one journal file in order. They are borrowed until it resolves. */
export type FramesHandler = (frames: readonly ValidFrame[]) => Promise<void>

/**
 * Passes every valid frame to `onFrames`, one file at a time. Set `skip` after a clean shutdown,
 * which leaves nothing to replay. The result holds the open files for reuse.
 */
export async function replayJournal(
  disk: Disk,
  crypto: Crypto,
  options: JournalWitness & { readonly fileBytes: number; readonly skip: boolean },
  onFrames: FramesHandler,
): Promise<ReplayResult> {
  const found = await findFiles(disk)
  const replay = new Replay(crypto, onFrames)
  const tip = currentTip(found, options.tip)
  const live = options.skip ? [] : liveFiles(found, tip)
  for (const file of live) await replay.file(disk, file)
  const loss = options.skip ? null : replay.assess(found, live, { ...options, tip })
  const promised = typeof tip === 'string' ? null : tip
  const spare: JournalFile[] = []
  found.sort((a, b) => sequenceOf(a) - sequenceOf(b))
  for (const { slot, size, header, isHeaderDamaged } of found) {
    const opened = await disk.open(journalPath(slot), { mode: 'write' })
    const file = new JournalFile(slot, opened, size >= options.fileBytes)
    file.sequence = header?.fileSequence ?? 0
    file.salt = header?.salt ?? 0
    file.live = header?.free === false || isHeaderDamaged
    spare.push(file)
  }
  return {
    frames: replay.frames,
    bytes: replay.bytes,
    torn: replay.torn,
    loss,
    start: {
      salt: randomSalt(crypto),
      inUse: [],
      spare,
      nextSlot: Math.max(-1, ...found.map((file) => file.slot)) + 1,
      nextSequence: Math.max(promised?.oldestSequence ?? 0, ...found.map(sequenceOf)) + 1,
      // Start past all written data, so that positions never overlap with the previous run's.
      nextPosition: Math.max(
        0,
        ...found.map(({ header, size }) => (header === null ? 0 : header.basePosition + size)),
      ),
    },
  }
}

/**
 * Reads the journal a second time and returns the number of frames. The journal must not have
 * changed since `replayJournal`.
 */
export async function rereadJournal(
  disk: Disk,
  crypto: Crypto,
  { tip }: JournalWitness,
  onFrames: FramesHandler,
): Promise<number> {
  const replay = new Replay(crypto, onFrames)
  const found = await findFiles(disk)
  for (const file of liveFiles(found, currentTip(found, tip))) await replay.file(disk, file)
  return replay.frames
}

/** Generates the uint32 salt for the frame checksums of one broker run. */
export const randomSalt = (crypto: Crypto): number =>
  new DataView(new Uint8Array(crypto.randomBytes(4)).buffer).getUint32(0)

/** Rejects a tip that needs a file which was freed later. It is an old copy. */
function currentTip(
  found: readonly FoundFile[],
  tip: JournalWitness['tip'],
): JournalWitness['tip'] {
  if (tip === null || tip === 'unknown') return tip
  const isLater = ({ header }: FoundFile): boolean =>
    header !== null && header.oldestLive + Number(header.free) > tip.oldestSequence
  return found.some(isLater) ? null : tip
}

/** Returns the files that recovery needs, in write order. */
function liveFiles(found: readonly FoundFile[], tip: JournalWitness['tip']): readonly FoundFile[] {
  const live = found.filter((file) => file.header?.free === false)
  live.sort((a, b) => sequenceOf(a) - sequenceOf(b))
  const oldest =
    tip === null || tip === 'unknown' ? (live.at(-1)?.header?.oldestLive ?? 0) : tip.oldestSequence
  return live.filter((file) => sequenceOf(file) >= oldest)
}

/** Returns the file's sequence number, or 0 if the file was never used. */
export const sequenceOf = (file: FoundFile): number => file.header?.fileSequence ?? 0

/** Lists the journal files in name order and reads their headers. */
export async function findFiles(disk: Disk): Promise<FoundFile[]> {
  const names = await disk.list(JOURNAL_DIRECTORY)
  const found: FoundFile[] = []
  for (const name of names) {
    if (!/^\d{8}\.wal$/.test(name)) continue
    const slot = Number(name.slice(0, 8))
    const file = await disk.open(journalPath(slot), { mode: 'read' })
    try {
      const head = new Uint8Array(FILE_HEADER_BYTES)
      const bytesRead = await file.read(0, head).catch(unreadable)
      const header = decodeFileHeader(head.subarray(0, Math.max(0, bytesRead)))
      const isHeaderDamaged = header === null && (bytesRead < 0 || head.some((byte) => byte !== 0))
      found.push({ slot, size: await file.size(), header, isHeaderDamaged })
    } finally {
      await file.close()
    }
  }
  return found
}

/** Turns a failed read into a length of -1. */
function unreadable(error: unknown): number {
  if (error instanceof OperatingError && error.kind === 'corrupt') return -1
  throw error
}

/** Reads a whole file. `isDamaged` says that bytes after its readable frames were once written. */
async function readJournalFile(
  disk: Disk,
  { slot, size }: FoundFile,
): Promise<{ readonly bytes: Uint8Array; readonly isDamaged: boolean }> {
  const file = await disk.open(journalPath(slot), { mode: 'read' })
  try {
    const bytes = new Uint8Array(size)
    let isDamaged = false
    const count = await file.read(0, bytes, () => (isDamaged = true)).catch(unreadable)
    return { bytes: bytes.subarray(0, Math.max(0, count)), isDamaged: isDamaged || count < 0 }
  } finally {
    await file.close()
  }
}

/** The state of one pass over all files. */
class Replay {
  readonly #crypto: Crypto
  readonly #onFrames: FramesHandler
  frames = 0
  bytes = 0
  /** The first invalid frame: its journal position, its file and a description. */
  #broken: Spot | null = null
  /** Where the last file's frames ended. The next file must start there. */
  #end: Spot | null = null
  /** The partitions of the frames from the invalid one on. Null once a header is unreadable. */
  #dropped: Map<string, { topicId: string; index: number }> | null = new Map()
  /** The highest durable position recorded in any frame. */
  #durable = 0

  constructor(crypto: Crypto, onFrames: FramesHandler) {
    this.#crypto = crypto
    this.#onFrames = onFrames
  }

  get torn(): boolean {
    return this.#broken !== null
  }

  async file(disk: Disk, found: FoundFile): Promise<void> {
    const header = found.header
    if (header === null) return
    const { bytes, isDamaged } = await readJournalFile(disk, found)
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    const { salt, fileSequence, basePosition } = header
    const spot = (at: number): Spot => ({ position: basePosition + at, file: found, at })
    if (this.#end !== null && this.#end.position !== basePosition) this.#loseTrack(this.#end)
    const valid: ValidFrame[] = []
    let at = FILE_HEADER_BYTES
    for (;;) {
      const frame = readFrameHeader(bytes, view, at, { salt, fileSequence, filePosition: at })
      if (frame === null) break
      const from = at + FRAME_HEADER_BYTES
      const payload = bytes.subarray(from, from + frame.length)
      if (!payloadIsValid(this.#crypto, frame, payload)) this.#broken ??= spot(at)
      if (frame.durable > this.#durable) this.#durable = frame.durable
      const { topicId, partition: index } = frame
      if (this.#broken === null) valid.push({ frame, payload })
      else this.#dropped?.set(`${topicId}/${index}`, { topicId, index })
      at = from + frame.length
    }
    await this.#onFrames(valid)
    this.frames += valid.length
    for (const { payload } of valid) this.bytes += payload.length
    this.#end = spot(at)
    const hasStamp = hasFrameStamp(view, at, { salt, fileSequence, filePosition: at })
    if (this.#scanRemainder(bytes, view, header, at) || hasStamp || isDamaged)
      this.#loseTrack(this.#end)
  }

  #loseTrack(at: Spot): void {
    this.#broken ??= at
    this.#dropped = null
  }

  /** Searches for valid frame headers from `end` on. Any match means a broken frame at `end`. */
  #scanRemainder(bytes: Uint8Array, view: DataView, header: FileHeader, end: number): boolean {
    let isFound = false
    for (let at = end; at + FRAME_HEADER_BYTES <= bytes.length; at++) {
      const magic = bytes.indexOf(0x53, at + 4)
      if (magic < 0) break
      at = magic - 4
      if (bytes[at + 5] !== 0x46) continue
      const { salt, fileSequence } = header
      const location = { salt, fileSequence, filePosition: at }
      const frame = readFrameHeader(bytes, view, at, location)
      if (frame === null) continue
      if (frame.durable > this.#durable) this.#durable = frame.durable
      isFound = true
      at += FRAME_HEADER_BYTES + frame.length - 1
    }
    return isFound
  }

  /** Compares the replayed files with what had been acknowledged. Null if nothing is missing. */
  assess(
    found: readonly FoundFile[],
    live: readonly FoundFile[],
    witness: JournalWitness,
  ): JournalLoss | null {
    const tip = witness.tip === 'unknown' ? null : witness.tip
    const promised = Math.max(tip?.synced ?? 0, witness.isSameBoot ? (tip?.written ?? 0) : 0)
    const needed = tip !== null && promised > tip.oldestPosition ? promised : 0
    const stop = this.#broken ?? this.#end
    const end = stop?.position ?? 0
    const lacksOldest = needed > 0 && live[0]?.header?.fileSequence !== tip?.oldestSequence
    const discardsFrames = this.#broken !== null && this.#durable > end
    const isCertain = discardsFrames || lacksOldest || needed > end
    const headless = found.filter(({ isHeaderDamaged }) => isHeaderDamaged)
    const isBlind = lacksOldest || headless.length > 0 || witness.tip === null
    if (!isCertain) {
      const isExact = tip !== null && witness.isSameBoot
      if (isExact || (this.#broken === null && !isBlind)) return null
    }
    const isTraced = !isBlind && (this.#end?.position ?? 0) >= needed
    const place = stop === null ? '' : ` (${journalPath(stop.file.slot)}, byte ${stop.at})`
    const after = stop === null ? [] : live.slice(live.indexOf(stop.file))
    return {
      isCertain,
      discardsFrames,
      partitions: isTraced && this.#dropped !== null ? [...this.#dropped.values()] : null,
      reason: lacksOldest
        ? 'a file of the journal is missing or has a damaged header'
        : isCertain
          ? `the journal is damaged at position ${end}${place}, below position ` +
            `${Math.max(needed, this.#durable)} that was acknowledged`
          : `the end of the journal cannot be proved${place}`,
      paths: [...headless, ...after].map(({ slot }) => journalPath(slot)),
    }
  }
}

/** A place in the journal. */
interface Spot {
  readonly position: number
  readonly file: FoundFile
  /** The byte in that file. */
  readonly at: number
}

/** Verifies the payload's length, the CRC of each batch and the frame's digest. */
export function payloadIsValid(crypto: Crypto, frame: Frame, payload: Uint8Array): boolean {
  if (payload.length !== frame.length) return false
  if (frame.kind !== FrameKind.append) return frame.length === 0
  let digest = 0
  let at = 0
  while (at < payload.length) {
    if (payload.length - at < HEADER_BYTES) return false
    const length = batchLength(payload, at)
    if (length < HEADER_BYTES || length > payload.length - at) return false
    digest = crc32cRange(payload, at, at + CRC_EXCLUDED_BYTES, digest)
    const body = payload.subarray(at + CRC_EXCLUDED_BYTES, at + length)
    if (crypto.crc32c(body) !== crc(payload, at)) return false
    at += length
  }
  return digest === frame.digest
}
