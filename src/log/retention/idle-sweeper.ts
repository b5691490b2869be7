// Gives back what segments hold and nobody uses: indexes of sealed ones in memory, and open files.
// A million retained segments, or ten thousand quiet partitions, must cost no more than the few
// that are in use. In bounded slices, like retention; the file of a segment opens again by itself.
import type { Clock } from '../../ports/clock.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { Segment } from '../segment/segment.ts'
import { Rounds } from './rounds.ts'

/** What an idle sweeper acts through. */
export interface IdleDeps {
  readonly clock: Clock
  /** The logs that are open; asked once a round. */
  logs(): Iterable<PartitionLog>
  /** Watches over a slice: LogStore.background. */
  background(name: string, work: Promise<void>): void
}

/** Most segments that one slice looks at. */
const SEGMENTS_PER_SLICE = 256

/** A file is closed when it was not used for one to two rounds. */
const ROUND_MS = 30_000
const PAUSE_MS = 20

/** Relaxes the segments of all logs, again and again. */
export class IdleSweeper {
  readonly #deps: IdleDeps
  readonly #rounds: Rounds
  #walk: Iterator<Segment> | null = null

  constructor(deps: IdleDeps) {
    this.#deps = deps
    this.#rounds = new Rounds(
      deps.clock,
      {
        name: 'idle segments',
        everyMs: ROUND_MS,
        pauseMs: PAUSE_MS,
        background: (name, work) => deps.background(name, work),
      },
      () => this.#slice(),
    )
  }

  /** Begins the first round ROUND_MS from now. */
  start(): void {
    this.#rounds.start()
  }

  /** Relaxes no more; resolves when the running slice has ended. */
  close(): Promise<void> {
    return this.#rounds.close()
  }

  async #slice(): Promise<boolean> {
    this.#walk ??= segmentsOf([...this.#deps.logs()])
    for (let i = 0; i < SEGMENTS_PER_SLICE; i++) {
      const next = this.#walk.next()
      if (next.done === true) {
        this.#walk = null
        return false
      }
      const segment = next.value
      if (segment.sealed === null) await segment.bytes.closeIdleFile()
      else await segment.relax()
    }
    return true
  }
}

/** All segments, of logs as they are when the walk comes to them. */
function* segmentsOf(logs: readonly PartitionLog[]): Generator<Segment, void, undefined> {
  for (const log of logs) {
    // Segments go from the front while this walks; whichever it misses it meets the next time.
    for (let i = 0; !log.closed && i < log.segments.length; i++) {
      const segment = log.segments[i]
      if (segment !== undefined) yield segment
    }
  }
}
