// The limits and ports that a group coordinator is constructed with. The broker supplies the values
// from its settings, so this file has no defaults.
import type { CoordinatorLimits, CoordinatorPorts } from '../../../coordinator/options.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ClassicLimits } from './classic/types.ts'
import type { ModernPorts } from './modern/types.ts'

/** Bounds and delays of the whole coordinator. */
export interface GroupLimits extends ClassicLimits, CoordinatorLimits {
  /** Maximum groups on this broker. Further groups get COORDINATOR_NOT_AVAILABLE. */
  readonly groupsMax: number
  /** Maximum pending offsets per partition. Further ones get COORDINATOR_NOT_AVAILABLE. */
  readonly pendingOffsetsMax: number
  /** Maximum commit metadata in UTF-16 units, as in Kafka. More gets OFFSET_METADATA_TOO_LARGE. */
  readonly metadataLengthMax: number
  /** The inclusive range of allowed session timeouts. */
  readonly sessionTimeoutMinMs: number
  readonly sessionTimeoutMaxMs: number
  /** How long unused offsets are retained. */
  readonly offsetsRetentionMs: number
  /** Interval between checks for expired offsets and empty groups. */
  readonly expiryIntervalMs: number
  /** A timer that fires this late indicates a coordinator stall, so sessions are extended. */
  readonly lateTimerMs: number
}

/** The ports of a coordinator. */
export interface GroupPorts extends CoordinatorPorts {
  readonly crypto: Pick<Crypto, 'crc32c' | 'uuid'>
  readonly modern: ModernPorts
  /** Whether a topic has been deleted. With an id, a new topic of the same name does not count. */
  isDeleted(topic: string, topicId: string | null): boolean
}
