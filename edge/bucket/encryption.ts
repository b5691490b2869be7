// Keeps a standalone gateway from writing plaintext where the cluster expects ciphertext: in the
// shared cache and in the intake.
import type { Keyring } from '../../src/encryption/keyring.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { SharedBlocks } from '../../src/ports/shared-cache.ts'
import { readOwner, type BucketOwner } from '../../src/tier/bucket/claim.ts'
import { decryptObject, encryptObject } from '../../src/tier/encryption/chunks.ts'

/** The time for which a successful check of the bucket's key stays valid. */
const CHECK_AGE_MS_MAX = 10_000

/** Encrypts the blocks in a shared cache. A block that does not decrypt is a miss. */
export function encryptedBlocks(shared: SharedBlocks, keyring: Keyring): SharedBlocks {
  const nameOf = (key: string): string => `${key}|${keyring.activeId}`
  return {
    get: async (key) => {
      const stored = await shared.get(nameOf(key))
      return stored && decryptObject(keyring, nameOf(key), stored).catch(() => null)
    },
    put: (key, bytes, done) => {
      encryptObject(keyring, nameOf(key), bytes)
        .finally(done)
        .then((stored) => shared.put(nameOf(key), stored))
        .catch(() => undefined)
    },
  }
}

/**
 * Returns a function that reads the bucket's owner, and caches one that exists. It throws
 * MissingKeyError if this process lacks the bucket's master key.
 */
export function ownerReader(store: ObjectStore, clock: Clock): () => Promise<BucketOwner | null> {
  let owner: BucketOwner | null = null
  let readMs = -Infinity
  return async () => {
    const nowMs = clock.monotonicMs()
    if (owner !== null && nowMs - readMs < CHECK_AGE_MS_MAX) return owner
    owner = await readOwner(store)
    readMs = nowMs
    return owner
  }
}
