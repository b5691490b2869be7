// The calls with which a broker forwards a gateway's operation to the leader of a partition or the
// coordinator of a group. Durations travel instead of deadlines, because clocks differ.
import { peerMethod } from '../../peer/methods.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Appended, GroupOffset, ReadRequest } from '../../ports/upstream.ts'
import type { Field } from '../../wire/schema.ts'
import type { Target } from './router.ts'

interface Range {
  readonly start: number
  readonly end: number
}

const TARGET: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partition', 'int32'],
]
const RANGE: readonly Field[] = [
  ['start', 'int64'],
  ['end', 'int64'],
]
const OFFSET: readonly Field[] = [
  ['topic', 'string'],
  ['partition', 'int32'],
  ['offset', 'int64'],
  ['metadata', 'string'],
]

/** Forwards `Upstream.append`. */
export const APPEND: PeerMethod<Target & { readonly batch: Uint8Array }, Appended> = peerMethod(
  'ForwardAppend',
  [...TARGET, ['batch', 'bytes']],
  [
    ['baseOffset', 'int64'],
    ['endOffset', 'int64'],
    ['isDuplicate', 'bool'],
  ],
)

/** Forwards `Upstream.read`. */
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

/** Forwards `Upstream.bounds`. `localStart` is 0 if all records are on the leader's disk. */
export const BOUNDS: PeerMethod<Target, Range & { readonly localStart: number }> = peerMethod(
  'ForwardBounds',
  TARGET,
  [...RANGE, ['localStart', 'int64']],
)

/** Forwards `Upstream.offsetAt`. */
export const OFFSET_AT: PeerMethod<
  Target & { readonly timestampMs: number; readonly leftMs: number },
  { readonly offset: number }
> = peerMethod(
  'ForwardOffsetAt',
  [...TARGET, ['timestampMs', 'float64'], ['leftMs', 'float64']],
  [['offset', 'int64']],
)

/** Reads a group's committed offsets. */
export const GROUP_OFFSETS: PeerMethod<
  { readonly group: string; readonly topic: string | null },
  { readonly offsets: readonly GroupOffset[] }
> = peerMethod(
  'ForwardGroupOffsets',
  [
    ['group', 'string'],
    ['topic', 'string', { nullFrom: 0 }],
  ],
  [['offsets', '[]struct', { fields: OFFSET }]],
)

/** Forwards `Upstream.commitOffsets`. */
export const COMMIT_OFFSETS: PeerMethod<
  { readonly group: string; readonly offsets: readonly GroupOffset[] },
  object
> = peerMethod(
  'ForwardCommitOffsets',
  [
    ['group', 'string'],
    ['offsets', '[]struct', { fields: OFFSET }],
  ],
  [],
)
