// The call between brokers for `tier adopt`. adoption.ts has both sides, and loads on first use.
import type { Adopted } from '../../cluster/decide/history.ts'
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Field } from '../../wire/schema.ts'

/** A leader's finding on one partition. Its text is empty if the archive is the log's own. */
export interface Comparison extends Adopted {
  readonly isConflict: boolean
  readonly text: string
  /**
   * The first offset at which the bucket's records take the place of deleted, unproven ones, or -1.
   * `stable` is the start of the transactions that are open there.
   */
  readonly replacedFrom: number
  readonly stable: number
}

const COMPARISON: readonly Field[] = [
  ['topicId', 'uuid'],
  ['index', 'int32'],
  ['epoch', 'int32'],
  ['isConflict', 'bool'],
  ['text', 'string'],
  ['replacedFrom', 'int64', { tag: 0, default: -1 }],
  ['stable', 'int64', { tag: 1, default: -1 }],
]

/** Compares a broker's partitions with their archives. `ahead` names the stores that are. */
export const COMPARE_WITH_BUCKET: PeerMethod<
  { readonly ahead: readonly string[] },
  { readonly partitions: readonly Comparison[] }
> = peerMethod(
  ['CompareWithBucket', 220, 'forward'],
  [['ahead', '[]string']],
  [['partitions', '[]struct', { fields: COMPARISON }]],
)
