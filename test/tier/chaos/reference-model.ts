// The reference model of a partition: appended batches, acknowledged offset and log start. It
// outlives the simulated processes. A crash may truncate unacknowledged batches, and a restore
// truncates unarchived ones.
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'

/** One batch as it was appended. */
export interface KnownBatch {
  /** Offsets `[base, end)`. */
  readonly base: number
  readonly end: number
  readonly bytes: Uint8Array
  /** Timestamp of each record in ms; none in a batch that declares a gap. */
  readonly times: readonly number[]
}

/** The expected contents of one partition. */
export class ReferenceModel {
  #batches: KnownBatch[] = []
  /** Exclusive end of the acknowledged offsets. */
  acked = 0
  /** Exclusive end of the offsets acknowledged in any life. They must never be reused. */
  named = 0
  /** The highest acknowledged log start. */
  start = 0
  /** The highest log start that was asked for. */
  asked = 0
  /** The highest log start that any leader has made durable. */
  durableStart = 0

  /** Exclusive end of the appended offsets. */
  get end(): number {
    return this.#batches.at(-1)?.end ?? this.#first
  }

  /** The start offset while there are no batches. */
  #first = 0

  get batches(): readonly KnownBatch[] {
    return this.#batches
  }

  /** Appends a batch. */
  append(batch: KnownBatch): void {
    if (batch.base !== this.end) throw new Error(`Appended at ${batch.base}, not at ${this.end}`)
    this.#batches.push(batch)
  }

  /** Sets the history that precedes the first process. */
  begin(batches: readonly KnownBatch[]): void {
    this.#batches = [...batches]
    this.acknowledge(this.end)
  }

  /** Marks the offsets below `end` as acknowledged. */
  acknowledge(end: number): void {
    this.acked = Math.max(this.acked, end)
    this.named = Math.max(this.named, end)
  }

  /** Appends a restore's offset gap. */
  declare(gap: KnownBatch): void {
    this.append(gap)
    this.acked = gap.end
  }

  /** Truncates to `end`. */
  cutTo(end: number): void {
    while ((this.#batches.at(-1)?.end ?? 0) > end) this.#batches.pop()
    this.#first = Math.max(this.#first, this.#batches.length === 0 ? end : 0)
    this.acked = Math.min(this.acked, end)
  }

  /** Resets the model to a restored archive of `[start, end)`. */
  restart(end: number, start: number): void {
    this.cutTo(end)
    const first = Math.max(start, end)
    // If the log starts inside a batch, the rest of that batch is not archived.
    if (this.end < first) this.#batches = []
    this.#first = first
    this.start = start
    this.asked = start
    this.durableStart = start
    this.acked = this.end
  }

  /** Index of the batch that contains `offset`, or of the next one. */
  at(offset: number): number {
    let low = 0
    let high = this.#batches.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (must(this.#batches[middle], 'A batch').end <= offset) low = middle + 1
      else high = middle
    }
    return low
  }

  /** A random offset in `[from, to)`. Every batch is equally likely, whatever its size. */
  draw(prng: Prng, from: number, to: number): number {
    const first = this.at(from)
    const batch = this.#batches[prng.between(first, Math.max(this.at(to - 1), first) + 1)]
    if (batch === undefined) return from
    return prng.between(Math.max(batch.base, from), Math.min(batch.end, to))
  }

  /** Total size of the batches that end after `from`. */
  bytesFrom(from: number): number {
    let bytes = 0
    for (let i = this.at(from); i < this.#batches.length; i++) {
      bytes += must(this.#batches[i], 'A batch').bytes.length
    }
    return bytes
  }

  /** The first record of `[from, to)` at or after `timeMs`; -1 when there is none. */
  find(timeMs: number, from: number, to: number): number {
    for (let i = this.at(from); i < this.#batches.length; i++) {
      const { base, times } = must(this.#batches[i], 'A batch')
      if (base >= to) return -1
      const found = times.findIndex((time, n) => base + n >= from && time >= timeMs)
      if (found >= 0) return base + found < to ? base + found : -1
    }
    return -1
  }

  /**
   * Checks that `bytes` are whole batches starting with the one that contains `from`. Returns the
   * mismatch or null, and passes the end offset to `end`.
   */
  compare(bytes: Uint8Array, from: number, end: (offset: number) => void): string | null {
    let at = 0
    let i = this.at(from)
    // A read from inside a gap may return the batches after it.
    if (bytes.length > 0) {
      while (this.#batches[i]?.times.length === 0 && !this.#isAt(i, bytes)) i++
    }
    while (at < bytes.length) {
      const batch = this.#batches[i]
      if (batch === undefined) return `there is more than was appended, behind ${this.end}`
      const same = Buffer.compare(bytes.subarray(at, at + batch.bytes.length), batch.bytes) === 0
      if (!same) return `offsets ${batch.base} to ${batch.end} are not what was appended`
      at += batch.bytes.length
      i++
    }
    end(i === this.at(from) ? from : must(this.#batches[i - 1], 'A batch').end)
    return null
  }

  /** Whether `bytes` begin with batch `i`. */
  #isAt(i: number, bytes: Uint8Array): boolean {
    const batch = must(this.#batches[i], 'A batch').bytes
    return Buffer.compare(bytes.subarray(0, batch.length), batch) === 0
  }
}
