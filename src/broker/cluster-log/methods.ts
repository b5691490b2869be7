// The calls with which ClusterLog forwards an operation to the leader of a partition. Durations
// travel instead of deadlines, because clocks differ.
import { peerMethod } from '../../peer/methods.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Appended, ReadRequest } from '../../ports/upstream.ts'
import type { Field } from '../../wire/schema.ts'
import type { Target } from './partition-lookup.ts'

interface Range {
  readonly start: number
  readonly end: number
}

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

/** Forwards `ClusterLog.append`. */
export const APPEND: PeerMethod<Target & { readonly batch: Uint8Array }, Appended> = peerMethod(
  'ForwardAppend',
  [...TARGET, ['batch', 'bytes']],
  APPENDED,
)

/** Forwards `ClusterLog.read`. */
export const READ: PeerMethod<
  Target & ReadRequest & { readonly leftMs: number },
  Range & { readonly nextOffset: number; readonly batches: Uint8Array }
> = peerMethod(
  'ForwardRead',
  [
    ...TARGET,
    ['from', 'int64'],
    ['bytesMax', 'int32'],
    ['waitMs', 'float64'],
    ['leftMs', 'float64'],
  ],
  [...RANGE, ['nextOffset', 'int64'], ['batches', 'bytes']],
)

/** Forwards `ClusterLog.bounds`. `localStart` is 0 if all records are on the leader's disk. */
export const BOUNDS: PeerMethod<Target, Range & { readonly localStart: number }> = peerMethod(
  'ForwardBounds',
  TARGET,
  [...RANGE, ['localStart', 'int64']],
)

/** Forwards `ClusterLog.offsetAt`. */
export const OFFSET_AT: PeerMethod<
  Target & { readonly timestampMs: number; readonly leftMs: number },
  { readonly offset: number }
> = peerMethod(
  'ForwardOffsetAt',
  [...TARGET, ['timestampMs', 'float64'], ['leftMs', 'float64']],
  [['offset', 'int64']],
)
