// A read hint lets a gateway find a partition's data by topic name, before it has the snapshot and
// the manifest head. It lists the segments of a recent head, without their hashes. Readers only
// prefetch by it, so a hint may be outdated or missing. In a store that does not hold the archive,
// it names the store that does.
//
//   Inside the envelope of object-envelope.ts: topic id 16 · other store's name
//   · parts { key · end offset · size · blocks { first offset's increase }… }…
//
// Strings and lists start with a uvarint length. Keys omit the partition's prefix.
import { hex } from '../base/bytes.ts'
import { FormatError } from '../base/errors.ts'
import type { Crypto } from '../ports/crypto.ts'
import { HINTS_PREFIX, pageKey, partitionPrefix } from './keys.ts'
import { entryKey } from './manifest/entry.ts'
import type { Manifest } from './manifest/manifest.ts'
import { decodeEnvelope, encodeEnvelope, type EnvelopeFormat } from './object-envelope.ts'

/** A manifest page or a segment. */
export interface HintedPart {
  /** Its key, without the partition's prefix. */
  readonly key: string
  /** Its exclusive end offset. */
  readonly end: number
  /** Size of a segment's batch data. */
  readonly dataLength: number
  /** For each block, its first offset, or that of the previous block. Empty for a page. */
  readonly blockOffsets: readonly number[]
}

/** The content of a hint. */
export interface ReadHint {
  readonly topicId: string
  /** The name of the store that holds the archive, or null if this store does. */
  readonly elsewhere: string | null
  /** In offset order. */
  readonly parts: readonly HintedPart[]
}

const FORMAT: EnvelopeFormat = { name: 'a read hint', magic: 0x53545248, version: 1 } // "STRH"
const utf8 = new TextEncoder()

/** Key prefix of a topic's hints. It holds a hash, because keys never contain topic names. */
export const hintPrefix = (crypto: Pick<Crypto, 'sha256'>, topic: string): string =>
  `${HINTS_PREFIX}${hex(crypto.sha256(utf8.encode(topic)).subarray(0, 16))}/`

/** Key of a partition's hint. */
export const hintKey = (crypto: Pick<Crypto, 'sha256'>, topic: string, partition: number): string =>
  `${hintPrefix(crypto, topic)}${partition}`

/** Returns the hint for the store that holds `manifest`. */
export function hintOf(manifest: Manifest): ReadHint {
  const { length } = partitionPrefix(manifest)
  const pages = manifest.pages.map((ref) => ({
    key: pageKey(manifest, ref).substring(length),
    end: ref.end,
    dataLength: 0,
    blockOffsets: [],
  }))
  const segments = manifest.entries.map((entry) => {
    const { end, dataLength, objectBase, blocks } = entry
    const blockOffsets = Array.from(
      { length: blocks.length },
      (_, block) => objectBase + blocks.deltaAt(block),
    )
    return { key: entryKey(manifest, entry).substring(length), end, dataLength, blockOffsets }
  })
  return { topicId: manifest.topicId, elsewhere: null, parts: [...pages, ...segments] }
}

/** Encodes a hint. */
export function encodeHint(crypto: Pick<Crypto, 'crc32c'>, hint: ReadHint): Uint8Array {
  return encodeEnvelope(crypto, FORMAT, 1024, (to) => {
    const text = (value: string): void => {
      const bytes = utf8.encode(value)
      to.uvarint(bytes.length)
      to.raw(bytes)
    }
    to.uuid(hint.topicId)
    text(hint.elsewhere ?? '')
    to.uvarint(hint.parts.length)
    for (const { key, end, dataLength, blockOffsets } of hint.parts) {
      text(key)
      to.uvarlong(end)
      to.uvarlong(dataLength)
      to.uvarint(blockOffsets.length)
      blockOffsets.forEach((at, block) => to.uvarlong(at - (blockOffsets[block - 1] ?? 0)))
    }
  })
}

/** Reads a hint. Throws FormatError if it is damaged, `refused` if a newer version wrote it. */
export function decodeHint(crypto: Pick<Crypto, 'crc32c'>, bytes: Uint8Array): ReadHint {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const readList = <T>(readItem: () => T): T[] => {
    const length = from.uvarint()
    if (length > from.left) throw new FormatError('A read hint has an impossible count')
    return Array.from({ length }, readItem)
  }
  const topicId = from.uuid()
  const elsewhere = from.text(from.uvarint())
  const parts = readList((): HintedPart => {
    const key = from.text(from.uvarint())
    const [end, dataLength] = [from.uvarlong(), from.uvarlong()]
    let at = 0
    return { key, end, dataLength, blockOffsets: readList(() => (at += from.uvarlong())) }
  })
  if (from.left > 0) throw new FormatError('A read hint has bytes left over')
  return { topicId, elsewhere: elsewhere === '' ? null : elsewhere, parts }
}
