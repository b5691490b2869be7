// Verifies every byte of an archived segment. It checks batch CRCs and block hashes, rebuilds the
// index and trailer, and compares the result with the object and the manifest. Uploads validate
// local segments with the same code.
import { equalBytes } from '../../base/bytes.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { placeKey, type SegmentLocation } from '../read/block-reader.ts'
import { ObjectFile } from '../read/object-file.ts'
import { SegmentObject } from '../upload/segment-object.ts'

/** Returns a description of the object's first defect, or null if it is intact. */
export async function auditObject(crypto: Crypto, place: SegmentLocation): Promise<string | null> {
  const { entry } = place
  try {
    const source = new ObjectFile(place.store, placeKey(place))
    const size = await source.size()
    if (size !== entry.objectBytes) {
      return `it has ${size} bytes, the manifest says ${entry.objectBytes}`
    }
    const object = await SegmentObject.open(crypto, source)
    await object.complete()
    const trailer = new Uint8Array(size - entry.dataLength)
    await source.read(entry.dataLength, trailer)
    if (!equalBytes(trailer, object.trailer)) return 'its trailer does not match its batches'
    return describeMismatch(object, entry)
  } catch (error) {
    if (error instanceof FormatError) return error.message
    if (error instanceof OperatingError && error.kind === 'corrupt') return error.message
    if (error instanceof OperatingError && error.kind === 'absent') return 'it is missing'
    throw error
  }
}

/** Describes how a fully read object differs from `entry`. Returns null if they match. */
export function describeMismatch(object: SegmentObject, entry: SegmentEntry): string | null {
  const found = object.entry(entry)
  if (!equalBytes(found.root, entry.root)) return 'its hashes do not match the manifest'
  if (!equalBytes(found.blocks.bytes, entry.blocks.bytes)) {
    return 'its blocks do not match the manifest'
  }
  const same =
    found.recordCount === entry.recordCount &&
    found.minTimestamp === entry.minTimestamp &&
    found.maxTimestamp === entry.maxTimestamp &&
    found.hasAborted === entry.hasAborted &&
    found.stable === entry.stable &&
    found.end === entry.end
  return same ? null : 'its counts or times do not match the manifest'
}
