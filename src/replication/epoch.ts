// The rules for starting a new leader epoch. The new leader first seals the old epoch: it collects
// promises from R replicas of the old copyset (the seal quorum). A replica persists its promise
// before it replies and rejects older epochs from then on. A paused old leader can therefore never
// reach W replicas (the write quorum) again.
//
// The code does no I/O. The replica's driver persists PromiseState, and the leader's driver
// exchanges the messages.
//
//   replica: promised(p) ──promise(e > p)──▶ promised(e); append(e < p) is rejected as fenced
//   leader:  collecting ──R answers──▶ sealed(start) ──W hold the start──▶ open
import { assert, must } from '../base/assert.ts'
import type { LeaderEpoch, Offset } from '../base/units.ts'
import { leaderEpoch, offset } from '../base/units.ts'
import type { ReplicaId } from './quorum.ts'

/** A leader epoch and the offset at which its records start. */
export interface EpochStart {
  readonly epoch: LeaderEpoch
  readonly start: Offset
}

/** A replica's state. In `lineage`, epochs increase and start offsets never decrease. */
export interface PromiseState {
  /** The replica rejects epochs below this one. -1 before the first promise. */
  readonly promised: LeaderEpoch
  readonly lineage: readonly EpochStart[]
  readonly end: Offset
  readonly highWatermark: Offset
}

/** A replica's response to a seal request. It is sent after the promise is durable. */
export interface SealAnswer {
  readonly lastEpoch: LeaderEpoch
  readonly end: Offset
  readonly highWatermark: Offset
}

/** The state of a new, empty replica. */
export const EMPTY_REPLICA: PromiseState = {
  promised: leaderEpoch(-1),
  lineage: [],
  end: offset(0),
  highWatermark: offset(0),
}

/** The last epoch in the lineage, even if it has no records. -1 if the lineage is empty. */
export const lastEpochOf = (state: PromiseState): LeaderEpoch =>
  state.lineage.at(-1)?.epoch ?? leaderEpoch(-1)

/**
 * Promises `epoch` and returns the new state with the response. Returns null if the replica has
 * promised a newer epoch or its log has reached this one. A repeated request succeeds, because the
 * first response may have been lost.
 */
export function promise(
  state: PromiseState,
  epoch: LeaderEpoch,
): { readonly state: PromiseState; readonly answer: SealAnswer } | null {
  if (epoch < state.promised || epoch <= lastEpochOf(state)) return null
  const { end, highWatermark } = state
  assert(highWatermark <= end, 'High watermark exceeds the log end offset')
  const answer = { lastEpoch: lastEpochOf(state), end, highWatermark }
  return { state: { ...state, promised: epoch }, answer }
}

/** A replica's decision on an append. */
export type AppendVerdict =
  | 'take' // contiguous with the log
  | 'fenced' // its epoch is older than the promise or the log
  | 'gap' // earlier records or an epoch start are missing
  | 'diverged' // conflicts with another epoch; truncate by lineage first
  | 'duplicate' // already in the log

/** The position of an append: its epoch, the preceding epoch and the offsets [from, to). */
export interface AppendPosition {
  readonly epoch: LeaderEpoch
  readonly previousEpoch: LeaderEpoch
  readonly from: Offset
  readonly to: Offset
}

/** Decides whether to accept an append. An empty range denotes the start of an epoch. */
export function judgeAppend(state: PromiseState, position: AppendPosition): AppendVerdict {
  assert(position.from <= position.to, 'An append ends before it begins')
  assert(position.previousEpoch <= position.epoch, 'An append follows a later epoch')
  const last = lastEpochOf(state)
  if (position.epoch < state.promised || position.epoch < last) return 'fenced'
  if (position.from > state.end) return 'gap'
  if (position.epoch === last) {
    const { start } = must(state.lineage.at(-1), 'Lineage is empty')
    if (position.from < start) return 'diverged'
    if (position.from === state.end) return position.from === position.to ? 'duplicate' : 'take'
    return position.to <= state.end ? 'duplicate' : 'diverged'
  }
  // The first append of a new epoch must match the replica's last epoch and end offset exactly.
  if (position.previousEpoch > last) return 'gap'
  if (position.from < state.end || position.previousEpoch < last) return 'diverged'
  // The epoch start, an empty append, must arrive before the epoch's records.
  return position.from === position.to ? 'take' : 'gap'
}

/** The state after an accepted append or epoch start. */
export function afterAppend(state: PromiseState, position: AppendPosition): PromiseState {
  assert(judgeAppend(state, position) === 'take', 'Cannot apply a rejected append')
  const isStart = position.epoch > lastEpochOf(state)
  const lineage = isStart
    ? [...state.lineage, { epoch: position.epoch, start: position.from }]
    : state.lineage
  const promised = position.epoch > state.promised ? position.epoch : state.promised
  return { ...state, promised, lineage, end: position.to }
}

