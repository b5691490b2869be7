// Fixtures of valid and invalid framings for the four codecs. `kafka` records whether Apache
// Kafka's reader returns all records of the batch. test/lanes/java verifies that against the real
// reader.
import { crc32, deflateRawSync, gzipSync, zstdCompressSync, constants } from 'node:zlib'
import { snappyCompress } from '@platformatic/wasm-utils'
import { xerialFrame } from '../../src/base/codecs/snappy.ts'
import { xxhash32 } from '../../src/base/codecs/xxhash32.ts'
import type { Codec } from '../../src/ports/compression.ts'
import { Field, HEADER_BYTES } from '../../src/record/header.ts'
import { altered, build, plainRecords } from './support.ts'

/** One way to write the records of a batch. */
export interface CodecForm {
  readonly codec: Codec
  readonly name: string
  /** Whether Kafka takes the batch from a producer and its consumers read all records. */
  readonly kafka: boolean
  readonly batch: Uint8Array
}

type Bytes = Uint8Array

const RECORDS = 200
const plainBatch = build(plainRecords(RECORDS))
/** The records as they are before compression. */
export const PLAIN: Bytes = plainBatch.subarray(HEADER_BYTES)
const HALF = PLAIN.length >> 1
const FIRST = PLAIN.subarray(0, HALF)
const REST = PLAIN.subarray(HALF)
const NONE = new Uint8Array(0)
const BIG = new Uint8Array(70_000)

const join = (...parts: readonly (Bytes | readonly number[])[]): Bytes =>
  Uint8Array.from(parts.flatMap((part) => [...part]))
const le32 = (value: number): number[] => [0, 8, 16, 24].map((bits) => (value >>> bits) & 255)
const be32 = (value: number): number[] => le32(value).reverse()
const wrong = (bytes: Bytes, at: number): Bytes =>
  bytes.with(at < 0 ? bytes.length + at : at, (bytes.at(at) ?? 0) ^ 0x55)

/** The batch whose compressed section is `section`. */
function batchOf(codec: number, section: Bytes): Bytes {
  const whole = join(plainBatch.subarray(0, HEADER_BYTES), section)
  return altered(whole, (view) => {
    view.setInt32(Field.length, whole.length - 12)
    view.setInt16(Field.attributes, codec)
  })
}

interface Lz4Options {
  readonly flags?: number
  readonly sizes?: number
  readonly blockChecksum?: 'right' | 'wrong'
  readonly contentChecksum?: 'right' | 'wrong' | 'missing'
  readonly contentSize?: number
  readonly headerChecksum?: 'right' | 'wrong' | 'old'
  readonly end?: readonly number[]
  readonly packed?: boolean
}

/** An LZ4 block of literals only. */
function literalBlock(data: Bytes): Bytes {
  if (data.length < 15) return join([data.length << 4], data)
  const more = data.length - 15
  return join([0xf0, ...Array<number>(Math.floor(more / 255)).fill(255), more % 255], data)
}

/** An LZ4 frame with one block for each of `blocks`. */
function lz4(blocks: readonly Bytes[], options: Lz4Options = {}): Bytes {
  let flags = options.flags ?? 0x60
  if (options.blockChecksum !== undefined) flags |= 0x10
  if (options.contentSize !== undefined) flags |= 0x08
  if (options.contentChecksum !== undefined) flags |= 0x04
  const size = options.contentSize
  const descriptor = [
    flags,
    options.sizes ?? 0x70,
    ...(size === undefined ? [] : [...le32(size), ...le32(0)]),
  ]
  if (flags & 1) descriptor.push(...le32(7))
  const magic = le32(0x184d2204)
  const summed = Uint8Array.from(
    options.headerChecksum === 'old' ? [...magic, ...descriptor] : descriptor,
  )
  const sum = (xxhash32(summed, 0, summed.length) >>> 8) & 255
  const parts: (Bytes | number[])[] = [
    magic,
    descriptor,
    [options.headerChecksum === 'wrong' ? sum ^ 1 : sum],
  ]
  for (const data of blocks) {
    const block = options.packed === true ? literalBlock(data) : data
    parts.push(le32((block.length | (options.packed === true ? 0 : 0x80000000)) >>> 0), block)
    if (options.blockChecksum !== undefined) {
      const check = xxhash32(block, 0, block.length)
      parts.push(le32(options.blockChecksum === 'right' ? check : check ^ 1))
    }
  }
  parts.push([...(options.end ?? le32(0))])
  if (options.contentChecksum === 'right' || options.contentChecksum === 'wrong') {
    const content = join(...blocks)
    const check = xxhash32(content, 0, content.length)
    parts.push(le32(options.contentChecksum === 'right' ? check : check ^ 1))
  }
  return join(...parts)
}

