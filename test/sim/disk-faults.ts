// Injects disk faults at seeded rates or into specific calls. Counters let tests verify that a
// fault occurred.
import type { Prng } from '../../src/base/prng.ts'

/** A Disk call that may receive a fault. */
export interface DiskCall {
  readonly kind: 'open' | 'read' | 'write' | 'sync' | 'truncate' | 'entries' | 'syncDirectory'
  readonly path: string
  /** Position and length of reads and writes, else 0. */
  readonly at: number
  readonly length: number
}

/** A disk fault. `misdirect` writes to the wrong position and reports success. */
export type DiskFault = 'EIO' | 'ENOSPC' | 'EMFILE' | 'misdirect'

/** The calls that can get each transient error. A failed sync of a file is never transient. */
export const SHORTAGES = [
  { fault: 'ENOSPC', kinds: ['open', 'write', 'truncate', 'entries', 'syncDirectory'] },
  { fault: 'EMFILE', kinds: ['open', 'entries', 'syncDirectory'] },
] as const
const OUTAGE_PATHS = ['', '', 'topics/', '.seg', 'journal/', 'ledger', 'log-start']
const OUTAGE_MS_MAX = 3_000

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
  readonly counts = { EIO: 0, ENOSPC: 0, EMFILE: 0, misdirect: 0, rot: 0 }
  readonly #prng: Prng
  readonly #plans: ((call: DiskCall) => DiskFault | null)[] = []
  #shortage: ((call: DiskCall) => DiskFault | null) | null = null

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

  /**
   * Fails single calls with transient errors, and lists them in `failed`. Some begin an outage of
   * several kinds of calls on some paths.
   */
  startShortages(nowMs: () => number, failed: string[]): void {
    const prng = this.#prng
    const rate = 0.005 * 30 ** prng.float()
    let outage = { fault: 'ENOSPC' as DiskFault, kinds: [] as string[], path: '', endMs: 0 }
    const decide = ({ kind, path }: DiskCall): DiskFault | null => {
      if (nowMs() < outage.endMs && outage.kinds.includes(kind) && path.includes(outage.path))
        return outage.fault
      const { fault, kinds } = SHORTAGES[prng.below(2)] ?? SHORTAGES[0]
      if (!kinds.some((one) => one === kind) || !prng.chance(rate)) return null
      if (nowMs() >= outage.endMs && prng.chance(0.2)) {
        outage = {
          fault,
          kinds: kinds.filter(() => prng.chance(0.7)),
          path: OUTAGE_PATHS[prng.below(OUTAGE_PATHS.length)] ?? '',
          endMs: nowMs() + OUTAGE_MS_MAX ** prng.float(),
        }
      }
      return fault
    }
    this.#shortage = (call) => {
      const fault = decide(call)
      if (fault !== null) failed.push(`${fault} ${call.kind}`)
      return fault
    }
  }

  /** Ends the errors of `startShortages`. */
  endShortages(): void {
    this.#shortage = null
  }

  /** Returns the fault to inject into `call`, or null. */
  faultFor(call: DiskCall): DiskFault | null {
    const fault = this.#planned(call) ?? this.#shortage?.(call) ?? this.#randomFault(call)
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
