// The format of a moment, and the objects in a store.
import { expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { hex } from '../../../src/base/bytes.ts'
import { FormatError } from '../../../src/base/errors.ts'
import { Reader } from '../../../src/base/reader.ts'
import {
  copyMoments,
  decodeMoment,
  encodeMoment,
  listMoments,
  putMoment,
  readMoment,
} from '../../../src/services/restore/core/moments.ts'
import type { Moment } from '../../../src/services/restore/core/moments.ts'
import { crypto } from '../../log/batches.ts'

const MOMENT: Moment = {
  atMs: 1_700_000_000_000,
  generation: 2,
  topics: [
    {
      id: '01020304-0506-0708-090a-0b0c0d0e0f10',
      name: 'orders',
      positions: [
        { epoch: 7, start: 1, stable: 3e9, end: 3e9 + 5, isTransactional: true, isCopied: true },
        { epoch: 0, start: 0, stable: 0, end: 0, isTransactional: false, isCopied: false },
      ],
    },
  ],
  groups: [
    { key: Uint8Array.of(1), value: Uint8Array.of(2, 3) },
    { key: Uint8Array.of(4), value: null },
  ],
}
const BYTES = encodeMoment(crypto, MOMENT)

test('A moment has fixed bytes, and decodes to itself', () => {
  expect(hex(BYTES)).toBe(
    '53544d4d000100000000004d0000018bcfe5680002010102030405060708090a0b0c0d0e0f10' +
      '066f726465727302070180bcc1960b85bcc1960b030000000000020101030203010400485dcf3a',
  )
  expect(decodeMoment(crypto, BYTES)).toEqual(MOMENT)
})

test('decodeMoment() throws only FormatError for any content with a valid checksum', () => {
  const end = BYTES.length - 4
  for (let at = 12; at < end; at++) {
    for (const value of [0, 0x7f, 0xff]) {
      const bytes = Uint8Array.from(BYTES).fill(value, at, at + 1)
      new DataView(bytes.buffer).setUint32(end, crypto.crc32c(bytes.subarray(0, end)))
      try {
        expect(decodeMoment(crypto, bytes).topics.length).toBeLessThan(bytes.length)
      } catch (error) {
        expect(error).toBeInstanceOf(FormatError)
      }
    }
  }
  expect(() =>
    decodeMoment(crypto, Uint8Array.from(BYTES).fill(new Reader(BYTES, 5).uint8() + 1, 5, 6)),
  ).toThrow('newer Stratalog')
})

test('Moments keep their order when the clock goes back, and a damaged one is reported', async () => {
  const ports = { store: openMemoryStore(), crypto }
  const first = await putMoment(ports, MOMENT, undefined)
  const second = await putMoment(ports, { ...MOMENT, atMs: 5 }, first)
  expect(await listMoments(ports.store)).toMatchObject([
    first,
    { key: second.key, isRetimed: true },
  ])
  await ports.store.put(first.key, BYTES.subarray(1))
  const errors: unknown[] = []
  expect(await readMoment(ports, first.key, (error) => errors.push(error))).toBeNull()
  expect(errors).toHaveLength(1)
})

test('copyMoments() adds the new moments and drops those that the source has thinned out', async () => {
  const [ports, to] = [{ store: openMemoryStore(), crypto }, openMemoryStore()]
  const first = await putMoment(ports, MOMENT, undefined)
  await copyMoments(ports.store, to)
  const second = await putMoment(ports, MOMENT, first)
  await ports.store.delete([first.key])
  await copyMoments(ports.store, to)
  expect(await listMoments(to)).toEqual([second])
})
