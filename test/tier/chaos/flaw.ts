// Describes an injected bug: the scenario that exposes it and its hooks into the production code.
// The bugs are listed in flaws.ts.
import type { PartitionLog } from '../../../src/log/partition/partition-log.ts'
import type { SweptArchive } from '../../../src/log/retention/sweeper.ts'
import type { Crypto } from '../../../src/ports/crypto.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { ScrubbedArchive } from '../../../src/tier/audit/scrubber.ts'
import type { PartitionTier } from '../../../src/tier/partition-tier.ts'
import type { Scheduler } from '../../sim/clock.ts'
import type { Led } from './types.ts'
import type { Shape } from './shape.ts'
import type { ReferenceModel } from './reference-model.ts'

/** An injected bug. */
export interface Flaw {
  readonly name: string
  /** The scenario that exposes it. */
  readonly shape?: (drawn: Shape) => Partial<Shape>
  readonly graceMs?: number
  /** Whether uploads ignore the commit limit. */
  readonly isLimitless?: boolean
  /** Whether a restore skips partitions without a manifest. */
  readonly skipsEmpty?: boolean
  /** Delay between exposing a new log start and making it durable. */
  readonly deletesLateMs?: number
  crypto?(crypto: Crypto): Crypto
  store?(store: ObjectStore, scheduler: Scheduler): ObjectStore
  log?(log: PartitionLog, truth: ReferenceModel): PartitionLog
  archive?(tier: PartitionTier, led: Led): SweptArchive
  scrubbed?(tier: PartitionTier, store: ObjectStore): ScrubbedArchive
  /** Patches a class for one run. Returns the undo function. */
  plant?(): () => void
}

/** No injected bug. */
export const NONE: Flaw = { name: 'none' }
