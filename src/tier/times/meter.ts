// Measures the timestamps of a segment from its blocks. No header has the smallest timestamp of a
// batch, but the log knows a bound for most of those that this broker has validated. In any other
// batch the meter looks at every record, even if it must decompress them.
import { concatBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import { nextTurn } from '../../base/slices.ts'
import { MiB } from '../../base/units.ts'
import type { Pace } from '../../flow/pace.ts'
import type { TimeRun } from '../../log/state/time-bounds.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compression } from '../../ports/compression.ts'
import { RecordCursor } from '../../record/cursor.ts'
import * as header from '../../record/header.ts'
import { recordsSection } from '../../record/section.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { ALWAYS, GAP_MS_MIN, covering, type Interval } from './intervals.ts'
import type { BlockTimes } from './time-index.ts'

/** Dependencies of TimeMeter. */
export interface MeterDeps {
  readonly compression: Compression
  readonly clock: Clock
  readonly pace?: Pace | undefined
}

const INTERVALS_PER_BLOCK = 4
/** The intervals that are collected before they are joined. */
const LOOSE_INTERVALS_MAX = 256
/** A larger batch counts as having every timestamp. */
const DECOMPRESSED_MAX = 16 * MiB
/** Other work gets a turn after this many decompressed bytes. */
const STEP_BYTES = 2 * MiB

/** Measures one segment. */
export class TimeMeter {
  readonly #deps: MeterDeps
  readonly #blocks: Interval[][] = []
  readonly #runs: readonly TimeRun[]
  /** The end of the blocks so far. */
  #end = 0
  /** The position of the next batch, and a copy of its bytes so far. */
  #position = 0
  #rest: Uint8Array[] = []
  #stepBytes = 0

  constructor(deps: MeterDeps, runs: readonly TimeRun[]) {
    this.#deps = deps
    this.#runs = runs
  }

  /** Takes the next block, which must be verified. Calls must not overlap. */
  async push(blockView: Uint8Array): Promise<void> {
    const skipped = this.#position - this.#end
    this.#end += blockView.length
    this.#blocks.push([])
    const [start] = this.#rest
    const isLong = start !== undefined && start.length >= header.HEADER_BYTES
    if (isLong && this.#position + header.batchLength(start, 0) > this.#end) {
      this.#rest.push(new Uint8Array(blockView))
      return
    }
    const bytes = start ? concatBytes([...this.#rest, blockView]) : blockView.subarray(skipped)
    let at = 0
    while (bytes.length - at >= header.HEADER_BYTES) {
      const length = header.batchLength(bytes, at)
      if (length < header.HEADER_BYTES || !this.#measure(bytes, at)) break
      this.#position += length
      at += length
      if (this.#stepBytes >= STEP_BYTES) await this.#yield()
    }
    this.#rest = at < bytes.length ? [new Uint8Array(bytes.subarray(at))] : []
  }

  /** Returns the times, or null unless it has seen `dataLength` bytes of whole batches. */
  finish(dataLength: number): BlockTimes | null {
    if (this.#position !== dataLength || this.#end !== dataLength) return null
    return this.#blocks.map((intervals) => covering(intervals, INTERVALS_PER_BLOCK))
  }

  /** Returns false if it needs more of the batch than `bytes` has. */
  #measure(bytes: Uint8Array, at: number): boolean {
    try {
      const known = this.#intervalOfHeader(bytes, at)
      if (known !== null) this.#add(known)
      else if (header.batchLength(bytes, at) > bytes.length - at) return false
      else this.#measureRecords(bytes, at)
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      this.#stepBytes += STEP_BYTES
      this.#add(ALWAYS)
    }
    return true
  }

  /** Returns null if the header gives no lower bound, or may hide a gap. */
  #intervalOfHeader(bytes: Uint8Array, at: number): Interval | null {
    const last = header.maxTimestamp(bytes, at)
    if (header.timestampType(bytes, at) === 'append') return [last, last]
    const base = header.uncheckedBaseOffset(bytes, at)
    const run = this.#runs.find(({ from, to }) => from <= base && base < to)
    const first = run ? header.baseTimestamp(bytes, at) - run.earlyMs : -Infinity
    return first <= last && last - first < GAP_MS_MIN ? [first, last] : null
  }

  #measureRecords(bytes: Uint8Array, at: number): void {
    const source = { compression: this.#deps.compression, decompressedMax: DECOMPRESSED_MAX }
    const section = recordsSection(bytes, at, source)
    if (section.bytes !== bytes) this.#stepBytes += section.bytes.length
    const baseMs = header.baseTimestamp(bytes, at)
    const cursor = new RecordCursor(section)
    if (!cursor.next()) return
    let first = baseMs + cursor.timestampDelta
    let last = first
    while (cursor.next()) {
      const timeMs = baseMs + cursor.timestampDelta
      if (timeMs <= first - GAP_MS_MIN || timeMs >= last + GAP_MS_MIN) {
        this.#add([first, last])
        first = last = timeMs
      } else if (timeMs > last) last = timeMs
      else if (timeMs < first) first = timeMs
    }
    this.#add([first, last])
  }

  #add(interval: Interval): void {
    const i = Math.floor(this.#position / BLOCK_BYTES)
    const intervals = (this.#blocks[i] ??= [])
    intervals.push(interval.every(Number.isSafeInteger) ? interval : ALWAYS)
    if (intervals.length >= LOOSE_INTERVALS_MAX)
      this.#blocks[i] = covering(intervals, INTERVALS_PER_BLOCK)
  }

  async #yield(): Promise<void> {
    this.#stepBytes = 0
    await nextTurn(this.#deps.clock)
    await this.#deps.pace?.turn()
  }
}
