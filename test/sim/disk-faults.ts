// Injects disk faults at seeded rates or into specific calls. Counters let tests verify that a
// fault occurred.
import type { Prng } from '../../src/base/prng.ts'

/** A Disk call that may receive a fault. */
export interface DiskCall {
  readonly kind: 'open' | 'read' | 'write' | 'sync' | 'entries' | 'syncDirectory'
  readonly path: string
  /** Position and length of reads and writes, else 0. */
  readonly at: number
  readonly length: number
}

/** A disk fault. `misdirect` writes to the wrong position and reports success. */
export type DiskFault = 'EIO' | 'ENOSPC' | 'misdirect'

/** Chances per call, in [0, 1]; absent is 0. */
export interface FaultRates {
  readonly readEio?: number
  readonly writeEio?: number
  readonly syncEio?: number
  readonly writeEnospc?: number
  readonly misdirect?: number
}

/** Chooses and counts the faults of disk calls. */
export class DiskFaults {
  rates: FaultRates = {}
  /** Faults that happened, by name. */
  readonly counts = { EIO: 0, ENOSPC: 0, misdirect: 0, rot: 0 }
  readonly #prng: Prng
  readonly #plans: ((call: DiskCall) => DiskFault | null)[] = []

  constructor(prng: Prng) {
    this.#prng = prng
  }

  /** Consults `decide` for each call until it returns a fault. */
  plan(decide: (call: DiskCall) => DiskFault | null): void {
    this.#plans.push(decide)
  }

  /** Makes the `nth` call (from 1) of a kind fail, on paths that contain `path`. */
  failNth(kind: DiskCall['kind'], nth: number, fault: DiskFault, path = ''): void {
    let seen = 0
    this.plan((call) =>
      call.kind === kind && call.path.includes(path) && ++seen === nth ? fault : null,
    )
  }

  /** Fails writes under `prefix` with ENOSPC until the returned function is called. */
  fill(prefix: string): () => void {
    let full = true
    const decide = (call: DiskCall): DiskFault | null => {
      if (!full || call.kind !== 'write' || !call.path.startsWith(prefix)) return null
      this.plan(decide)
      return 'ENOSPC'
    }
    this.plan(decide)
    return () => {
      full = false
    }
  }

  /** Returns the fault to inject into `call`, or null. */
  faultFor(call: DiskCall): DiskFault | null {
    const fault = this.#planned(call) ?? this.#randomFault(call)
    if (fault !== null) this.counts[fault]++
    return fault
  }

  #planned(call: DiskCall): DiskFault | null {
    for (const [index, decide] of this.#plans.entries()) {
      const fault = decide(call)
      if (fault === null) continue
      this.#plans.splice(index, 1)
      return fault
    }
    return null
  }

  #randomFault(call: DiskCall): DiskFault | null {
    const { rates } = this
    const prng = this.#prng
    if (call.kind === 'read') return prng.chance(rates.readEio ?? 0) ? 'EIO' : null
    if (call.kind === 'sync') return prng.chance(rates.syncEio ?? 0) ? 'EIO' : null
    if (call.kind !== 'write') return null
    if (prng.chance(rates.writeEio ?? 0)) return 'EIO'
    if (prng.chance(rates.writeEnospc ?? 0)) return 'ENOSPC'
    return prng.chance(rates.misdirect ?? 0) ? 'misdirect' : null
  }
}
