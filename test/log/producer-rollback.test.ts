// Tests the producer state that a log gets when it starts inside a transaction.
import { expect, test } from 'vitest'
import { Reader } from '../../src/base/reader.ts'
import { offset } from '../../src/base/units.ts'
import { snapshotBelow } from '../../src/log/state/producer-rollback.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../../src/log/state/producer-snapshot.ts'
import { Producers } from '../../src/log/state/producers.ts'

const batch = { baseSequence: 0, lastOffsetDelta: 0, transactional: true, maxTimestamp: 0 }

test('snapshotBelow() accepts the retry of a marker that it has rolled back', () => {
  const current = new Producers(UNLIMITED_PRODUCERS)
  const marker = { producerId: 1, producerEpoch: 5, commit: true, coordinatorEpoch: 0 }
  current.update({ ...batch, producerId: 1, producerEpoch: 4 }, offset(0), 0)
  current.complete(marker, offset(9), 0, 0)
  const bytes = snapshotBelow(current, { end: offset(5), spanning: current.parts.open.spans })
  const below = decodeProducers(new Reader(bytes), UNLIMITED_PRODUCERS)
  expect(below.firstUnstable(offset(100))).toBe(0)
  expect(below.checkMarker(marker, 2)).toBe(0)
})

test('Producers.adoptNewer() takes over no transaction that it does not track', () => {
  const repaired = new Producers(UNLIMITED_PRODUCERS)
  repaired.update({ ...batch, producerId: 1, producerEpoch: 0 }, offset(0), 0)
  const current = new Producers(UNLIMITED_PRODUCERS)
  expect(current.adoptNewer(repaired)).toBe(true)
  expect(current.describe()).toMatchObject([{ producerId: 1, transactionStart: -1 }])
})
