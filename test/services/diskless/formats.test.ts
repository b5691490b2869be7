// The stored forms of placeholders and packs, and the segment that the archive gets in their place.
import { expect, test } from 'vitest'
import { concatBytes, hex } from '../../../src/base/bytes.ts'
import { leaderEpoch, offset } from '../../../src/base/units.ts'
import { checkBatch } from '../../../src/log/segment/batch-check.ts'
import { readRange, sealTrailer } from '../../../src/log/segment/sealed-segment.ts'
import { SegmentBuilder } from '../../../src/log/segment/segment-builder.ts'
import { verifySegment } from '../../../src/log/segment/segment-verify.ts'
import { AbortedList } from '../../../src/log/state/aborted.ts'
import { PartitionState } from '../../../src/log/state/partition-state.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import * as header from '../../../src/record/header.ts'
import { placeholderOf } from '../../../src/record/placeholder.ts'
import { expand } from '../../../src/services/diskless/core/expand.ts'
import { expandedFile } from '../../../src/services/diskless/core/expanded-file.ts'
import {
  encodePack,
  isWholePack,
  packKey,
  type PackSource,
} from '../../../src/services/diskless/core/pack.ts'
import { SplicedFile } from '../../../src/tier/upload/spliced-file.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'

const { crypto } = TOOLS
const PLACE = { era: 7, nonce: 'f123456789abcdef', isEncrypted: false, isSuccessor: false }
const READING = { topicId: '' }

/** Packs the batches. A read below position `lostTo` fails. */
function packed(batches: readonly Uint8Array[], lostTo = 0) {
  const sections = batches.map((batch) => batch.subarray(header.HEADER_BYTES))
  const pack = encodePack(crypto, sections)
  let position = 8
  const placeholders = batches.map((batch) => {
    const placeholder = placeholderOf(batch, { ...PLACE, position })
    position += batch.length - header.HEADER_BYTES
    return placeholder
  })
  const read: PackSource['read'] = ({ from, to }) =>
    from < lostTo
      ? Promise.reject(new Error('collected'))
      : Promise.resolve(pack.subarray(from, to))
  return { pack, placeholders, stored: concatBytes(placeholders), packs: { has: () => true, read } }
}

function sealed(batches: readonly Uint8Array[]): SplicedFile {
  const builder = new SegmentBuilder(header.baseOffset(batches[0] as Uint8Array, 0), crypto)
  const [state, aborted] = [new PartitionState(1000), new AbortedList()]
  for (const batch of batches) {
    builder.append(batch, 0, batch.length)
    state.apply(batch, 0, batch.length, 0, aborted)
  }
  return new SplicedFile('segment', [
    ...batches,
    sealTrailer(crypto, { producers: state.producers, lineage: state.lineage, builder, aborted }),
  ])
}

test('a placeholder and a pack keep their bytes', () => {
  const { pack, stored } = packed([encodeBatch([{ key: 'k', value: 'v' }], 1000)])
  expect([hex(stored.subarray(0, 43)), hex(stored.subarray(43)), hex(pack), packKey(2, PLACE)])
    .toMatchInlineSnapshot(`
    [
      "00000000000000000000004affffffff029b37010a00070000000000000000000003e800000000000003e8",
      "ffffffffffffffffffffffffffff000000010000000007f123456789abcdef0000000800000009cfd0522f",
      "5354504b0000000110000000026b027600b6a9d3e9",
      "packs/00002/0000000007-f123456789abcdef.pack",
    ]
  `)
})

test.each(CODECS)('expand() gives a %s batch the stamps of its placeholder', async (codec) => {
  const batch = encodeBatch([{ key: 'k', value: 'v'.repeat(300) }], 1000, { codec })
  const { stored, packs } = packed([batch])
  for (const bytes of [batch, stored]) {
    header.stamp(bytes, 0, { baseOffset: offset(2 ** 40), leaderEpoch: leaderEpoch(3) })
    header.setLogAppendTime(bytes, 0, 5000)
  }
  expect(hex(await expand(packs, stored, READING))).toBe(hex(batch))
})

test('each damaged byte of a pointer or a pack is noticed', async () => {
  const { pack, stored, packs } = packed([encodeBatch([{ key: 'k', value: 'v' }], 1000)])
  const flipped = (bytes: Uint8Array, at: number) => bytes.with(at, (bytes[at] as number) ^ 16)
  for (let at = header.Field.crc; at < stored.length; at++)
    await expect(expand(packs, flipped(stored, at), READING)).rejects.toThrow('damaged')
  expect(isWholePack(crypto, pack)).toBe(true)
  for (const at of pack.keys()) expect(isWholePack(crypto, flipped(pack, at))).toBe(false)
})

test.each([
  { count: 4000, bytes: 3, step: 1 },
  { count: 60, bytes: 300_000, step: 1 },
  { count: 4, bytes: 100, step: 2 ** 29 - 1 },
])('expandedFile() equals the plain segment, also after collected packs: %o', async (shape) => {
  const { count, bytes, step } = shape
  const batches = Array.from({ length: count }, (_, i) => {
    const options = { baseOffset: 2 ** 31 + i * step, lastOffsetDelta: step - 1, leaderEpoch: 0 }
    return encodeBatch([{ key: `${i}`, value: 'v'.repeat(bytes) }], 1000 + i, options)
  })
  const { placeholders, packs } = packed(batches, 9)
  const mixed = sealed(
    placeholders.map((one, i) => (i % 7 === 2 ? (batches[i] as Uint8Array) : one)),
  )
  expect(await verifySegment(crypto, mixed)).toEqual([])
  const from = offset(2 ** 31 + step)
  const real = await expandedFile({ crypto, packs }, mixed, { ...READING, from })
  const plain = sealed(batches.slice(1))
  const size = await plain.size()
  expect(await real.size()).toBe(size)
  for (let at = 0; at < size; at += 1 << 20) {
    const read = (file: typeof real) => readRange(file, at, Math.min(1 << 20, size - at))
    expect(Buffer.compare(await read(real), await read(plain))).toBe(0)
  }
})

test('checkBatch() accepts the unused attribute bits, as a produce request does', () => {
  const batch = encodeBatch([{ key: 'k', value: 'v' }], 1000, { leaderEpoch: 0 })
  batch.set([0xff, 0x80], header.Field.attributes)
  header.putInt32(batch, header.Field.crc, crypto.crc32c(batch.subarray(header.Field.attributes)))
  const first = { nextOffset: offset(0), epoch: leaderEpoch(0), gaps: false, offsetLimit: 1 }
  expect(checkBatch(crypto, batch, 0, batch.length, first, 1000)).toBe(batch.length)
})
