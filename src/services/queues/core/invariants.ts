// These rules hold for each change of a record. The window asserts them, so a fault halts the
// broker before a job is lost or has two owners.
//
//   1. A record that is done stays done.
//   2. A discarded record only waits for its dead letter.
//   3. A record has one holder, and only while it is acquired.
//   4. Only an acquired record can be accepted.
//   5. Each delivery counts once. Only the end of a lock can take one back.
import { assert } from '../../../base/assert.ts'
import { isFinal, type Mark } from './spans.ts'

/** Asserts that `after` may follow `before`. */
export function checkChange(before: Mark, after: Mark): void {
  if (after === before) return
  const [wasHeld, isHeld] = [before.state === 'acquired', after.state === 'acquired']
  const counted = after.deliveries - before.deliveries
  assert(!isFinal(before) || after.state === before.state, 'A record that is done stays done')
  assert(
    before.state !== 'archiving' || after.state === 'archiving' || after.state === 'archived',
    'A discarded record is not delivered',
  )
  assert(isHeld || after.holder === '', 'Only an acquired record has a holder')
  assert(!isHeld || !wasHeld || after.holder === before.holder, 'A lock keeps its holder')
  assert(
    after.state !== 'acknowledged' || wasHeld || isFinal(before),
    'Only an acquired record is accepted',
  )
  if (isHeld) assert(counted === Number(!wasHeld), 'A delivery counts once')
  else if (!isFinal(after)) {
    assert(counted === 0 || (wasHeld && counted === -1), 'Only a lock takes a delivery back')
  }
}
