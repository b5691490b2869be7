// Replays the journal at startup. Reads the files in write order, verifies every frame and passes
// the valid frames to the caller.
//
// An invalid frame is a torn tail unless some frame records its position as durable. Replay stops
// at a torn tail, whose appends were never acknowledged as durable. Any other invalid frame means
// that acknowledged data is corrupt. Startup then fails and leaves the journal unchanged.
import { crc32cRange } from '../../base/crc32c.ts'
import { OperatingError } from '../../base/errors.ts'
import { readFile } from '../../flow/whole-file.ts'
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
  readFrameHeader,
} from './journal-format.ts'

/** A journal file found on disk. */
export interface FoundFile {
  readonly slot: number
  readonly size: number
  /** Null for a file that was preallocated but never used. */
  readonly header: FileHeader | null
}

/** The outcome of a replay. */
export interface ReplayResult {
  readonly frames: number
  readonly bytes: number
  /** Whether a torn tail was dropped. */
  readonly torn: boolean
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
  options: { readonly fileBytes: number; readonly skip: boolean },
  onFrames: FramesHandler,
): Promise<ReplayResult> {
  const found = await findFiles(disk)
  const replay = new Replay(crypto, onFrames)
  if (!options.skip) {
    for (const file of liveFiles(found)) await replay.file(disk, file)
    replay.finish()
  }
  const spare: JournalFile[] = []
  found.sort((a, b) => sequenceOf(a) - sequenceOf(b))
  for (const { slot, size, header } of found) {
    const opened = await disk.open(journalPath(slot), { mode: 'write' })
    const file = new JournalFile(slot, opened, size >= options.fileBytes)
    file.sequence = header?.fileSequence ?? 0
    file.salt = header?.salt ?? 0
    file.live = header?.free === false
    spare.push(file)
  }
  return {
    frames: replay.frames,
    bytes: replay.bytes,
    torn: replay.torn,
    start: {
      salt: randomSalt(crypto),
      inUse: [],
      spare,
      nextSlot: Math.max(-1, ...found.map((file) => file.slot)) + 1,
      nextSequence: Math.max(0, ...found.map(sequenceOf)) + 1,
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
  onFrames: FramesHandler,
): Promise<number> {
  const replay = new Replay(crypto, onFrames)
  for (const file of liveFiles(await findFiles(disk))) await replay.file(disk, file)
  replay.finish()
  return replay.frames
}

/** Generates the uint32 salt for the frame checksums of one broker run. */
export const randomSalt = (crypto: Crypto): number =>
  new DataView(new Uint8Array(crypto.randomBytes(4)).buffer).getUint32(0)

/** Returns the files that recovery needs, in write order. */
function liveFiles(found: readonly FoundFile[]): readonly FoundFile[] {
  const live = found.filter((file) => file.header?.free === false)
  live.sort((a, b) => sequenceOf(a) - sequenceOf(b))
  const oldest = live.at(-1)?.header?.oldestLive ?? 0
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
      const bytesRead = await file.read(0, head)
      found.push({
        slot,
        size: await file.size(),
        header: decodeFileHeader(head.subarray(0, bytesRead)),
      })
    } finally {
      await file.close()
    }
  }
  return found
}

/** The state of one pass over all files. */
class Replay {
  readonly #crypto: Crypto
  readonly #onFrames: FramesHandler
  frames = 0
  bytes = 0
  torn = false
  /** Journal position of the first invalid frame; -1 while all were valid. */
  #brokenAt = -1
  /** The file and byte of that position. */
  #brokenIn = ''
  /** The file and byte where the last file's frames ended. */
  #endedIn = ''
  /** Journal position at which the next file must start, or -1 before the first file. */
  #next = -1
  /** The highest durable position recorded in any frame. */
  #durable = 0

  constructor(crypto: Crypto, onFrames: FramesHandler) {
    this.#crypto = crypto
    this.#onFrames = onFrames
  }

  async file(disk: Disk, found: FoundFile): Promise<void> {
    const header = found.header
    if (header === null) return
    const bytes = await readFile(disk, journalPath(found.slot))
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    if (this.#next >= 0 && this.#next !== header.basePosition && this.#brokenAt < 0) {
      this.#brokenAt = this.#next
      this.#brokenIn = `behind ${this.#endedIn}`
      this.torn = true
    }
    const valid: ValidFrame[] = []
    let at = FILE_HEADER_BYTES
    for (;;) {
      const { salt, fileSequence } = header
      const location = { salt, fileSequence, filePosition: at }
      const frame = readFrameHeader(bytes, view, at, location)
      if (frame === null) break
      const payload = bytes.subarray(
        at + FRAME_HEADER_BYTES,
        at + FRAME_HEADER_BYTES + frame.length,
      )
      if (!payloadIsValid(this.#crypto, frame, payload)) break
      // Skip frames that follow a torn frame, because they come after unacknowledged appends.
      if (frame.durable > this.#durable) this.#durable = frame.durable
      if (this.#brokenAt < 0) valid.push({ frame, payload })
      at += FRAME_HEADER_BYTES + frame.length
    }
    await this.#onFrames(valid)
    this.frames += valid.length
    for (const { payload } of valid) this.bytes += payload.length
    this.#next = header.basePosition + at
    this.#endedIn = `${journalPath(found.slot)}, byte ${at}`
    this.#scanRemainder(bytes, view, header, at)
  }

  /** Searches for valid frame headers from `end` on. Any match means a broken frame at `end`. */
  #scanRemainder(bytes: Uint8Array, view: DataView, header: FileHeader, end: number): void {
    for (let at = end; at + FRAME_HEADER_BYTES <= bytes.length; at++) {
      const magic = bytes.indexOf(0x53, at + 4)
      if (magic < 0) break
      at = magic - 4
      if (bytes[at + 5] !== 0x46) continue
      const { salt, fileSequence } = header
      const location = { salt, fileSequence, filePosition: at }
      const frame = readFrameHeader(bytes, view, at, location)
      if (frame === null) continue
      if (this.#brokenAt < 0) {
        this.#brokenAt = header.basePosition + end
        this.#brokenIn = this.#endedIn
      }
      if (frame.durable > this.#durable) this.#durable = frame.durable
      this.torn = true
      at += FRAME_HEADER_BYTES + frame.length - 1
    }
  }

  /** Throws `corrupt` if an invalid frame precedes a position known to be durable. */
  finish(): void {
    if (this.#brokenAt < 0 || this.#durable <= this.#brokenAt) return
    throw new OperatingError(
      'corrupt',
      `Cannot start: the journal is damaged at position ${this.#brokenAt} (${this.#brokenIn}), ` +
        `below position ${this.#durable} that was durable, so acknowledged records would be ` +
        'missing; nothing was changed. Restore that file as it was, or the whole data directory ' +
        'from a backup; `stratalog dump` of that file shows what is left in it',
    )
  }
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
