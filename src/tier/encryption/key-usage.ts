// Counts a bucket's objects by master key. It reads the header of every object that may be
// encrypted, and needs no key itself.
import { forEachConcurrent } from '../../flow/for-each.ts'
import type { ListedObject, ObjectStore } from '../../ports/object-store.ts'
import { listAll } from '../bucket/bulk-operations.ts'
import { decodeOwner } from '../bucket/claim.ts'
import { isEncryptedSegment } from '../keys.ts'
import { CHUNK_HEADER_BYTES, chunkKeyId, isChunk } from './chunks.ts'
import { coverageOf } from './coverage.ts'

/** Stands for objects that are not encrypted. */
export const PLAINTEXT = 'plaintext'
/** Stands for objects whose header is damaged. */
export const UNREADABLE = 'unreadable'

const BATCH_MAX = 1_000
const CONCURRENT_READS = 32

/** Calls `onObject` with the master key id and size of each object. `store` must not decrypt. */
export async function scanKeyUsage(
  store: ObjectStore,
  onObject: (keyId: string, bytes: number) => void,
): Promise<void> {
  const batch: ListedObject[] = []
  const flush = (): Promise<void> =>
    forEachConcurrent(batch.splice(0), CONCURRENT_READS, async ({ key, size }) => {
      const keyId = await keyIdOf(store, key)
      if (keyId !== null) onObject(keyId, size)
    })
  for await (const object of listAll(store, '')) {
    if (batch.push(object) === BATCH_MAX) await flush()
  }
  await flush()
}

async function keyIdOf(store: ObjectStore, key: string): Promise<string | null> {
  const coverage = coverageOf(key)
  if (coverage === 'none') return null
  if (coverage === 'names') {
    const found = await store.get(key)
    return found && (decodeOwner(store.traits.url, found.bytes).keyId ?? null)
  }
  const isSegment = coverage === 'ranges'
  if (coverage === 'plain' || (isSegment && !isEncryptedSegment(key))) return PLAINTEXT
  const found = await store.get(key, { range: { from: 0, to: CHUNK_HEADER_BYTES } })
  if (found === null) return null
  return isSegment || isChunk(found.bytes) ? (chunkKeyId(found.bytes) ?? UNREADABLE) : PLAINTEXT
}
