// Reads the bytes of one archive for the scrubber, in a circle. A large archive needs several
// rounds, and progress is kept only in memory. A scan therefore begins at a random segment, so
// restarts and failovers do not keep it from the later ones.
import type { Offset } from '../../base/units.ts'
import type { AuditFinding } from './audit-partition.ts'

/** The result of verifying one segment's bytes. */
export interface AuditedBytes {
  readonly finding: AuditFinding | null
  readonly bytes: number
  readonly next: Offset
}

/** Verifies the segment that contains `at`. Returns null if there is none. */
export type Verify = (at: Offset) => Promise<AuditedBytes | null>

/** The position of the scrubber in one archive. */
export class ContentScan {
  #first: Offset | null = null
  #count = 0
  /** A random segment of the last listing. */
  #any: Offset | null = null
  #next: Offset | null = null
  /** The segments that were damaged when they were last read. */
  #damaged = new Set<Offset>()

  /** Begins a listing. The result takes each segment's base, in order. `random` is in [0, 1). */
  list(random: () => number): (base: Offset) => void {
    this.#first = this.#any = null
    this.#count = 0
    return (base) => {
      this.#first ??= base
      if (random() * ++this.#count < 1) this.#any = base
    }
  }

  /**
   * Reads each listed segment once. Returns false if `isOver` has ended that early. It then reads
   * the known damage again, which would otherwise seem repaired.
   */
  async run(verify: Verify, isOver: () => boolean): Promise<boolean> {
    const first = this.#first
    if (first === null) return true
    const suspects = new Set(this.#damaged)
    const read = async (at: Offset): Promise<Offset | null> => {
      const audited = await verify(at)
      suspects.delete(at)
      if (audited?.finding) this.#damaged.add(at)
      else this.#damaged.delete(at)
      return audited?.next ?? null
    }
    let left = this.#count
    for (; left > 0 && !isOver(); left--) {
      const at = this.#next ?? this.#any ?? first
      this.#next = (at > first ? await read(at) : null) ?? (await read(first))
    }
    for (const at of suspects) {
      if (left > 0) await read(at)
      else this.#damaged.delete(at)
    }
    return left === 0
  }
}