const skippable = join(le32(0x184d2a50), le32(4), [1, 2, 3, 4])

const LZ4_FORMS: readonly (readonly [string, boolean, Bytes])[] = [
  ['one plain block', true, lz4([PLAIN])],
  ['two plain blocks', true, lz4([FIRST, REST])],
  ['one packed block', true, lz4([PLAIN], { packed: true })],
  ['block checksums', true, lz4([FIRST, REST], { blockChecksum: 'right' })],
  ['a wrong block checksum', false, lz4([FIRST, REST], { blockChecksum: 'wrong' })],
  ['a content size', true, lz4([PLAIN], { contentSize: PLAIN.length })],
  ['a wrong content size', true, lz4([PLAIN], { contentSize: 5 })],
  ['a content checksum', true, lz4([PLAIN], { contentChecksum: 'right' })],
  ['a wrong content checksum', true, lz4([PLAIN], { contentChecksum: 'wrong' })],
  ['no content checksum though declared', false, lz4([PLAIN], { contentChecksum: 'missing' })],
  ['a wrong header checksum', false, lz4([PLAIN], { headerChecksum: 'wrong' })],
  ['the header checksum of old Java clients', false, lz4([PLAIN], { headerChecksum: 'old' })],
  ['blocks declared as linked', false, lz4([FIRST, REST], { flags: 0x40 })],
  ['one block declared as linked', false, lz4([PLAIN], { flags: 0x40 })],
  ['a dictionary', false, lz4([PLAIN], { flags: 0x61 })],
  ['a reserved flag', false, lz4([PLAIN], { flags: 0x62 })],
  ['version 0', false, lz4([PLAIN], { flags: 0x20 })],
  ['version 2', false, lz4([PLAIN], { flags: 0xa0 })],
  ['a block size below 64 KiB', false, lz4([PLAIN], { sizes: 0x30 })],
  ['a reserved bit of the block size', false, lz4([PLAIN], { sizes: 0x71 })],
  ['the highest bit of the block size', false, lz4([PLAIN], { sizes: 0xf0 })],
  ['blocks of at most 64 KiB', true, lz4([PLAIN], { sizes: 0x40 })],
  ['no end mark', false, lz4([PLAIN], { end: [] })],
  ['half an end mark', false, lz4([PLAIN], { end: [0, 0] })],
  ['a plain block of no bytes as end mark', true, lz4([PLAIN], { end: le32(0x80000000) })],
  ['an empty packed block first', false, lz4([NONE, PLAIN], { packed: true })],
  ['an empty packed block between', false, lz4([FIRST, NONE, REST], { packed: true })],
  ['an empty packed block last', true, lz4([PLAIN, NONE], { packed: true })],
  [
    'an empty packed block behind which the frame is cut',
    true,
    lz4([PLAIN, NONE], { packed: true, end: [] }),
  ],
  [
    'an empty packed block behind which more follows',
    true,
    lz4([PLAIN, NONE, REST], { packed: true }),
  ],
  ['a block above its maximum', false, lz4([BIG], { sizes: 0x40, packed: true })],
  ['two frames with half each', false, join(lz4([FIRST]), lz4([REST]))],
  ['all in the first of two frames', true, join(lz4([PLAIN]), lz4([REST]))],
  ['an empty frame behind', true, join(lz4([PLAIN]), lz4([]))],
  ['an empty frame in front', false, join(lz4([]), lz4([PLAIN]))],
  ['a skippable frame in front', false, join(skippable, lz4([PLAIN]))],
  ['a skippable frame behind', true, join(lz4([PLAIN]), skippable)],
  ['other bytes behind', true, join(lz4([PLAIN]), [1, 2, 3])],
  ['more than the records', false, lz4([PLAIN, Uint8Array.of(0)])],
  ['less than the records', false, lz4([PLAIN.subarray(0, -1)])],
  ['the legacy frame', false, join(le32(0x184c2102), le32(PLAIN.length), PLAIN)],
  ['nothing', false, NONE],
]

const snap = (bytes: Bytes): Bytes => Uint8Array.from(snappyCompress(Buffer.from(bytes)))
const xerial = (bytes: Bytes): Bytes => xerialFrame(bytes, snap)
const chunk = (bytes: Bytes): Bytes => {
  const packed = snap(bytes)
  return join(be32(packed.length), packed)
}
const xerialHead = (version = 1, compatible = 1): Bytes =>
  join([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0], be32(version), be32(compatible))

