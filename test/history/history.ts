// The operations that clients performed on a cluster, as plain data that survives JSON. Simulated
// and real clients record them, and check.ts judges them. All times come from one clock.

/** `fail` certainly had no effect. `unknown` may take effect at any time after its invocation. */
export type Outcome = 'ok' | 'fail' | 'unknown'

/** A record that a client read. Its value is unique in its partition. */
export interface SeenRecord {
  readonly offset: number
  readonly value: string
}

/** An action that may belong to a transaction. */
export interface Transactional {
  /** The unique name of the transaction. The action takes effect only if that commits. */
  readonly transaction?: string
}

/** Appends one record, including all retries. The sends of a client must keep their order. */
export interface Send extends Transactional {
  readonly kind: 'send'
  readonly value: string
  /** Only in a compacted topic, where a later record with this key may remove this one. */
  readonly key?: string
  /** A tombstone deletes its key, and compaction may later remove the tombstone too. */
  readonly isTombstone?: boolean
  /** The acknowledged offset, if the client learned it. */
  readonly offset?: number
}

/** Reads records. In a history with transactions, every read is `read_committed`. */
export interface Poll extends Transactional {
  readonly kind: 'poll'
  /** The requested offset. If absent, the poll continues the client's previous one. */
  readonly from?: number
  readonly records?: readonly SeenRecord[]
  /** The last stable offset in the response. */
  readonly stableEnd?: number
}

/** Reads the whole partition after all other operations. */
export interface FinalRead {
  readonly kind: 'final-read'
  readonly records?: readonly SeenRecord[]
}

/** Reads the high watermark. */
export interface Watermark {
  readonly kind: 'watermark'
  readonly offset?: number
  /** The leader's epoch. A deposed leader may be stale. If absent, the read is linearizable. */
  readonly epoch?: number
}

/** Deletes the records below `offset`. */
export interface Trim {
  readonly kind: 'trim'
  readonly offset: number
}

/** Declares that the records sent so far may be lost. */
export interface DeclaredLoss {
  readonly kind: 'declared-loss'
  /** Whether other records may take their offsets, as in `available` topics. */
  readonly reusesOffsets?: boolean
}

/** Commits a group's offset. */
export interface Commit extends Transactional {
  readonly kind: 'commit'
  readonly group: string
  readonly offset: number
}

/** Reads a group's offset, which is -1 before the first commit. */
export interface Committed {
  readonly kind: 'committed'
  readonly group: string
  readonly offset?: number
  /** Set if a deposed coordinator may have responded. */
  readonly mayBeStale?: boolean
}

/** Reads, with `require_stable`, the offset of a group that commits only in transactions. */
export interface StableOffset {
  readonly kind: 'stable-offset'
  readonly group: string
  readonly offset?: number
  /** The transaction that the offset's metadata names. It is absent before the first commit. */
  readonly writer?: string
}

/** Starts a producer, which fences the earlier ones. `partition` is the transactional id. */
export interface Init {
  readonly kind: 'init'
}

/** One request to end a transaction. `client` and `partition` are those of the producer's Init. */
export interface End {
  readonly kind: 'end'
  readonly transaction: string
  readonly isCommit: boolean
}

/** Declares that the last fault has ended and the cluster has recovered. */
export interface Calm {
  readonly kind: 'calm'
  /** The longest transaction timeout, plus the time that an abort may take. */
  readonly blockedMsMax: number
}

/** The arguments and results of an operation. */
export type Action =
  | Send
  | Poll
  | FinalRead
  | Watermark
  | Trim
  | DeclaredLoss
  | Commit
  | Committed
  | StableOffset
  | Init
  | End
  | Calm

/** An action with its client, times and outcome. */
export type Operation<A extends Action = Action> = A & {
  readonly client: string
  /** Any name for the partition, such as `orders-3`. */
  readonly partition: string
  readonly invokedAt: number
  /** Ignored while the outcome is unknown. */
  readonly completedAt: number
  readonly outcome: Outcome
}

/** Completes an operation. Its outcome stays unknown if neither method is called. */
export interface Completion<A extends Action> {
  ok(results?: Partial<A>): void
  fail(): void
}

/** Records operations of one process. Their times keep the order of the calls. */
export class History {
  readonly operations: Operation[] = []
  readonly #nowMs: () => number
  #time = 0

  /** `nowMs` is a monotonic clock. Only the check for blocked readers needs it. */
  constructor(nowMs: () => number = () => 0) {
    this.#nowMs = nowMs
  }

  #tick(): number {
    this.#time = Math.max(this.#time + 1e-6, this.#nowMs())
    return this.#time
  }

  invoke<Kind extends Action['kind']>(
    client: string,
    partition: string,
    action: Action & { readonly kind: Kind },
  ): Completion<Extract<Action, { kind: Kind }>> {
    const invokedAt = this.#tick()
    const outcome: Outcome = 'unknown'
    const operation = { client, partition, invokedAt, completedAt: -1, outcome, ...action }
    this.operations.push(operation)
    const complete = (outcome: Outcome, results?: object): void => {
      Object.assign(operation, results, { outcome, completedAt: this.#tick() })
    }
    return { ok: (results) => complete('ok', results), fail: () => complete('fail') }
  }
}
