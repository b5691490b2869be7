// The calls with which ClusterLog forwards an operation to the leader of a partition. Durations
// travel instead of deadlines, because clocks differ. Release 0.2.0 ignores tagged fields.
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Appended, ReadRequest, SpanQuery } from '../../ports/upstream.ts'
import type { Field } from '../../wire/schema.ts'
import type { Target } from './partition-lookup.ts'

interface Range {
  readonly start: number
  readonly end: number
}

/** A query. It is `read_committed` unless it says otherwise. */
export interface Query extends Target {
  readonly isUncommitted: boolean
}

const ISOLATION: Field = ['isUncommitted', 'bool', { tag: 0 }]

/** The fields of a `Target`. */
export const TARGET: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partition', 'int32'],
]
const RANGE: readonly Field[] = [
  ['start', 'int64'],
  ['end', 'int64'],
]
/** The fields of an `Appended`. */
export const APPENDED: readonly Field[] = [
  ['baseOffset', 'int64'],
  ['endOffset', 'int64'],
  ['isDuplicate', 'bool'],
]

/** A batch as it is forwarded. A client's bytes must never pass for a placeholder. */
export interface Staged {
  readonly batch: Uint8Array
  readonly isPlaceholder: boolean
}

/** The field of `Staged.isPlaceholder`. */
export const IS_PLACEHOLDER: Field = ['isPlaceholder', 'bool', { tag: 1 }]

/** Forwards `ClusterLog.append`. A `leaderEpoch` of -1 accepts any. */
export const APPEND: PeerMethod<Target & Staged & { readonly leaderEpoch: number }, Appended> =
  peerMethod(
    ['ForwardAppend', 60, 'forward'],
    [
      ...TARGET,
      ['batch', 'bytes'],
      ['leaderEpoch', 'int32', { tag: 0, default: -1 }],
      IS_PLACEHOLDER,
    ],
    APPENDED,
  )

/** The two steps of a read within a zone. A follower must reach the leader's epoch and end. */
export interface ReadStep {
  /** Asks the leader to wait as for a read, and to return its bounds and epoch without records. */
  readonly isProbe: boolean
  /** The result of the probe. With an epoch of -1, only the leader serves the read. */
  readonly leaderEpoch: number
  readonly end: number
}

const LEADER_EPOCH: Field = ['leaderEpoch', 'int32', { tag: 2, default: -1 }]

/** Forwards `ClusterLog.read`. */
export const READ: PeerMethod<
  Query & ReadRequest & ReadStep & { readonly leftMs: number },
  Range & {
    readonly nextOffset: number
    readonly batches: Uint8Array
    readonly leaderEpoch?: number
    readonly abortedStarts?: readonly number[]
  }
> = peerMethod(
  ['ForwardRead', 61, 'forward'],
  [
    ...TARGET,
    ['from', 'int64'],
    ['bytesMax', 'int32'],
    ['waitMs', 'float64'],
    ['leftMs', 'float64'],
    ISOLATION,
    ['isProbe', 'bool', { tag: 1 }],
    LEADER_EPOCH,
    ['end', 'int64', { tag: 3 }],
  ],
  [
    ...RANGE,
    ['nextOffset', 'int64'],
    ['batches', 'bytes'],
    LEADER_EPOCH,
    ['abortedStarts', '[]int64', { tag: 3 }],
  ],
)

/** Forwards `ClusterLog.bounds`. `localStart` is 0 if all records are on the leader's disk. */
export const BOUNDS: PeerMethod<Query, Range & { readonly localStart?: number }> = peerMethod(
  ['ForwardBounds', 62, 'forward'],
  [...TARGET, ISOLATION],
  [...RANGE, ['localStart', 'int64']],
)

const optional = (name: string, tag: number): Field => [name, 'float64', { tag, default: -1 }]

/**
 * Forwards `ClusterLog.offsetAt`, or `spanAt` if `from` is not -1. An older broker takes both for
 * the former, and `to` is then -1.
 */
export const OFFSET_AT: PeerMethod<
  Query & Partial<SpanQuery> & { readonly timestampMs: number; readonly leftMs: number },
  { readonly offset: number; readonly to?: number }
> = peerMethod(
  ['ForwardOffsetAt', 63, 'forward'],
  [
    ...TARGET,
    ['timestampMs', 'float64'],
    ['leftMs', 'float64'],
    ISOLATION,
    optional('from', 1),
    optional('fromMs', 2),
    optional('toMs', 3),
  ],
  [['offset', 'int64'], optional('to', 0)],
)
