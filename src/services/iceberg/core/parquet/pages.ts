// Converts between a leaf and the data pages of a column chunk. Pages have version 1, PLAIN values
// and zstd, which every engine reads. The decoder reads only what the encoder writes.
import { ByteWriter } from 'hyparquet-writer/src/bytewriter.js'
import { writePageHeader } from 'hyparquet-writer/src/datapage.js'
import { writeRleBitPackedHybrid } from 'hyparquet-writer/src/encoding.js'
import { readRleBitPackedHybrid } from 'hyparquet/src/encoding.js'
import { deserializeTCompactProtocol } from 'hyparquet/src/thrift.js'
import { MiB } from '../../../../base/units.ts'
import type { Compression } from '../../../../ports/compression.ts'
import type { Leaf } from './leaf.ts'

/** A page ends at the first row after this many bytes of values and levels. */
const PAGE_BYTES = MiB
/** As in Arrow's writer. */
const ZSTD_LEVEL = 1

/** Holds one page until it is compressed. */
const page = new ByteWriter()

const bitsOf = (level: number): number => 32 - Math.clz32(level)
const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

function writeLevels(levels: Uint8Array, levelMax: number): void {
  if (levelMax === 0) return
  const at = page.offset
  page.appendUint32(0)
  const length = writeRleBitPackedHybrid(page, levels, bitsOf(levelMax))
  page.view.setUint32(at, length, true)
}

function packed(booleans: Uint8Array): Uint8Array {
  const bits = new Uint8Array(Math.ceil(booleans.length / 8))
  booleans.forEach((value, at) => (bits[at >> 3] = (bits[at >> 3] as number) | (value << (at & 7))))
  return bits
}

/** Appends the pages of `leaf`. Returns their size before compression, and the count of nulls. */
export function writePages(
  out: ByteWriter,
  leaf: Leaf,
  compression: Compression,
): { readonly rawBytes: number; readonly nulls: number } {
  const { repetitions, definitions, count } = leaf
  const { repetitionMax, definitionMax, element } = leaf.type
  let [rawBytes, nulls] = [0, 0]
  for (let entry = 0, at = 0; entry < count;) {
    const [first, from] = [entry, at]
    do {
      if (definitions[entry++] === definitionMax) at += leaf.sizeAt(at)
      else nulls++
    } while (entry < count && (at - from + entry - first < PAGE_BYTES || repetitions[entry] !== 0))
    page.offset = page.index = 0
    writeLevels(repetitions.subarray(first, entry), repetitionMax)
    writeLevels(definitions.subarray(first, entry), definitionMax)
    const values = leaf.values.subarray(from, at)
    page.appendBytes(element.type === 'BOOLEAN' ? packed(values) : values)
    const compressed = compression.compress('zstd', page.getBytes(), ZSTD_LEVEL)
    const headerAt = out.offset
    writePageHeader(out, {
      type: 'DATA_PAGE',
      uncompressed_page_size: page.offset,
      compressed_page_size: compressed.length,
      data_page_header: {
        num_values: entry - first,
        encoding: 'PLAIN',
        definition_level_encoding: 'RLE',
        repetition_level_encoding: 'RLE',
      },
    })
    rawBytes += out.offset - headerAt + page.offset
    out.appendBytes(compressed)
  }
  return { rawBytes, nulls }
}

/** The Thrift fields of a page header: both sizes, and the number of entries. */
type PageHeader = Record<'field_2' | 'field_3', number> & { field_5: { field_1: number } }

/** Appends the entries of a column chunk to `leaf`. The caller has verified the file's checksum. */
export function readPages(chunk: Uint8Array, leaf: Leaf, compression: Compression): void {
  const { repetitionMax, definitionMax, element } = leaf.type
  for (const from = { view: viewOf(chunk), offset: 0 }; from.offset < chunk.length;) {
    const header = deserializeTCompactProtocol(from) as PageHeader
    const compressed = chunk.subarray(from.offset, (from.offset += header.field_3))
    const plain = compression.decompress('zstd', compressed, header.field_2)
    const reader = { view: viewOf(plain), offset: 0 }
    const [repetitions, definitions] = [repetitionMax, definitionMax].map((levelMax) => {
      const levels = new Uint8Array(header.field_5.field_1)
      if (levelMax > 0) readRleBitPackedHybrid(reader, bitsOf(levelMax), levels)
      return levels
    }) as [Uint8Array, Uint8Array]
    const values = plain.subarray(reader.offset)
    const isPacked = element.type === 'BOOLEAN'
    for (let entry = 0, bit = 0; entry < definitions.length; entry++) {
      leaf.level(repetitions[entry] as number, definitions[entry] as number)
      if (!isPacked || definitions[entry] !== definitionMax) continue
      leaf.boolean(((values[bit >> 3] as number) & (1 << (bit++ & 7))) !== 0)
    }
    if (!isPacked) leaf.raw(values)
  }
}