const SNAPPY_FORMS: readonly (readonly [string, boolean, Bytes])[] = [
  ['raw', true, snap(PLAIN)],
  ['raw with bytes behind', false, join(snap(PLAIN), [1])],
  ['raw twice', false, join(snap(FIRST), snap(REST))],
  ['xerial', true, xerial(PLAIN)],
  ['xerial in two chunks', true, join(xerialHead(), chunk(FIRST), chunk(REST))],
  ['xerial streams one after another', true, join(xerial(FIRST), xerial(REST))],
  ['xerial behind which an empty stream follows', true, join(xerial(PLAIN), xerialHead())],
  ['an empty xerial stream in front', true, join(xerialHead(), xerial(PLAIN))],
  ['xerial of version 2', true, join(xerialHead(2), chunk(PLAIN))],
  ['xerial of version 2 that version 1 cannot read', true, join(xerialHead(2, 2), chunk(PLAIN))],
  ['xerial of version 0', true, join(xerialHead(0, 0), chunk(PLAIN))],
  ['xerial of version 0 that claims version 1', true, join(xerialHead(0, 1), chunk(PLAIN))],
  ['xerial of version 1 that claims version 0', true, join(xerialHead(1, 0), chunk(PLAIN))],
  ['a second xerial stream of version 0', false, join(xerial(FIRST), xerialHead(0), chunk(REST))],
  ['a xerial chunk of length 0 in front', false, join(xerialHead(), be32(0), chunk(PLAIN))],
  ['a xerial chunk of length 0 behind', false, join(xerialHead(), chunk(PLAIN), be32(0))],
  ['a xerial chunk of no content in front', true, join(xerialHead(), chunk(NONE), chunk(PLAIN))],
  [
    'a xerial chunk of no content between',
    true,
    join(xerialHead(), chunk(FIRST), chunk(NONE), chunk(REST)),
  ],
  ['a xerial chunk of no content behind', true, join(xerialHead(), chunk(PLAIN), chunk(NONE))],
  ['xerial with one byte behind', true, join(xerial(PLAIN), [1])],
  ['xerial with three bytes behind', true, join(xerial(PLAIN), [1, 2, 3])],
  ['xerial with a cut chunk behind', false, join(xerial(PLAIN), be32(100), [1])],
  ['xerial with a negative length behind', false, join(xerial(PLAIN), be32(-1))],
  ['xerial with a cut header behind', false, join(xerial(PLAIN), xerialHead().subarray(0, 12))],
  [
    'the official framing',
    false,
    join(
      [0xff, 6, 0, 0],
      new TextEncoder().encode('sNaPpY'),
      [1, ...le32(PLAIN.length + 4).slice(0, 3), 0, 0, 0, 0],
      PLAIN,
    ),
  ],
  ['xerial with more than the records', false, xerial(join(PLAIN, [0]))],
  ['nothing', false, NONE],
  ['a xerial header alone', false, xerialHead()],
]

interface GzipOptions {
  readonly flags?: number
  readonly fields?: readonly number[]
  readonly method?: number
}

function gzip(data: Bytes, options: GzipOptions = {}): Bytes {
  const head = Uint8Array.from([
    0x1f,
    0x8b,
    options.method ?? 8,
    options.flags ?? 0,
    0,
    0,
    0,
    0,
    0,
    3,
    ...(options.fields ?? []),
  ])
  const sum = (options.flags ?? 0) & 2 ? le32(crc32(head)).slice(0, 2) : []
  return join(head, sum, deflateRawSync(data), le32(crc32(data)), le32(data.length))
}

