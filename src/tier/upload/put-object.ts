// Uploads a segment with a conditional put. The bytes are validated as they stream to the store. If
// the store does not verify a checksum itself, the object is read back and compared.
//
// Some stores append parts, so they are sent in order even if the disk returns them out of order. A
// checksum computed during the upload proves only which bytes were sent. Readers therefore verify
// against the manifest's hashes.
import { equalBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Pace } from '../../flow/pace.ts'
import type { Semaphore } from '../../flow/semaphore.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectSource, ObjectStore, PutCondition } from '../../ports/object-store.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { SharedSource } from '../store/attempt.ts'
import type { SegmentObject } from './segment-object.ts'

/** Dependencies of `putSegment`. */
export interface PutDeps {
  readonly store: ObjectStore
  readonly crypto: Crypto
  /** Limits concurrent uploads across all partitions. */
  readonly slots: Semaphore
  /** Throttles uploads while producers wait. */
  readonly pace?: Pace
}

/** One segment upload. */
export interface PutSegment {
  readonly key: string
  readonly object: SegmentObject
  /** The source of the bytes. Defaults to `object`. */
  readonly source?: ObjectSource
  /** Defaults to create-only. */
  readonly condition?: PutCondition
}

/** Size of one read-back request. */
const READ_BACK_BYTES = 4 * BLOCK_BYTES

/**
 * Uploads a segment and completes `put.object`. If the key already exists, the stored object is
 * verified instead. Throws `retry` if the stored bytes differ.
 */
export async function putSegment(deps: PutDeps, put: PutSegment): Promise<void> {
  const { key, object } = put
  const { store, crypto, slots } = deps
  const release = await slots.acquire(1)
  // A put can settle while a read of its source is in flight. The file must stay open until then.
  const source = new SharedSource(paced(put.source ?? object, deps.pace))
  try {
    const result = await store.put(key, source, { condition: put.condition ?? { kind: 'absent' } })
    await object.complete()
    // The key is unique, so an existing object comes from one of our earlier attempts.
    const isChecked = result.outcome === 'ok' && result.checked
    if (!isChecked) await readBack(store, crypto, key, object)
  } finally {
    await source.drain()
    release()
  }
}

/** Wraps `source` so that each read first yields to producers. */
function paced(source: ObjectSource, pace: Pace | undefined): ObjectSource {
  if (pace === undefined) return source
  return {
    size: source.size,
    read: async (from, to) => {
      await pace.turn()
      return source.read(from, to)
    },
    recycle: (bytes) => source.recycle?.(bytes),
  }
}

/** Reads an object that the store has not checked, and compares every byte. */
async function readBack(
  store: ObjectStore,
  crypto: Crypto,
  key: string,
  object: SegmentObject,
): Promise<void> {
  const { dataLength } = object.footer
  const mismatch = (): OperatingError =>
    new OperatingError('retry', `Cannot archive ${key}: the stored bytes differ from the upload`)
  for (let from = 0; from < object.size; from += READ_BACK_BYTES) {
    const to = Math.min(from + READ_BACK_BYTES, object.size)
    const found = await store.get(key, { range: { from, to } })
    if (found?.bytes.length !== to - from) throw mismatch()
    for (let at = from; at < Math.min(to, dataLength); at += BLOCK_BYTES) {
      const end = Math.min(at + BLOCK_BYTES, dataLength)
      const digest = await crypto.digest(found.bytes.subarray(at - from, end - from))
      if (!equalBytes(digest, object.hashOf(at / BLOCK_BYTES))) throw mismatch()
    }
    if (to <= dataLength) continue
    const at = Math.max(from, dataLength)
    const sent = object.trailer.subarray(at - dataLength, to - dataLength)
    if (!equalBytes(found.bytes.subarray(at - from), sent)) throw mismatch()
  }
}
