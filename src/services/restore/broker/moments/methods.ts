// The calls with which the controller records a moment. participant.ts serves them.
import type { PeerMethod } from '../../../../peer/calls.ts'
import { peerMethod } from '../../../../peer/methods.ts'
import type { Position } from '../../core/cut.ts'
import type { Field } from '../../../../wire/schema.ts'

/** A partition, as its leader reports it. */
export interface Report extends Omit<Position, 'isCopied'> {
  readonly topicId: string
  readonly index: number
  /** The stores that archive the partition, with the end that the leader knows in each. */
  readonly archives: readonly { readonly store: string; readonly end: number }[]
}

/** A compacted partition's last stable offset at the cut. */
export interface CompactionLimit {
  readonly topicId: string
  readonly index: number
  readonly stable: number
}

const PARTITION: readonly Field[] = [
  ['topicId', 'uuid'],
  ['index', 'int32'],
  ['stable', 'int64'],
]
const ARCHIVE: readonly Field[] = [
  ['store', 'string'],
  ['end', 'int64'],
]
const REPORT: readonly Field[] = [
  ...PARTITION,
  ['epoch', 'int32'],
  ['start', 'int64'],
  ['end', 'int64'],
  ['isTransactional', 'bool'],
  ['archives', '[]struct', { fields: ARCHIVE }],
]
const TOKEN: Field = ['token', 'float64']
const HELD: Field = ['isHeld', 'bool']

/** Holds a broker's commits, if it knows the coordinators as `epochs` sums them up. */
export const HOLD_COMMITS: PeerMethod<
  { readonly token: number; readonly epochs: number },
  { readonly isHeld: boolean }
> = peerMethod(['HoldCommits', 53, 'calls'], [TOKEN, ['epochs', 'int64']], [HELD])

/** Reports the partitions that a broker leads in an open epoch. */
export const READ_POSITIONS: PeerMethod<object, { readonly reports: readonly Report[] }> =
  peerMethod(['ReadPositions', 54, 'forward'], [], [['reports', '[]struct', { fields: REPORT }]])

/** Ends a hold, and tells whether it has lasted. It also brings the limits of the latest cut. */
export const RELEASE_COMMITS: PeerMethod<
  { readonly token: number; readonly limits: readonly CompactionLimit[] },
  { readonly isHeld: boolean }
> = peerMethod(
  ['ReleaseCommits', 55, 'calls'],
  [TOKEN, ['limits', '[]struct', { fields: PARTITION }]],
  [HELD],
)
