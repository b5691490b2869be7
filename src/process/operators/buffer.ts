// Keeps the recent records of each key, for joins and sliding windows. Records are numbered within
// periods of time, so a range takes only reads by key, and no entry grows with a busy key.
import type { Context } from '../core/graph.ts'
import { frozenTime } from '../core/record.ts'
import type { State } from '../core/state.ts'
import type { Timeline } from '../core/time/timeline.ts'

/** A buffered record. Its `id` and `time` together are unique in the buffer. */
export interface Buffered {
  readonly id: string
  readonly time: number
  readonly frozen: string
}

/** Holds each record at least until the step's time has passed its timestamp plus `keepMs`. */
export class RecordBuffer {
  readonly #state: State
  readonly #entries: Timeline
  readonly #periodMs: number

  constructor(context: Context, name: string, keepMs: number) {
    this.#state = context.state
    this.#periodMs = Math.ceil((keepMs + 1) / 2)
    this.#entries = context.timeline(name, { until: () => context.time() - keepMs })
  }

  /** Returns the number of a key's records in the period of `time`. `add` reads only this. */
  count(id: string, time: number): number {
    return Number(this.#state.get(this.#entries.key(this.#endOf(time), id)))
  }

  /** Returns the id of the new record. */
  add(id: string, time: number, frozen: string): string {
    const end = this.#endOf(time)
    const count = this.count(id, time)
    this.#entries.set(end, this.#entries.key(end, id), String(count + 1))
    this.#entries.add(end, `${id} ${count}`, frozen)
    return `${id} ${count}`
  }

  /** Returns a key's records in `[from, to]`, by time. */
  between(keyId: string, from: number, to: number): Buffered[] {
    const found: Buffered[] = []
    for (let end = this.#endOf(Math.max(0, from)); end <= this.#endOf(to); end += this.#periodMs) {
      for (let index = 0, count = this.count(keyId, end - 1); index < count; index++) {
        const id = `${keyId} ${index}`
        const frozen = this.#state.get(this.#entries.key(end, id))
        if (frozen === null) continue
        const time = frozenTime(frozen)
        if (time >= from && time <= to) found.push({ id, time, frozen })
      }
    }
    return found.sort((a, b) => a.time - b.time)
  }

  #endOf(time: number): number {
    return time - (time % this.#periodMs) + this.#periodMs
  }
}
