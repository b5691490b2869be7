// Tests which adjacent segments are selected for merging.
import { describe, expect, it } from 'vitest'
import type { SegmentEntry } from '../../../src/tier/manifest/entry.ts'
import { planMerge as plan, type MergePlan } from '../../../src/tier/upload/merger.ts'
import { entryAt } from '../support.ts'

const rows = (count: number, offsets: number, from = 0) =>
  Array.from({ length: count }, (_, i) => entryAt(from + i * offsets, offsets))

const DAY_MS = 86_400_000
const FOR_EVER = {
  retentionMs: -1,
  retentionBytes: -1,
  segmentMs: 7 * DAY_MS,
  segmentBytes: 2 ** 30,
}
const planMerge = (entries: readonly SegmentEntry[], settings = {}): MergePlan | null =>
  plan(entries, { ...FOR_EVER, ...settings })

describe('planMerge()', () => {
  it.each([
    [7 * DAY_MS, 7 * DAY_MS, 8.75],
    [30 * DAY_MS, DAY_MS, 31],
  ])('lets a quiet topic expire after %i ms', (retentionMs, segmentMs, daysMax) => {
    let entries: SegmentEntry[] = []
    let merges = 0
    for (let hour = 0; hour < 100 * 24; hour++) {
      const nowMs = hour * 3_600_000
      entries.push(entryAt(hour, 1, { minTimestamp: nowMs, dataLength: 100 }))
      entries = entries.filter(({ maxTimestamp }) => nowMs - maxTimestamp <= retentionMs)
      const { from = 0, to = 0 } = planMerge(entries, { retentionMs, segmentMs }) ?? {}
      const [first] = entries.slice(from, to)
      if (first === undefined) continue
      const { end, maxTimestamp } = entries[to - 1] ?? first
      entries.splice(from, to - from, { ...first, end, maxTimestamp })
      merges++
      expect((nowMs - (entries[0]?.minTimestamp ?? 0)) / DAY_MS).toBeLessThanOrEqual(daysMax)
    }
    expect(merges).toBeGreaterThan(100)
  })

  it('keeps a merged segment within a quarter of retention.bytes', () => {
    expect(planMerge(rows(20, 10), { retentionBytes: 40_000 })).toEqual({ from: 0, to: 10 })
    expect(planMerge(rows(20, 10), { retentionBytes: 20_000 })).toBeNull()
  })

  it('takes eight or more small neighbours', () => {
    expect(planMerge(rows(7, 10))).toBeNull()
    expect(planMerge(rows(9, 10))).toEqual({ from: 0, to: 9 })
  })

  it('never merges an offset gap', () => {
    const gap = entryAt(70, 1_000_000_000, { recordCount: 0 })
    const behind = rows(8, 10, gap.end)
    expect(planMerge([...rows(7, 10), gap, ...behind.slice(1)])).toBeNull()
    expect(planMerge([...rows(7, 10), gap, ...behind])).toEqual({ from: 8, to: 16 })
  })

  it('respects the maximum offset range of a segment', () => {
    const wide = 2 ** 31 / 16
    expect(planMerge(rows(40, wide))).toEqual({ from: 0, to: 15 })
    expect(planMerge(rows(40, 2 ** 31 / 4))).toBeNull()
  })
})
