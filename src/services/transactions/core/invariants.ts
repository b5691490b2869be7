// These rules hold for each change of a transactional id. The shard asserts them before it is
// logged, so a fault in state.ts halts the broker before a marker can tear a transaction.
//
//   1. A decision is final. It leads only to its own completion.
//   2. An open transaction ends only by a decision, and only an open one can commit.
//   3. A transaction loses no partition before its markers are written.
//   4. The epoch of a producer id never falls, and a new id starts at 0.
//   5. The stamp never falls, and rises with each decision.
import { assert } from '../../../base/assert.ts'
import { includes, isIdle, isPrepared, isSame, topicsOf, type Transaction } from './state.ts'

/** Asserts that `after` may follow `before`. */
export function checkChange(before: Transaction | undefined, after: Transaction): void {
  if (before === undefined) return assert(after.status === 'Empty', 'An id starts empty')
  const isComplete = after.status === 'CompleteCommit' || after.status === 'CompleteAbort'
  assert(isPrepared(before) === isComplete, 'A decision completes, and nothing else does')
  assert(
    (before.status === 'PrepareCommit') === (after.status === 'CompleteCommit'),
    'A decision is final',
  )
  if (before.status === 'Ongoing') {
    assert(!isIdle(after), 'An open transaction ends by a decision')
    assert(isPrepared(after) || isSame(before, after), 'An open transaction keeps its producer')
    assert(
      after.partitions === before.partitions || includes(after, topicsOf(before)),
      'A transaction loses no partition',
    )
  } else assert(after.status !== 'PrepareCommit', 'Only an open transaction commits')
  assert(
    after.producerId === before.producerId
      ? after.producerEpoch >= before.producerEpoch
      : after.producerEpoch === 0,
    'An epoch never falls',
  )
  assert(after.updatedMs >= before.updatedMs + Number(isPrepared(after)), 'The stamp rises')
}
