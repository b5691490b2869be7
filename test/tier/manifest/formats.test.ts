// The bytes of heads, pages and entries: round trip, golden, hostile.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FormatError, OperatingError } from '../../../src/base/errors.ts'
import { Reader } from '../../../src/base/reader.ts'
import { Writer } from '../../../src/base/writer.ts'
import { BLOCK_ROW_BYTES } from '../../../src/tier/manifest/block-table.ts'
import {
  decodeEntry,
  encodeEntry,
  entryBytesMax,
  keptBytesMin,
} from '../../../src/tier/manifest/entry.ts'
import { decodeHead, encodeHead, HEAD_BYTES_MAX } from '../../../src/tier/manifest/head.ts'
import { Page, encodePage, pageHash } from '../../../src/tier/manifest/page.ts'
import { crypto, flipped } from '../../log/batches.ts'
import { anyManifest, entryRun } from './arbitrary.ts'
import { goldenBytes, goldenEntries, goldenManifest } from './golden.ts'

/** The error thrown by decoding `bytes`, or null. */
function decodeError(read: (bytes: Uint8Array) => unknown, bytes: Uint8Array): Error | null {
  try {
    read(bytes)
  } catch (error) {
    if (error instanceof FormatError || error instanceof OperatingError) return error
    throw error
  }
  return null
}

/** `bytes` with the trailing CRC recomputed. */
function withFixedCrc(bytes: Uint8Array): Uint8Array {
  const at = bytes.length - 4
  new DataView(bytes.buffer).setUint32(at, crypto.crc32c(bytes.subarray(0, at)))
  return bytes
}

const readHead = (bytes: Uint8Array): unknown => decodeHead(crypto, bytes)
const readPage = (bytes: Uint8Array): unknown => Page.open(crypto, bytes)

describe('encodeEntry()', () => {
  it('is read back by decodeEntry(), and takes no more than entryBytesMax()', async () => {
    await fc.assert(
      fc.property(entryRun(12_345, 1), (entries) => {
        for (const entry of entries) {
          const to = new Writer()
          encodeEntry(to, entry)
          expect(to.at).toBeLessThanOrEqual(entryBytesMax(entry))
          const from = new Reader(to.bytes())
          expect(decodeEntry(from)).toEqual(entry)
          expect(from.left).toBe(0)
        }
      }),
    )
  })
})

describe('decodeEntry()', () => {
  const [, entry] = goldenEntries()
  const to = new Writer()
  if (entry !== undefined) encodeEntry(to, entry)
  const sound = to.copy()
  const table = sound.length - 3 * BLOCK_ROW_BYTES
  const damaged = (at: number, ...bytes: number[]): Error | null => {
    const copy = Uint8Array.from(sound)
    copy.set(bytes, table + at)
    return decodeError((all) => decodeEntry(new Reader(all)), copy)
  }

  it('rejects impossible rows', () => {
    expect(damaged(0)).toBeNull()
    // No batch at byte 0, a batch past its block, and a batch past the data.
    expect(damaged(16, 0xff, 0xff, 0xff)).toBeInstanceOf(FormatError)
    expect(damaged(16, 0, 0, 1)).toBeInstanceOf(FormatError)
    expect(damaged(29 + 16, 0x10, 0, 0)).toBeInstanceOf(FormatError)
    expect(damaged(58 + 16, 0, 1, 44)).toBeInstanceOf(FormatError)
    expect(damaged(58 + 16, 0, 1, 43)).toBeNull()
    // Decreasing offsets and timestamps.
    expect(damaged(19, 0, 0, 0, 1)).toBeInstanceOf(FormatError)
    expect(damaged(23, 1)).toBeInstanceOf(FormatError)
  })

  it('refuses an entry of no offsets', () => {
    const none = new Writer()
    for (const one of goldenEntries().filter(({ hasAborted }) => hasAborted)) {
      encodeEntry(none, { ...one, end: one.base })
    }
    expect(decodeError((all) => decodeEntry(new Reader(all)), none.copy())).toBeInstanceOf(
      FormatError,
    )
  })
})

describe('encodeHead()', () => {
  it('is read back by decodeHead()', async () => {
    await fc.assert(
      fc.property(anyManifest, (manifest) => {
        expect(decodeHead(crypto, encodeHead(crypto, manifest))).toEqual(manifest)
      }),
      { numRuns: 200 },
    )
  })

  it('matches the golden bytes', () => {
    const golden = goldenBytes('head')
    expect(Buffer.from(encodeHead(crypto, goldenManifest())).equals(golden)).toBe(true)
    expect(decodeHead(crypto, golden)).toEqual(goldenManifest())
  })
})

