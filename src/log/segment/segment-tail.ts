// The sidecar of an active segment, `<base>.tail`. It holds checkpoints of the segment's metadata,
// appended as the segment is persisted and at a clean close. The sidecar only speeds up recovery.
// If it is missing or damaged, recovery scans from the last valid checkpoint or from byte 0.
//
// Each checkpoint is one block, so a torn block leaves the earlier ones consistent. Index and
// aborted entries are written incrementally, producers and lineage in full. The caller must sync
// the segment data before it appends a checkpoint.
import { assert } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import type { Reader } from '../../base/reader.ts'
import type { Offset } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { DiskFile } from '../../ports/disk.ts'
import { AbortedList } from '../state/aborted.ts'
import { Lineage } from '../state/lineage.ts'
import { decodeProducers } from '../state/producer-snapshot.ts'
import type { ProducerLimits } from '../state/producers.ts'
import { SegmentBuilder } from './segment-builder.ts'
import {
  TAIL_HEADER_BYTES,
  decodeTailBlock,
  encodeTailBlock,
  tailBlockBytes,
  type TailBlock,
  type TailState,
} from './tail-block.ts'

/** The last valid checkpoint of a sidecar. */
export interface TailCheckpoint extends TailState {
  /** Whether a clean close wrote the checkpoint and no bytes follow it. */
  readonly closed: boolean
}

/** A sidecar as it was read. */
export interface LoadedTail {
  readonly tail: SegmentTail
  readonly checkpoint: TailCheckpoint | null
  /** Size of the file in bytes. */
  readonly size: number
}

/** Identifies the segment of a sidecar and configures the restored state. */
export interface TailOptions {
  readonly crypto: Crypto
  readonly baseOffset: Offset
  readonly producerLimits: ProducerLimits
  readonly indexInterval?: number
}

/** The end of one block in the sidecar, and the data and entries that it covers. */
interface BlockMark {
  readonly fileEnd: number
  readonly dataLength: number
  readonly indexCount: number
  readonly abortedCount: number
}

/** A checkpoint that waits for its data to be durable. */
export interface PreparedCheckpoint {
  readonly at: number
  readonly bytes: Uint8Array
  readonly mark: BlockMark
}

/**
 * Writes one sidecar. Not safe for concurrent use. The caller passes the file to each write,
 * because partitions may outnumber file descriptors.
 */
export class SegmentTail {
  readonly #options: TailOptions
  readonly #marks: BlockMark[]

  private constructor(options: TailOptions, marks: BlockMark[]) {
    this.#options = options
    this.#marks = marks
  }

  /** Creates the writer for a sidecar that is empty or does not exist yet. */
  static create(options: TailOptions): SegmentTail {
    return new SegmentTail(options, [])
  }

  /**
   * Loads the checkpoints that cover at most `dataSize` bytes and truncates the rest of the file.
   * `checkpoint` is null if there is none. Throws FormatError if a block has a valid CRC but cannot
   * be decoded. That indicates another format version, and the caller recreates the file.
   */
  static async load(file: DiskFile, dataSize: number, options: TailOptions): Promise<LoadedTail> {
    const loaded = await SegmentTail.read(file, dataSize, options)
    const end = loaded.tail.#marks.at(-1)?.fileEnd ?? 0
    if (end < loaded.size) await file.truncate(end)
    return loaded
  }

