// Releases the in-memory indexes and file handles of idle segments. Resource use then depends on
// the segments in use, even with a million retained segments or ten thousand idle partitions. Like
// retention, the sweep runs in bounded slices. Closed files reopen on demand.
import { Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { Segment } from '../segment/segment.ts'

/** Dependencies of an IdleSweeper. */
export interface IdleDeps {
  readonly clock: Clock
  /** Returns the open logs. Called once per round. */
  logs(): Iterable<PartitionLog>
  /** Supervises a slice. See `LogStore.background`. */
  background(name: string, work: Promise<void>): void
}

/** Maximum number of segments visited per slice. */
const SEGMENTS_PER_SLICE = 256

/** A file is closed when it was not used for one to two rounds. */
const ROUND_MS = 30_000
const PAUSE_MS = 20

/** Periodically releases the idle resources of all segments. */
export class IdleSweeper {
  readonly #deps: IdleDeps
  readonly #loop: Loop
  #walk: Iterator<Segment> | null = null

  constructor(deps: IdleDeps) {
    this.#deps = deps
    const round = (): Promise<number> => this.#slice()
    this.#loop = new Loop(deps, { name: 'idle segments', pauseMs: ROUND_MS, round })
  }

  /** Begins the first round ROUND_MS from now. */
  start(): void {
    this.#loop.start()
  }

  /** Stops sweeping and waits for the running slice. */
  close(): Promise<void> {
    return this.#loop.close()
  }

  async #slice(): Promise<number> {
    this.#walk ??= segmentsOf([...this.#deps.logs()])
    for (let i = 0; i < SEGMENTS_PER_SLICE; i++) {
      const next = this.#walk.next()
      if (next.done === true) {
        this.#walk = null
        return ROUND_MS
      }
      const segment = next.value
      if (segment.sealed === null) await segment.bytes.closeIdleFile()
      else await segment.releaseIdle()
    }
    return PAUSE_MS
  }
}

/** Iterates lazily over the segments of `logs`. */
function* segmentsOf(logs: readonly PartitionLog[]): Generator<Segment, void, undefined> {
  for (const log of logs) {
    // Concurrent deletions can make this skip a segment. The next round visits it.
    for (let i = 0; !log.closed && i < log.segments.length; i++) {
      const segment = log.segments[i]
      if (segment !== undefined) yield segment
    }
  }
}
