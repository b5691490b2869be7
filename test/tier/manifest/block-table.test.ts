import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FormatError } from '../../../src/base/errors.ts'
import { KiB, MiB } from '../../../src/base/units.ts'
import {
  BLOCK_BYTES,
  BLOCK_ROW_BYTES,
  BlockTable,
  BlockTableBuilder,
} from '../../../src/tier/manifest/block-table.ts'

interface Placed {
  readonly position: number
  readonly length: number
  readonly delta: number
  /** Exclusive end of its offsets, counted like `delta`. */
  readonly end: number
  readonly time: number
}

const MIN_TIME = 1_000_000

/** Batch layouts: tiny, about one block, several blocks, and ending on a block boundary. */
const layout = fc
  .array(
    fc.record({
      length: fc.oneof(
        { weight: 4, arbitrary: fc.integer({ min: 61, max: 5 * KiB }) },
        { weight: 3, arbitrary: fc.integer({ min: 300 * KiB, max: 1200 * KiB }) },
        { weight: 2, arbitrary: fc.integer({ min: MiB, max: 5 * MiB }) },
        { weight: 1, arbitrary: fc.constant('border' as const) },
      ),
      offsets: fc.integer({ min: 1, max: 1000 }),
      gap: fc.oneof({ weight: 5, arbitrary: fc.constant(0) }, fc.nat(500)),
      time: fc.oneof(
        { weight: 6, arbitrary: fc.integer({ min: 0, max: 10_000 }) },
        fc.integer({ min: -5_000_000, max: -1 }),
        fc.constantFrom(2 ** 32, 2 ** 47, 2 ** 48 - 2, 2 ** 48 - 1, 2 ** 48, 2 ** 52),
      ),
    }),
    { minLength: 1, maxLength: 40 },
  )
  .map((shapes) => {
    const batches: Placed[] = []
    let position = 0
    let delta = 0
    for (const { length, offsets, gap, time } of shapes) {
      const left = BLOCK_BYTES - (position % BLOCK_BYTES)
      const whole = length === 'border' ? left + (left < 61 ? BLOCK_BYTES : 0) : length
      delta += gap
      batches.push({ position, length: whole, delta, end: delta + offsets, time })
      position += whole
      delta += offsets
    }
    return { batches, dataLength: position }
  })

type Layout = typeof layout extends fc.Arbitrary<infer T> ? T : never

function build({ batches, dataLength }: Layout): BlockTable {
  const builder = new BlockTableBuilder(dataLength, MIN_TIME)
  for (const { position, delta, time } of batches) builder.batch(position, delta, MIN_TIME + time)
  const count = Math.ceil(dataLength / BLOCK_BYTES)
  for (let i = 0; i < count; i++) builder.hash(i, new Uint8Array(32).fill(i + 1))
  return builder.finish()
}

const blockOf = ({ position }: Placed): number => Math.floor(position / BLOCK_BYTES)
const storedTime = (time: number): number => (time >= 2 ** 48 - 1 ? Infinity : Math.max(time, 0))

describe('BlockTable', () => {
  it('has rows that match its batches', async () => {
    await fc.assert(
      fc.property(layout, (input) => {
        const table = build(input)
        expect(table.length).toBe(Math.ceil(input.dataLength / BLOCK_BYTES))
        let delta = 0
        for (let i = 0; i < table.length; i++) {
          const first = input.batches.find((batch) => blockOf(batch) === i)
          const upTo = input.batches.filter((batch) => blockOf(batch) <= i)
          if (first !== undefined) delta = first.delta
          expect(table.startAt(i)).toBe(first?.position ?? -1)
          expect(table.deltaAt(i)).toBe(delta)
          expect(table.timeAt(i)).toBe(Math.max(...upTo.map(({ time }) => storedTime(time))))
          expect(table.hashAt(i)).toEqual(new Uint8Array(16).fill(i + 1))
          const behind = input.batches.find((batch) => blockOf(batch) > i)
          expect(table.startAfter(i, input.dataLength)).toBe(behind?.position ?? input.dataLength)
        }
      }),
      { numRuns: 200 },
    )
  })

  it('floor() leads to the batch of every offset', async () => {
    await fc.assert(
      fc.property(layout, (input) => {
        const table = build(input)
        for (const [at, batch] of input.batches.entries()) {
          // The last block in which a batch begins at or below the offset.
          for (const target of [batch.delta, batch.end - 1]) {
            const below = input.batches.filter(({ delta }) => delta <= target)
            const starts = below.filter(
              (one) => input.batches.find((other) => blockOf(other) === blockOf(one)) === one,
            )
            const block = table.floor(target)
            expect(block).toBe(blockOf(starts.at(-1) ?? batch))
            expect(table.startAt(block)).toBeGreaterThanOrEqual(0)
            expect(table.startAt(block)).toBeLessThanOrEqual(batch.position)
            // The batch must end before the first batch of a later block starts.
            const end = table.startAfter(blockOf(batch), input.dataLength)
            expect(end).toBeGreaterThanOrEqual(batch.position + batch.length)
          }
          if (at === 0) expect(table.floor(batch.delta - 1)).toBe(0)
        }
      }),
      { numRuns: 200 },
    )
  })

  it('firstReaching() leads to the first batch of every time', async () => {
    await fc.assert(
      fc.property(layout, fc.integer({ min: -1000, max: 12_000 }), (input, any) => {
        const table = build(input)
        for (const time of [any, 0, 1, 2 ** 48, ...input.batches.map((batch) => batch.time)]) {
          const first = input.batches.find((batch) => storedTime(batch.time) >= time)
          expect(table.firstReaching(time)).toBe(first === undefined ? -1 : blockOf(first))
        }
      }),
      { numRuns: 200 },
    )
  })

  it('saturates time deltas of 2^48 - 1 ms and more', () => {
    const builder = new BlockTableBuilder(2 * BLOCK_BYTES, -5)
    builder.batch(0, 0, 2 ** 48 - 7)
    builder.batch(BLOCK_BYTES, 1, 2 ** 48 - 6)
    const table = builder.finish()
    expect([table.timeAt(0), table.timeAt(1)]).toEqual([2 ** 48 - 2, Infinity])
    expect(table.firstReaching(Number.MAX_SAFE_INTEGER)).toBe(1)
  })

  it('of no data has no rows', () => {
    const table = new BlockTableBuilder(0, 0).finish()
    expect(table.length).toBe(0)
    expect(table.firstReaching(0)).toBe(-1)
  })

  it('refuses rows that are cut short', async () => {
    await fc.assert(
      fc.property(fc.nat(300), (size) => {
        const make = (): BlockTable => new BlockTable(new Uint8Array(size))
        if (size % BLOCK_ROW_BYTES === 0) expect(make().length).toBe(size / BLOCK_ROW_BYTES)
        else expect(make).toThrow(FormatError)
      }),
    )
  })
})
