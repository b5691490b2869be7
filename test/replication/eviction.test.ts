// Tests reads that are in flight on a local segment when retention removes that segment.
import { afterEach, describe, expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { offset } from '../../src/base/units.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import * as header from '../../src/record/header.ts'
import type { PartitionView } from '../../src/replication/read/partition-view.ts'
import { joined } from '../log/batches.ts'
import { build, plainRecords, RULES } from '../record/support.ts'
import { TierFixture, endBeds } from '../tier/fixture.ts'
import { soleLeader } from './support.ts'

afterEach(endBeds)

/** Timestamps of the records, one per segment. The largest is in the first. */
const TIMES = [900, 100, 200, 300]
/** Delays of the read after the start of the removal. They span the whole removal. */
const DELAYS_MS = Array.from({ length: 100 }, (_, i) => i / 10)
const LIMITS = { maxBytes: 10_000, atLeastOne: true, isolation: 0 } as const

type Removal = (log: PartitionLog) => Promise<void>
const evict: Removal = (log) => log.dropArchivedBelow(offset(2))
const expire: Removal = (log) => log.dropSegmentsBelow(offset(2))

/** Returns a leader's view of an archived log. Its cache is empty, so reads go to the disk. */
async function archivedView(): Promise<{ bed: TierFixture; view: PartitionView }> {
  const rules = { ...RULES, compression: 'producer' as const, beforeMaxMs: 1e15 }
  const first = await TierFixture.fresh()
  const writer = soleLeader(first.harness.store, first.harness.at(0), rules)
  for (const timestampMs of TIMES) {
    writer.append(build(plainRecords(1).map((record) => ({ ...record, timestampMs }))), 9)
    await first.roll()
  }
  await first.step()
  const bed = await first.restarted()
  const { view } = soleLeader(bed.harness.store, bed.harness.at(0), rules, 1)
  view.tier = bed.tier
  await bed.harness.settle()
  return { bed, view }
}

/** Races `read` with `removal` at every delay, and returns the distinct results. */
async function race<T>(removal: Removal, read: (view: PartitionView) => Promise<T>): Promise<T[]> {
  const results = new Set<T>()
  for (const delayMs of DELAYS_MS) {
    const { bed, view } = await archivedView()
    const removing = removal(view.log)
    await bed.pass(delayMs)
    results.add(await bed.run(read(view)))
    await bed.run(removing)
  }
  return [...results].sort()
}

/** Returns the first offset that a fetch from offset 0 delivers, or its error. */
async function fetchFirst(view: PartitionView): Promise<string> {
  const { code, parts, release } = await view.read(offset(0), LIMITS)
  const result = code === 0 ? `offset ${header.baseOffset(joined(parts), 0)}` : `error ${code}`
  release()
  return result
}

const byTime = async (view: PartitionView): Promise<number | undefined> =>
  (await view.findTimestamp(50, 0))?.offset
const newest = async (view: PartitionView): Promise<number | undefined> =>
  (await view.findMaxTimestamp())?.offset

describe('if its segment is evicted', () => {
  test('a fetch continues in the archive', async () => {
    expect(await race(evict, fetchFirst)).toEqual(['offset 0'])
  })

  test('a search by time continues in the archive', async () => {
    expect(await race(evict, byTime)).toEqual([0])
  })

  test('a search for the largest timestamp continues in the archive', async () => {
    expect(await race(evict, newest)).toEqual([0])
  })
})

describe('if its segment expires', () => {
  test('a fetch is out of range', async () => {
    const outOfRange = `error ${ErrorCode.OFFSET_OUT_OF_RANGE}`
    expect(await race(expire, fetchFirst)).toEqual([outOfRange, 'offset 0'])
  })

  test('a search by time finds the first remaining record', async () => {
    expect(await race(expire, byTime)).toEqual([0, 2])
  })

  test('a search for the largest timestamp finds it among the remaining records', async () => {
    expect(await race(expire, newest)).toEqual([0, 3])
  })
})
