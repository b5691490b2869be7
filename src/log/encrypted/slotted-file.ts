// Encrypts the data file of the tier's disk cache, an array of slots that are written and read
// whole. Each write has its own data key, so the file has no header that a crash could lose.
//
//   slot: key header · the extents of up to 1 MiB
//
// A read ends at the first damaged extent. The cache treats a short block as a miss.
import { assert } from '../../base/assert.ts'
import { KiB, MiB } from '../../base/units.ts'
import type { DiskFile } from '../../ports/disk.ts'
import type { Buffers } from './buffers.ts'
import { decryptExtent, encodeExtents, findExtents, storedBytesMax } from './extent-format.ts'
import { KEY_HEADER_BYTES, type FileKeys } from './file-keys.ts'

const SLOT_BYTES = MiB
const STORED_SLOT_BYTES = SLOT_BYTES + 4 * KiB

function addressOf(position: number): number {
  assert(position % SLOT_BYTES === 0, 'An operation starts at a slot')
  return (position / SLOT_BYTES) * STORED_SLOT_BYTES
}

/** Wraps the open data file of the cache. */
export function slottedFile(file: DiskFile, keys: FileKeys, buffers: Buffers): DiskFile {
  const { path } = file
  const encode = (at: number, parts: readonly Uint8Array[], into: Uint8Array): Uint8Array => {
    const key = keys.create(path)
    into.set(key.header)
    const start = { position: 0, address: addressOf(at) + KEY_HEADER_BYTES }
    const room = into.subarray(KEY_HEADER_BYTES, STORED_SLOT_BYTES)
    return into.subarray(0, KEY_HEADER_BYTES + encodeExtents(key, start, parts, room).length)
  }
  const decode = (at: number, stored: Uint8Array, into: Uint8Array): number => {
    const key = keys.open(path, stored)
    if (key === null) return 0
    let filled = 0
    for (const extent of findExtents(key, stored, addressOf(at))) {
      const fits = extent.position === filled && filled + extent.length <= into.length
      if (!fits || !decryptExtent(key, extent, into.subarray(filled))) break
      filled += extent.length
    }
    return filled
  }
  return {
    path,
    direct: false,
    writeNow: (at, parts) => {
      file.writeNow(addressOf(at), [encode(at, parts, buffers.scratch(STORED_SLOT_BYTES))])
    },
    writeBehind: (at, bytes) =>
      buffers.with(STORED_SLOT_BYTES, (to) =>
        file.writeBehind(addressOf(at), encode(at, [bytes], to)),
      ),
    writeThrough: (at, bytes) =>
      buffers.with(STORED_SLOT_BYTES, (to) =>
        file.writeThrough(addressOf(at), encode(at, [bytes], to)),
      ),
    read: (at, into) =>
      buffers.with(KEY_HEADER_BYTES + storedBytesMax(into.length), async (stored) =>
        decode(at, stored.subarray(0, await file.read(addressOf(at), stored)), into),
      ),
    sync: () => file.sync(),
    truncate: (size) => file.truncate(addressOf(size)),
    size: async () => Math.ceil((await file.size()) / STORED_SLOT_BYTES) * SLOT_BYTES,
    close: () => file.close(),
  }
}
