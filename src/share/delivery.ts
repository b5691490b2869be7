// The vocabulary of delivery in share groups (KIP-932). Ranges are inclusive, as on the wire.

/** A consumer's verdict on a record, numbered as on the wire. */
export const AcknowledgeType = {
  /** The offset has no record, because compaction removed it from its batch. */
  GAP: 0,
  ACCEPT: 1,
  RELEASE: 2,
  REJECT: 3,
  /** Restarts the lock (KIP-1222). */
  RENEW: 4,
} as const

/** One value of AcknowledgeType. */
export type AcknowledgeType = (typeof AcknowledgeType)[keyof typeof AcknowledgeType]

/** The offsets from `firstOffset` to `lastOffset`. */
export interface OffsetRange {
  readonly firstOffset: number
  readonly lastOffset: number
}

/** Offsets that one consumer has locked. The first delivery has the count 1. */
export interface Acquired extends OffsetRange {
  readonly deliveryCount: number
}

/** A consumer's verdict on offsets that it has locked. */
export interface Acknowledgement extends OffsetRange {
  readonly type: AcknowledgeType
}
