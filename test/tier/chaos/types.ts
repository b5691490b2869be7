// Types shared by the simulation, its world and the injected bugs. Keeping them here avoids import
// cycles.
import type { LogSettings } from '../../../src/log/store/log-host.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Leader } from '../../../src/replication/leader.ts'
import type { ArchiveIdentity } from '../../../src/tier/keys.ts'
import type { ReferenceModel } from './reference-model.ts'
import type { ArchiveWatch } from './watch.ts'

/** One partition, as the fixture knows it. */
export interface ChaosPartition {
  readonly identity: ArchiveIdentity
  readonly settings: LogSettings
  readonly truth: ReferenceModel
  readonly watch: ArchiveWatch
  /** The valid leader, if any. */
  leader: Leading | null
  epoch: number
  /** Number of restores, which identifies the life. */
  era: number
}

/** A partition that a process leads, or believes to lead. */
export interface Led {
  readonly partition: ChaosPartition
  readonly leader: Leader
  /** The upload limit, frozen when the process was deposed. Infinity while it leads. */
  frozen: number
}

/** A process that leads, as the fixture sees it. */
export interface Leading {
  readonly led: ReadonlyMap<ChaosPartition, Led>
  readonly clock: Clock
  readonly state: 'opening' | 'up' | 'closing' | 'dead'
  /** The life that this process belongs to. */
  readonly era: number
  /** The partition's log start in this process, or 0 if unknown. */
  startOf(partition: ChaosPartition): number
}
