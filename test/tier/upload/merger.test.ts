// Tests which adjacent segments are selected for merging.
import { describe, expect, it } from 'vitest'
import { planMerge } from '../../../src/tier/upload/merger.ts'
import { entryAt } from '../support.ts'

const rows = (count: number, offsets: number, from = 0) =>
  Array.from({ length: count }, (_, i) => entryAt(from + i * offsets, offsets))

describe('planMerge()', () => {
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
