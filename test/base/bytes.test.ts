// Tests that concatBytes preserves order and never shares memory with its input.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { concatBytes } from '../../src/base/bytes.ts'

describe('concatBytes()', () => {
  test('joins views of any length in order', () => {
    const view = fc.uint8Array().map((bytes) => bytes.subarray(1, -1))
    fc.assert(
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
