// The calls that a broker makes to the group coordinators of other brokers. Partitions are those of
// `__consumer_offsets`. coordinators.ts has both sides.
import type { KeyValue } from '../../coordinator/batches.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Field } from '../../wire/schema.ts'

const recordFields: readonly Field[] = [
  ['key', 'bytes'],
  ['value', 'bytes'],
]

/** Reads the live records of a partition. They are null unless the broker has loaded it. */
export const READ_GROUPS: PeerMethod<
  { readonly partition: number },
  { readonly records: readonly KeyValue[] | null }
> = peerMethod(
  'ReadGroups',
  [['partition', 'int32']],
  [['records', '[]struct', { fields: recordFields, nullFrom: 0 }]],
)

/** Responds once the broker has loaded the partitions, or after a second. */
export const AWAIT_GROUPS: PeerMethod<{ readonly partitions: readonly number[] }, object> =
  peerMethod('AwaitGroups', [['partitions', '[]int32']], [])
