// Tests that BatchWriter produces the same bytes as buildBatch.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { BatchWriter } from '../../src/record/batch-writer.ts'
import type { BatchOptions } from '../../src/record/builder.ts'
import { NOW, anyRecords, build, tools, utf8 } from './support.ts'

test('BatchWriter matches buildBatch byte for byte, also when reused', async () => {
  const writer = new BatchWriter(tools.crypto)
  const senders = fc.constantFrom<BatchOptions>(
    {},
    { producerId: 2 ** 52 + 5, producerEpoch: 3, baseSequence: 7 },
  )
  await fc.assert(
    fc.property(anyRecords, senders, (records, sender) => {
      writer.reset()
      for (const { timestampMs, key, value, headers = [] } of records) {
        // Embed the value in a larger buffer.
        const bytes = value === null ? null : Uint8Array.of(1, 2, ...value, 3)
        const range = value === null ? { from: 0, end: 0 } : { from: 2, end: 2 + value.length }
        writer.put({ timestampMs, key, bytes, headers, ...range })
      }
      expect(writer.count).toBe(records.length)
      const batch = writer.finish(sender)
      expect(batch).toEqual(build(records, sender))
      expect(writer.size).toBe(batch.length)
    }),
  )
})

test('BatchWriter grows for values larger than its buffer', () => {
  const writer = new BatchWriter(tools.crypto)
  const bytes = new Uint8Array(3_000_000).fill(7)
  const timestampMs = NOW
  const key = utf8('k')
  writer.put({ timestampMs, key, bytes, from: 0, end: bytes.length, headers: [] })
  expect(writer.finish()).toEqual(build([{ timestampMs, key, value: bytes }]))
})
