// The life of one transactional id (KIP-98, KIP-360, KIP-890), as pure functions. Each returns the
// next state or an error code. The same object means that nothing changed, as for a retry.
//
//   unknown, Empty or Complete* ──init──▶ Empty             the epoch rises
//   Empty or Complete* ──add──▶ Ongoing ──add──▶ Ongoing
//   Ongoing ──end──▶ PrepareCommit or PrepareAbort          version 2: the epoch rises
//   Ongoing ──init, timeout or a lost part──▶ PrepareAbort  the epoch rises
//   Empty or Complete* ──abort──▶ PrepareAbort              version 2 only; the epoch rises
//   Prepare* ──all markers are written──▶ Complete*
//
// The epoch above `epochMax` appears only in markers. The producer continues under a new id.
import { assert } from '../../../base/assert.ts'
import { ErrorCode } from '../../../base/error-codes.ts'

const { CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_ID_MAPPING } = ErrorCode
const { INVALID_TXN_STATE, PRODUCER_FENCED } = ErrorCode

/** The states, at the index that stands for them in the log. */
export const STATUSES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const

/** One instance of a producer. A higher epoch fences it. */
export interface Producer {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A producer's transaction on one partition. */
export interface Branch {
  readonly producerId: number
  readonly topic: string
  readonly partition: number
}

/** Some partitions of a topic. */
export interface TopicPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** The state of a transactional id. Times are in ms since the Unix epoch. */
export interface Transaction extends Producer {
  readonly status: (typeof STATUSES)[number]
  /** The id of the producer that may still ask for the current epoch, or -1. */
  readonly previousProducerId: number
  /** The id that replaces an exhausted one once the markers are written, or -1. */
  readonly nextProducerId: number
  readonly timeoutMs: number
  readonly partitions: ReadonlyMap<string, ReadonlySet<number>>
  /** When the latest transaction began, or -1. */
  readonly startedMs: number
  /** Never decreases, and rises with each decision. It thus orders markers and verifications. */
  readonly updatedMs: number
  /** The protocol of the latest transaction. Version 2 raises the epoch at each end. */
  readonly version: number
}

/** The inputs of a transition. */
export interface Context {
  readonly nowMs: number
  /** The highest epoch that a producer gets. */
  readonly epochMax: number
  /** An unused producer id, or -1. */
  readonly freshId: number
}

/** The next state, an error code, or the request to call again with a `freshId`. */
export type Step = Transaction | number | 'needs id'

const NO_PARTITIONS: Transaction['partitions'] = new Map()

/** Whether the outcome is decided and its markers are being written. */
export const isPrepared = ({ status }: Transaction): boolean =>
  status === 'PrepareCommit' || status === 'PrepareAbort'

/** Whether the id has no transaction, and may expire. */
export const isIdle = (state: Transaction): boolean =>
  state.status !== 'Ongoing' && !isPrepared(state)

/** The id and epoch with which the producer continues. */
export const holderOf = ({ producerId, producerEpoch, nextProducerId }: Transaction): Producer =>
  nextProducerId < 0
    ? { producerId, producerEpoch }
    : { producerId: nextProducerId, producerEpoch: 0 }

/** The partitions of a transaction as a list. */
export const topicsOf = ({ partitions }: Transaction): TopicPartitions[] =>
  Array.from(partitions, ([topic, indexes]) => ({ topic, partitions: [...indexes] }))

/** Whether two instances have the same id and epoch. */
export const isSame = (a: Producer, b: Producer): boolean =>
  a.producerId === b.producerId && a.producerEpoch === b.producerEpoch

/** Whether `producer` missed the response that told it the current epoch. */
const isOneBehind = (state: Transaction, producer: Producer, { epochMax }: Context): boolean =>
  state.previousProducerId >= 0 &&
  producer.producerId === state.previousProducerId &&
  producer.producerEpoch === (state.producerEpoch === 0 ? epochMax : state.producerEpoch - 1)

const mismatch = (state: Transaction | undefined, { producerId }: Producer): number =>
  producerId === state?.producerId ? PRODUCER_FENCED : INVALID_PRODUCER_ID_MAPPING

/** Whether all of `topics` are part of the transaction. */
export const includes = (
  { partitions }: Transaction,
  topics: readonly TopicPartitions[],
): boolean =>
  topics.every((one) => one.partitions.every((index) => partitions.get(one.topic)?.has(index)))

/**
 * Starts a new instance of the producer. `current` is set if a live one asks for a new epoch. An
 * open transaction is aborted first, and the caller repeats the request once that is complete.
 */
export function init(
  state: Transaction | undefined,
  { timeoutMs, current }: { readonly timeoutMs: number; readonly current: Producer | null },
  context: Context,
): Step {
  if (state !== undefined && isPrepared(state)) return CONCURRENT_TRANSACTIONS
  const updatedMs = Math.max(context.nowMs, state?.updatedMs ?? 0)
  if (state !== undefined && current !== null && !isSame(state, current)) {
    if (!isOneBehind(state, current, context)) return PRODUCER_FENCED
    return { ...state, status: 'Empty', timeoutMs, updatedMs }
  }
  if (state?.status === 'Ongoing') return fence(state, current !== null, context)
  const isNewId = state === undefined || state.producerEpoch >= context.epochMax
  if (isNewId && context.freshId < 0) return 'needs id'
  return {
    status: 'Empty',
    producerId: isNewId ? context.freshId : state.producerId,
    producerEpoch: isNewId ? 0 : state.producerEpoch + 1,
    previousProducerId: current === null ? -1 : (state?.producerId ?? -1),
    nextProducerId: -1,
    timeoutMs,
    partitions: NO_PARTITIONS,
    startedMs: -1,
    updatedMs,
    version: 0,
  }
}

/** Adds partitions to the producer's transaction, and begins one if none is open. */
export function add(
  state: Transaction | undefined,
  request: Producer & { readonly topics: readonly TopicPartitions[]; readonly version: number },
  { nowMs }: Context,
): Step {
  if (state === undefined || !isSame(holderOf(state), request)) return mismatch(state, request)
  if (isPrepared(state)) return CONCURRENT_TRANSACTIONS
  const isOpen = state.status === 'Ongoing'
  if (isOpen && includes(state, request.topics)) return state
  const partitions = new Map(state.partitions)
  for (const [topic, lists] of Map.groupBy(request.topics, (one) => one.topic)) {
    const all = [...(partitions.get(topic) ?? []), ...lists.flatMap((one) => one.partitions)]
    if (all.length > 0) partitions.set(topic, new Set(all))
  }
  return {
    ...state,
    status: 'Ongoing',
    previousProducerId: -1,
    partitions,
    startedMs: isOpen ? state.startedMs : nowMs,
    updatedMs: Math.max(nowMs, state.updatedMs),
    version: request.version,
  }
}

/** Checks that the producer's transaction is open. The caller looks for its partitions in it. */
export function verify(state: Transaction | undefined, producer: Producer): Step {
  if (state === undefined || !isSame(state, producer)) return mismatch(state, producer)
  if (isPrepared(state)) return CONCURRENT_TRANSACTIONS
  return state.status === 'Ongoing' ? state : ErrorCode.TRANSACTION_ABORTABLE
}

/** Decides the outcome of the producer's transaction. */
export function end(
  state: Transaction | undefined,
  request: Producer & { readonly commit: boolean; readonly version: number },
  context: Context,
): Step {
  if (state === undefined) return INVALID_PRODUCER_ID_MAPPING
  const { commit, version } = request
  const { status } = state
  const isCommitted = status === 'PrepareCommit' || status === 'CompleteCommit'
  const repeated = isCommitted === commit ? state : INVALID_TXN_STATE
  if (!isSame(holderOf(state), request)) {
    // Flink repeats a commit after a restart, perhaps in the older protocol.
    const mayRepeat = status !== 'Empty' && (version >= 2 || isCommitted)
    return mayRepeat && isOneBehind(state, request, context) ? repeated : mismatch(state, request)
  }
  if (status === 'Ongoing') return decide(state, commit, version, context)
  if (version < 2) return status === 'Empty' ? INVALID_TXN_STATE : repeated
  if (isPrepared(state)) return CONCURRENT_TRANSACTIONS
  // The producer cannot know whether a failed write began a transaction. The new epoch fences it.
  if (commit) return INVALID_TXN_STATE
  return decide({ ...state, startedMs: context.nowMs }, false, version, context)
}

/** Aborts a transaction that has timed out. A producer of version 2 may abort too and continue. */
export const timeOut = (state: Transaction, context: Context): Step =>
  fence(state, state.version >= 2, context)

/** Fences a producer whose records a partition aborts, so that it cannot commit the others. */
export function revoke(state: Transaction | undefined, producer: Producer, context: Context): Step {
  if (state === undefined || !isSame(state, producer) || isPrepared(state)) return ErrorCode.NONE
  if (state.status === 'Ongoing') return timeOut(state, context)
  return init(state, { timeoutMs: state.timeoutMs, current: null }, context)
}

function fence(state: Transaction, mayContinue: boolean, context: Context): Step {
  assert(state.status === 'Ongoing', 'Only an open transaction is fenced')
  const next = decide(state, false, 2, context)
  return mayContinue || typeof next !== 'object' ? next : { ...next, previousProducerId: -1 }
}

function decide(state: Transaction, commit: boolean, version: number, context: Context): Step {
  const bumps = version >= 2
  const isExhausted = bumps && state.producerEpoch >= context.epochMax
  if (isExhausted && context.freshId < 0) return 'needs id'
  return {
    ...state,
    status: commit ? 'PrepareCommit' : 'PrepareAbort',
    producerEpoch: state.producerEpoch + Number(bumps),
    previousProducerId: bumps ? state.producerId : -1,
    nextProducerId: isExhausted ? context.freshId : -1,
    updatedMs: Math.max(context.nowMs, state.updatedMs + 1),
    version,
  }
}

/** Ends a transaction whose markers are all written. */
export function complete(state: Transaction): Transaction {
  assert(isPrepared(state), 'Only a decided transaction completes')
  return {
    ...state,
    ...holderOf(state),
    status: state.status === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
    nextProducerId: -1,
    partitions: NO_PARTITIONS,
  }
}
