// The calls between transaction coordinators, partition leaders and the brokers that act for a
// gateway. Errors travel as codes in the responses.
import {
  APPENDED,
  IS_PLACEHOLDER,
  TARGET,
  type Staged,
} from '../../../broker/cluster-log/methods.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ProducerMarker } from '../../../log/state/producers.ts'
import type { PeerMethod } from '../../../peer/calls.ts'
import { peerMethod } from '../../../peer/methods.ts'
import type { Appended } from '../../../ports/upstream.ts'
import type { Field } from '../../../wire/schema.ts'
import type { Branch, Producer, TopicPartitions } from '../core/state.ts'

/** A producer with its transactional id. */
export interface Session extends Producer {
  readonly transactionalId: string
}

/** An error code, or 0 and the id and epoch with which the producer continues. */
export interface Continuation extends Producer {
  readonly code: number
}

/** Asks whether partitions are in a transaction. With `adds`, they become part of it. */
export interface Inquiry extends Session {
  readonly adds: boolean
  readonly topics: readonly TopicPartitions[]
}

/** An error code, or partitions of the open transaction. grants.ts explains the `stamp`. */
export interface Membership {
  readonly code: number
  readonly stamp: number
  readonly topics: readonly TopicPartitions[]
}

/** A marker for one partition. */
export interface MarkerWrite extends ProducerMarker, Branch {
  readonly version: number
  /** The `updatedMs` of the decision, or Infinity if no coordinator made it. */
  readonly stamp: number
}

const CODE: Field = ['code', 'int16']
const PRODUCER: readonly Field[] = [
  ['producerId', 'int64'],
  ['producerEpoch', 'int16'],
]
const SESSION: readonly Field[] = [['transactionalId', 'string'], ...PRODUCER]
const TOPIC: readonly Field[] = [
  ['topic', 'string'],
  ['partitions', '[]int32'],
]
const TOPICS: Field = ['topics', '[]struct', { fields: TOPIC }]
const BRANCH: readonly Field[] = [
  ['producerId', 'int64'],
  ['topic', 'string'],
  ['partition', 'int32'],
]
const MARKER: readonly Field[] = [
  ...BRANCH,
  ['producerEpoch', 'int16'],
  ['commit', 'bool'],
  ['coordinatorEpoch', 'int32'],
  ['version', 'int8'],
  ['stamp', 'float64'],
]

/** Forwards `TransactionClient.init`. */
export const INIT: PeerMethod<Session & { readonly timeoutMs: number }, Continuation> = peerMethod(
  ['InitTransactions', 80, 'calls'],
  [...SESSION, ['timeoutMs', 'int32']],
  [CODE, ...PRODUCER],
)

/** Verifies or adds partitions. */
export const INQUIRE: PeerMethod<Inquiry, Membership> = peerMethod(
  ['InquireTransaction', 81, 'calls'],
  [...SESSION, ['adds', 'bool'], TOPICS],
  [CODE, ['stamp', 'float64'], TOPICS],
)

/** Forwards `TransactionClient.append`. */
export const APPEND: PeerMethod<Target & Staged & { readonly transactionalId: string }, Appended> =
  peerMethod(
    ['AppendInTransaction', 82, 'forward'],
    [...TARGET, ['transactionalId', 'string'], ['batch', 'bytes'], IS_PLACEHOLDER],
    APPENDED,
  )

/** Forwards `TransactionClient.end`. */
export const END: PeerMethod<Session & { readonly commit: boolean }, Continuation> = peerMethod(
  ['EndTransaction', 83, 'calls'],
  [...SESSION, ['commit', 'bool']],
  [CODE, ...PRODUCER],
)

/** Writes markers on their leader. Responds with one code for each, once they are durable. */
export const WRITE_MARKERS: PeerMethod<
  { readonly markers: readonly MarkerWrite[] },
  { readonly codes: readonly number[] }
> = peerMethod(
  ['WriteMarkers', 84, 'calls'],
  [['markers', '[]struct', { fields: MARKER }]],
  [['codes', '[]int16']],
)

/** The coordinators' knowledge of some branches. */
export interface Census {
  /** The partitions of `__transaction_state` that were searched. */
  readonly searched: readonly number[]
  /** The positions of the branches that will get a marker. */
  readonly known: readonly number[]
}

/** Searches a broker's coordinators. With `confirms`, each first proves that it still leads. */
export const FIND_BRANCHES: PeerMethod<
  { readonly branches: readonly Branch[]; readonly confirms: boolean },
  Census
> = peerMethod(
  ['FindBranches', 85, 'calls'],
  [
    ['branches', '[]struct', { fields: BRANCH }],
    ['confirms', 'bool'],
  ],
  [
    ['searched', '[]int32'],
    ['known', '[]int32'],
  ],
)

/** Asks whether the branches of a transaction that began `ageMs` ago are whole. */
export interface BranchCheck extends Producer {
  readonly ageMs: number
  readonly branches: readonly Branch[]
}

/** Responds for each branch with 0, TRANSACTION_ABORTABLE if it is not whole, or another error. */
export const CHECK_BRANCHES: PeerMethod<BranchCheck, { readonly codes: readonly number[] }> =
  peerMethod(
    ['CheckBranches', 86, 'calls'],
    [...PRODUCER, ['ageMs', 'float64'], ['branches', '[]struct', { fields: BRANCH }]],
    [['codes', '[]int16']],
  )

/** The branches that a leader is about to abort. */
export interface Revocation {
  readonly branches: readonly (Branch & Producer)[]
}

/** Whether one of the branches belongs to a transaction that has committed. */
export interface Revoked {
  readonly hasCommitted: boolean
}

/** Fences the branches' producers at a broker's coordinators, and aborts their transactions. */
export const REVOKE_BRANCHES: PeerMethod<Revocation, Revoked> = peerMethod(
  ['RevokeBranches', 87, 'calls'],
  [['branches', '[]struct', { fields: [...BRANCH, ['producerEpoch', 'int16']] }]],
  [['hasCommitted', 'bool']],
)
