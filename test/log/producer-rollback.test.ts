// Tests the producer state that a log gets when it starts inside a transaction.
import { expect, test } from 'vitest'
import { Reader } from '../../src/base/reader.ts'
import { offset } from '../../src/base/units.ts'
import { snapshotBelow } from '../../src/log/state/producer-rollback.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../../src/log/state/producer-snapshot.ts'
import { Producers } from '../../src/log/state/producers.ts'
import { makeMarker } from './batches.ts'
import { CompactedFixture } from './compaction/fixture.ts'
import { LogFixture, settings } from './fixture.ts'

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

test('A truncation keeps the sequence of a producer whose only local batch is a marker', async () => {
  const bed = await CompactedFixture.fresh(settings())
  const { log, harness } = bed
  const producer = { producerId: 1, producerEpoch: 0 }
  const commit = (coordinatorEpoch: number): void => {
    const time = harness.clock.wallMs()
    log.append(makeMarker({ ...producer, base: 0, time, commit: true, coordinatorEpoch }), time)
  }
  harness.startEpoch(0)
  bed.append([['a', '1']], { ...producer, baseSequence: 0, transactional: true })
  commit(0)
  await bed.roll()
  // A coordinator repeats its marker after a failover.
  commit(1)
  bed.append([['b', '2']])
  await bed.roll()
  await harness.run(log.dropArchivedBelow(offset(2)))
  await harness.run(log.truncate(offset(3), 1))
  expect(log.state.producers.check({ ...batch, ...producer, baseSequence: 1 }, false).code).toBe(0)
})

test('A restart after a truncation of the first local segment keeps the archived producers', async () => {
  const old = await LogFixture.fresh()
  const log = old.at(0)
  old.startEpoch(0)
  for (const producerId of [1, 2]) {
    old.append(0, { producerId })
    log.roll()
  }
  await old.run(log.persist())
  await old.run(log.dropArchivedBelow(offset(1)))
  await old.run(log.truncate(offset(1), 1))
  old.clock.kill()
  old.disk.kill()
  const next = await LogFixture.open({ scheduler: old.scheduler, disk: old.disk }, old.models)
  const retry = { ...batch, producerId: 1, producerEpoch: 0, transactional: false }
  expect(next.at(0).state.producers.check(retry, false).duplicate).toBe(true)
})

test('A truncation keeps the archived batch of a producer that has a local one too', async () => {
  const h = await LogFixture.fresh()
  const log = h.at(0)
  h.startEpoch(0)
  h.append(0, { producerId: 1 })
  log.roll()
  for (const producerId of [1, 2]) h.append(0, { producerId })
  log.roll()
  await h.run(log.persist())
  await h.run(log.dropArchivedBelow(offset(1)))
  await h.run(log.truncate(offset(2), 1))
  const retry = { ...batch, producerId: 1, producerEpoch: 0, transactional: false }
  expect(log.state.producers.check(retry, false)).toMatchObject({ duplicate: true, baseOffset: 0 })
})
