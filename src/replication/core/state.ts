// The state of one replica and the ports through which the replication core acts. The core has no
// clock and does no I/O. Its state is plain data, so a test can copy it and explore every order of
// events.
import type {
  Append,
  Baseline,
  EpochStart,
  Message,
  Position,
  Promised,
  Reset,
} from './messages.ts'

/** The metadata of a partition. Replicas are identified by their broker ids. */
export interface Assignment {
  /** The leader epoch. It is the replica's fence: messages of older epochs are rejected. */
  readonly epoch: number
  /** -1 if there is no leader, or if the metadata names an earlier process of this broker. */
  readonly leader: number
  readonly copyset: readonly number[]
  /** The write quorum W. */
  readonly write: number
  /** Replicas that receive the log but do not count. */
  readonly learners: readonly number[]
  /** The replicas whose brokers are not fenced. */
  readonly live: readonly number[]
  /** The last settled copyset and its seal quorum R. The copyset is empty for a new partition. */
  readonly sealing: { readonly copyset: readonly number[]; readonly quorum: number }
  readonly isSettled: boolean
  /** Whether W + R ≤ N, so that a seal can miss acknowledged records. */
  readonly isAvailable: boolean
  /** When the leader may continue with fewer than R whole replicas. */
  readonly acceptsLoss: 'never' | 'all-responded' | 'always'
  /** A log from before this epoch lacks records that another history has put in the bucket. */
  readonly forkEpoch?: number
}

/** The steps of a leader. `copying` and `preparing` are skipped if there is nothing to do. */
export type Stage = 'sealing' | 'copying' | 'preparing' | 'starting' | 'open'

/** A promise and the replica that made it. */
export interface Vote extends Promised {
  readonly from: number
}

/** The state of the leader of the current epoch. */
export interface Leadership {
  stage: Stage
  votes: readonly Vote[]
  /** The newest log among the votes. Null while sealing and after the start. */
  chosen: Vote | null
  /** Whether the seal had too few whole replicas. */
  isLossy: boolean
  /** Whether the leader still waits for replicas that it could do without. */
  isPatient: boolean
  /** The log end when the epoch started. The epoch opens once W members hold it. */
  openAt: number
}

/** The sending side of a stream. `lastEpoch` and `end` give the position that has been sent. */
export interface Stream {
  readonly to: number
  stage: 'begun' | 'resetting' | 'flowing'
  lastEpoch: number
  end: number
  /** The acknowledged end. It is -1 until the receiver holds the start of the current epoch. */
  ackedEnd: number
  ackedLogStart: number
  /** The latest leadership check that the receiver has confirmed. */
  confirmed: number
  /** The sender's purge offset, as the receiver was told. */
  readonly purgedTo: number
}

/** The receiving side of a stream. */
export interface Inbound {
  readonly from: number
  /** The sender's log end at the beginning. A replica that holds this much is whole again. */
  readonly wholeAt: number
  stage: 'behind' | 'rewinding' | 'flowing'
}

/** The volatile state of a replica. */
export interface ReplicaState {
  readonly self: number
  assignment: Assignment
  /** Exact on an open leader. Elsewhere it is a lower bound. */
  highWatermark: number
  lead: Leadership | null
  streams: readonly Stream[]
  inbound: Inbound | null
  /** Whether a slow log operation is running. The core does not use the log meanwhile. */
  isBusy: boolean
  /** Whether the running reset only moves a whole log forward, so that it is whole afterwards. */
  staysWhole: boolean
}

/** The local log. After `truncate`, `reset` and `prepare`, the driver calls `resume`. */
export interface CoreLog extends Position {
  readonly logStart: number
  readonly localStart: number
  /** The end and the last epoch start that have reached the topic's `ack.after` level. */
  readonly heldEnd: number
  readonly heldEpoch: number
  /** Whether the log may have lost something that this replica acknowledged. Durable. */
  readonly isIncomplete: boolean
  /** Whether it is incomplete only because recovery dropped what looked like a torn write. */
  readonly isUnproven: boolean
  /** Whether no earlier process has acknowledged anything. An empty log has then lost nothing. */
  readonly isFresh: boolean
  /** Below this offset the log may lack records that cancel older ones. Durable. See purge.ts. */
  readonly purgedTo: number
  /** Below this offset no record is cancelled by another one below it. At least `purgedTo`. */
  readonly cleanedTo: number
  readonly hasArchive: boolean
  /** Set if `append` has stopped at a batch that spans the log end. Only `reset` repairs that. */
  readonly endsInsideBatch?: boolean
  /** Set if the log is incomplete and no stream may continue it. `reset` clears it. */
  readonly needsBaseline?: boolean
  lineage(): readonly EpochStart[]
  /** Where a replica without usable records begins. */
  baseline(skipsArchived: boolean): Baseline
  startEpoch(epoch: number): void
  append(message: Append): void
  /** Skips the offsets that lost records may have had. */
  appendGap(): void
  /** Aborts the transactions that were open before a gap, which may have taken their markers. */
  abortInterrupted?(): void
  /** Clears `isIncomplete`. The change may become durable later. */
  markWhole(): void
  /** With `isLoss`, durably sets `isIncomplete` first. The log may end before `to`. */
  truncate(to: Position, isLoss?: boolean): void
  /** Durably sets `isIncomplete`, then replaces the log. */
  reset(to: Reset): void
  /** Raises the log start. After a loss, also joins a later archive and records the gap. */
  prepare(logStart: number, isLossy: boolean): void
}

/** One replica as the core's functions see it. */
export interface Core {
  readonly state: ReplicaState
  readonly log: CoreLog
  /** Sends a message, or drops it if there is no channel. */
  send(to: number, message: Message): void
}

/** `T` as code outside this folder holds it. Only the core's functions change the state. */
export type Frozen<T> = { readonly [K in keyof T]: K extends 'log' | 'send' ? T[K] : Frozen<T[K]> }

const UNASSIGNED: Assignment = {
  epoch: -1,
  leader: -1,
  copyset: [],
  write: 1,
  learners: [],
  live: [],
  sealing: { copyset: [], quorum: 0 },
  isSettled: false,
  isAvailable: false,
  acceptsLoss: 'never',
}

/** The state after a start of the process, before the first assignment. */
export const initialState = (self: number, highWatermark: number): Frozen<ReplicaState> => ({
  self,
  assignment: UNASSIGNED,
  highWatermark,
  lead: null,
  streams: [],
  inbound: null,
  isBusy: false,
  staysWhole: false,
})

/** Whether no other broker receives the partition's log. */
export const hasOneReplica = ({ copyset, learners }: Assignment): boolean =>
  copyset.length + learners.length <= 1

/** Whether the replica leads and has written the start of its epoch. */
export const hasStarted = ({ lead }: ReplicaState): boolean =>
  lead !== null && (lead.stage === 'open' || lead.stage === 'starting')

/** The stream to replica `to`, if there is one. */
export function streamTo<S extends Frozen<Stream>>(
  state: { readonly streams: readonly S[] },
  to: number,
): S | undefined {
  for (const stream of state.streams) if (stream.to === to) return stream
  return undefined
}
