// The messages that the replicas of one partition exchange. Every message carries the leader epoch
// in the sender's metadata. A channel delivers messages in order or closes.
// docs/internals/replication.md describes the protocol.
//
// A replica acts only on messages of the epoch in its own metadata. It responds to older ones with
// `fenced` and drops newer ones. Both sides send their first message unasked when they learn of an
// epoch, so nothing is buffered or retransmitted.

/** A leader epoch and the offset at which its records start. */
export interface EpochStart {
  readonly epoch: number
  readonly start: number
}

/** A point in a log. An epoch start takes no offset, so an offset alone is ambiguous. */
export interface Position {
  /** The last epoch start before the point, or -1. */
  readonly lastEpoch: number
  readonly end: number
}

/** What a follower tells its leader besides the protocol. The core ignores it. */
export interface Condition {
  /** Whether the sender has a damaged segment, so that it should not lead. */
  readonly isDamaged?: boolean
}

/** A new leader asks a member of the last settled copyset for its promise. */
export interface Seal {
  readonly kind: 'seal'
  readonly epoch: number
}

/** The sender rejects older epochs and has no stream. It is also sent without a request. */
export interface Promised extends Position, Condition {
  readonly kind: 'promised'
  readonly epoch: number
  /** Whether the sender still has everything that it has ever acknowledged. */
  readonly isWhole: boolean
  /** Whether the sender is not whole only for lack of proof. It knows of no loss. */
  readonly isUnproven: boolean
  readonly logStart: number
}

/** A new leader asks the replica with the newest log to stream that log to it. */
export interface Copy {
  readonly kind: 'copy'
  readonly epoch: number
}

/** Opens a stream. The receiver truncates its log to the prefix that both have. */
export interface Begin {
  readonly kind: 'begin'
  readonly epoch: number
  readonly lineage: readonly EpochStart[]
  readonly end: number
  readonly localStart: number
  /** The sender's offsets for the purge rule. Both are 0 from a version without that rule. */
  readonly purgedTo: number
  readonly cleanedTo: number
}

/** The receiver of a stream is ready for what follows this position. */
export interface At extends Position {
  readonly kind: 'at'
  readonly epoch: number
}

/** The receiver of a stream has nothing that the sender can continue. */
export interface Behind {
  readonly kind: 'behind'
  readonly epoch: number
  /** Whether the receiver can read the archive, so that the stream may skip archived records. */
  readonly hasArchive: boolean
}

/** The state of a log that is empty and continues at `base`. */
export interface Baseline {
  readonly logStart: number
  readonly base: number
  /** The epochs that start below `base`. If there are none, a reset has the first one at `base`. */
  readonly lineage: readonly EpochStart[]
  /** The encoded producer state at `base`. */
  readonly producers: Uint8Array
}

/** The response to `behind`. The receiver replaces its log. */
export interface Reset extends Baseline {
  readonly kind: 'reset'
  readonly epoch: number
  /** The purge offset of the new log. */
  readonly purgedTo: number
}

/** The start of epoch `started`, which follows this position. */
export interface Start extends Position {
  readonly kind: 'start'
  readonly epoch: number
  readonly started: number
}

/** Whole batches of one epoch and one segment. Compaction may have left holes among them. */
export interface Records {
  /** The exclusive end of the offsets that the batches and holes cover. */
  readonly to: number
  /** The base offset of the sender's segment. The receiver rolls its log there. */
  readonly segmentBase: number
  readonly parts: readonly Uint8Array[]
  /** Whether the sender's index has confirmed that compaction removed the missing offsets. */
  readonly hasHoles?: boolean | undefined
}

/** The records that follow this position. Without records it only updates the offsets. */
export interface Append extends Position, Records {
  readonly kind: 'append'
  readonly epoch: number
  readonly highWatermark: number
  readonly logStart: number
  readonly localStart: number
}

/** The sender holds the log up to this position at the topic's `ack.after` level. */
export interface Ack extends Position, Condition {
  readonly kind: 'ack'
  readonly epoch: number
  readonly logStart: number
}

/** The sender knows a newer epoch with another leader. */
export interface Fenced {
  readonly kind: 'fenced'
  readonly epoch: number
}

/** The request and the response of a leadership check for `read.quorum`. */
export interface Confirmation {
  readonly kind: 'confirm' | 'confirmed'
  readonly epoch: number
  readonly round: number
}

/** Any message between two replicas. */
export type Message =
  | Seal
  | Promised
  | Copy
  | Begin
  | At
  | Behind
  | Reset
  | Start
  | Append
  | Ack
  | Fenced
  | Confirmation
