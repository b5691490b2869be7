// The calls that a broker makes to the group coordinators of other brokers. Partitions are those of
// `__consumer_offsets`. coordinators.ts has both sides.
import type { KeyValue } from '../../group/records.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Field } from '../../wire/schema.ts'

const VERSIONS = { key: null, min: 0, max: 0, flexibleFrom: 0 }

const recordFields: readonly Field[] = [
  ['key', 'bytes'],
  ['value', 'bytes'],
]

/** Reads the live records of a partition. They are null unless the broker has loaded it. */
export const READ_GROUPS: PeerMethod<
  { readonly partition: number },
  { readonly records: readonly KeyValue[] | null }
> = {
  key: 50,
  channel: 'forward',
  request: { ...VERSIONS, name: 'ReadGroupsRequest', fields: [['partition', 'int32']] },
  response: {
    ...VERSIONS,
    name: 'ReadGroupsResponse',
    fields: [['records', '[]struct', { fields: recordFields, nullFrom: 0 }]],
  },
}

/** Responds once the broker has loaded the partitions, or after a second. */
export const AWAIT_GROUPS: PeerMethod<{ readonly partitions: readonly number[] }, object> = {
  key: 51,
  request: { ...VERSIONS, name: 'AwaitGroupsRequest', fields: [['partitions', '[]int32']] },
  response: { ...VERSIONS, name: 'AwaitGroupsResponse', fields: [] },
}
