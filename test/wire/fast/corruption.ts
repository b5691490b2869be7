// Checks a hand-written decoder against the generic codec on corrupted and truncated messages.
import * as fc from 'fast-check'
import { expect } from 'vitest'
import { FormatError } from '../../../src/base/errors.ts'
import type { Input, Schema } from '../../../src/wire/schema.ts'
import { messageOf } from '../arbitrary.ts'
import { decodeBytes, encodeBytes } from '../support.ts'

/** Asserts that both decoders return the same value or both throw FormatError. */
export async function expectSameOnCorruptInput<T>(
  schema: Schema<T>,
  version: number,
  decodeFast: (bytes: Uint8Array) => T,
): Promise<void> {
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 })
  await fc.assert(
    fc.property(messageOf(schema, version), damage, fc.nat(), (value, edits, cut) => {
      const bytes = encodeBytes(schema, version, value as Input<T>)
      for (const [at, byte] of edits) bytes[at % bytes.length] = byte
      const corrupt = cut % 3 === 0 ? bytes.subarray(0, cut % bytes.length) : bytes
      const expected = attempt(() => decodeBytes(schema, version, corrupt))
      expect(attempt(() => decodeFast(corrupt))).toStrictEqual(expected)
    }),
    { numRuns: 200 },
  )
}

function attempt<T>(decode: () => T): T | typeof FormatError {
  try {
    return decode()
  } catch (error) {
    if (error instanceof FormatError) return FormatError
    throw error
  }
}
