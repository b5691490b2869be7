// Backpressure: producers wait while the write cache is short of memory, or while too many journal
// files wait for a checkpoint. The caller asks before every request; a request that is let through
// is appended whole, however large it is, so the cache is exceeded by at most one request. Relief
// lets waiting producers go on in the order in which they came, one after the other, and stops as
// soon as their requests have filled the cache again.
//
// To make room, open chunks of quiet partitions are flushed and released. A store that refuses
// producers (its disk is full or broken) holds none of them back, so that all of them are told.
import { isClosed } from '../../base/errors.ts'
import { eachAtOnce } from '../../flow/each.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Arena } from '../cache/arena.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'

/** Where producers are held back and let go, as fractions of the cache that cannot be evicted. */
const PRESS_AT = 0.7
const RELIEVE_AT = 0.5
/** Making room stops here, so that it need not begin again at once. */
const ROOM_AT = 0.4
/** How long after a vain attempt to make room the next one begins. */
const PRESS_AGAIN_MS = 5
/** Segments flushed at the same time. */
const FLUSHES_AT_ONCE = 16

/** What pressure is made of, and what it may ask for. */
export interface PressureHost {
  readonly clock: Pick<Clock, 'after'>
  journalPressed(): boolean
  /** The store has failed or is closing: nothing is flushed any more. */
  stopped(): boolean
  /** Appends are refused at once: the disk is full, or the store has failed. */
  refusing(): boolean
  /** Starts a checkpoint if none runs. */
  checkpoint(): void
  /** All open logs, whose active segments may hold memory. */
  logs(): Iterable<{ readonly active: { readonly bytes: SegmentBytes } }>
  /** Watches over work that nobody waits for. */
  background(name: string, work: Promise<void>): void
}

/** Whether producers must wait. */
export class Pressure {
  readonly #arena: Arena
  readonly #host: PressureHost
  readonly #pressBytes: number
  #pressed = false
  /** Waiting producers, in the order in which they came. */
  #relief: (() => void)[] = []
  #relieving = false
  #makingRoom = false

  constructor(arena: Arena, host: PressureHost) {
    this.#arena = arena
    this.#host = host
    this.#pressBytes = arena.capacityBytes * PRESS_AT
  }

  /** Producers must wait. Counts what was appended up to this call. */
  get pressed(): boolean {
    if (!this.#pressed && this.#arena.heldBytes > this.#pressBytes) this.update()
    return this.#pressed && !this.#host.refusing()
  }

  /** Calls `run` once producers need not wait; at once if they need not now. */
  onRelief(run: () => void): void {
    if (this.pressed) this.#relief.push(run)
    else run()
  }

  /** Looks again, at the cost of two comparisons while all is well. */
  updateIfHigh(): void {
    const { heldBytes, capacityBytes } = this.#arena
    if (heldBytes > capacityBytes * RELIEVE_AT || this.#host.journalPressed()) this.update()
  }

  /** Looks at memory and journal again. */
  update(): void {
    const { heldBytes, capacityBytes } = this.#arena
    const journalPressed = this.#host.journalPressed()
    if (heldBytes > capacityBytes * RELIEVE_AT) this.#makeRoom()
    if (journalPressed) this.#host.checkpoint()
    if (!this.#pressed) this.#pressed = heldBytes > this.#pressBytes || journalPressed
    else if (heldBytes <= capacityBytes * RELIEVE_AT && !journalPressed) this.#pressed = false
    if (this.#relief.length > 0 && !this.#relieving) this.#relieve()
  }

  #relieve(): void {
    this.#relieving = true
    const waiting = this.#relief
    this.#relief = []
    let next = 0
    try {
      while (next < waiting.length && !this.pressed) waiting[next++]?.()
    } finally {
      // Those that were let go and already wait again stand behind those that still wait.
      this.#relief = [...waiting.slice(next), ...this.#relief]
      this.#relieving = false
    }
  }

  /** Flushes open chunks so that they can be let go. */
  #makeRoom(): void {
    if (this.#makingRoom || this.#host.stopped()) return
    this.#makingRoom = true
    const work = this.#release().finally(() => {
      this.#makingRoom = false
      if (!this.#pressed || this.#host.stopped()) return
      if (this.#hasRoom) this.update()
      // Readers still hold what could go, or the journal is behind: look again a little later.
      else this.#host.clock.after(PRESS_AGAIN_MS, () => this.update())
    })
    this.#host.background('make room', work)
  }

  get #hasRoom(): boolean {
    return this.#arena.heldBytes < this.#arena.capacityBytes * ROOM_AT
  }

  /** Those whose memory holds nothing else go first. */
  async #release(): Promise<void> {
    const all = [...this.#host.logs()].map((log) => log.active.bytes)
    const segments = all.filter((bytes) => bytes.chunks.length > 0)
    segments.sort((a, b) => Number(a.chunks.length > 1) - Number(b.chunks.length > 1))
    await eachAtOnce(segments, FLUSHES_AT_ONCE, async (bytes) => {
      if (this.#hasRoom || this.#host.stopped()) return
      try {
        await bytes.flush()
        bytes.shrink()
      } catch (error) {
        // Its topic was deleted meanwhile, and its memory came back with it.
        if (!isClosed(error)) throw error
      }
    })
  }
}