describe('decodeHead()', () => {
  const golden = goldenBytes('head')

  it('rejects any flipped bit or truncation', () => {
    for (let bit = 0; bit < golden.length * 8; bit++) {
      expect(decodeError(readHead, flipped(golden, bit))).not.toBeNull()
    }
    for (let size = 0; size < golden.length; size++) {
      expect(decodeError(readHead, golden.subarray(0, size))).toBeInstanceOf(FormatError)
    }
    const longer = new Uint8Array(golden.length + 1)
    longer.set(golden)
    expect(decodeError(readHead, longer)).toBeInstanceOf(FormatError)
  })

  it('explains how to handle a head of a newer version', () => {
    const error = decodeError(readHead, flipped(golden, 4 * 8 + 1))
    expect(error).toMatchObject({ kind: 'refused' })
    expect(error?.message).toBe(
      'Cannot read a manifest of format 513: this version reads up to 2; ' +
        'use the newer Stratalog that wrote it',
    )
  })

  it('rejects version 0', () => {
    const bytes = withFixedCrc(flipped(golden, 5 * 8))
    expect(decodeError(readHead, bytes)?.message).toContain('unknown version')
  })

  it('rejects an oversized head before decoding it', () => {
    const bytes = new Uint8Array(HEAD_BYTES_MAX + 1)
    bytes.set(golden.subarray(0, 8))
    new DataView(bytes.buffer).setUint32(8, bytes.length)
    const blind = { ...crypto, crc32c: () => expect.unreachable('It is not summed') }
    expect(decodeError((all) => decodeHead(blind, all), bytes)?.message).toContain('size limit')
  })
})

describe('encodePage()', () => {
  it('encodes every entry and returns a reference with totals', async () => {
    await fc.assert(
      fc.property(entryRun(77, 1), (entries) => {
        const { ref, bytes } = encodePage(crypto, entries)
        const page = Page.open(crypto, bytes)
        expect(page.entries()).toEqual(entries)
        expect(page.length).toBe(ref.count)
        expect(ref.pageBytes).toBe(bytes.length)
        expect(ref.hash).toBe(pageHash(crypto, bytes))
        const sum = (of: 'objectBytes' | 'recordCount'): number =>
          entries.reduce((total, entry) => total + entry[of], 0)
        expect([ref.dataBytes, ref.objectBytes, ref.recordCount]).toEqual([
          entries.reduce((total, entry) => total + keptBytesMin(entry), 0),
          sum('objectBytes'),
          sum('recordCount'),
        ])
        expect([ref.base, ref.end]).toEqual([entries[0]?.base, entries.at(-1)?.end])
      }),
    )
  })

  it('matches a linear search by offset and by time', async () => {
    await fc.assert(
      fc.property(entryRun(10, 1), fc.maxSafeInteger(), (entries, any) => {
        const page = Page.open(crypto, encodePage(crypto, entries).bytes)
        for (const { base, end } of entries) {
          for (const at of [base - 1, base, end - 1, end]) {
            const expected = entries.findLastIndex((entry) => entry.base <= at)
            expect(page.floor(at as typeof base)).toBe(expected)
          }
        }
        const times = entries.flatMap(({ maxTimestamp }) => [maxTimestamp, maxTimestamp + 1])
        for (const time of [any, ...times]) {
          if (time < 0 || !Number.isSafeInteger(time)) continue
          const expected = entries.findIndex((entry) => entry.maxTimestamp >= time)
          expect(page.firstReaching(time)).toBe(expected)
        }
      }),
    )
  })

  it('matches the golden bytes', () => {
    const golden = goldenBytes('page')
    expect(Buffer.from(encodePage(crypto, goldenEntries()).bytes).equals(golden)).toBe(true)
    expect(Page.open(crypto, golden).entries()).toEqual(goldenEntries())
  })
})

describe('Page.open()', () => {
  const golden = goldenBytes('page')

  it('rejects any flipped bit or truncation', () => {
    for (let bit = 0; bit < golden.length * 8; bit++) {
      expect(decodeError(readPage, flipped(golden, bit))).not.toBeNull()
    }
    for (let size = 0; size < golden.length; size++) {
      expect(decodeError(readPage, golden.subarray(0, size))).toBeInstanceOf(FormatError)
    }
  })

  it('explains how to handle a page of a newer version', () => {
    const error = decodeError(readPage, flipped(golden, 4 * 8 + 1))
    expect(error).toMatchObject({ kind: 'refused' })
    expect(error?.message).toContain('use the newer Stratalog that wrote it')
  })
})
