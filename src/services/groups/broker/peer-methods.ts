// The calls that a broker makes to the group coordinators of other brokers. Partitions are those of
// `__consumer_offsets`. coordinators.ts and broker/upstream.ts serve them.
import type { KeyValue } from '../../../coordinator/batches.ts'
import type { PeerMethod } from '../../../peer/calls.ts'
import { peerMethod } from '../../../peer/methods.ts'
import type { GroupOffset } from '../../../ports/upstream.ts'
import type { Field } from '../../../wire/schema.ts'

const recordFields: readonly Field[] = [
  ['key', 'bytes'],
  ['value', 'bytes'],
]
const OFFSET: readonly Field[] = [
  ['topic', 'string'],
  ['partition', 'int32'],
  ['offset', 'int64'],
  ['metadata', 'string'],
]

/** Reads the live records of a partition. They are null unless the broker has loaded it. */
export const READ_GROUPS: PeerMethod<
  { readonly partition: number },
  { readonly records: readonly KeyValue[] | null }
> = peerMethod(
  ['ReadGroups', 50, 'forward'],
  [['partition', 'int32']],
  [['records', '[]struct', { fields: recordFields, nullFrom: 0 }]],
)

/** Responds once the broker has loaded the partitions, or after a second. */
export const AWAIT_GROUPS: PeerMethod<{ readonly partitions: readonly number[] }, object> =
  peerMethod(['AwaitGroups', 51, 'calls'], [['partitions', '[]int32']], [])

/** Reads a group's committed offsets. */
export const GROUP_OFFSETS: PeerMethod<
  { readonly group: string; readonly topic: string | null },
  { readonly offsets: readonly GroupOffset[] }
> = peerMethod(
  ['ForwardGroupOffsets', 64, 'forward'],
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
  ['ForwardCommitOffsets', 65, 'forward'],
  [
    ['group', 'string'],
    ['offsets', '[]struct', { fields: OFFSET }],
  ],
  [],
)
