// Tests the comparison and the concatenation of bytes.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { concatBytes, equalLongBytes } from '../../src/base/bytes.ts'

test('equalLongBytes() finds a difference at any position, length and alignment', () => {
  for (const from of [0, 1, 4]) {
    for (let length = 1; length < 14; length++) {
      const a = new Uint8Array(length).fill(7)
      const b = new Uint8Array(20).subarray(from, from + length).fill(7)
      expect([equalLongBytes(a, b), equalLongBytes(a.subarray(0, -1), b)]).toEqual([true, false])
      for (const at of a.keys()) expect(equalLongBytes(a.with(at, 8), b)).toBe(false)
    }
  }
})

describe('concatBytes()', () => {
  test('joins views of any length in order', async () => {
    const view = fc.uint8Array().map((bytes) => bytes.subarray(1, -1))
    await fc.assert(
      fc.property(fc.array(view), (parts) => {
        expect([...concatBytes(parts)]).toEqual(parts.flatMap((part) => [...part]))
      }),
    )
  })

  test('returns an empty array for no parts', () => {
    expect(concatBytes([])).toEqual(new Uint8Array(0))
  })

  test('copies a single part into a buffer of exactly its size', () => {
    const source = Uint8Array.of(1, 2, 3, 4)
    const result = concatBytes([source.subarray(1, 3)])
    source.fill(0)
    expect(new Uint8Array(result.buffer)).toEqual(Uint8Array.of(2, 3))
  })
})