const packed = gzip(PLAIN)
const GZIP_FORMS: readonly (readonly [string, boolean, Bytes])[] = [
  ['one member', true, Uint8Array.from(gzipSync(PLAIN))],
  ['a name', true, gzip(PLAIN, { flags: 8, fields: [0x61, 0x62, 0] })],
  ['a comment', true, gzip(PLAIN, { flags: 16, fields: [0x61, 0x62, 0] })],
  ['an extra field', true, gzip(PLAIN, { flags: 4, fields: [2, 0, 9, 9] })],
  ['a header checksum', true, gzip(PLAIN, { flags: 2 })],
  ['a wrong header checksum', false, wrong(gzip(PLAIN, { flags: 2 }), 10)],
  ['the text flag', true, gzip(PLAIN, { flags: 1 })],
  ['a reserved flag', true, gzip(PLAIN, { flags: 0x80 })],
  ['another method', false, gzip(PLAIN, { method: 7 })],
  ['a wrong checksum', false, wrong(packed, -8)],
  ['a wrong size', false, wrong(packed, -1)],
  ['a cut trailer', false, packed.subarray(0, -1)],
  ['no trailer', false, packed.subarray(0, -8)],
  ['two members with half each', true, join(gzip(FIRST), gzip(REST))],
  ['three members', true, join(gzip(FIRST), gzip(NONE), gzip(REST))],
  ['an empty member behind', true, join(packed, gzip(NONE))],
  ['an empty member in front', true, join(gzip(NONE), packed)],
  ['zeros behind', true, join(packed, new Uint8Array(40))],
  ['a few bytes behind', true, join(packed, [1, 2, 3])],
  ['many other bytes behind', true, join(packed, new Uint8Array(100).fill(7))],
  ['a cut header behind', true, join(packed, [0x1f, 0x8b])],
  ['a member behind whose header is malformed', true, join(packed, gzip(REST, { method: 7 }))],
  ['a cut member behind', false, join(packed, packed.subarray(0, -20))],
  ['zlib, not gzip', false, join([0x78, 0x9c], deflateRawSync(PLAIN))],
  ['more than the records', false, gzip(join(PLAIN, [0]))],
  ['nothing', false, NONE],
]

const zstdOf = (data: Bytes, params: Record<number, number> = {}): Bytes =>
  Uint8Array.from(zstdCompressSync(data, { params }))

/** A zstd frame of plain blocks with a window of 2^`log`. */
function zstdWindow(data: Bytes, log: number): Bytes {
  const size = (data.length << 3) | 1
  return join(le32(0xfd2fb528), [0, (log - 10) << 3], le32(size).slice(0, 3), data)
}

const { ZSTD_c_checksumFlag: CHECK, ZSTD_c_contentSizeFlag: SIZE } = constants
const ZSTD_FORMS: readonly (readonly [string, boolean, Bytes])[] = [
  ['one frame', true, zstdOf(PLAIN)],
  ['no content size', true, zstdOf(PLAIN, { [SIZE]: 0 })],
  ['a checksum', true, zstdOf(PLAIN, { [CHECK]: 1 })],
  ['a wrong checksum', false, wrong(zstdOf(PLAIN, { [CHECK]: 1 }), -1)],
  ['two frames with half each', true, join(zstdOf(FIRST), zstdOf(REST))],
  ['an empty frame in front', true, join(zstdOf(NONE), zstdOf(PLAIN))],
  ['an empty frame between', true, join(zstdOf(FIRST), zstdOf(NONE), zstdOf(REST))],
  ['an empty frame behind', true, join(zstdOf(PLAIN), zstdOf(NONE))],
  ['a skippable frame in front', true, join(skippable, zstdOf(PLAIN))],
  ['a skippable frame between', true, join(zstdOf(FIRST), skippable, zstdOf(REST))],
  ['a skippable frame behind', true, join(zstdOf(PLAIN), skippable)],
  ['other bytes behind', false, join(zstdOf(PLAIN), new Uint8Array(20).fill(7))],
  ['a few bytes behind', false, join(zstdOf(PLAIN), [7])],
  ['a cut frame behind', true, join(zstdOf(PLAIN), zstdOf(PLAIN).subarray(0, -5))],
  ['a cut frame', false, zstdOf(PLAIN).subarray(0, -1)],
  ['a cut checksum', false, zstdOf(PLAIN, { [CHECK]: 1 }).subarray(0, -1)],
  ['a window of 128 MiB', true, zstdWindow(PLAIN, 27)],
  ['a window of 256 MiB', false, zstdWindow(PLAIN, 28)],
  ['a window of 2 GiB', false, zstdWindow(PLAIN, 31)],
  [
    'a dictionary',
    false,
    join(le32(0xfd2fb528), [1, 17 << 3, 5], le32((PLAIN.length << 3) | 1).slice(0, 3), PLAIN),
  ],
  ['more than the records', false, zstdOf(join(PLAIN, [0]))],
  ['nothing', false, NONE],
]

const formsOf = (
  codec: Codec,
  number: number,
  forms: readonly (readonly [string, boolean, Bytes])[],
): CodecForm[] =>
  forms.map(([name, kafka, section]) => ({ codec, name, kafka, batch: batchOf(number, section) }))

/** All forms of all codecs. */
export const CODEC_FORMS: readonly CodecForm[] = [
  ...formsOf('gzip', 1, GZIP_FORMS),
  ...formsOf('snappy', 2, SNAPPY_FORMS),
  ...formsOf('lz4', 3, LZ4_FORMS),
  ...formsOf('zstd', 4, ZSTD_FORMS),
]
