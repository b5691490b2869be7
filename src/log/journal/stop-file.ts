// What the segments of many partitions lacked when the broker stopped, in one file. Making ten
// thousand segments durable takes ten thousand syncs; this file takes one. It has the format of a
// journal file and is written when the log closes, complete or not at all. The next run uses it
// like an older part of the journal: each partition gets its frames when it is opened, before those
// of the journal. The file stays until the next clean stop replaces it, so nothing in it has to be
// made durable again before that; frames that a segment has already are skipped.
//
// Frames of partitions that were not opened are copied from one stop file to the next. Such a frame
// is current if no run has written to the partition since: then it tells exactly how much of the
// segment is durable. After a crash that is unknown. The frames are still a part of the log, but
// the partition is opened as after any crash, also if a clean stop followed.
import { must } from '../../base/assert.ts'
import { MiB } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import type { Directories } from '../store/directories.ts'
import type { LeftFrames, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'
import { JOURNAL_DIRECTORY } from './journal-file.ts'
import type { Frame } from './journal-format.ts'
import { FrameKind } from './journal-format.ts'
import { SetAsideWriter, readSetAside } from './set-aside.ts'

/** Name of the file in the journal's directory. */
const STOP_FILE_NAME = 'stop.wal'
/** Where the file lies in the data directory. */
export const STOP_FILE_PATH: string = `${JOURNAL_DIRECTORY}/${STOP_FILE_NAME}`
/** `durable` of a frame that is current; 0 of others. */
const CURRENT = 1
/** Payloads kept in memory until their partitions are opened; the others are read again. */
const MEMORY_BYTES_MAX = 16 * MiB

interface Ports {
  readonly disk: Disk
  readonly crypto: Crypto
  readonly directories: Directories
}

/** A frame and its payload, which is borrowed. */
export interface LeftFrame {
  readonly frame: Frame
  readonly payload: Uint8Array
}

/** A frame and where its payload lies in the file, or the payload while there is memory for it. */
interface PlacedFrame {
  readonly frame: Frame
  readonly at: number
  readonly payload: Uint8Array | null
}

/** The frames of one partition. */
interface Left {
  readonly identity: PartitionIdentity
  /** No run has written to the partition since the stop that made the frames. */
  readonly isCurrent: boolean
  readonly frames: PlacedFrame[]
}

/** What the last stop left, and the place for what the next one leaves. */
export class StopFile implements LeftFrames {
  readonly #ports: Ports
  /** Null when there is no file. */
  #file: DiskFile | null
  /** By the partition's directory; only of partitions that were not opened yet. */
  readonly #left: Map<string, Left>
  #exists: boolean

  private constructor(ports: Ports, file: DiskFile | null, left: Map<string, Left>) {
    this.#exists = file !== null
    this.#ports = ports
    this.#file = file
    this.#left = left
  }

  /**
   * Reads and verifies what the last stop left. `clean` tells that no run came after that stop.
   * Throws `corrupt` when it is damaged.
   */
  static async open(ports: Ports, clean: boolean): Promise<StopFile> {
    const left = new Map<string, Left>()
    const names = await ports.disk.list(JOURNAL_DIRECTORY)
    if (!names.includes(STOP_FILE_NAME)) return new StopFile(ports, null, left)
    let memoryBytes = 0
    await readSetAside(ports, JOURNAL_DIRECTORY, STOP_FILE_NAME, (frame, payload, at) => {
      const identity = { topicId: frame.topicId, index: frame.partition }
      const key = partitionDirectory(identity)
      let one = left.get(key)
      if (one === undefined) {
        const isCurrent = clean && frame.durable === CURRENT
        left.set(key, (one = { identity, isCurrent, frames: [] }))
      }
      memoryBytes += payload.length
      const isKept = memoryBytes <= MEMORY_BYTES_MAX
      one.frames.push({ frame, at, payload: isKept ? Uint8Array.from(payload) : null })
      return null
    })
    const file = await ports.disk.open(STOP_FILE_PATH, { mode: 'read' })
    return new StopFile(ports, file, left)
  }

  /** Whether there is a file, with frames of this stop or of the last one. */
  get exists(): boolean {
    return this.#exists
  }

  async replay(
    identity: PartitionIdentity,
    take: (frame: Frame, payload: Uint8Array) => Promise<void>,
  ): Promise<void> {
    const left = this.#left.get(partitionDirectory(identity))
    for (const placed of left?.frames ?? []) await take(placed.frame, await this.#payload(placed))
  }

  syncedTo(identity: PartitionIdentity, segmentBase: number): number | null {
    const left = this.#left.get(partitionDirectory(identity))
    if (left?.isCurrent !== true) return null
    const found = left.frames.find(
      ({ frame }) => frame.kind === FrameKind.append && frame.segmentBase === segmentBase,
    )
    return found?.frame.position ?? null
  }

  keeps(identity: PartitionIdentity): boolean {
    return this.#left.get(partitionDirectory(identity))?.isCurrent === true
  }

  taken(identity: PartitionIdentity): void {
    this.#left.delete(partitionDirectory(identity))
  }

  /**
   * Replaces the file by one with the frames of `logs`, and with those of partitions that were not
   * opened since the last stop and that `isKnown` still knows. Durable once it resolves.
   */
  async replace(
    logs: AsyncIterable<readonly LeftFrame[]>,
    isKnown: (identity: PartitionIdentity) => boolean,
  ): Promise<void> {
    const writers: SetAsideWriter[] = []
    const add = async (frame: Frame, payload: Uint8Array, isCurrent: boolean): Promise<void> => {
      const writer =
        writers[0] ?? (await SetAsideWriter.begin(this.#ports, JOURNAL_DIRECTORY, STOP_FILE_NAME))
      writers[0] = writer
      writer.add({ ...frame, durable: isCurrent ? CURRENT : 0 }, payload)
    }
    for (const { identity, isCurrent, frames } of this.#left.values()) {
      if (!isKnown(identity)) continue
      for (const placed of frames) await add(placed.frame, await this.#payload(placed), isCurrent)
    }
    for await (const frames of logs) {
      for (const { frame, payload } of frames) await add(frame, payload, true)
    }
    if (writers[0] === undefined) await this.#remove()
    else await writers[0].finish()
    this.#exists = writers[0] !== undefined
  }

  async #payload({ frame, at, payload }: PlacedFrame): Promise<Uint8Array> {
    if (payload !== null) return payload
    const bytes = new Uint8Array(frame.length)
    await must(this.#file, 'Frames lie in a file').read(at, bytes)
    return bytes
  }

  async #remove(): Promise<void> {
    if (this.#file === null) return
    await this.close()
    await this.#ports.disk.remove(STOP_FILE_PATH)
    await this.#ports.disk.syncDirectory(JOURNAL_DIRECTORY)
  }

  /** Closes the file. */
  async close(): Promise<void> {
    const file = this.#file
    this.#file = null
    await file?.close()
  }
}
