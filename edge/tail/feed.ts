// A feed follows the end of one partition for all streams that tail it. New records are read and
// encoded once, and recent frames are buffered for streams that lag slightly. A stream that falls
// behind the buffer reads from the upstream itself.
//
//   opening ──bounds known──▶ following ──close(), or the upstream fails──▶ ended
//                        └──▶ frozen
import type { Call, Place } from '../../src/ports/upstream.ts'
import { readRecords } from '../read/records.ts'
import type { ReaderDeps } from '../read/records.ts'
import { FrameSink } from './frames.ts'
import type { Frame } from './frames.ts'

/** Maximum number of buffered frames. */
const FRAMES_MAX = 64
/** Maximum bytes and records per event. A single record may exceed the size. */
const EVENT_BYTES = 256 * 1024
const EVENT_RECORDS = 1_000
/** A frame with more offsets crosses an offset gap, which may have replaced the earlier frames. */
const FRAME_OFFSETS_MAX = 1_000_000
/** Long-poll time of an upstream read. */
const WAIT_MS = 25_000

/** The shared reader of one partition's newest records. */
export class Feed {
  readonly place: Place
  /** The isolation level, as options for upstream calls. */
  readonly call: Call
  /** The offset after the last frame, or -1 before the feed starts. */
  end = -1
  /** Whether the feed stays at its initial end offset and reads no new records. */
  isFrozen = false
  /** The error that ended the feed, or null while it runs. */
  failure: unknown = null
  /** When the owner first found the feed unwatched, on the owner's clock. -1 while watched. */
  idleSinceMs = -1
  readonly #deps: ReaderDeps
  /** Returns the current buffer limit. The newest frame is kept regardless of its size. */
  readonly #bytesMax: () => number
  /** Called after each new frame and on failure. */
  readonly #watchers = new Set<() => void>()
  readonly #stop = new AbortController()
  readonly #frames: Frame[] = []
  #bytes = 0

  constructor(deps: ReaderDeps, place: Place, call: Call, bytesMax: () => number) {
    this.#deps = deps
    this.#bytesMax = bytesMax
    this.place = place
    this.call = call
  }

  /** Whether any stream watches the feed. */
  get isWatched(): boolean {
    return this.#watchers.size > 0
  }

  /** Calls `changed` after every change, until the returned function is called. */
  watch(changed: () => void): () => void {
    this.#watchers.add(changed)
    return () => this.#watchers.delete(changed)
  }

  /** Returns the buffered frame that starts at `offset`, or null. */
  frameAt(offset: number): Frame | null {
    for (let i = this.#frames.length - 1; i >= 0; i--) {
      const frame = this.#frames[i] as Frame
      if (frame.from === offset) return frame
      if (frame.from < offset) return null
    }
    return null
  }

  /** Fixes the feed at `end` instead of following the partition. */
  freeze(end: number): void {
    this.end = end
    this.isFrozen = true
  }

  /** Follows the partition from `end` until closed. Never rejects, but sets `failure`. */
  async follow(end: number): Promise<void> {
    this.end = end
    try {
      while (!this.#stop.signal.aborted) this.#add(await this.#readNext())
    } catch (error) {
      this.failure = error
      if (!this.#stop.signal.aborted) this.#notify()
    }
  }

  /** Stops reading. */
  close(): void {
    this.#stop.abort()
  }

  async #readNext(): Promise<Frame> {
    const sink = new FrameSink()
    const from = this.end
    const { signal } = this.#stop
    const limits = { to: Infinity, recordsMax: EVENT_RECORDS, bytesMax: EVENT_BYTES }
    const options = { ...limits, from, waitMs: WAIT_MS, signal, call: this.call }
    return sink.finish(
      this.place.partition,
      from,
      await readRecords(this.#deps, this.place, options, sink),
    )
  }

  #add(frame: Frame): void {
    if (frame.next === this.end) return
    this.#frames.push(frame)
    this.#bytes += frame.data?.length ?? 0
    const isGap = frame.next - frame.from > FRAME_OFFSETS_MAX
    const isOverLimit = (): boolean =>
      isGap || this.#frames.length > FRAMES_MAX || this.#bytes > this.#bytesMax()
    while (this.#frames.length > 1 && isOverLimit()) {
      this.#bytes -= this.#frames.shift()?.data?.length ?? 0
    }
    this.end = frame.next
    this.#notify()
  }

  #notify(): void {
    for (const changed of this.#watchers) changed()
  }
}

/** Reads one frame for a stream that has fallen behind the feed's buffer. */
export async function readFrame(
  deps: ReaderDeps,
  { place, call }: Feed,
  range: { readonly from: number; readonly to: number },
): Promise<Frame> {
  const sink = new FrameSink()
  const options = { ...range, recordsMax: EVENT_RECORDS, bytesMax: EVENT_BYTES, waitMs: 0, call }
  return sink.finish(place.partition, range.from, await readRecords(deps, place, options, sink))
}
