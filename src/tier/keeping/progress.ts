// The object `kept` of an archive saves the keeper's passes, so that the next leader need not ask
// the store about a million objects. It is only a cache: if it is lost or stale, work is repeated.
//
//   Inside the envelope of object-envelope.ts: JSON of SavedPass[]
import { FormatError, OperatingError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { keptKey, type ArchiveIdentity } from '../keys.ts'
import { decodeEnvelope, encodeEnvelope, type EnvelopeFormat } from '../object-envelope.ts'

/** A pass. It counts only under the same name. */
export interface SavedPass {
  readonly name: string
  readonly sinceMs: number
  readonly marks: readonly (readonly [string, number | null])[]
  readonly begunMs?: readonly (readonly [string, number])[]
}

interface Place {
  readonly store: ObjectStore
  readonly owner: ArchiveIdentity
}

const FORMAT: EnvelopeFormat = { name: "a keeper's progress", magic: 0x53544b50, version: 1 }

/** Replaces the saved passes. */
export async function saveProgress(
  crypto: Crypto,
  { store, owner }: Place,
  passes: readonly SavedPass[],
): Promise<void> {
  const json = new TextEncoder().encode(JSON.stringify(passes))
  await store.put(
    keptKey(owner),
    encodeEnvelope(crypto, FORMAT, json.length, (to) => to.raw(json)),
  )
}

/** Returns the saved passes, or none if they are unreadable. Throws the store's `retry`. */
export async function loadProgress(crypto: Crypto, { store, owner }: Place): Promise<SavedPass[]> {
  try {
    const found = await store.get(keptKey(owner))
    if (found === null) return []
    const from = decodeEnvelope(crypto, FORMAT, found.bytes)
    return JSON.parse(from.text(from.left)) as SavedPass[]
  } catch (error) {
    const isRefused = error instanceof OperatingError && error.kind === 'refused'
    if (isRefused || error instanceof FormatError || error instanceof SyntaxError) return []
    throw error
  }
}
