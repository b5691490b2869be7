// Tests the search for the transactions that span an offset, which a new replica's seed needs.
import { expect, test } from 'vitest'
import { isClosed } from '../../src/base/errors.ts'
import { offset } from '../../src/base/units.ts'
import { readSpanning } from '../../src/log/truncation/spanning.ts'
import { makeBatch, makeMarker } from './batches.ts'
import { LogFixture, TINY } from './fixture.ts'

/** A committed transaction begins in a sealed segment, and ends in one that has a sidecar. */
async function committed(): Promise<LogFixture> {
  const bed = await LogFixture.fresh()
  const log = bed.at(0)
  bed.startEpoch(0)
  const producer = { base: 0, producerId: 1, producerEpoch: 0 }
  log.append(makeBatch({ ...producer, attributes: 0x10, sequence: 0 }), bed.clock.wallMs())
  log.roll()
  log.append(makeBatch({ base: 0 }), bed.clock.wallMs())
  log.append(makeMarker({ ...producer, commit: true, coordinatorEpoch: 0 }), bed.clock.wallMs())
  await bed.close()
  bed.clock.kill()
  return LogFixture.open({ scheduler: bed.scheduler, disk: bed.disk }, bed.models, TINY, true)
}

test('readSpanning() does not take an evicted segment for one without transactions', async () => {
  for (let delayMs = 0; delayMs < 30; delayMs += 0.5) {
    const bed = await committed()
    const log = bed.at(0)
    // Memory forgets a transaction once it is stable.
    expect(log.state.producers.firstUnstable(log.nextOffset)).toBe(null)
    const evicting = log.dropArchivedBelow(offset(1))
    await bed.scheduler.advance(delayMs)
    const read = (): Promise<unknown> => readSpanning(log, offset(2))
    // A failure is repeated, but an empty answer would count.
    const reading = read().catch((error: unknown) => (isClosed(error) ? read() : error))
    expect(await bed.run(reading)).toMatchObject([{ producerId: 1, firstOffset: 0 }])
    await bed.run(evicting)
    bed.clock.kill()
  }
})