/** The result of a seal. */
export interface SealOutcome {
  /** Start offset of the new epoch: the largest end offset among logs with the latest epoch. */
  readonly start: Offset
  readonly lastEpoch: LeaderEpoch
  /** The replicas with that log, sorted by id. The leader copies missing records from one. */
  readonly sources: readonly ReplicaId[]
  /** The high watermark stays here until W replicas hold the records up to `start`. */
  readonly highWatermark: Offset
}

/** Collects seal responses from R eligible replicas of the old copyset. Each counts once. */
export class SealTally {
  readonly #copyset: ReadonlySet<ReplicaId>
  readonly #needed: number
  readonly #answers = new Map<ReplicaId, SealAnswer>()

  constructor(copyset: readonly ReplicaId[], sealQuorum: number) {
    assert(sealQuorum >= 1, 'A seal needs an answer')
    assert(sealQuorum <= copyset.length, 'A seal needs more answers than there are replicas')
    this.#copyset = new Set(copyset)
    this.#needed = sealQuorum
  }

  /**
   * Records a response. Pass `eligible` false for a replica that may have lost acknowledged
   * records, as after an unclean restart without fsync. Such a replica still promises but does not
   * count. A repeated response overwrites the first, and the promise guarantees that they are
   * equal.
   */
  answer(replica: ReplicaId, answer: SealAnswer, eligible: boolean): void {
    assert(answer.highWatermark <= answer.end, 'High watermark exceeds the log end offset')
    if (!eligible || !this.#copyset.has(replica)) return
    this.#answers.set(replica, answer)
  }

  /** Number of eligible responses so far. */
  get count(): number {
    return this.#answers.size
  }

  /** The result, or null until R replicas have responded. */
  outcome(): SealOutcome | null {
    if (this.#answers.size < this.#needed) return null
    let best: SealAnswer | null = null
    let highWatermark = offset(0)
    for (const answer of this.#answers.values()) {
      if (best === null || compareHistories(answer, best) > 0) best = answer
      if (answer.highWatermark > highWatermark) highWatermark = answer.highWatermark
    }
    const { lastEpoch, end } = must(best, 'A seal has no answers')
    const sources = [...this.#answers]
      .filter(([, answer]) => answer.lastEpoch === lastEpoch && answer.end === end)
      .map(([replica]) => replica)
      .sort((a, b) => a - b)
    assert(sources.length > 0, 'No replica holds the chosen log')
    return { start: end, lastEpoch, sources, highWatermark: offset(Math.min(highWatermark, end)) }
  }
}

/** Orders logs by last epoch, then by end offset. Positive if `a` is newer. */
const compareHistories = (
  a: Pick<SealAnswer, 'lastEpoch' | 'end'>,
  b: Pick<SealAnswer, 'lastEpoch' | 'end'>,
): number => (a.lastEpoch === b.lastEpoch ? a.end - b.end : a.lastEpoch - b.lastEpoch)

/** The common prefix of two logs: records below `end` and the first `epochs` lineage entries. */
export interface Agreement {
  readonly end: Offset
  readonly epochs: number
}

/**
 * Finds the common prefix of a replica's log and its leader's. It compares lineages and ignores the
 * high watermark. An offset alone is not enough, because an epoch start takes no offset. Two logs
 * can end at the same offset with different epochs started there.
 */
export function agreement(
  own: Pick<PromiseState, 'lineage' | 'end'>,
  leader: Pick<PromiseState, 'lineage' | 'end'>,
): Agreement {
  let end = offset(0)
  let epochs = 0
  for (const [i, mine] of own.lineage.entries()) {
    const theirs = leader.lineage[i]
    if (theirs === undefined || theirs.epoch !== mine.epoch || theirs.start !== mine.start) break
    const myEnd = own.lineage[i + 1]?.start ?? own.end
    const theirEnd = leader.lineage[i + 1]?.start ?? leader.end
    end = offset(Math.min(myEnd, theirEnd))
    epochs = i + 1
    if (myEnd !== theirEnd) break
  }
  assert(end <= own.end, 'Common prefix exceeds the log end offset')
  return { end, epochs }
}

/** The state after truncating to a common prefix. Committed records must not be truncated. */
export function afterCut(state: PromiseState, to: Agreement): PromiseState {
  assert(to.end <= state.end, 'A log is cut beyond its end')
  assert(to.end >= state.highWatermark, 'A log is cut below its high watermark')
  return { ...state, lineage: state.lineage.slice(0, to.epochs), end: to.end }
}
