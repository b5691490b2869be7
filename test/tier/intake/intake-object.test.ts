// The intake format round-trips and detects corruption.
import { describe, expect, it } from 'vitest'
import { FormatError } from '../../../src/base/errors.ts'
import { decodeIntake, encodeIntake } from '../../../src/tier/intake/intake-object.ts'
import { decodeReceipts, encodeReceipts } from '../../../src/tier/intake/receipt.ts'
import { crypto, makeBatch } from '../../log/batches.ts'
import { ORDERS } from '../support.ts'

const intake = {
  topicId: ORDERS.topicId,
  madeMs: 1_700_000_000_123,
  requests: [[0, 300], [7], []].map((partitions) =>
    partitions.map((partition) => ({
      partition,
      bytes: makeBatch({ base: partition, producerId: 5, sequence: 0 }),
    })),
  ),
}

describe('decodeIntake()', () => {
  it('round-trips', () => {
    expect(decodeIntake(crypto, encodeIntake(crypto, intake))).toEqual(intake)
  })

  it('rejects any flipped bit or wrong length', () => {
    const bytes = encodeIntake(crypto, intake)
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const wrong = Uint8Array.from(bytes)
      wrong[bit >> 3] = (wrong[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      expect(() => decodeIntake(crypto, wrong)).toThrow()
    }
    for (let end = 0; end < bytes.length; end++) {
      expect(() => decodeIntake(crypto, bytes.subarray(0, end))).toThrow(FormatError)
    }
  })
})

describe('decodeReceipts()', () => {
  it('round-trips and rejects malformed input', () => {
    const range = { partition: 1, baseOffset: 5, endOffset: 9 }
    const receipts = [
      { state: 'committed', partitions: [range] },
      { state: 'rejected', why: 'It is too large', code: 10 },
      { state: 'pending' },
    ] as const
    expect(decodeReceipts(encodeReceipts(receipts))).toEqual(receipts)
    for (const one of ['', '1', 'null', '{}', '{"state":"committed","partitions":[{}]}']) {
      for (const text of [one, `{"requests":${one}}`, `{"requests":[${one || '{'}]}`]) {
        expect(() => decodeReceipts(new TextEncoder().encode(text)), text).toThrow(FormatError)
      }
    }
  })
})
