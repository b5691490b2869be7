// These rules hold for each decision on keys. The leader asserts them, so a fault halts the broker
// before a condition is judged on a wrong row.
//
//   1. A decision that depends on rows has one for each of its keys.
//   2. The revisions of a key rise: a new row is above each row that the decision has read.
//   3. A live row is the newest of its key, has a value and has not expired.
//   4. A decision writes at most one row for each key, under the revision that it was told.
import { assert } from '../../../base/assert.ts'
import type { Situation } from './decide.ts'
import { expiryOf } from './record.ts'

/** Asserts that a decision which reads `keyCount` keys may rest on `situation`. */
export function checkSituation(situation: Situation, keyCount: number): void {
  const { table, rows, lastRows, revision, nowMs } = situation
  assert(rows.length >= keyCount && lastRows.length === rows.length, 'Each key has been read')
  lastRows.forEach((last, at) => {
    assert(last === null || last.revision < revision, 'The revisions of a key rise')
    const live = last?.value === null ? null : last
    assert(rows[at] === live, 'A live row is the newest of its key, and has a value')
    assert(
      live === null || (expiryOf(live, table.ttlMs) ?? Infinity) > nowMs,
      'An expired row has its tombstone first',
    )
  })
}