  /** Like `load`, but leaves the file unchanged. */
  static async read(file: DiskFile, dataSize: number, options: TailOptions): Promise<LoadedTail> {
    const size = await file.size()
    const { crypto, baseOffset, producerLimits } = options
    const builder = new SegmentBuilder(baseOffset, crypto, options.indexInterval)
    const aborted = new AbortedList()
    const marks: BlockMark[] = []
    let lineage = new Lineage()
    let producers: Reader | null = null
    let closed = false
    let at = 0
    for (;;) {
      const block = await readBlock(file, at, size, crypto)
      if (block === null || !continues(block, marks.at(-1), baseOffset, dataSize)) break
      builder.restore(block.state, { first: block.firstIndex, bytes: block.indexView })
      if (block.firstAborted !== aborted.length) throw new FormatError('A tail skips entries')
      aborted.decode(block.rest)
      lineage = Lineage.decode(block.rest)
      producers = block.rest
      closed = block.closed
      at += block.length
      marks.push(markOf(builder, aborted, at))
    }
    const tail = new SegmentTail(options, marks)
    if (producers === null) return { tail, size, checkpoint: null }
    const state = decodeProducers(producers, producerLimits)
    const closedCleanly = closed && at === size
    return {
      tail,
      size,
      checkpoint: { builder, aborted, lineage, producers: state, closed: closedCleanly },
    }
  }

  /** Bytes of the file that hold checkpoints. */
  get fileEnd(): number {
    return this.#marks.at(-1)?.fileEnd ?? 0
  }

  /** Bytes of data that the newest checkpoint describes; 0 when there is none. */
  get dataLength(): number {
    return this.#marks.at(-1)?.dataLength ?? 0
  }

  /**
   * Captures a checkpoint of the current state. Write it only after the data it covers is durable,
   * or it could survive a crash without that data. Only one checkpoint may be pending.
   */
  prepare(parts: TailState, close: 'closed' | 'open'): PreparedCheckpoint {
    const { builder, aborted } = parts
    const last = this.#marks.at(-1)
    assert(builder.baseOffset === this.#options.baseOffset, 'A tail belongs to its segment')
    assert(last === undefined || builder.dataLength >= last.dataLength, 'Checkpoints go forward')
    builder.settle()
    // Repeat the last entry of the previous block, because it may have changed since.
    const firstIndex = Math.max((last?.indexCount ?? 0) - 1, 0)
    const at = last?.fileEnd ?? 0
    const bytes = encodeTailBlock(this.#options.crypto, parts, {
      closed: close === 'closed',
      at,
      firstIndex,
      firstAborted: last?.abortedCount ?? 0,
    })
    return { at, bytes, mark: markOf(builder, aborted, at + bytes.length) }
  }

  /** Writes a prepared checkpoint to the OS. The caller syncs the file if needed. */
  write(file: DiskFile, prepared: PreparedCheckpoint): void {
    assert((this.#marks.at(-1)?.fileEnd ?? 0) === prepared.at, 'Checkpoints are written in order')
    file.writeNow(prepared.at, [prepared.bytes])
    this.#marks.push(prepared.mark)
  }

  /** Prepares and writes a checkpoint for data that is already durable. */
  append(file: DiskFile, parts: TailState, close: 'closed' | 'open'): void {
    this.write(file, this.prepare(parts, close))
  }
}

const markOf = (builder: SegmentBuilder, aborted: AbortedList, fileEnd: number): BlockMark => ({
  fileEnd,
  dataLength: builder.dataLength,
  indexCount: builder.index.length,
  abortedCount: aborted.length,
})

/** Whether the block belongs to the segment and continues the previous block. */
function continues(
  block: TailBlock,
  last: BlockMark | undefined,
  baseOffset: Offset,
  dataSize: number,
): boolean {
  const { state } = block
  if (state.baseOffset !== baseOffset || state.dataLength > dataSize) return false
  return state.dataLength >= (last?.dataLength ?? 0)
}

/** Reads the block at `at`. Returns null if it is missing, incomplete or damaged. */
async function readBlock(
  file: DiskFile,
  at: number,
  size: number,
  crypto: Crypto,
): Promise<TailBlock | null> {
  if (size - at < TAIL_HEADER_BYTES) return null
  const header = new Uint8Array(TAIL_HEADER_BYTES)
  if ((await file.read(at, header)) < header.length) return null
  const length = tailBlockBytes(header)
  if (length === 0 || length > size - at) return null
  const block = new Uint8Array(length)
  if ((await file.read(at, block)) < length) return null
  return decodeTailBlock(crypto, block, at)
}
